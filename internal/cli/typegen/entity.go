package typegen

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// typeModel is what a module of types is generated from.
type typeModel struct {
	server.Declared
	Options
	cfg       config.Config
	entities  map[string]*entityType
	writes    map[string]write.Description
	returning map[string][]sqltx.Column // by mutation
	wide      wideColumns
	// namespace is the name under which the module imports the package's types, if it uses any.
	namespace string
	// usesJSON is set once a type refers to [ormJSON].
	usesJSON bool
	// clashes are the names that --orm makes equal.
	clashes []error
}

// entityType describes the rows of an entity.
type entityType struct {
	table *row.Table
	shown []int
	// columns are those of the entity, whether or not a query shows them. Nil means all.
	columns []string
	// temporary are the columns that may hold a temporary key, and unknown those that an optimistic
	// insert leaves out.
	temporary, unknown map[string]bool
	name               string // of its interface
}

func newTypeModel(ctx context.Context, db feed.Database, d server.Declared, cfg config.Config) (*typeModel, error) {
	t := &typeModel{Declared: d, cfg: cfg, entities: map[string]*entityType{}, writes: map[string]write.Description{}}
	if db == nil {
		return t, nil
	}
	shown, err := t.addEntities(ctx, db)
	if err != nil {
		return nil, err
	}
	t.returning = map[string][]sqltx.Column{}
	generated := map[string]bool{} // tables with keys from the server
	for _, m := range d.Mutations {
		if m.Write == nil {
			continue
		}
		m.Write.Restrict(shown.Shown)
		t.returning[m.Name], err = m.Write.ReturningColumns(ctx, shown)
		if err != nil {
			return nil, fmt.Errorf("mutation %q: %w", m.Name, err)
		}
		// Inspect leaves out the secret columns that Returning has found.
		t.writes[m.Name], err = m.Write.Inspect(ctx)
		if err != nil {
			return nil, fmt.Errorf("mutation %q: %w", m.Name, err)
		}
		steps := stepsOf(m, t.writes[m.Name])
		if m.Insert != nil {
			steps = []write.StepDescription{{Entity: m.Entity, Inserts: true, Description: t.writes[m.Name]}}
		}
		for _, s := range steps {
			if e := t.entities[s.Entity]; s.Inserts && e.addInsert(s.Description, steps) {
				generated[strings.ToLower(e.table.Table)] = true
			}
		}
	}
	described := dbschema.In(ctx, db)
	foreignKeys := func(table row.Name) ([]sqlinfo.ForeignKey, error) {
		keys, err := described.ForeignKeys(ctx, table)
		return keys, server.MarkOutage(db, err)
	}
	t.wide = wideColumns{}
	finder := &wideFinder{db: db, foreignKeys: foreignKeys, found: t.wide}
	for _, e := range t.entities {
		keys, err := foreignKeys(e.table.Name)
		if err != nil {
			return nil, err
		}
		e.addReferences(keys, generated)
		if err := finder.addTable(ctx, e.table); err != nil {
			return nil, err
		}
	}
	for _, q := range t.Queries {
		if err := finder.addQuery(ctx, q); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (t *typeModel) addEntities(ctx context.Context, db feed.Database) (*exposure.Columns, error) {
	shown := &exposure.Columns{}
	for _, e := range t.cfg.Entities {
		table, err := dbschema.In(ctx, db).Table(ctx, row.ParseName(db.Engine(), e.From))
		if err != nil {
			return nil, err
		}
		columns, err := e.Shown(table)
		if err != nil {
			return nil, err
		}
		shown.AddEntity(e.Name, e.From, columns)
		t.entities[e.Name] = &entityType{table: table, columns: columns, temporary: map[string]bool{}, unknown: map[string]bool{}}
	}
	granted := map[string][]string{} // by query: what row-level security leaves of its columns
	for _, q := range t.Queries {
		if len(q.RowSecurity) > 0 {
			granted[q.Definition.Name] = q.Definition.Exposed()
		}
	}
	for _, q := range t.cfg.Queries {
		columns, limited := granted[q.Name]
		if !limited {
			columns = q.Definition().Exposed()
		}
		shown.AddQuery(q.Entity, q.From, columns)
	}
	for _, q := range t.Queries {
		for _, n := range q.AllNested() {
			if !n.Aggregate() {
				shown.AddQuery(n.Entity, "", n.Query.Definition.Columns)
			}
		}
	}
	for name, e := range t.entities {
		for i, c := range e.table.Columns {
			isWithheld := c.Secret && !slices.Contains(e.columns, c.Name)
			if slices.Contains(e.table.Key, i) || !isWithheld && shown.Shown(name, e.table.Name, c.Name) {
				e.shown = append(e.shown, i)
			}
		}
	}
	return shown, nil
}

// addInsert notes what a client cannot predict, and reports whether that includes the key.
func (e *entityType) addInsert(w write.Description, steps []write.StepDescription) (generatesKey bool) {
	for _, c := range e.table.Columns {
		value, set := w.Values[c.Name]
		_, hasDefault := w.Defaults[c.Name]
		text, _ := value.(string)
		omitted := !set || slices.ContainsFunc(w.Params, func(p write.Param) bool { return p.Optional && "$"+p.Name == text })
		generated := omitted && !hasDefault || strings.HasPrefix(text, "$new.")
		if slices.Equal(w.Key, []string{c.Name}) {
			generatesKey = generated
			e.temporary[c.Name] = e.temporary[c.Name] || generated
		} else if generated || hasUnknownLeaf(value, steps) {
			e.unknown[c.Name] = true
		}
	}
	return generatesKey
}

// hasUnknownLeaf reports whether a client cannot predict a value, or some part of it.
func hasUnknownLeaf(value any, steps []write.StepDescription) bool {
	isUnknown := func(part any) bool { return hasUnknownLeaf(part, steps) }
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, isUnknown)
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Values(value)), isUnknown)
	case string:
		isClaim := strings.HasPrefix(value, "$actor.") && value != "$actor.id"
		return isClaim || strings.HasPrefix(value, "$new.") || !predictable(value, steps)
	}
	return false
}

