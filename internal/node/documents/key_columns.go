package documents

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/exactkey"
	"github.com/tidewire/tidewire/live/row"
)

// keyColumn is a column that has a part of a document's identity.
type keyColumn struct {
	name string
	// inBytes is SQL that follows the name and compares its bytes. It is empty unless the column
	// could take the values of two documents for equal.
	inBytes string
}

func (c keyColumn) exact() string { return sqltext.Quote(c.name) + c.inBytes }

// entityColumns returns those of [Tables.EntityKey].
func (t Tables) entityColumns() (columns []keyColumn) {
	for _, i := range t.Entity.Key {
		columns = append(columns, keyColumn{t.Entity.Columns[i].Name, exactkey.Of(t.Entity).Collate(i)})
	}
	return columns
}

// identityColumns returns those of [Tables.Identity].
func (t Tables) identityColumns() (columns []keyColumn) {
	for i, name := range t.Reference {
		columns = append(columns, keyColumn{name, t.referenceInBytes(name, t.Entity.Key[i])})
	}
	for _, name := range t.Mapped {
		columns = append(columns, keyColumn{name: name})
	}
	return columns
}

// referenceInBytes returns [keyColumn.inBytes] for a column of the foreign key. The database
// enforces that under the collation of its target, which may be stricter than the column's own.
func (t Tables) referenceInBytes(name string, target int) string {
	column := t.Updates.Column(name)
	if column < 0 { // A migration has come between the reads of the table and its foreign keys.
		return ""
	}
	own, key := t.Updates.Columns[column].Type, t.Entity.Columns[target].Type
	if own.Engine == row.SQLite {
		comparesLikeKey := own.Collation == key.Collation && !exactkey.Of(t.Entity).Has(target)
		if own.Collation != row.C && !comparesLikeKey {
			return " COLLATE BINARY"
		}
	} else if key.Kind == row.Text && comparesExactly(key) && !comparesExactly(own) {
		return `::text COLLATE "C"`
	}
	return ""
}

// equals compares each column under its own collation too, which its index has.
func (s *statement) equals(columns []keyColumn, values []row.Value) {
	for i, column := range columns {
		s.separate(i, " AND ")
		s.text(sqltext.Quote(column.name), " = ")
		s.values(values[i])
		if column.inBytes != "" {
			s.text(" AND ", column.exact(), " = ")
			s.values(values[i])
		}
	}
}

func exactNames(columns []keyColumn) (names []string) {
	for _, column := range columns {
		names = append(names, column.exact())
	}
	return names
}

func exactList(columns []keyColumn) string { return strings.Join(exactNames(columns), ", ") }
