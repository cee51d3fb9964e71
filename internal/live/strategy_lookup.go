package live

import (
	"context"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// lookup is the [evaluation] of the [delegated] strategy. It reads the changed rows by their keys,
// under the role, and derives the next window from the present one and these rows.
//
// Its snapshot may be later than the queued transactions. So that the window stays one state of the
// database, the whole result is read instead if a row, its includes or the access to it have
// changed again meanwhile: see [lookup.isOvertaken].
type lookup struct {
	rd *reading
	// changed has the last version that the feed has of each row, and nil for those that are gone.
	changed map[row.Value]row.Row
	asked   []row.Row
	// tied has the values of the rows that a change of a policy's table may have shown or hidden.
	tied tiedCells
	// undecided means that the rows which were found do not give the next window.
	undecided bool
}

const (
	// maxLookup bounds the rows that are read by key. With more, the whole result is.
	maxLookup = 64
	// lookupsPerTrip bounds the results that share a round trip.
	lookupsPerTrip = 100
)

// newLookup returns nil if the whole result has to be read.
func newLookup(rd *reading) *lookup {
	l := &lookup{rd: rd, changed: map[row.Value]row.Row{}}
	for _, j := range rd.evaluation.jobs {
		if j.coveredBy(rd.res.fence) {
			continue
		}
		for _, h := range append([]hit{j.hit}, j.more...) {
			switch {
			case h.mayAdd():
				l.changed[h.img.Key] = h.img.Row
			case h.kind == hitGone:
				l.changed[h.img.Key] = nil
			case h.kind == hitTied:
				l.noteTied(h.tied)
			case h.kind != hitRelated || h.changesIncludes(rd.evaluation.win, j.tx):
				return nil
			}
		}
	}
	for _, r := range l.changed {
		if r != nil {
			l.asked = append(l.asked, r)
		}
	}
	if len(l.asked) > maxLookup {
		return nil
	}
	return l
}

// selectReadColumns returns SELECT and FROM for the columns of its table that a query reads.
func selectReadColumns(q *query.Query) string {
	list := slices.Repeat([]string{"NULL"}, len(q.Table.Columns))
	for i, c := range q.Table.Columns {
		if q.Reads.Has(i) {
			list[i] = sqltext.Quote(c.Name)
		}
	}
	name := q.Table.Identity()
	return "SELECT " + strings.Join(list, ", ") + " FROM " + sqltext.QuoteTable(name)
}

// selectByKeys returns the statement that selects those of some rows which are in a result. Keys
// are repeated up to a power of two, so that few statements serve all cases.
func selectByKeys(b *query.Bound, rows []row.Row) feed.Select {
	t := b.Query.Table
	dialect := sqldialect.Of(t.Engine)
	var args []any
	var keys []string
	for n := range 1 << bits.Len(uint(len(rows)-1)) {
		var parts []string
		for _, c := range t.Key {
			v := rows[n%len(rows)][c]
			args = append(args, sqldialect.Arg(t.Engine, v))
			param := "$" + strconv.Itoa(len(args))
			if v.Kind() == row.TimestampTZ { // also for a column without a zone
				param += dialect.Cast("timestamptz")
			}
			parts = append(parts, dialect.Equal(t.Columns[c].Type, sqltext.Quote(t.Columns[c].Name), param))
		}
		keys = append(keys, strings.Join(parts, " AND "))
	}
	where := b.Condition(args, false)
	sql := selectReadColumns(b.Query) + " WHERE (" + strings.Join(keys, " OR ") + ") AND " + where.SQL
	return feed.Select{Table: t, SQL: sql, Args: where.Args}
}

// take puts the rows that were found into the result, unless the whole result has to be read.
func (l *lookup) take(found []row.Row, copies *batch.Copies) {
	rd, w := l.rd, l.rd.evaluation.win
	for _, r := range found {
		r = copies.Share(w.Query.Table, r)
		key := w.Query.Table.KeyOf(r)
		held := w.Get(key)
		movesUnordered := w.Query.Order == nil && (held == nil || !w.Query.SameOrder(held.Row, r))
		if movesUnordered || !agrees(w.Query.Reads, l.changed[key], r) {
			l.undecided = true
			rd.res.images = nil
			return
		}
		if w.Knows(r) {
			rd.res.images = append(rd.res.images, rd.plan.imageOfRead(r))
		}
	}
}

// resolve adds the unchanged rows to the result. It reports whether the result can be shown.
func (l *lookup) resolve() bool {
	rd, w := l.rd, l.rd.evaluation.win
	res := rd.res
	if l.undecided || rd.err != nil {
		return false
	}
	fresh := map[row.Value]*window.Image{}
	for _, img := range res.images {
		fresh[img.Key] = img
	}
	res.images = nil
	switch {
	case res.tree == nil:
		res.tree = w.tree
	case w.tree != nil:
		res.tree.Extend(w.tree)
	}
	for _, s := range w.Slots {
		key := s.Image.Key
		if _, changed := l.changed[key]; !changed {
			res.images = append(res.images, s.Image)
		} else if fresh[key] != nil {
			res.images = append(res.images, fresh[key])
			delete(fresh, key)
		}
	}
	for _, img := range fresh {
		res.images = append(res.images, img)
	}
	res.complete, res.boundary = w.Complete, w.Boundary
	return rd.closeEvaluation()
}

// agrees reports whether a row that was read has the values that the feed knows of it.
func agrees(columns row.Mask, fed, read row.Row) bool {
	for i, v := range fed {
		if columns.Has(i) && v.Kind() != row.Absent && v != read[i] {
			return false
		}
	}
	return fed != nil
}

// lookUp serves the evaluations of one query in one snapshot.
func (r *reads) lookUp(ctx context.Context, all []*reading) {
	var lookups, asking []*lookup
	for _, rd := range all {
		l := newLookup(rd)
		if l == nil {
			r.finish(rd, errOthers)
			continue
		}
		lookups = append(lookups, l)
		if len(l.asked) > 0 || l.tied != nil {
			asking = append(asking, l)
		}
	}
	err := r.readKeys(ctx, asking)
	for _, l := range lookups {
		if err == nil && l.resolve() {
			r.finish(l.rd, nil)
		} else { // a read of each result shows whose error it is
			r.finish(l.rd, errOthers)
		}
	}
}

func (r *reads) readKeys(ctx context.Context, lookups []*lookup) error {
	if len(lookups) == 0 {
		return nil
	}
	e, p := r.e, lookups[0].rd.plan
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	return e.opts.Database.Read(p.readContext(ctx), func(s feed.Snapshot) error {
		snapshot, ok := s.(sqlrole.Snapshot)
		if !ok {
			return errNoRole
		}
		for _, l := range lookups {
			l.noteSnapshot(s.Fence())
		}
		if err := r.findTied(ctx, s, lookups); err != nil {
			return err
		}
		lookups = slices.DeleteFunc(lookups, func(l *lookup) bool { return l.undecided || len(l.asked) == 0 })
		if len(lookups) == 0 {
			return nil
		}
		e.stats.evaluations.Add(uint64(len(lookups)))
		var copies batch.Copies // Most actors get the same rows.
		for trip := range slices.Chunk(lookups, lookupsPerTrip) {
			var reads []sqlrole.Read
			for _, l := range trip {
				byKeys := sqltx.Statement{Select: selectByKeys(l.rd.bound, l.asked), Unprepared: p.delegation.unprepared}
				reads = append(reads, sqlrole.Read{Identity: l.rd.identity(), Statement: byKeys})
			}
			found, err := snapshot.SelectAs(ctx, reads, e.opts.MaxEntryBytes)
			if err != nil {
				return err
			}
			for i, l := range trip {
				l.take(found[i], &copies)
			}
		}
		reader := &roleReader{snapshot: snapshot, current: &sqlrole.Identity{}} // that of the last lookup
		for _, l := range lookups {
			if err := reader.readIncludes(ctx, r, l.rd, new(l.rd.identity())); err != nil {
				return err
			}
		}
		return e.checkLocks(ctx, snapshot, p)
	})
}