// predictable reports whether a client knows a value in advance. Of an earlier step's row, it can
// count only on the key and on what that step always sets from the input.
func predictable(value string, steps []write.StepDescription) bool {
	reference, refers := strings.CutPrefix(value, "$step.")
	name, column, _ := strings.Cut(reference, ".")
	return !refers || slices.ContainsFunc(steps, func(s write.StepDescription) bool {
		required := func(p write.Param) bool { return !p.Optional && isText(s.Values[column], "$"+p.Name) }
		return s.Name == name && (slices.Contains(s.Key, column) || slices.ContainsFunc(s.Params, required))
	})
}

// addReferences marks the foreign keys to tables whose keys may be temporary.
func (e *entityType) addReferences(keys []sqlinfo.ForeignKey, generated map[string]bool) {
	for _, key := range keys {
		if !generated[strings.ToLower(key.Target.Table)] {
			continue
		}
		for _, column := range key.Columns {
			e.temporary[column] = true
		}
	}
}

// fields returns the members of a row type. If optimistic is not nil, they allow for that entity's
// pending writes.
func (t *typeModel) fields(table *row.Table, columns []int, optimistic *entityType) (members []string) {
	for _, i := range columns {
		c := table.Columns[i]
		typ := t.wide.widen(t.cellType(c.Type), table.Name, c.Name)
		if optimistic != nil && optimistic.temporary[c.Name] {
			typ = orTemporary(typ)
		}
		null := !c.NotNull && !slices.Contains(table.Key, i)
		members = append(members, "readonly "+t.field(c.Name, typ, optimistic != nil && optimistic.unknown[c.Name], null))
	}
	return members
}

func field(name, typ string, optional, null bool) string {
	typ = orNull(typ, null)
	if optional {
		return member(name) + "?: " + typ
	}
	return member(name) + ": " + typ
}

func orNull(typ string, null bool) string {
	if null && typ != "unknown" {
		return typ + " | null"
	}
	return typ
}

func orTemporary(typ string) string {
	if typ == "number" {
		return "number | string"
	}
	return typ
}

func objectOf(members []string) string {
	if len(members) == 0 {
		return "object"
	}
	return "{ " + strings.Join(members, "; ") + " }"
}

// rowInterface declares a row type of an entity, whose name may be empty.
func (t *typeModel) rowInterface(name, entity string, table *row.Table, columns []int, includes ...*query.Nested) string {
	members := append(t.fields(table, columns, t.optimistic(entity)), t.includeFields(includes)...)
	return interfaceOf(name, members)
}

func interfaceOf(name string, members []string) string {
	return "export interface " + name + " {\n  " + strings.Join(members, "\n  ") + "\n}\n"
}

// optimistic returns the entity whose pending writes a row type allows for, or nil.
func (t *typeModel) optimistic(entity string) *entityType {
	if t.Local {
		return t.withSiblingInserts(entity)
	}
	return nil
}

func (t *typeModel) mutationInput(m server.DeclaredMutation, rules inputs.Rules) string {
	var members []string
	w, e := t.writes[m.Name], t.entities[m.Entity]
	if steps := stepsOf(m, w); steps != nil {
		return t.stepsInput(steps, w.Params, rules)
	}
	for _, p := range w.Params {
		typ := t.valueType(p.Type)
		switch kind := p.Type.Kind; {
		case e != nil:
			typ = t.wide.widenInput(typ, p.Type, writtenTo(w.Values, w.Key, p.Name), e.table)
			for column, temporary := range e.temporary {
				if value, _ := w.Values[column].(string); temporary && (value == "$"+p.Name || value == "" && column == p.Name) {
					typ = orTemporary(typ)
				}
			}
		case kind == row.Int, kind == row.Numeric:
			typ = "number | string"
		case kind == row.Timestamp, kind == row.TimestampTZ:
			typ = "string | Date"
		case kind == row.JSON: // A statement takes a document, or its text.
			typ = "string | " + t.packageType("JsonObject")
		}
		if p.List { // Only require reads it.
			typ = "ReadonlyArray<" + t.valueType(p.Items[0].Type) + ">"
		}
		// The database does not tell whether a statement means to take NULL. MutationTypes can.
		p.Null = p.Null && (e != nil || rules.Find(p.Name) != nil)
		members = append(members, t.inputField(rules, p, typ))
	}
	if takesTemporaryKey(m, w) {
		members = append(members, t.field(w.Key[0], "string", true, false))
	}
	return t.inputOf(members)
}

