package batch

import (
	"cmp"
	"math"
	"math/bits"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
)

// A database without array parameters reads for many inputs by repeating the read of one:
//
//	(SELECT 1 AS _n, … WHERE task = $1 ORDER BY id LIMIT $2) UNION ALL
//	(SELECT 2 AS _n, … WHERE task = $3 ORDER BY id LIMIT $4) ORDER BY _n, id
//
// The number of branches is a power of two, so a query has few texts for the database to prepare.
// Spare branches have the limit zero.

const (
	maxBranches = 64
	// maxUnionArgs stays far below the 65,535 parameters of MySQL, because a condition may name an
	// argument several times.
	maxUnionArgs = 4096
)

// branchesPerUnion returns how many inputs of a branch one statement takes.
func branchesPerUnion(b query.Branch) int {
	fitting := min(max(maxUnionArgs/(len(b.Args)+1), 1), maxBranches)
	return 1 << (bits.Len(uint(fitting)) - 1)
}

// union returns the batch that reads a branch once for each list of arguments.
func union(table *row.Table, b query.Branch, inputs [][]any) feed.Batch {
	batch := feed.Batch{Table: table, Args: make([][]any, len(inputs))}
	tokens := sqltext.Significant(b.Rows, sqltext.DialectOf(table.Engine))
	var sql strings.Builder
	for i := range 1 << bits.Len(uint(len(inputs)-1)) {
		if i > 0 {
			sql.WriteString(" UNION ALL ")
		}
		sql.WriteString("(SELECT " + strconv.Itoa(i+1) + " AS _n, ")
		writeRenumbered(&sql, b.Rows, tokens, len(batch.Shared))
		args, limit := inputs[0], int64(0)
		if i < len(inputs) {
			args = inputs[i]
			limit = cmp.Or(int64(b.Limit), math.MaxInt64)
		}
		batch.Shared = append(append(batch.Shared, args...), limit)
		sql.WriteString(" LIMIT $" + strconv.Itoa(len(batch.Shared)) + ")")
	}
	batch.SQL = sql.String() + " ORDER BY _n" + b.Order
	return batch
}

// writeRenumbered writes SQL whose parameters come after those that a statement has so far.
func writeRenumbered(to *strings.Builder, sql string, tokens sqltext.Tokens, earlier int) {
	copied := 0
	for _, t := range tokens {
		if t.Kind != sqltext.Param {
			continue
		}
		n, _ := strconv.Atoi(t.Text) // The compiler writes only numbered parameters.
		to.WriteString(sql[copied:t.Pos] + "$" + strconv.Itoa(earlier+n))
		copied = t.End()
	}
	to.WriteString(sql[copied:])
}
