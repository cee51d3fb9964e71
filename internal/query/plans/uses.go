package plans

import "github.com/tidewire/tidewire/internal/db/row"

// Uses describes what the conditions of a query depend on.
type Uses struct {
	// Actor means that they read the actor.
	Actor bool
	// Probed are the columns that share a test or a subquery with an input, so that a client could
	// find their values by trying. Those that only access rules read are left out.
	Probed []ProbedColumn
}

// ProbedColumn is a column of a table or of a set.
type ProbedColumn struct {
	Table  *row.Table
	Column int
	// Own means that it belongs to the query's own row.
	Own bool
}