// takesTemporaryKey reports whether an insert takes a temporary key, which is never sent.
func takesTemporaryKey(m server.DeclaredMutation, w write.Description) bool {
	if m.Insert == nil || len(w.Key) != 1 || slices.ContainsFunc(w.Params, func(p write.Param) bool { return p.Name == w.Key[0] }) {
		return false
	}
	value, set := m.Insert[w.Key[0]]
	return !set || strings.HasPrefix(fmt.Sprint(value), "$new.")
}

func (t *typeModel) mutationResult(m server.DeclaredMutation) string {
	var rows []string
	for _, columns := range t.writes[m.Name].Returns {
		var members []string
		for i, c := range columns {
			if !slices.ContainsFunc(columns[i+1:], func(later row.Column) bool { return later.Name == c.Name }) {
				typ, optional := t.returnedType(m.Name, c), t.mayOmit(m.Mutation, c.Name)
				members = append(members, "readonly "+t.field(c.Name, typ, optional, !c.NotNull))
			}
		}
		rows = append(rows, objectOf(members))
	}
	switch {
	case rows != nil:
		return t.listOf(strings.Join(rows, " | "))
	case m.Where != "":
		return countType
	case len(m.Steps) > 0:
		return t.stepsResult(m.Mutation, t.writes[m.Name].Steps)
	case m.Upsert != nil:
		return t.storedRow(m.Mutation, m.Entity, t.writes[m.Name]) + " | null"
	case m.Insert != nil:
		return t.storedRow(m.Mutation, m.Entity, t.writes[m.Name])
	default:
		return "null"
	}
}

// storedRow returns the type of an entity's row in a response. Unlike the entity's interface, it
// never allows for pending writes, and a column that not every user can query is optional.
func (t *typeModel) storedRow(m declared.Mutation, entity string, w write.Description) string {
	e := t.entities[entity]
	members, restricted := t.fields(e.table, e.shown, nil), false
	for n, i := range e.shown {
		c := e.table.Columns[i]
		value := w.Values[c.Name]
		isRequiredInput := slices.ContainsFunc(w.Params, func(p write.Param) bool { return !p.Optional && isText(value, "$"+p.Name) })
		supplied := (isRequiredInput || isText(value, "$actor.id")) && !slices.Contains(w.InsertOnly, c.Name) && w.Increments[c.Name] == nil
		if !supplied && !slices.Contains(e.table.Key, i) && !accesslint.AlwaysReturned(t.cfg.Declared(), m, entity, c.Name, e.table) {
			typ := t.wide.widen(t.cellType(c.Type), e.table.Name, c.Name)
			members[n] = "readonly " + t.field(c.Name, typ, true, !c.NotNull)
			restricted = true
		}
	}
	if t.Local || restricted {
		return objectOf(members)
	}
	return e.name
}

// returnedType returns the type of a RETURNING column.
func (t *typeModel) returnedType(mutation string, c row.Column) string {
	typ := t.cellType(c.Type)
	for _, stored := range t.returning[mutation] {
		if stored.Name == c.Name {
			typ = t.wide.widen(typ, stored.Table, stored.Origin)
		}
	}
	return typ
}

// mayOmit reports whether some responses of a mutation lack a RETURNING column.
func (t *typeModel) mayOmit(m declared.Mutation, name string) bool {
	return slices.ContainsFunc(t.returning[m.Name], func(c sqltx.Column) bool {
		return c.Name == name && c.Origin != "" && !c.Key && !accesslint.AlwaysReturnedBySQL(t.cfg.Declared(), m, c.Table.Table, c.Origin, t.tableNamed(c.Table))
	})
}

// tableNamed returns the table of an entity, or else one of whose columns nothing is known.
func (t *typeModel) tableNamed(name row.Name) *row.Table {
	for _, e := range t.entities {
		if e.table.Identity() == name {
			return e.table
		}
	}
	return &row.Table{Name: name}
}

// offlineShape returns the shape with which a client answers a query from the rows that it has.
// There is none if that takes more than the input, such as a claim or a default.
func offlineShape(q *query.Query, c declared.Query) (live.Shape, bool) {
	if c.Entity == "" || c.Policy != "" || len(q.Watches()) > 0 || len(c.Orders) > 0 || c.Every != 0 {
		return live.Shape{}, false
	}
	params := map[string]any{}
	for _, p := range q.InputParams() {
		params[p.Name] = nil
		if q.Definition.Input[p.Name].Default != nil {
			return live.Shape{}, false
		}
	}
	raw, _ := json.Marshal(params) // only nulls
	if needsMore(q.Predicate().Where, params) {
		return live.Shape{}, false
	}
	s := live.ShapeOf(q)
	s.Of, s.Params = c.Entity, raw
	return s, true
}
