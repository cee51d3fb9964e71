package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// Beside a function in FROM, a name means either one of its columns or one of an outer block. If
// the function's columns are unknown, the name counts as both.

var (
	sqliteJSONColumns = strings.Fields("key value type atom id parent fullkey path json root")
	scalarTypes       = strings.Fields(`text varchar uuid smallint int integer bigint int2 int4 int8 numeric float8 bool boolean
		date timestamp timestamptz json jsonb`)
)

// functionColumns returns the column names of a function in FROM, or nil if they are unknown.
func (s *Statement) functionColumns(b *block, function, alias string, arguments tokens) (names []string) {
	switch general := withoutBinary(function); {
	case s.dialect == sqltext.SQLite && (general == "json_each" || general == "json_tree"):
		return sqliteJSONColumns
	case s.dialect == sqltext.SQLite, s.catalog == nil:
		return nil
	case general == "json_populate_record", general == "json_populate_recordset":
		return s.columnsOfEmptyRow(arguments.before(","))
	case function == "unnest" && s.isArrayOfScalars(b, arguments):
		return []string{alias}
	}
	names = s.catalog.FunctionColumns(function)
	if slices.Equal(names, []string{""}) {
		return []string{alias}
	}
	return names
}

// columnsOfEmptyRow takes NULL::people. It knows only the tables that the statement reads or
// writes, since asking about another kind of type would put an error in the database's log.
func (s *Statement) columnsOfEmptyRow(value tokens) (names []string) {
	table := value.skip(2)
	if !value.at(1).Is("::") || !slices.Contains(relationsIn(s.text, s.dialect), s.textOf(table)) {
		return nil
	}
	for _, c := range s.catalog.Relation(s.textOf(table)).Columns {
		names = append(names, c.Name)
	}
	return names
}

// isArrayOfScalars is false if the elements may be rows, which unnest spreads over several columns.
func (s *Statement) isArrayOfScalars(b *block, value tokens) bool {
	ref, rest := cutReference(value)
	switch {
	case len(value.split(",")) > 1:
		return false
	case len(rest) == 0:
		reads := s.readsOfName(b, ref)
		return len(reads) == 1 && reads[0].Form == Plain && reads[0].Type.Elem != nil && reads[0].Type.Elem.Kind != row.Opaque
	case value.at(len(value)-4).Is("::") && value.at(len(value)-2).Is("["):
		return isAny(value.at(len(value)-3), scalarTypes...)
	case value.beginWith("array"):
		items := rest.skip(1).before("]").split(",")
		return len(rest.skip(1).after("]")) == 0 && !slices.ContainsFunc(items, func(item tokens) bool { return !isLiteral(item) })
	}
	return isAny(ref.name, "string_to_array", "regexp_split_to_array") && len(afterOperand(value)) == 0
}
