package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/query"
)

// Only the database knows whether a changed row matches a search, and most rows match few of those
// that are open. So before a [dependent] entry is read again for such a row, a fetch asks about
// that row alone, for all entries that wait. A row that does not match leaves the result in memory.
//
// The answer is about the stored row, which may be newer than the job. As after any fetch, the
// entry applies it together with all the jobs up to that snapshot, so the newer version decides.

// maxSearched bounds the rows that one entry asks about. With more, its result is read.
const maxSearched = 64

// searchVerdict is what the database has said about the row of a hit.
type searchVerdict uint8

const (
	searchUnasked searchVerdict = iota
	searchFails
	searchMayHold
)

// searchedRows are the rows that an entry asks about, by key.
type searchedRows map[row.Value]*searchedRow

type searchedRow struct {
	row     row.Row
	verdict searchVerdict
}

// unsearched returns the rows of some jobs that are worth asking about for an input.
func unsearched(q *query.Query, input string, jobs ...job) searchedRows {
	search := q.Search
	if search == nil || !search.HasWords(input) {
		return nil
	}
	rows := searchedRows{}
	for _, j := range jobs {
		for _, h := range append([]hit{j.hit}, j.more...) {
			if h.mayAdd() && h.search == searchUnasked {
				rows[h.img.Key] = &searchedRow{h.img.Row, searchMayHold}
			}
		}
	}
	if len(rows) > maxSearched {
		return nil
	}
	return rows
}

// noteSearched gives the hits of a job the verdicts on their rows.
func (j *job) noteSearched(rows searchedRows) {
	note := func(h *hit) {
		if h.mayAdd() && rows[h.img.Key] != nil {
			h.search = rows[h.img.Key].verdict
		}
	}
	note(&j.hit)
	for i := range j.more {
		note(&j.more[i])
	}
}

// search finds the verdicts for the fetches of one query. It returns the fence of their snapshot,
// or nil if they ask about nothing.
func (r *reads) search(ctx context.Context, all []*reading) (fence feed.Fence, err error) {
	var asked []*searchedRow
	var bounds []*query.Bound
	var p *plan
	for _, rd := range all {
		for _, searched := range rd.searched {
			if p != nil && rd.plan != p { // The table has just been altered, so the result will be read.
				break
			}
			p = rd.plan
			bound, err := p.q.Search.Misses(rd.en.ident.text, searched.row)
			if err != nil {
				return nil, err
			}
			asked = append(asked, searched)
			bounds = append(bounds, bound)
		}
	}
	if p == nil {
		return nil, nil
	}
	e, table := r.e, p.q.Table
	take := func(i int, missed row.Row) error {
		if table.KeyOf(missed) == table.KeyOf(asked[i].row) {
			asked[i].verdict = searchFails
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	err = e.opts.Database.Read(p.readContext(ctx), func(s feed.Snapshot) error {
		fence = s.Fence()
		statements, err := batch.Select(ctx, s, table, bounds, 1, rowstream.Sink{Take: take})
		e.stats.evaluations.Add(uint64(statements))
		return err
	})
	return fence, err
}
