package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// NoTable names the stand-in for the table of a condition that is about no row.
var NoTable = row.Name{Table: "no table"}

// TableRead is one mention of a table by a query, outside the rules of entities.
type TableRead struct {
	Table row.Name
	// Entity is empty if the query names the table itself.
	Entity string
	// DenyList means that it stands in a negation of the query's visible, where fewer rows would
	// allow more.
	DenyList bool
}

// PolicyLimit is what the policies of a table add to a [TableRead]. The zero value adds nothing.
type PolicyLimit struct {
	Condition string
	// Columns are those that the role may read. Nil means all.
	Columns []string
	// ByDatabase means that PostgreSQL applies the policies and the grants itself, provided that
	// the statement runs under the role.
	ByDatabase bool
	// Unplanned means that the policies are unknown. Such a read does not compile, because taking
	// the table for empty would give a wrong result.
	Unplanned bool
}

// Both joins two conditions, of which each may be empty or end in a comment.
func Both(a, b string) string {
	switch {
	case strings.TrimSpace(b) == "" || b == "TRUE":
		return a
	case strings.TrimSpace(a) == "":
		return b
	}
	return "(" + a + "\n) AND (" + b + ")"
}

// NarrowColumns returns those of the columns that are granted. Nil means all, in both.
func NarrowColumns(columns, granted []string) []string {
	switch {
	case granted == nil:
		return columns
	case columns == nil:
		return granted
	}
	return slices.DeleteFunc(slices.Clone(columns), func(name string) bool { return !slices.Contains(granted, name) })
}
