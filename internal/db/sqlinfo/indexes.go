package sqlinfo

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Index describes an index as the catalog has it.
type Index struct {
	Name    string
	Table   row.Name
	Columns []IndexColumn // without those that it only includes
	Unique  bool
	Partial bool
	// Invalid means that it is not built completely, and Deferrable that it may be checked only at
	// the commit.
	Invalid, Deferrable bool
}

// IndexColumn is a column of an index. An expression has no name.
type IndexColumn struct {
	Name string
	// Collation is in lower case. It is empty for BINARY, and only SQLite reports it.
	Collation string
}

// IsWhole reports whether the index has all rows of its table.
func (x Index) IsWhole() bool { return !x.Partial && !x.Invalid }

// IsUniqueUnder reports whether the index lets at most one row equal given values in some columns.
// loose has the collations of those comparisons that take different texts for equal.
func (x Index) IsUniqueUnder(columns []string, loose map[string]row.Collation) bool {
	return x.Unique && x.IsWhole() && !slices.ContainsFunc(x.Columns, func(c IndexColumn) bool {
		collation, isLoose := loose[c.Name]
		return c.Name == "" || !slices.Contains(columns, c.Name) || isLoose && collation.String() != c.Collation
	})
}

// IsUpsertKey reports whether the index, which may be partial, rejects a duplicate at once in
// exactly some sorted columns of its table.
func (x Index) IsUpsertKey(t *row.Table, columns []int) bool {
	var own []int
	for _, c := range x.Columns {
		own = append(own, t.Column(c.Name))
	}
	slices.Sort(own)
	return x.Unique && !x.Invalid && !x.Deferrable && own[0] >= 0 && slices.Equal(slices.Compact(own), columns)
}

// Profiler is a database that can describe how a table is stored. It changes nothing.
type Profiler interface {
	ProfileTable(ctx context.Context, t *row.Table) (*Profile, error)
}

// Profile has the indexes and the statistics of a table.
type Profile struct {
	// Rows is an estimate, or a lower bound.
	Rows int
	// Commonest estimates, by column, how many rows share its most common value, which may be NULL.
	Commonest map[string]int
	// Indexes have the keys of each index. Column is -1 for an expression, for trigrams, or for a
	// collation that queries cannot use.
	Indexes [][]row.OrderKey
	// WholeIndexes are the B-trees among them that have all rows. Only PostgreSQL reports them.
	WholeIndexes [][]row.OrderKey
	// Trigrams are the columns that have a trigram index.
	Trigrams    []int
	Partitioned bool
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
	// Chosen means that clients choose the order with a sort.
	Chosen bool
	Reads  row.Mask
	// Filtered are the further columns that clients may test with a filter.
	Filtered []int
	// Watched means that results keep these rows, and Totaled that an include counts or sums them.
	Watched, Totaled bool
}
