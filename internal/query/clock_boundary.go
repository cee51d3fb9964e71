package query

import (
	"cmp"
	"time"
)

// Clock describes the comparisons with $now in the access rules of a query.
type Clock struct {
	// Entities has, for each comparison, the entities through whose rules the query reaches it.
	Entities [][]string
	// InIncludes means that the rule of an include, on any level, has such a comparison. The query
	// of that include has a Clock of its own.
	InIncludes bool
	// InOwnRows means that a column of the query's own table is compared.
	InOwnRows bool

	rules *ruleClocks
}

// Boundary is the next time at which a comparison with the clock has another value for some row.
// The zero value means that there is no such time.
type Boundary struct {
	// At is the first such time that is known, or zero.
	At time.Time
	// Partial means that there may be an earlier one, which memory cannot find.
	Partial bool
	// Unreadable names a compared column in which a row has a value that is no time, or is empty.
	Unreadable string
}

// Or returns the first of two boundaries.
func (b Boundary) Or(other Boundary) Boundary {
	if b.At.IsZero() || !other.At.IsZero() && other.At.Before(b.At) {
		b.At = other.At
	}
	b.Partial = b.Partial || other.Partial
	b.Unreadable = cmp.Or(b.Unreadable, other.Unreadable)
	return b
}

// Passed reports whether the known boundary is not after a time.
func (b Boundary) Passed(now time.Time) bool { return !b.At.IsZero() && !b.At.After(now) }
