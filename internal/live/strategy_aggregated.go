package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/tally"
)

// aggregated is the strategy of a query with group or values whose aggregates memory can keep. It
// is [dependent] in everything but the changes of the aggregated table: these reach the entry as
// rows to add and to remove, and change the totals of their groups.
//
// The result is read again when an inner row that it keeps changes, when the old version of a row
// is unknown, and when [tally.Totals.Apply] or the window cannot decide. If its rule has proofs, it
// keeps only the actor's own rows, and gets the others with each change from its [counter].
type aggregated struct{ *dependent }

// spareGroups is the number of groups that a result with a limit keeps beyond its window. Any group
// may enter a window that is ordered by an aggregate, so its totals have to be known.
const spareGroups = 1000

// groupTotals is what the [aggregated] strategy keeps with a window. Only the entry's worker uses
// it.
type groupTotals struct {
	*tally.Totals
	partial bool // the result has further groups, which were behind the window when it was read
}

// load reads the groups together with their counters, in the place of the query's own statement.
// They come before the inner rows, because they show whether their source is too large to keep.
func (aggregated) load(ctx context.Context, r *reads, s feed.Snapshot, b *readBatch) error {
	q := b.plan().q
	aggregation := q.Aggregation()
	bounds := make([]*query.Bound, len(b.questions))
	for i, question := range b.questions {
		rd := question.readings[0]
		bound, err := aggregation.Counted.BindShared(rd.bound.Input)
		if err != nil {
			return failTogether(b.readings(), err)
		}
		if rd.guarded {
			bound = bound.Guarded()
		}
		bounds[i] = bound
		for _, rd := range question.readings {
			rd.res.totals = &groupTotals{Totals: tally.New(aggregation.Plan)}
		}
	}
	limit := b.questions[0].readings[0].want
	if q.Definition.Limit > 0 && !aggregation.Plan.OrdersByGroup(q.Order) {
		limit += spareGroups
	}
	groups := sinkOf(b.questions, func(q *question, counted row.Row) { q.addGroup(counted, limit) })
	statements, err := batch.Select(ctx, s, aggregation.Counted.Table, bounds, limit, groups)
	r.e.stats.selects.Add(uint64(statements))
	if err != nil {
		return failTogether(b.readings(), err)
	}
	for _, rd := range b.readings() {
		rd.tracker.SourceRows = rd.res.totals.Rows()
	}
	if err := r.loadInner(ctx, s, b); err != nil {
		return err
	}
	for _, question := range b.questions {
		r.endPage(question, s.Fence(), func(rd *reading) { rd.done = true })
	}
	return nil
}

// addGroup handles a row of [query.Aggregation.Counted], of which at most limit are read.
func (q *question) addGroup(counted row.Row, limit int) {
	for _, rd := range q.readings {
		totals := rd.res.totals
		if rd.full() && totals.Bytes() > rd.en.e.opts.MaxEntryBytes {
			totals.partial = true
			continue
		}
		totals.Load(counted)
		totals.partial = totals.Len() == limit
	}
	columns := len(q.readings[0].plan.q.Table.Columns)
	q.add(counted[:columns:columns])
}

func (kind aggregated) advance(en *Entry, w *entryWindow, res *result, bound *query.Bound) (*entryWindow, gaps) {
	w.totals = res.totals
	return kind.dependent.advance(en, w, res, bound)
}

// touchDeltas starts or continues the entry's job for a transaction with the changes of its source.
func (en *Entry) touchDeltas(deltas []depend.Delta) {
	touch := func(kind hitKind, key row.Value, r row.Row) {
		h := hit{kind: kind, img: &window.Image{Key: key, Row: r}}
		switch {
		case r == nil:
		case en.touched:
			en.more = append(en.more, h)
		default:
			en.touched = true
			en.hit = h
		}
	}
	for _, d := range deltas {
		touch(hitRemoved, d.Key, d.Old)
		touch(hitAdded, d.Key, d.New)
	}
}

