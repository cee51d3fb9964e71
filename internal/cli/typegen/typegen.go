// Package typegen generates the TypeScript module of `tidewire types` from a configuration and its
// database.
package typegen

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/write"
)

// typesTime bounds what `tidewire types` asks the database. Each declaration adds to it.
const typesTime, typesTimeEach = 30 * time.Second, 20 * time.Millisecond

// Generate compiles a configuration against its database, and returns the module. A limit of zero
// means one that grows with the declarations.
func Generate(ctx context.Context, cfg config.Config, options Options, limit time.Duration) ([]byte, error) {
	model, err := inspect(ctx, cfg, options, limit)
	if err != nil {
		return nil, err
	}
	return typescript(model)
}

// Check reports whether a file has the module of [Generate]. If not, it describes the changes that
// break a page which was built with the file.
func Check(ctx context.Context, cfg config.Config, options Options, limit time.Duration, file []byte) (current bool, breaking []string, err error) {
	model, err := inspect(ctx, cfg, options, limit)
	if err != nil {
		return false, nil, err
	}
	respelled := *model // Generating a module leaves notes in its model.
	module, err := typescript(model)
	if err != nil {
		return false, nil, err
	}
	if bytes.Equal(file, module) {
		return true, nil, nil
	}
	// Turning --orm on breaks no page, so the modules are compared in the file's own spelling.
	respelled.ORM = OptionsOf(file).ORM
	module, err = typescript(&respelled)
	if err != nil {
		return false, nil, err
	}
	return false, breakingChanges(file, module), nil
}

func inspect(ctx context.Context, cfg config.Config, options Options, limit time.Duration) (*typeModel, error) {
	limit = cmp.Or(limit, typesTime+typesTimeEach*time.Duration(len(cfg.Queries)+len(cfg.Mutations)))
	ctx, cancel := server.WithTimeLimit(ctx, limit)
	defer cancel()
	log := slog.New(slog.DiscardHandler)
	db, closeDB, err := server.InspectDatabase(ctx, cfg, log)
	if err != nil { // A database that does not answer in all that time is unreachable.
		return nil, err
	}
	defer closeDB()
	model, err := compile(ctx, db, cfg, options, log)
	if reached := server.ReachedLimit(ctx); err != nil && reached != nil {
		return nil, fmt.Errorf("types: %w: %s", reached, server.TimeLimitFix)
	}
	return model, err
}

func compile(ctx context.Context, db feed.Database, cfg config.Config, options Options, log *slog.Logger) (*typeModel, error) {
	node, err := server.NewBareNode(cfg, db, log)
	if err != nil {
		return nil, err
	}
	ctx = server.Prefetch(ctx, db, cfg)
	declared, refused := server.DeclareAll(ctx, node, db, cfg)
	if len(refused) > 0 {
		return nil, errors.Join(refused...)
	}
	for i, q := range declared.Queries {
		if declared.Queries[i], err = q.WithoutEntityRule(); err != nil {
			return nil, err
		}
	}
	model, err := newTypeModel(ctx, db, declared, cfg)
	if err != nil {
		return nil, err
	}
	model.Options = options
	return model, nil
}

// typescript returns the module for these declarations, in their order.
func typescript(d *typeModel) ([]byte, error) {
	var b bytes.Buffer
	names := map[string]string{}
	take := func(of string, ids ...string) error {
		for _, id := range ids {
			if other, taken := names[id]; taken {
				return config.Errorf("%q and %q have the same name in TypeScript, %s: rename one", other, of, id)
			}
			names[id] = of
		}
		return nil
	}
	d.writeEntityNames(&b)
	d.writeEntities(&b)
	for _, q := range d.Queries {
		name := q.Definition.Name
		id := identifier(name)
		rows := capitalized(id[:1]+strings.TrimSuffix(id[1:], "_")) + "Row"
		if err := take(name, id, rows); err != nil {
			return nil, err
		}
		c := d.cfg.Queries[slices.IndexFunc(d.cfg.Queries, func(c declared.Query) bool { return c.Name == name })]
		if q.Definition.Derived() {
			q, c.Entity = withoutKey(q), "" // its rows are no records
		}
		fmt.Fprintf(&b, "\n/** A row of %s. */\n%s", name, d.rowInterface(rows, c.Entity, q.Table, q.Columns, q.Nested...))
		fmt.Fprintf(&b, "%s defineQuery<%s, %s>(%s%s)\n", export(id), d.queryInput(q), rows, quoted(name), d.queryOptions(q, c))
	}
	for _, m := range d.Mutations {
		id := identifier(m.Name)
		if err := take(m.Name, id); err != nil {
			return nil, err
		}
		d.writeMutation(&b, m)
	}
	d.writeMutationTypes(&b)
	d.writeCommitted(&b)
	for _, f := range familiesOf(d.cfg) {
		d.writeFamily(&b, f)
	}
	if d.clashes != nil {
		return nil, errors.Join(d.clashes...)
	}
	return append(d.header(), b.Bytes()...), nil
}

