package mysql

import (
	"context"
	"errors"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// maxTuples bounds the rows that [conn.locate] compares, and the values in one [selectAmong].
const maxTuples = 1000

// record names a row.
type record struct {
	table *row.Table
	key   row.Value
}

func recordOf(c feed.Change) record { return record{c.Table, c.Table.KeyOf(changedRow(c))} }

// locate returns the place of the connection's snapshot, which is between two bounds. txs are the
// transactions after the lower one.
//
// It reads the rows that those have changed, and returns the earliest place at which the log has
// them as the snapshot does. If a row goes from 1 to 2 to 3 and the snapshot has 2, that is after
// the first transaction. If a row has come back to a value, the earliest place lets the reader see
// what it was in between.
func (c *conn) locate(ctx context.Context, lower, upper place, txs []*feed.Tx) (place, error) {
	if later := slices.IndexFunc(txs, func(tx *feed.Tx) bool { return place(tx.ID) > upper }); later >= 0 {
		txs = txs[:later]
	}
	if len(txs) == 0 {
		return upper, nil
	}
	logged := map[record]row.Row{} // as at the lower bound; nil for a row that did not exist
	keys := map[*row.Table][]row.Row{}
	for _, tx := range txs {
		for _, change := range tx.Changes {
			if change.Op == feed.Invalidate || len(logged) == maxTuples {
				return 0, errRetake
			}
			r := recordOf(change)
			if _, isKnown := logged[r]; !isKnown {
				logged[r] = change.Old
				keys[r.table] = append(keys[r.table], valuesAt(changedRow(change), r.table.Key))
			}
		}
	}
	stored, err := c.selectRecords(ctx, keys)
	if err != nil {
		return 0, err
	}
	differing := map[record]bool{}
	compare := func(r record, logged row.Row) {
		if slices.Equal(logged, stored[r]) {
			delete(differing, r)
		} else {
			differing[r] = true
		}
	}
	for r, before := range logged {
		compare(r, before)
	}
	at := lower
	for _, tx := range txs {
		if len(differing) == 0 {
			break
		}
		for _, change := range tx.Changes {
			compare(recordOf(change), change.New)
		}
		at = place(tx.ID)
	}
	if len(differing) > 0 {
		return 0, errRetake
	}
	return at, nil
}

// selectRecords reads rows by their keys. The tables are not the reader's, so neither their
// migration nor a value that cannot be converted must fail the read.
func (c *conn) selectRecords(ctx context.Context, keys map[*row.Table][]row.Row) (map[record]row.Row, error) {
	stored := map[record]row.Row{}
	for t, tuples := range keys {
		q := selectAmong(t, t.Key, tuples)
		if t.Keyless {
			q = selectEqual(t, tuples)
		}
		found, err := c.Select(ctx, q)
		if errors.Is(err, feed.ErrAltered) || errors.Is(err, errValue) {
			return nil, errRetake
		}
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			stored[record{t, t.KeyOf(r)}] = r
		}
	}
	return stored, nil
}

// selectAmong reads the rows whose values in some columns equal any of the tuples, by the server's
// collations.
func selectAmong(t *row.Table, columns []int, tuples []row.Row) feed.Select {
	var compared, listed []string
	for _, c := range columns {
		compared = append(compared, sqltext.Quote(t.Columns[c].Name))
	}
	var args []any
	for _, tuple := range repeatedToPowerOfFour(tuples) {
		var params []string
		for _, v := range tuple {
			args = append(args, sqldialect.Arg(row.MySQL, v))
			params = append(params, "$"+strconv.Itoa(len(args)))
		}
		listed = append(listed, "("+strings.Join(params, ", ")+")")
	}
	sql := selectAllSQL(t) + " WHERE (" + strings.Join(compared, ", ") + ") IN (" + strings.Join(listed, ", ") + ")"
	return feed.Select{Table: t, SQL: sql, Args: args}
}

func selectAllSQL(t *row.Table) string {
	names := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = sqltext.Quote(c.Name)
	}
	return "SELECT " + strings.Join(names, ", ") + " FROM " + sqltext.QuoteTable(t.Name)
}

// repeatedToPowerOfFour fills up a list of tuples, so that few statements are prepared.
func repeatedToPowerOfFour(tuples []row.Row) []row.Row {
	exponent := (bits.Len(uint(len(tuples)-1)) + 1) / 2
	size := 1 << (2 * exponent)
	return slices.Repeat(tuples, size/len(tuples)+1)[:size]
}

// selectWithin is Select that fails if the rows take more than some bytes.
func (c *conn) selectWithin(ctx context.Context, q feed.Select, bytes int) (rows []row.Row, err error) {
	budget := rowstream.Budget{Bytes: bytes}
	err = c.Stream(ctx, q, budget.Collect(&rows))
	return rows, err
}
