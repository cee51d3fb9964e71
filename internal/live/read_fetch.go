package live

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// A fetch reads the groups of includes that a job needs and memory lacks, in place of the whole
// result. The entry puts the job back and holds its queue meanwhile.
//
// What is read is newer than the job. It joins the feed like any read, and reaches the entry as a
// further job. The entry then applies all the jobs that have waited as one, so its window again is
// a state of the database. For example:
//
//	job 1   an issue is assigned to a person whom no result shows   waits
//	job 2   another issue is closed                                 waits
//	job 3   the person, from the fetch                              one frame for all three

const (
	// maxFetchRounds bounds the fetches in a row that show nothing, because the jobs that arrived
	// meanwhile need further groups. The result is then read whole.
	maxFetchRounds = 8
	// slowFetch is the cost from which fetches keep to a [duty] cycle.
	slowFetch = 20 * time.Millisecond
)

// errUnconfirmed means that a read cannot join the feed, which is down or has lost changes.
var errUnconfirmed = errors.New("live: the feed has not confirmed the read")

// noGroups is what a job needs that waits for a chooser, a counter or a search, and for no group.
var noGroups = []*nest.Group{}

// fetching is what an entry keeps about its fetches.
type fetching struct {
	// Used by the entry's worker alone.
	found  []*nest.Group // that were not ready for the last job
	rounds int

	// Guarded by the entry's mu.
	needed []*nest.Group // by the job at the head of the queue; nil unless it waits for them
	routed int           // the jobs for whose sake the running fetch also waits for the entry's chooser
	began  int64         // when the jobs began to wait, on the engine's clock
	timer  *time.Timer
	duty   duty
}

// awaitFetchLocked puts back a job whose groups are not ready, and asks for a fetch. It returns
// false, and does nothing, if the result should be read whole instead.
func (d *dependent) awaitFetchLocked(j job) bool {
	en := d.en
	f := &d.fetch
	f.rounds++
	if f.rounds > maxFetchRounds || en.read.intake == dropping {
		f.rounds = 0
		return false
	}
	en.putBackLocked(j)
	f.needed = f.found
	f.found = nil
	d.requestFetchLocked()
	if f.rounds == 1 {
		f.began = en.e.now()
	}
	if en.plan.restricted && f.timer == nil {
		f.timer = time.AfterFunc(timing.RevokeAfter.Duration(), d.checkWaitingJobs)
	}
	return true
}

func (d *dependent) readEndedLocked() { d.requestFetchLocked() }

// requestFetchLocked asks for the fetch that the entry needs, unless another read will serve it.
func (d *dependent) requestFetchLocked() {
	en := d.en
	if d.fetch.needed == nil || en.read.phase != readNone {
		return
	}
	var at int64
	if duty := &d.fetch.duty; min(duty.last, duty.before) >= slowFetch {
		at = duty.restedAt(en.markWaitsLocked())
	}
	en.e.reads.requestEvaluationLocked(en, at)
}

// checkWaitingJobs keeps a slow fetch from delaying a revocation. If a job that waits may have one,
// the entry asks for a whole read, ahead of which revoked rows leave.
func (d *dependent) checkWaitingJobs() {
	en := d.en
	en.mu.Lock()
	defer en.mu.Unlock()
	f := &d.fetch
	remaining := timing.RevokeAfter.Duration() - time.Duration(en.e.now()-f.began)
	switch {
	case f.needed == nil || en.dead.Load():
		f.timer = nil
	case remaining > 0:
		// The timer is that of an earlier wait. A new wait cannot simply reset it, because it may
		// have fired already.
		f.timer.Reset(remaining)
	case mayRevoke(en.plan.q, en.held, en.jobs...):
		f.timer = nil
		en.rereadLocked()
		d.revokeInLocked(0)
	default:
		f.timer.Reset(timing.RevokeAfter.Duration())
	}
}

// mayRevoke reports whether jobs change a column that the conditions read in a row that the entry
// holds, or in one of its includes.
func mayRevoke(q *query.Query, held func(key row.Value) *window.Image, jobs ...job) bool {
	revokes := func(h hit) bool {
		if h.kind == hitIncludes {
			return slices.ContainsFunc(h.includes.Changes, func(c nest.Change) bool { return c.Latest != nil })
		}
		if h.img == nil || h.img.Row == nil || !q.Restricted {
			return false
		}
		old := held(h.img.Key)
		return old != nil && q.Filter.Differs(old.Row, h.img.Row)
	}
	return slices.ContainsFunc(jobs, func(j job) bool { return revokes(j.hit) || slices.ContainsFunc(j.more, revokes) })
}

// wantedLocked returns the groups that the entry's queue is known or likely to need.
func (d *dependent) wantedLocked() []*nest.Group {
	wanted := slices.Clone(d.fetch.needed)
	for _, u := range updates(d.en.jobs[1:]...) {
		wanted = append(wanted, u.Unready()...)
	}
	return wanted
}