// writeEntities defines each entity under a name that no query or mutation has.
func (t *typeModel) writeEntities(b *bytes.Buffer) {
	taken := map[string]bool{}
	for _, q := range t.Queries {
		taken[capitalized(identifier(q.Definition.Name))] = true
	}
	for _, m := range t.Mutations {
		taken[capitalized(identifier(m.Name))] = true
	}
	var members []string
	for _, name := range slices.Sorted(maps.Keys(t.entities)) {
		e, id := t.entities[name], identifier(name+"Record")
		for taken[capitalized(id)] {
			id += "_"
		}
		e.name, taken[capitalized(id)] = capitalized(id), true
		fmt.Fprintf(b, "\n/** A record of %s. */\n%s", name, t.rowInterface(e.name, name, e.table, e.shown))
		fmt.Fprintf(b, "%s defineEntity<%s>(%s)\n", export(id), e.name, quoted(name))
		members = append(members, "readonly "+field(name, e.name, false, false))
	}
	if members != nil {
		fmt.Fprintf(b, "\n/** The records that an optimistic update can change. */\n%s", interfaceOf("Entities", members))
	}
}

// export returns the start of a definition. Its annotation lets a bundler drop an unused one.
func export(id string) string { return "export const " + id + " = /* @__PURE__ */" }

func capitalized(id string) string {
	first, size := utf8.DecodeRuneInString(id)
	return string(unicode.ToUpper(first)) + id[size:]
}

// predictionOf returns the options of a mutation, by which a page knows what it will change.
func (t *typeModel) predictionOf(m server.DeclaredMutation, w write.Description) string {
	var options []string
	if m.Where == "" && (m.Insert != nil || m.Update != nil || m.Delete) {
		what := "delete: true"
		switch {
		case m.Insert != nil:
			what = "insert: " + literal(w.Values)
			if len(w.Defaults) > 0 {
				what += ", defaults: " + literal(w.Defaults)
			}
		case m.Update != nil:
			what = "update: " + literal(w.Values)
		}
		options = append(options, fmt.Sprintf("write: { %s, key: %s, %s }", t.targetOf(m.Entity), literal(w.Key), what))
	}
	if steps := stepsOf(m, w); steps != nil {
		options = append(options, t.stepsOption(steps, w.Params))
	}
	if m.Conflict == declared.ServerWins {
		options = append(options, "conflict: "+quoted(declared.ServerWins))
	}
	if len(m.Aliases) > 0 {
		options = append(options, "aliases: "+literal(m.Aliases))
	}
	if len(m.Input) > 0 {
		options = append(options, "input: "+literal(m.InputRules()))
	}
	// The input of a call is the backend's, and may change without the configuration.
	if m.Write != nil {
		options = append(options, t.inputFingerprint(m))
	}
	if t.ORM && m.Write != nil {
		options = append(options, t.mutationNames(m, w))
	}
	if len(options) == 0 {
		return ""
	}
	return ", { " + strings.Join(options, ", ") + " }"
}

// literal returns a value of the configuration as one of TypeScript.
func literal(v any) string {
	switch v := v.(type) {
	case string:
		return quoted(v)
	case []string:
		all := make([]string, len(v))
		for i := range v {
			all[i] = quoted(v[i])
		}
		return "[" + strings.Join(all, ", ") + "]"
	case map[string]any:
		var all []string
		for _, name := range slices.Sorted(maps.Keys(v)) {
			all = append(all, member(name)+": "+literal(v[name]))
		}
		if len(all) == 0 {
			return "{}"
		}
		return "{ " + strings.Join(all, ", ") + " }"
	}
	text, err := json.Marshal(v)
	if err != nil {
		return "undefined"
	}
	return string(text)
}

