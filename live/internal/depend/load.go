package depend

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/batch"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Load reads the rows of new trackers of one query, and returns the number of statements. Where the
// database allows it, one statement reads a table for all trackers.
func Load(ctx context.Context, s feed.Snapshot, trackers []*Tracker) (statements int, err error) {
	for i, watch := range trackers[0].bound.Query.Watches() {
		most := trackers[0].maxRows(watch)
		var wanted []*watcher
		var bounds []*query.Bound
		for _, t := range trackers {
			w := &watcher{Watch: watch, tracker: t}
			if w.bound, err = t.Sets().Bind(watch); err != nil {
				return statements, err
			}
			t.watchers = append(t.watchers, w)
			if none := len(w.bound.Access()) == 0; none || t.skip>>i&1 == 0 {
				w.rows = map[row.Value]row.Row{}
				if !none {
					wanted, bounds = append(wanted, w), append(bounds, w.bound)
				}
			}
		}
		n, err := batch.Select(ctx, s, watch.Query.Table, bounds, most+1, func(at int, r row.Row) {
			w := wanted[at]
			if w.rows[watch.Query.Table.KeyOf(r)] = r; len(w.rows) > most {
				w.rows = nil
				w.tracker.skip |= 1 << i
			}
		})
		statements += n
		if err != nil {
			return statements, err
		}
	}
	return statements, nil
}

// maxRows returns the most rows that the tracker keeps for a watch.
func (t *Tracker) maxRows(w *query.Watch) int {
	switch {
	case !w.Selective:
		return sqlinfo.MaxCommonRows
	case w.Statement && t.OldRows != nil && t.OldRows.Covers(w.Query.Table, w.Query.Reads):
		return fewRows
	}
	return sqlinfo.MaxWatchedRows
}
