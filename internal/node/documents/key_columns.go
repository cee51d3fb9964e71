package documents

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// keyColumn is a column that has a part of a document's identity.
type keyColumn struct {
	name string
	// inBytes is SQL that follows the name and compares its bytes. It is empty unless the column
	// could take the values of two documents for equal.
	inBytes string
	// asBytes is the whole expression for those bytes, where every text needs one.
	asBytes string
}

func newKeyColumn(table *row.Table, name, inBytes string) keyColumn {
	c := keyColumn{name: name, inBytes: inBytes}
	dialect := sqldialect.Of(table.Engine)
	if i := table.Column(name); i >= 0 && dialect.LooseText && table.Columns[i].Type.Kind == row.Text {
		c.asBytes = dialect.Exact(table.Columns[i].Type, sqltext.Quote(name))
	}
	return c
}

func (c keyColumn) exact() string { return cmp.Or(c.asBytes, sqltext.Quote(c.name)+c.inBytes) }

// operands returns the column under its own collation, which its index has, and then in bytes if
// that differs.
func (c keyColumn) operands() []string {
	quoted := sqltext.Quote(c.name)
	return slices.Compact([]string{quoted, c.exact()})
}

// entityColumns returns those of [Tables.EntityKey].
func (t Tables) entityColumns() (columns []keyColumn) {
	for _, i := range t.Entity.Key {
		columns = append(columns, newKeyColumn(t.Entity, t.Entity.Columns[i].Name, t.Entity.ExactKey.Collate(i)))
	}
	return columns
}

// referenceColumns returns those of [Tables.Reference].
func (t Tables) referenceColumns() (columns []keyColumn) {
	for i, name := range t.Reference {
		columns = append(columns, newKeyColumn(t.Updates, name, t.referenceInBytes(name, t.Entity.Key[i])))
	}
	return columns
}

// identityColumns returns those of [Tables.Identity].
func (t Tables) identityColumns() []keyColumn {
	columns := t.referenceColumns()
	for _, name := range t.Mapped {
		columns = append(columns, newKeyColumn(t.Updates, name, ""))
	}
	return columns
}

// ReferenceOperands returns, for each column of [Tables.Reference], the SQL expressions that must
// all equal that part of a row's key.
func (t Tables) ReferenceOperands() (operands [][]string) {
	for _, column := range t.referenceColumns() {
		operands = append(operands, column.operands())
	}
	return operands
}

// referenceInBytes returns [keyColumn.inBytes] for a column of the foreign key. The database
// enforces that under the collation of its target, which may be stricter than the column's own.
func (t Tables) referenceInBytes(name string, target int) string {
	column := t.Updates.Column(name)
	if column < 0 { // A migration has come between the reads of the table and its foreign keys.
		return ""
	}
	own, key := t.Updates.Columns[column].Type, t.Entity.Columns[target].Type
	switch own.Engine {
	case row.PostgreSQL:
		if key.Kind == row.Text && comparesExactly(key) && !comparesExactly(own) {
			return `::text COLLATE "C"`
		}
	case row.SQLite:
		comparesLikeKey := own.Collation == key.Collation && !t.Entity.ExactKey.Has(target)
		if own.Collation != row.C && !comparesLikeKey {
			return " COLLATE BINARY"
		}
	case row.MySQL: // A foreign key has the collation of its target.
	default:
		panic(sqldialect.Unknown(own.Engine))
	}
	return ""
}

func (s *statement) equals(columns []keyColumn, values []row.Value) {
	for i, column := range columns {
		for j, operand := range column.operands() {
			s.separate(i+j, " AND ")
			s.text(operand, " = ")
			s.values(values[i])
		}
	}
}

func exactList(columns []keyColumn) string {
	var names []string
	for _, column := range columns {
		names = append(names, column.exact())
	}
	return strings.Join(names, ", ")
}