// queryInput returns the type of what clients give a query.
func (t *typeModel) queryInput(q *query.Query) string {
	var members []string
	tables := append([]*row.Table{q.Table}, q.InnerTables()...)
	for _, p := range q.InputParams() {
		columns := comparedWith(q.Predicate().Where, p.Name)
		typ := t.wide.widenInput(t.typeOf(p.Type), p.Type, columns, tables...)
		if t.Local && p.Type.Kind == row.Int {
			typ = orTemporary(typ)
		}
		if p.List {
			typ = "readonly " + grouped(typ) + "[]"
		}
		members = append(members, t.field(p.Name, typ, p.Optional, p.Optional))
	}
	members = append(members, t.choiceFields(q)...)
	if orders := slices.Sorted(maps.Keys(q.Definition.Orders)); len(orders) > 0 {
		members = append(members, "order?: "+TypeOf(row.Type{Kind: row.Enum, Labels: orders}))
	}
	if q.Definition.Page != (query.Page{}) {
		members = append(members, "limit?: number", "from?: object", "reverse?: boolean")
	}
	return t.inputOf(members)
}

// TypeOf returns the TypeScript type of what clients get for a type of a column. An integer is a
// number here: see [wideColumns] for those beyond 2^53.
func TypeOf(t row.Type) string {
	switch t.Kind {
	case row.Bool:
		return "boolean"
	case row.Int, row.Float:
		return "number"
	case row.JSON, row.Null:
		return "unknown"
	case row.Array:
		if t.Elem != nil {
			return "readonly " + grouped(TypeOf(*t.Elem)) + "[]"
		}
	case row.Enum:
		labels := make([]string, len(t.Labels))
		for i, l := range t.Labels {
			labels[i] = quoted(l)
		}
		if len(labels) > 0 {
			return strings.Join(labels, " | ")
		}
	case row.Dynamic:
		if declared := strings.ToUpper(t.Name); strings.Contains(declared, "DATE") || strings.Contains(declared, "TIME") {
			return "string | number" // SQLite has no type for times: programs store either
		}
		switch {
		case t.Numbers():
			return "number"
		case t.Affinity == row.AffinityNone:
			return "unknown"
		}
		return "string | number" // as STRING and UUID: SQLite makes numbers of texts that look so
	}
	return "string" // also decimals, which a number would round
}

func grouped(typ string) string {
	if strings.Contains(typ, " ") {
		return "(" + typ + ")"
	}
	return typ
}

var plainMember = regexp.MustCompile(`^[A-Za-z_$][A-Za-z0-9_$]*$`)

// member returns a name as the name of a member.
func member(name string) string {
	if plainMember.MatchString(name) {
		return name
	}
	return quoted(name)
}

// quoted returns a string literal.
func quoted(s string) string {
	q, _ := json.Marshal(s) // which every text can
	return "'" + strings.NewReplacer(`\"`, `"`, "'", `\'`, `\\`, `\\`).Replace(string(q[1:len(q)-1])) + "'"
}

// reserved are words that cannot name a constant.
var reserved = strings.Fields("arguments await break case catch class const continue debugger default delete do else enum eval export extends false finally for function if implements import in instanceof interface let new null package private protected public return static super switch this throw true try typeof var void while with yield defineEntity defineMutation defineQuery")

// identifier returns a name as the name of a constant: open-cards becomes openCards.
func identifier(name string) string {
	var b strings.Builder
	upper := false
	for _, r := range name {
		if r != '_' && r != '$' && !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			upper = b.Len() > 0
			continue
		}
		if b.Len() == 0 && unicode.IsDigit(r) {
			b.WriteByte('_')
		}
		if upper {
			r = unicode.ToUpper(r)
			upper = false
		}
		b.WriteRune(r)
	}
	id := b.String()
	if id == "" || slices.Contains(reserved, id) {
		return id + "_"
	}
	return id
}

// withoutKey copies a derived query for typing: its key, unlike a table's, may be NULL.
func withoutKey(q *query.Query) *query.Query {
	out, table := *q, *q.Table
	out.Table, table.Key = &table, nil
	return &out
}
