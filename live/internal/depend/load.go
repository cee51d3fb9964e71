package depend

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Load reads the rows of new trackers of one query, and returns the number of statements. Where the
// database allows it, one statement reads a table for all trackers.
func Load(ctx context.Context, s feed.Snapshot, trackers []*Tracker) (statements int, err error) {
	for i, watch := range trackers[0].bound.Query.Watches() {
		most := sqlinfo.MaxCommonRows
		if watch.Selective {
			most = sqlinfo.MaxWatchedRows
		}
		var wanted []*watcher
		var bounds []*query.Bound
		for _, t := range trackers {
			w := &watcher{Watch: watch, tracker: t}
			if w.bound, err = t.Sets().Bind(watch); err != nil {
				return statements, err
			}
			t.watchers, t.own = append(t.watchers, w), i+1
			if none := len(w.bound.Access()) == 0; none || t.skip>>i&1 == 0 {
				if w.rows = map[row.Value]row.Row{}; !none {
					wanted, bounds = append(wanted, w), append(bounds, w.bound)
				}
			}
		}
		n, err := Select(ctx, s, watch.Query.Table, bounds, most+1, func(at int, r row.Row) {
			w := wanted[at]
			if w.rows[watch.Query.Table.KeyOf(r)] = r; len(w.rows) > most {
				w.rows = nil
				w.tracker.skip |= 1 << i
			}
		})
		if statements += n; err != nil {
			return statements, err
		}
	}
	return statements, nil
}

// Select reads one query for many inputs, in as few statements as the database allows, and returns
// their number. It calls add with each row, which is of the given table, and the index of its
// input. Inputs share equal rows.
func Select(ctx context.Context, s feed.Snapshot, table *row.Table, bounds []*query.Bound, limit int, add func(int, row.Row)) (statements int, err error) {
	batches, copies := map[string]*batch{}, Copies{}
	batcher, batching := s.(feed.BatchSnapshot)
	for i, b := range bounds {
		if many, ok := b.Many(limit); ok && batching && len(bounds) > 1 {
			if batches[many.SQL] == nil {
				batches[many.SQL] = &batch{Batch: feed.Batch{Table: table, SQL: many.SQL, Shared: many.Shared}, byArgs: map[string]int{}}
			}
			batches[many.SQL].add(i, many.Args)
			continue
		}
		statements++
		one := b.SQL(query.Read{Limit: limit})
		rows, err := s.Select(ctx, feed.Select{Table: table, SQL: one.SQL, Args: one.Args})
		if err != nil {
			return statements, err
		}
		for _, r := range rows {
			add(i, copies.Share(table, r))
		}
	}
	for _, b := range batches {
		statements++
		err := batcher.SelectMany(ctx, b.Batch, func(at int, r row.Row) {
			r = copies.Share(table, r)
			for _, i := range b.inputs[at] {
				add(i, r)
			}
		})
		if err != nil {
			return statements, err
		}
	}
	return statements, nil
}

type batch struct {
	feed.Batch
	inputs [][]int // for each of Args
	byArgs map[string]int
}

func (b *batch) add(input int, args []any) {
	key := fmt.Sprintf("%q", args)
	at, known := b.byArgs[key]
	if !known {
		at = len(b.Args)
		b.byArgs[key], b.Args, b.inputs = at, append(b.Args, args), append(b.inputs, nil)
	}
	b.inputs[at] = append(b.inputs[at], input)
}
