package live

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/live/held"
)

// A policy normally runs after the database has filtered. A cast in where could then fail on a row
// that the policy hides, which would end the result and tell of that row's value. So if a guarded
// read fails too, the entry's reads are screened: each page is first read without the expressions,
// and these are evaluated only for the rows that the policy does not deny.

// screenedReads is how many reads are screened after a failure. The next one tries the cheaper way
// again, since the value may have been repaired.
const screenedReads = 4

func (rd *reading) canScreen() bool {
	return rd.en.ident.t.policy != nil && rd.bound.Query.NeedsScreening()
}

// candidatePage is a page of rows that meet all conditions but the expressions.
type candidatePage struct {
	rows int
	last row.Row
	// keys are those of the rows that the policy has not denied, in the order of the query.
	keys [][]row.Value
}

// selectScreened reads the next page of a question, which has only one reading.
func (q *question) selectScreened(ctx context.Context, s feed.Snapshot) error {
	rd := q.readings[0]
	page, err := rd.selectCandidates(ctx, s)
	if err != nil {
		return err
	}
	perStatement := 250 // Each value is a parameter.
	if sqldialect.Of(rd.bound.Query.Table.Engine).ArrayParams {
		perStatement = 2500
	}
	for keys := range slices.Chunk(page.keys, perStatement) {
		if rd.err != nil || rd.full() {
			rd.beyond = true
			break
		}
		rd.en.e.stats.selects.Add(1)
		among := feed.Select{Table: rd.bound.Query.Table}
		among.SQL, among.Args = rd.bound.Among(rowsWithKeys(among.Table, keys))
		if err := rowstream.Select(ctx, s, among, sinkOf([]*question{q}, (*question).add)); err != nil {
			return err
		}
	}
	// The other candidates count as hidden rows do, so the next page begins after them.
	rd.rows = page.rows
	if !rd.beyond && page.last != nil {
		rd.after = page.last
	}
	return nil
}

// nextScreenedPage is bounded only by the timeout of the read. An ordinary read does not count the
// rows that the expressions reject, so a limit on candidates would let a hidden value end a result.
func (rd *reading) nextScreenedPage() {
	if most := rd.en.e.opts.MaxRows; rd.plan.q.Order == nil { // The database sorts anew for each page.
		rd.page = min(mostRead*rd.page, mostRead*most)
	} else {
		rd.page = min(2*rd.page, max(rd.page, most))
	}
	rd.rows = 0
	rd.beyond = false
}

func (rd *reading) selectCandidates(ctx context.Context, s feed.Snapshot) (page candidatePage, err error) {
	q := rd.bound.Query
	after := rd.after
	offset := 0
	if q.Order == nil { // Only the database knows the order. All pages are from one snapshot.
		after = nil
		offset = rd.total
	}
	candidates := feed.Select{Table: q.Table}
	candidates.SQL, candidates.Args = rd.bound.Candidates(rd.page, offset, after)
	take := func(_ int, r row.Row) error {
		rd.en.e.stats.rowsRead.Add(1)
		page.rows++
		page.last = r
		// If the policy cannot decide, [reading.add] asks it again and handles the error.
		if visible, err := rd.en.askPolicy(PolicyRow{q.Table, r}); visible || err != nil {
			page.keys = append(page.keys, copyOfKey(q.Table, r))
		}
		return nil
	}
	err = rowstream.Select(ctx, s, candidates, rowstream.Sink{Take: take})
	return page, err
}

func copyOfKey(t *row.Table, r row.Row) (key []row.Value) {
	for _, column := range t.Key {
		key = append(key, held.Value(r[column]))
	}
	return key
}

func rowsWithKeys(t *row.Table, keys [][]row.Value) (rows []row.Row) {
	for _, key := range keys {
		r := make(row.Row, len(t.Columns))
		for i, column := range t.Key {
			r[column] = key[i]
		}
		rows = append(rows, r)
	}
	return rows
}
