package typegen

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/write"
)

// This file has what --orm adds to a module. The types get camelCase names and Dates, and each
// definition gets the tables by which tidewire/orm translates its values:
//
//	names: { input: { list_id: ['listId'] }, row: { due_at: ['dueAt', 'date'] } }
//
// Shapes, templates, fingerprints and declared writes keep the database's names.

// laterWords matches the words of a name that follow its first, with the character before them.
var laterWords = regexp.MustCompile(`[\pL\pN](_[\p{Ll}\pN]+)+`)

// camelCase turns line_2 into line2. It keeps _id and userId.
func camelCase(name string) string {
	return laterWords.ReplaceAllStringFunc(name, func(match string) string {
		words := strings.Split(match, "_")
		for i := 1; i < len(words); i++ {
			words[i] = capitalized(words[i])
		}
		return strings.Join(words, "")
	})
}

// spell returns a column, an include or an input as pages name it.
func (t *typeModel) spell(name string) string {
	if t.ORM {
		return camelCase(name)
	}
	return name
}

// field returns a member of a row, an input or a result.
func (t *typeModel) field(name, typ string, optional, null bool) string {
	return field(t.spell(name), typ, optional, null && typ != ormJSON)
}

// ormJSON is the type of a JSON column under --orm. It fits whichever type a model gives it.
const ormJSON = "Json"

// typeOf is [TypeOf] for a page.
func (t *typeModel) typeOf(of row.Type) string {
	switch {
	case t.ORM && of.Kind == row.TimestampTZ:
		return "Date"
	case t.ORM && of.Kind == row.Array && of.Elem != nil:
		return "readonly " + grouped(t.typeOf(*of.Elem)) + "[]"
	}
	return TypeOf(of)
}

// cellType returns the type of a value in a row. An ORM's models have no readonly arrays.
func (t *typeModel) cellType(of row.Type) string {
	switch {
	case t.ORM && of.Kind == row.JSON:
		t.usesJSON = true
		return ormJSON
	case t.ORM && of.Kind == row.Array && of.Elem != nil:
		return t.listOf(t.cellType(*of.Elem))
	}
	return t.typeOf(of)
}

// listOf returns the type of a list in a row or a result.
func (t *typeModel) listOf(item string) string {
	if t.ORM {
		return "Array<" + item + ">"
	}
	return "ReadonlyArray<" + item + ">"
}

// names are the members of a row or an input, by the database's names.
type names map[string]*naming

// naming describes a member: an instant, a nested row, or neither.
type naming struct {
	isInstant bool
	nested    names
}

func (n names) add(name string, of row.Type) {
	for of.Kind == row.Array && of.Elem != nil {
		of = *of.Elem
	}
	if n[name] == nil {
		n[name] = &naming{isInstant: of.Kind == row.TimestampTZ}
	}
}

// within returns the members of a nested row, or n itself for an empty name.
func (n names) within(name string) names {
	if name == "" {
		return n
	}
	if n[name] == nil || n[name].nested == nil {
		n[name] = &naming{nested: names{}}
	}
	return n[name].nested
}

func (n names) addRow(table *row.Table, columns []int, includes []*query.Nested) names {
	for _, i := range columns {
		n.add(table.Columns[i].Name, table.Columns[i].Type)
	}
	for _, include := range includes {
		if q := include.Query; include.Aggregate() {
			n.add(include.Name, include.Type)
		} else {
			n.within(include.Name).addRow(q.Table, q.Columns, q.Nested)
		}
	}
	return n
}

func (n names) addEntity(e *entityType) names {
	if e == nil {
		return n
	}
	return n.addRow(e.table, e.shown, nil)
}

func (n names) addParams(params []write.Param) names {
	for _, p := range params {
		switch {
		case !p.List:
			n.add(p.Name, p.Type)
		case len(p.Items) == 1 && p.Items[0].Name == "":
			n.add(p.Name, p.Items[0].Type)
		default:
			n.within(p.Name).addParams(p.Items)
		}
	}
	return n
}

// table returns the literal of the members that a page sees otherwise than the server. It notes
// their clashes in the model. The subject is what has them, such as `query "board"`.
func (t *typeModel) table(subject string, n names) string {
	var entries []string
	owners := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(n)) {
		spelled := camelCase(name)
		if other, taken := owners[spelled]; taken {
			t.clashes = append(t.clashes, config.Errorf("%s: --orm gives %q and %q the same name, %s: rename or leave out one", subject, other, name, spelled))
		}
		owners[spelled] = name
		entry := quoted(spelled)
		switch m := n[name]; {
		case m.nested != nil:
			entry += ", " + t.table(subject, m.nested)
		case m.isInstant:
			entry += ", 'date'"
		}
		if entry != quoted(name) {
			entries = append(entries, member(name)+": ["+entry+"]")
		}
	}
	if entries == nil {
		return "{}"
	}
	return "{ " + strings.Join(entries, ", ") + " }"
}

// writeEntityNames registers the entities' tables, which optimistic updates find by name.
func (t *typeModel) writeEntityNames(b *bytes.Buffer) {
	if !t.ORM || len(t.entities) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s({\n", t.registerName())
	for _, name := range slices.Sorted(maps.Keys(t.entities)) {
		fmt.Fprintf(b, "  %s: %s,\n", member(name), t.table(fmt.Sprintf("entity %q", name), names{}.addEntity(t.entities[name])))
	}
	b.WriteString("})\n")
}

// registerName returns the local name of the function registerEntities.
func (t *typeModel) registerName() string { return unused("registerEntities", t.declaredNames()) }

// queryNames returns the option names of a query. Its row also has the columns that only a filter
// or a sort can use.
func (t *typeModel) queryNames(q *query.Query) string {
	input, columns := names{}, names{}.addRow(q.Table, q.Columns, q.Nested)
	for _, p := range q.InputParams() {
		input.add(p.Name, p.Type)
	}
	for _, c := range q.FilterColumns() {
		columns.within(c.Include).add(c.Name, c.Type)
	}
	for name := range q.Sorts() {
		if include, column, isIncluded := strings.Cut(name, "."); isIncluded {
			columns.within(include).add(column, row.Type{})
		} else {
			columns.add(name, row.Type{})
		}
	}
	subject, paged := fmt.Sprintf("query %q", q.Definition.Name), ""
	if q.Definition.Page != (query.Page{}) {
		paged = ", paged: true"
	}
	return fmt.Sprintf("names: { input: %s, row: %s%s }", t.table(subject, input), t.table(subject, columns), paged)
}

// mutationNames returns the option names of a mutation that the server runs itself.
func (t *typeModel) mutationNames(m server.DeclaredMutation, w write.Description) string {
	input, result := names{}.addParams(w.Params), names{}
	for _, s := range stepsOf(m, w) {
		if name := t.keyInput(s, w.Params); name != "" {
			input.add(name, row.Type{})
		}
	}
	if takesTemporaryKey(m, w) {
		input.add(w.Key[0], row.Type{})
	}
	if m.Insert != nil || m.Upsert != nil {
		result.addEntity(t.entities[m.Entity])
	}
	for _, s := range w.Steps {
		if s.Name != "" {
			result.within(s.Name).addEntity(t.entities[s.Entity])
		}
	}
	for _, c := range slices.Backward(slices.Concat(w.Returns...)) {
		result.add(c.Name, c.Type)
	}
	subject := fmt.Sprintf("mutation %q", m.Name)
	return fmt.Sprintf("names: { input: %s, result: %s }", t.table(subject, input), t.table(subject, result))
}
