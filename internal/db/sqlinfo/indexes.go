package sqlinfo

import (
	"context"

	"github.com/tidewire/tidewire/live/row"
)

// Profiler is a database that can describe how a table is stored. It changes nothing.
type Profiler interface {
	ProfileTable(ctx context.Context, t *row.Table) (*Profile, error)
}

// Profile has the indexes and the statistics of a table.
type Profile struct {
	// Rows is an estimate, or a lower bound.
	Rows int
	// Commonest estimates, by column, how many rows share its most common value.
	Commonest map[string]int
	// Indexes have the keys of each index. Column is -1 for an expression, or for a collation that
	// queries cannot use.
	Indexes [][]row.OrderKey
	// WholeIndexes are the B-trees among them that have all rows. Only PostgreSQL reports them.
	WholeIndexes [][]row.OrderKey
	Partitioned  bool
	// FullIdentity is SQL after which changes carry their old rows. It is empty if they do already,
	// or if it could break writes or change the key.
	FullIdentity string
}

// Lookup is one way in which a query reads a table.
type Lookup struct {
	Table *row.Table
	// For says which part of the query it serves.
	For string
	// Equal are the columns that equal one parameter, Among those that equal one of several, and
	// Fixed those that equal a constant.
	Equal, Among, Fixed []int
	// Order is set if only the first rows are read.
	Order []row.OrderKey
	Reads row.Mask
	// Watched means that results keep these rows, and Totaled that an include counts or sums them.
	Watched, Totaled bool
}