func (kind aggregated) decide(_ *Entry, w *entryWindow, j job, touches []window.Touch, _ gaps) ([]window.Touch, outcome) {
	if j.hit.kind == hitCounted {
		return kind.decideCounted(w, j, touches)
	}
	if w.totals == nil {
		return nil, outcomeReread
	}
	hits := append([]hit{j.hit}, j.more...)
	var changes sourceChanges
	for _, h := range hits {
		if !changes.add(w, h.kind, h.img.Row, w.sets.MatchSource(h.img.Row)) {
			return nil, outcomeReread
		}
	}
	touches, needs := kind.apply(w, changes, touches)
	if needs != outcomeApply {
		return nil, needs
	}
	for _, h := range hits {
		if h.kind == hitAdded {
			w.sets.UpdateSource(h.img.Key, h.img.Row)
		} else {
			w.sets.UpdateSource(h.img.Key, nil)
		}
	}
	return touches, outcomeApply
}

// sourceChanges are the rows that a job adds to some totals, and those that it removes.
type sourceChanges struct{ added, removed []row.Row }

// add takes a row of a hitAdded or a hitRemoved if the window counts it. matches says whether the
// query does. It reports whether memory could decide that.
func (c *sourceChanges) add(
	w *entryWindow, kind hitKind, source row.Row, matches query.Truth,
) bool {
	switch counts := w.counts(source, matches); {
	case counts == query.Unknown:
		return false
	case counts == query.False:
	case kind == hitAdded:
		c.added = append(c.added, source)
	default:
		c.removed = append(c.removed, source)
	}
	return true
}

// apply changes the totals of a window, and appends the groups that have changed.
func (kind aggregated) apply(
	w *entryWindow, changes sourceChanges, touches []window.Touch,
) ([]window.Touch, outcome) {
	touches, ok := w.applyToTotals(changes, touches)
	if !ok || !w.decides(touches) || w.keepsTooManyGroups(kind.en.e.opts.MaxEntryBytes) {
		w.totals = nil // They may have taken a part of the job.
		return nil, outcomeReread
	}
	return touches, outcomeApply
}

// applyToTotals appends the groups that have changed. ok is false if the result has to be read.
func (w *entryWindow) applyToTotals(
	source sourceChanges, touches []window.Touch,
) (_ []window.Touch, ok bool) {
	changes, ok := w.totals.Apply(source.added, source.removed)
	for _, c := range changes {
		var now *window.Image
		if c.New != nil {
			now = window.NewImage(w.Query, c.New)
			touches = append(touches, window.Touch{Key: now.Key, Image: now})
		}
		if c.Old == nil {
			continue
		}
		// Without groups, all columns are the key, so a new total replaces the row.
		if key := w.Query.Table.KeyOf(c.Old); now == nil || key != now.Key {
			touches = append(touches, window.Touch{Key: key})
		}
	}
	return touches, ok
}

// counts says whether a row of the source is part of the totals that the window keeps. matches says
// whether it meets the query's conditions.
func (w *entryWindow) counts(source row.Row, matches query.Truth) query.Truth {
	if matches == query.False || !w.totals.partial {
		return matches
	}
	plan := w.Query.Aggregation().Plan
	group := plan.GroupOf(source)
	switch {
	case w.totals.Has(group):
		return matches
	case !plan.OrdersByGroup(w.Query.Order), plan.FoldsAny():
		return query.Unknown // The group may exist, with totals that were not read.
	case w.Knows(group):
		return matches // The group would have been read, so it is new.
	}
	return query.False
}

// keepsTooManyGroups reports whether a read has to trim the groups behind the window. A result
// without a limit has none, and is bounded by its window.
func (w *entryWindow) keepsTooManyGroups(maxBytes int) bool {
	return w.Limit > 0 && (w.totals.Len() > w.Limit+w.Slack+2*spareGroups || w.totals.Bytes() > 2*maxBytes)
}
