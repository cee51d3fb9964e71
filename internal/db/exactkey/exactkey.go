// Package exactkey marks the columns of a primary key that identify a row by their bytes, although
// their collation ignores some differences.
//
// SQLite allows that with "id text COLLATE NOCASE, PRIMARY KEY (id COLLATE BINARY)". The rows 'a'
// and 'A' then share a key: a condition of the application finds both, but they are two records.
package exactkey

import (
	"slices"

	"github.com/tidewire/tidewire/internal/base/attach"
)

// Columns has the positions of such columns. It is empty for most tables.
type Columns []int

// Attachment is what the description of a table embeds.
type Attachment = attach.Point[Columns]

// Of returns the marked columns of a table.
func Of(table attach.Holder[Columns]) *Columns { return attach.Of(table) }

// Has reports whether a column is marked.
func (c Columns) Has(column int) bool { return slices.Contains(c, column) }

// Any reports whether two rows of the table can share a key.
func (c Columns) Any() bool { return len(c) > 0 }

// Collate returns the SQL that must follow a column for a comparison to identify one row.
func (c Columns) Collate(column int) string {
	if c.Has(column) {
		return " COLLATE BINARY"
	}
	return ""
}
