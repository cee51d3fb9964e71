package lineage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// maxViews bounds how deeply views are followed into other views.
const maxViews = 8

// viewOutputs returns the columns of a view, with the values of the tables behind them.
func (s *Statement) viewOutputs(name sqltext.Token, relation Relation) (outputs []output) {
	view := s.parseView(name, relation.Definition)
	namesake := s.definitions[s.nameOf(name)] // It may be in another schema.
	s.definitions[s.nameOf(name)] = slices.Concat(namesake, view.withDefinitions(view.tokens))
	for i, c := range relation.Columns {
		reads := changed(outputAt(view.outer.outputs, i, len(relation.Columns), "").reads, func(r *Read) {
			r.IsNamed = r.IsNamed && r.Form != Plain // PostgreSQL stores a star as a list.
		})
		outputs = append(outputs, output{name: s.fold(c.Name), reads: reads, followsTable: true})
	}
	markOmittedKeys(outputs)
	return outputs
}

// parseView parses each mention once, or the passes over recursions in nested views would multiply.
func (s *Statement) parseView(name sqltext.Token, definition string) *Statement {
	if s.parsedViews[name.Pos] == nil {
		view := &Statement{text: definition, dialect: s.dialect, views: s.views + 1}
		if view.views <= maxViews {
			view.catalog = s.catalog
		}
		view.parse()
		s.parsedViews[name.Pos] = view
	}
	return s.parsedViews[name.Pos]
}

// markOmittedKeys sets [Read.ViewOmitsKey]. That exempts a value from all rules, so any form of its
// key counts, as a column or in an object around the value, even if no row can be found with it.
func markOmittedKeys(outputs []output) {
	var columns []Read
	for _, o := range outputs {
		columns = append(columns, slices.DeleteFunc(possibleKeys(o), Read.isPartOfValue)...)
	}
	for _, o := range outputs {
		inside := possibleKeys(o)
		for i, r := range o.reads {
			o.reads[i].ViewOmitsKey = r.ViewOmitsKey || r.lacksKey(columns, inside)
		}
	}
}

func possibleKeys(o output) []Read {
	isOther := func(r Read) bool {
		return r.Form == Computed || r.isRemoved || !r.IdentifiesRow() && r.Origin != anyColumn
	}
	return slices.DeleteFunc(slices.Clone(o.reads), isOther)
}

func (r Read) isPartOfValue() bool { return r.Path != nil || r.arrays > 0 || r.Functions != nil }

// lacksKey takes the keys that are columns of a view, and those inside the read's own column.
func (r Read) lacksKey(columns, inside []Read) bool {
	return slices.ContainsFunc(r.RowKey, func(part string) bool {
		isPart := func(key Read) bool { return key.Origin == anyColumn || key.Table == r.Table && key.Origin == part }
		isColumn := func(key Read) bool { return isPart(key) && key.Row.mayBe(r.Row) }
		isMember := func(key Read) bool { return isPart(key) && r.mayShareObjectWith(key) }
		return !slices.ContainsFunc(columns, isColumn) && !slices.ContainsFunc(inside, isMember)
	})
}

// mayShareObjectWith also accepts objects that have been merged, or turned into something else.
func (r Read) mayShareObjectWith(key Read) bool {
	wasInObject := key.Object != Object{} && (r.Object == key.Object || slices.Contains(r.enclosing, key.Object))
	mayBeOfRow := key.Row.mayBe(r.Row) || r.Row.isCarried() // Each carried object has its own stand-in.
	return mayBeOfRow && (wasInObject || r.isBelowParentOf(key))
}

// mayBe is false only for rows that come from different mentions of a table or of a WITH. Other
// differences are the correlated subqueries through which one row is read.
func (r Row) mayBe(other Row) bool {
	for fromEnd := 1; fromEnd <= min(len(r), len(other)); fromEnd++ {
		if a, b := r[len(r)-fromEnd], other[len(other)-fromEnd]; a != b {
			return fromEnd > 1 && (a.block == nil || a.block != b.block)
		}
	}
	return true
}

func (r Row) isCarried() bool { return len(r) > 0 && r[len(r)-1].kind == carriedSource }

// reversibleCasts has the types that keep a key of each kind as it is, or else raise an error.
var reversibleCasts = map[row.Kind][]string{
	row.Int:  {"text", "varchar", "character varying", "smallint", "int", "integer", "bigint", "numeric"},
	row.Text: {"text", "varchar", "character varying"},
	row.UUID: {"text", "varchar", "character varying"},
}

// isReversibleCast recognizes one of a key in a view, to which the stored key cannot be added.
func (s *Statement) isReversibleCast(to tokens, reads []Read) bool {
	var words []string
	for _, t := range to.skipAny("::") {
		words = append(words, s.nameOf(t))
	}
	isOther := func(r Read) bool {
		return !r.IdentifiesRow() || r.Form > Recast || !slices.Contains(reversibleCasts[r.Type.Kind], strings.Join(words, " "))
	}
	return s.views > 0 && !slices.ContainsFunc(reads, isOther)
}

// restored undoes such a cast.
func (s *Statement) restored(key string, stored row.Type) string {
	original := "CAST(" + key + " AS " + stored.Name + ")"
	switch {
	case stored.Kind == row.Text:
		return key
	case s.dialect == sqltext.SQLite: // Its integer columns may hold other values too.
		return fmt.Sprintf("CASE WHEN %[1]s = %[2]s THEN %[1]s ELSE %[2]s END", original, key)
	}
	return original
}
