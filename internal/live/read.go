package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
)

// run reads until ctx ends.
func (r *reads) run(ctx context.Context) {
	select {
	case <-r.e.following: // a read before the feed begins could miss a change
	case <-r.e.outageBegun(): // results are stale then, and are read again when it begins
	case <-ctx.Done():
		return
	}
	var readers sync.WaitGroup
	defer readers.Wait()
	for range r.e.opts.Reads {
		readers.Go(func() { r.reader(ctx) })
	}
}

func (r *reads) reader(ctx context.Context) {
	var stalled sync.WaitGroup
	defer stalled.Wait()
	for ctx.Err() == nil {
		group, next := r.take()
		if group != nil {
			r.serve(ctx, group, &stalled)
			continue
		}
		timer := time.NewTimer(next)
		select {
		case <-r.wake:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// begin marks an entry as being read. From now on the entry keeps the transactions that it
// receives. begin returns nil if the entry no longer needs this read.
func (r *reads) begin(w wait) *reading {
	en := w.en
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.dead.Load() || !en.read.queued() || en.read.seq != w.seq {
		return nil
	}
	if en.plan.table.broken.Load() {
		en.read.end() // replan asks for it again
		return nil
	}
	if en.deferLocked() || r.e.outage.overload.parkLocked(w) {
		return nil
	}
	return en.beginReadLocked()
}

var (
	// errOthers means that the read ended before it came to this entry.
	errOthers = errors.New("live: read again")
	// errTogether means that a statement for several entries failed. One of them may be the reason.
	errTogether = errors.New("live: read again with fewer")
)

// read reads a group in one snapshot. It returns the number of entries for which it asked the
// database, how long their statements ran, and the error that the entries have been given.
func (r *reads) read(ctx context.Context, group *readGroup) (results int, took time.Duration, err error) {
	e := r.e
	var all, evaluations, lookups, fetches, refills []*reading
	for _, w := range group.waits {
		if e.refuseAtBudget(w.en) {
			continue
		}
		switch rd := r.begin(w); {
		case rd == nil:
		case rd.evaluation != nil && rd.plan.delegation != nil:
			lookups = append(lookups, rd)
		case rd.evaluation != nil:
			evaluations = append(evaluations, rd)
		case rd.wanted != nil:
			fetches = append(fetches, rd)
		case rd.refill != nil:
			refills = append(refills, rd)
		default:
			all = append(all, rd)
		}
	}
	r.evaluate(ctx, evaluations)
	r.lookUp(ctx, lookups)
	r.fetch(ctx, fetches)
	r.refill(ctx, refills)
	if len(all) == 0 {
		return 0, 0, nil
	}
	defer e.closeCut(ctx, e.openCut(all))
	all = slices.DeleteFunc(all, (*reading).borrowGate)
	if len(all) == 0 {
		return 0, 0, nil
	}
	batches := batchesOf(all)
	e.stats.reads.Add(1)
	ctx, cancel := context.WithDeadline(ctx, group.deadline(e.opts.ReadTimeout))
	defer cancel()
	late := e.now() + int64(e.opts.ReadTimeout/2)
	began := false
	err = e.opts.Database.Read(all[0].plan.readContext(ctx), func(s feed.Snapshot) error {
		began = true
		for _, b := range batches {
			if e.now() > late { // the rest needs a snapshot with time left
				return nil
			}
			if !b.dropEnded() {
				continue
			}
			elapsed, err := r.ask(ctx, s, b)
			results += len(b.readings())
			took += elapsed
			if err != nil { // the snapshot may be unusable now
				return err
			}
		}
		return nil
	})
	if setback, interrupted := errors.AsType[*lanes.Setback](err); interrupted {
		r.postpone(ctx, all, setback)
		return 0, 0, err
	}
	stillDenied := all[0].res.denied && isDenied(all[0].en)
	if all[0].plan.delegation != nil && !stillDenied && (failsUnderRole(err) || errors.Is(err, feed.ErrAltered)) {
		e.awaitPolicies(lanes.With(ctx, lanes.Work{}))
	}
	for _, rd := range all {
		switch {
		case rd.done:
		case rd.res.denied:
			r.finish(rd, nil)
		case rd.err != nil:
			r.finish(rd, rd.err)
		case began:
			r.finish(rd, errOthers)
		default: // there was no snapshot
			r.finish(rd, err)
		}
	}
	return results, took, err
}

// finish gives the result to the entry, or plans the next attempt.
func (r *reads) finish(rd *reading, err error) {
	en, e := rd.en, r.e
	if err == nil && rd.tracker == nil { // Other readings have found it when they joined the feed.
		rd.findBoundary()
	}
	en.mu.Lock()
	if en.dead.Load() {
		en.mu.Unlock()
		return
	}
	void := en.read.phase == readVoid
	if err != nil || void {
		en.holders.setReading(en, false)
	}
	if void || en.plan != rd.plan {
		en.read.end()
		r.requestLocked(en, 0)
		en.mu.Unlock()
		return
	}
	en.read.most = rd.most
	if err == nil {
		if rd.evaluation == nil {
			en.read.duty.record(e.now(), rd.cost)
		}
		rd.res.lead.beginLocked(en)
		en.result = rd.res
		e.workers.scheduleLocked(en)
		en.mu.Unlock()
		return
	}
	// The captured transactions have been applied, and a later read sees them.
	en.takeCapturedLocked()
	en.read.end()
	err = rd.fallBackLocked(err)
	if !rd.guarded && rd.failsOnData() { // perhaps on a row that the actor may not see
		en.guarded = true
		err = errOthers
	} else if !rd.screened && rd.canScreen() && rd.failsOnData() {
		en.screens = screenedReads
		err = errOthers
	}
	if errors.Is(err, errOthers) || errors.Is(err, errTogether) {
		r.resumeLocked(en)
		en.mu.Unlock()
		return
	}
	e.stats.readErrors.Add(1)
	// After ErrAltered, an awaited entry too waits until the table is described again.
	if !en.awaitedLocked() || errors.Is(err, feed.ErrAltered) {
		en.read.duty.failedUntil = e.now() + int64(e.opts.Retry)
		r.requestLocked(en, en.read.duty.failedUntil)
		en.mu.Unlock()
		e.failures.Warn("rereading a live query failed; subscribers keep the last result", "query", en.ident.t.def.Name, "error", err)
		if errors.Is(err, ErrRows) || rd.failsOnData() {
			e.fail(en, err)
		}
		e.checkTable(rd.plan.table)
		return
	}
	en.mu.Unlock()
	switch {
	case errors.Is(err, ErrRows):
	case sqlinfo.IsBadParameter(e.opts.Database, err):
		e.log.Info("the database has rejected a parameter of a live query", "query", en.ident.t.def.Name, "reason", err)
		err = fmt.Errorf("%w: a value is not valid for its type in the database", query.ErrInput)
		e.checkTable(rd.plan.table)
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w: %s: %w", ErrTimeout, en.ident.t.def.Name, err)
	default:
		err = fmt.Errorf("%w: %s: %w", ErrRead, en.ident.t.def.Name, err)
		e.checkTable(rd.plan.table)
	}
	e.fail(en, err)
}
