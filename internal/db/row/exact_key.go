package row

import "slices"

// ExactKey marks, by their positions, the columns of a primary key that identify a row by their
// bytes, although their collation ignores some differences.
//
// SQLite allows that with "id text COLLATE NOCASE, PRIMARY KEY (id COLLATE BINARY)". The rows 'a'
// and 'A' then share a key: a condition of the application finds both, but they are two records.
type ExactKey []int

// Has reports whether a column is marked.
func (k ExactKey) Has(column int) bool { return slices.Contains(k, column) }

// Any reports whether two rows of the table can share a key.
func (k ExactKey) Any() bool { return len(k) > 0 }

// Collate returns the SQL that must follow a column for a comparison to identify one row.
func (k ExactKey) Collate(column int) string {
	if k.Has(column) {
		return " COLLATE BINARY"
	}
	return ""
}
