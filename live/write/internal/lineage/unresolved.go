package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// The database has accepted the statement, so a name or a subquery that this package cannot follow
// still has a value. That counts as any column of any row of the tables that the statement names.

// anyColumn is the origin of such a value until [Statement.Reads] replaces it. No name has a NUL.
const anyColumn = "\x00"

func unresolved() []Read { return []Read{{Column: sqltx.Column{Origin: anyColumn}, Form: Rearranged}} }

func unresolvedOutputs() []output { return []output{{isUnknown: true, reads: unresolved()}} }

// expandUnresolved takes the reads behind a column of the result.
func (s *Statement) expandUnresolved(result sqltx.Column, reads []Read, stored func() []sqltx.Column) (all []Read) {
	isOrigin := func(c sqltx.Column) bool { return c.Table == result.Table && c.Origin == result.Origin }
	for _, r := range reads {
		switch {
		case r.Origin != anyColumn:
			all = append(all, r)
		case r.Form == Computed:
		case s.dialect == sqltext.PostgreSQL && slices.ContainsFunc(stored(), isOrigin):
			// The description suffices. That of SQLite names only one branch of a UNION.
		default:
			for _, c := range stored() {
				all = append(all, Read{Column: c, Form: Rearranged, Path: r.Path, Functions: r.Functions, IsAssumed: true})
			}
			all = bounded(all)
		}
	}
	return all
}

// storedColumns returns those of all tables that the statement or its views name. It does not rely
// on the parsed blocks, which may have missed a table.
func (s *Statement) storedColumns() (columns []sqltx.Column) {
	isSeen := map[string]bool{}
	for names := relationsIn(s.text, s.dialect); len(names) > 0 && s.catalog != nil; names = names[1:] {
		if isSeen[names[0]] {
			continue
		}
		isSeen[names[0]] = true
		relation := s.catalog.Relation(names[0])
		if relation.Definition == "" {
			columns = append(columns, relation.Columns...)
		}
		names = append(names, relationsIn(relation.Definition, s.dialect)...)
	}
	// The database also describes FROM current_date, which is no table.
	return slices.DeleteFunc(columns, func(c sqltx.Column) bool { return c.Origin == "" })
}

// afterRelations end a list of tables, and are reserved in both databases.
var afterRelations = strings.Fields(") where group order returning select")

// relationsIn returns all that may be the names of tables and views, as they are written.
func relationsIn(text string, dialect sqltext.Dialect) (names []string) {
	var items []tokens
	ts := lex(text, dialect)
	for i, t := range ts {
		switch rest := ts[i+1:]; {
		case t.Is("update") && rest.beginWith("or"):
			items = append(items, rest.skip(2))
		case isAny(t, "update", "into", "join"):
			items = append(items, rest)
		case isAny(t, "from", "using"):
			items = append(items, rest.before(afterRelations...).split(",")...)
		}
	}
	for ; len(items) > 0; items = items[1:] {
		item := items[0].skipAny("only")
		inside, _ := item.cutParentheses()
		items = append(items, inside.before(afterRelations...).split(",")...)
		if _, name, _ := item.cutName(); isName(name) || name.Kind == sqltext.String {
			names = append(names, text[item[0].Pos:name.End()])
		}
	}
	return names
}
