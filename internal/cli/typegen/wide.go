package typegen

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
)

// A column is wide if its integers can exceed 2^53, which the protocol sends as strings. That is
// any 64-bit column, except one that a sequence fills and a reference to such a column.

// wideColumns has the names of the wide columns of tables, and of the results of derived queries.
type wideColumns map[row.Name][]string

// widen returns the type of a column, given the one that it has while its integers are small.
func (w wideColumns) widen(typ string, table row.Name, column string) string {
	if !slices.Contains(w[table], column) {
		return typ
	}
	return orString(typ)
}

// widenInput is widen for an input, which is written to or compared with some columns of a table.
// If none is known, it may meet any column of the other tables.
func (w wideColumns) widenInput(typ string, of row.Type, columns []string, tables ...*row.Table) string {
	isWide := func(column string) bool { return slices.Contains(w[tables[0].Name], column) }
	hasWide := func(table *row.Table) bool { return len(w[table.Name]) > 0 }
	mayMeetWide := columns == nil && has64Bits(of) && slices.ContainsFunc(tables, hasWide)
	if mayMeetWide || slices.ContainsFunc(columns, isWide) {
		return orString(typ)
	}
	return typ
}

var inLists = strings.NewReplacer("number[]", "(number | string)[]", "<number>", "<number | string>")

// orString lets a number, or the numbers of a list, also be strings.
func orString(typ string) string { return inLists.Replace(orTemporary(typ)) }

// has64Bits reports whether a type is declared with 64 bits. SQLite has them in any integer column,
// so there the type's name decides.
func has64Bits(t row.Type) bool {
	switch {
	case t.Kind == row.Array && t.Elem != nil:
		return has64Bits(*t.Elem)
	case sqldialect.Of(t.Engine).DynamicTypes:
		name := strings.ToUpper(t.Name)
		return t.Kind == row.Int && (strings.Contains(name, "BIG") || name == "INT8")
	}
	return t.Kind == row.Int && cmp.Or(t.Bits, 64) == 64
}

// wideFinder asks the database which columns are wide.
type wideFinder struct {
	db          feed.Database
	foreignKeys func(row.Name) ([]sqlinfo.ForeignKey, error)
	found       wideColumns
}

func (f *wideFinder) addTable(ctx context.Context, table *row.Table) error {
	if _, known := f.found[table.Name]; known {
		return nil
	}
	f.found[table.Name] = nil
	for _, c := range table.Columns {
		if !has64Bits(c.Type) {
			continue
		}
		isSmall, err := f.staysSmall(ctx, table, c, maxReferences)
		if err != nil {
			return err
		}
		if !isSmall {
			f.found[table.Name] = append(f.found[table.Name], c.Name)
		}
	}
	return nil
}

// maxReferences bounds a chain of foreign keys, which may be a cycle.
const maxReferences = 8

// staysSmall reports whether a column has the values of a sequence or of a narrower column, which
// it may get through a number of references.
func (f *wideFinder) staysSmall(ctx context.Context, table *row.Table, c row.Column, references int) (bool, error) {
	if !has64Bits(c.Type) || strings.HasPrefix(c.Default, "nextval") || c.Default == "auto_increment" {
		return true, nil
	}
	keys, err := f.foreignKeys(table.Name)
	if err != nil || references == 0 {
		return false, err
	}
	for _, key := range keys {
		at := slices.Index(key.Columns, c.Name)
		if at < 0 || at >= len(key.Targets) {
			continue
		}
		// Nothing is known of the keys of a table that is missing, or that the role may not read.
		target, err := dbschema.In(ctx, f.db).Table(ctx, key.Target)
		if err == nil && target.Column(key.Targets[at]) >= 0 {
			return f.staysSmall(ctx, target, target.Columns[target.Column(key.Targets[at])], references-1)
		}
	}
	return false, ctx.Err()
}

func (f *wideFinder) addQuery(ctx context.Context, q *query.Query) error {
	tables := q.InnerTables()
	if !q.Definition.Derived() {
		tables = append(tables, q.Table)
	}
	for _, table := range tables {
		if err := f.addTable(ctx, table); err != nil {
			return err
		}
	}
	for _, c := range q.Table.Columns {
		if q.Definition.Derived() && f.found.isWideResult(q, c) {
			f.found[q.Table.Name] = append(f.found[q.Table.Name], c.Name)
		}
	}
	return nil
}

// isWideResult reports whether a column of a derived query is wide. The database does not tell
// its origin, so it is taken for the column of its name, or else for any that its SQL names.
func (w wideColumns) isWideResult(q *query.Query, c row.Column) bool {
	var names []string
	isStored := false
	for _, table := range q.InnerTables() {
		names = append(names, w[table.Name]...)
		isStored = isStored || table.Column(c.Name) >= 0
	}
	value := q.Definition.Values[c.Name]
	if isStored && value == "" {
		return slices.Contains(names, c.Name)
	}
	tokens := sqltext.Significant(cmp.Or(value, q.Definition.SQL), sqltext.DialectOf(q.Table.Engine))
	namesWide := func(t sqltext.Token) bool { return slices.ContainsFunc(names, t.Names) }
	isComputed := sqldialect.Of(c.Type.Engine).DynamicTypes && c.Type.Name == ""
	return (has64Bits(c.Type) || isComputed) && slices.ContainsFunc(tokens, namesWide)
}

// comparedWith returns the columns that a condition compares with an input.
func comparedWith(n *query.PredicateNode, input string) (columns []string) {
	if n.Column != "" && (n.Param == input || n.List == input) {
		columns = append(columns, n.Column)
	}
	for _, arg := range n.Args {
		columns = append(columns, comparedWith(arg, input)...)
	}
	return columns
}

// writtenTo returns the columns that a write sets to an input, or whose key the input names.
func writtenTo(values map[string]any, key []string, input string) (columns []string) {
	for column, value := range values {
		if isText(value, "$"+input) {
			columns = append(columns, column)
		}
	}
	if values[input] == nil && slices.Contains(key, input) {
		columns = append(columns, input)
	}
	return columns
}