// fetch reads the stale cells that some entries wait for. It does not hold the reader while it
// waits for the feed, or for other fetches that had claimed some of the cells.
func (r *reads) fetch(ctx context.Context, all []*reading) {
	if len(all) == 0 {
		return
	}
	e, d := r.e, &r.e.dependents
	f, c := &nest.Fetch{}, &cut{}
	var others []<-chan struct{}
	d.mu.Lock()
	for _, rd := range all {
		others = append(others, f.Claim(rd.wanted)...)
		if routed := rd.en.chosen.awaitLocked(); routed != nil {
			others = append(others, routed)
		}
		for _, a := range rd.answers {
			others = append(others, a.Ready)
		}
	}
	d.cuts = append(d.cuts, c)
	var loan *depend.Loan
	if !slices.ContainsFunc(all, func(rd *reading) bool { return !rd.mayBorrow }) {
		loan = d.lender.Loan()
	}
	d.mu.Unlock()

	began := time.Now()
	draft, err := r.loadFetch(ctx, f, loan)
	searched, searchErr := r.search(ctx, all)
	cost := time.Since(began) / time.Duration(len(all))
	d.waiting.Go(func() {
		err := cmp.Or(e.joinFetch(ctx, f, c, draft, err), searchErr)
		if err == nil && searched != nil {
			err = e.awaitFeedPast(ctx, searched)
		}
		awaitAll(ctx, others)
		for _, rd := range all {
			r.finishFetch(rd, cost, err)
		}
	})
}

// awaitAll returns when all channels are closed, or ctx has ended.
func awaitAll(ctx context.Context, all []<-chan struct{}) {
	for _, done := range all {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// loadFetch returns no draft if the fetch has nothing to read.
func (r *reads) loadFetch(ctx context.Context, f *nest.Fetch, loan *depend.Loan) (*nest.Draft, error) {
	if f.Empty() {
		return nil, nil
	}
	e := r.e
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	e.stats.reads.Add(1)
	draft := nest.NewDraft(e.nestLimits())
	draft.Loan = loan
	err := e.opts.Database.Read(ctx, func(s feed.Snapshot) error { return f.Load(ctx, s, draft) })
	e.countDraft(draft)
	return draft, err
}

// joinFetch waits for the feed, gives the store what was read, and ends the fetch. err is that of
// the read.
func (e *Engine) joinFetch(ctx context.Context, f *nest.Fetch, c *cut, draft *nest.Draft, err error) error {
	if draft != nil && err == nil {
		err = e.awaitFeedPast(ctx, draft.Fence())
	}
	d := &e.dependents
	d.mu.Lock()
	defer d.mu.Unlock()
	defer f.End()
	d.removeCutLocked(c)
	switch {
	case draft == nil || err != nil:
		return err
	case !c.complete():
		return errUnconfirmed
	}
	e.adoptLocked(draft, c.kept)
	return nil
}

// finishFetch lets the entry apply the jobs that have waited. After an error the result is read
// whole, which also decides what the error means for it.
func (r *reads) finishFetch(rd *reading, cost time.Duration, err error) {
	en := rd.en
	en.mu.Lock()
	defer en.mu.Unlock()
	f := &rd.inner.fetch
	f.duty.record(r.e.now(), cost)
	if !r.endPartialLocked(en) {
		return
	}
	if err != nil {
		en.rereadLocked()
	}
	if en.read.intake == dropping {
		return
	}
	f.needed = nil
	for i := range en.jobs[:f.routed] {
		en.weight -= en.jobs[i].weight()
		en.jobs[i].noteRouted()
		en.jobs[i].noteSearched(rd.searched)
		en.weight += en.jobs[i].weight()
	}
	if rd.answers == nil { // Each answer leads to a state of the database by itself.
		en.mergeJobsLocked()
	}
	en.read.resume()
	r.e.pending.Add(int64(len(en.jobs)))
	r.e.workers.scheduleLocked(en)
}

// endPartialLocked ends a fetch or a refill, and queues the read that was asked for meanwhile. It
// returns false if the entry has ended or has lost its jobs.
func (r *reads) endPartialLocked(en *Entry) bool {
	void := en.read.phase == readVoid
	repeat := en.read.end()
	switch {
	case void:
		r.requestLocked(en, 0)
	case repeat:
		r.requestLocked(en, en.read.due)
	}
	return !void && !en.dead.Load()
}

// mergeJobsLocked moves the hits of all queued jobs into the first. The others stay without hits,
// because marks and pauses count jobs.
func (en *Entry) mergeJobsLocked() {
	first := &en.jobs[0]
	en.weight -= first.weight()
	first.more = slices.Clip(first.more)
	first.merged = true
	for i := 1; i < len(en.jobs); i++ {
		j := &en.jobs[i]
		if j.hit.kind != hitNone {
			first.more = append(append(first.more, j.hit), j.more...)
		}
		en.weight -= j.weight()
		*j = job{hit: hit{kind: hitNone}}
		en.weight += j.weight()
	}
	en.weight += first.weight()
}
