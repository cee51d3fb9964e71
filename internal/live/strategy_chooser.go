package live

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/choice"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/live/window"
)

// chooser connects the lists of one plan to their [choice.Router], which takes the place of the
// table's index for them. It turns what the router finds into jobs, and runs its rounds, one read
// at a time. It ends with its last list.
//
// Methods that end in Locked, and those of [choice.Receiver], need the lock of the dependents.
type chooser struct {
	e    *Engine
	plan *plan
	wake chan struct{} // has an element when a round may wait
	stop context.CancelFunc

	router  *choice.Router
	touched []*Entry // those that have got a job in the present step
}

// chosenList is the place of an entry with its chooser.
type chosenList struct {
	*choice.List
	chooser *chooser
}

// unlimitedProbeRows is the most rows that a probe reads for a list without a limit.
const unlimitedProbeRows = 200

// fileChosenLocked replaces the list of an entry by that of a read, which may have none. ctx is
// the engine's.
func (d *dependents) fileChosenLocked(ctx context.Context, en *Entry, rd *reading) {
	previous := en.chosen
	en.chosen = nil
	if rd.list != nil {
		c := d.choosers[rd.plan]
		if c == nil {
			c = d.startChooserLocked(ctx, en.e, rd.plan)
		}
		c.router.Add(rd.list)
		en.chosen = &chosenList{rd.list, c}
	}
	previous.removeLocked()
}

func (d *dependents) startChooserLocked(ctx context.Context, e *Engine, p *plan) *chooser {
	ctx, stop := context.WithCancel(ctx)
	c := &chooser{e: e, plan: p, wake: make(chan struct{}, 1), stop: stop}
	c.router = choice.NewRouter(p.proved, d.includes, d.router.OldRows, c)
	d.choosers[p] = c
	d.waiting.Go(func() { e.runWhenRoused(ctx, c.wake, c.runRound) })
	return c
}

// removeLocked takes the list, which may be nil, off its router.
func (l *chosenList) removeLocked() {
	if l == nil || !l.chooser.router.Remove(l.List) {
		return
	}
	c := l.chooser
	c.router.Close()
	c.stop()
	delete(c.e.dependents.choosers, c.plan)
}

// awaitLocked returns a channel that is closed when the list has got the rows of all commits so
// far. It returns nil if it has them, or if the list is nil.
func (l *chosenList) awaitLocked() <-chan struct{} {
	if l == nil || !l.chooser.router.Busy() {
		return nil
	}
	return l.chooser.router.Await(l.List)
}

// holdBackLocked makes the job that the list's entry is about to get wait for a busy router.
func (l *chosenList) holdBackLocked() {
	if l.awaitLocked() != nil {
		l.chooser.Wait(l.List)
	}
}

// replayLocked adds what a transaction that a read lacks has granted to the next job of the list,
// which may be nil. The caller queues that job.
func (l *chosenList) replayLocked(tx *feed.Tx) {
	if l != nil {
		l.chooser.router.Replay(l.List, tx)
		l.chooser.endStepLocked()
	}
}

// commitLocked appends the entries that only the router has found for a transaction.
func (c *chooser) commitLocked(tx *feed.Tx, touched []*Entry) []*Entry {
	c.router.Commit(tx)
	return append(touched, c.endStepLocked()...)
}

// endStepLocked returns the entries that have got a job, and has a waiting round run.
func (c *chooser) endStepLocked() (touched []*Entry) {
	if c.router.Busy() {
		rouse(c.wake)
	}
	touched = c.touched
	c.touched = nil
	return touched
}

// dispatchLocked queues the jobs of a step between transactions.
func (c *chooser) dispatchLocked() {
	touched := c.endStepLocked()
	for _, en := range touched {
		if !en.isDropping() {
			en.chosen.Owner.(*dependent).holdReplayed()
		}
	}
	c.e.dispatchLocked(nil, nil, touched)
}

func entryOf(l *choice.List) *Entry { return l.Owner.(*dependent).en }

// Row implements [choice.Receiver].
func (c *chooser) Row(change choice.Change, lists []*choice.List) {
	t := c.plan.table
	t.mu.Lock()
	defer t.mu.Unlock()
	var entries []*Entry
	if change.Old != nil {
		entries = t.holders.appendOf(nil, change.Key)
	}
	for _, l := range lists {
		entries = append(entries, entryOf(l))
	}
	c.e.seq++
	m := matcher{t: t, op: change.Op, old: change.Old, now: change.New, key: change.Key, seq: c.e.seq, touched: c.touched}
	for _, en := range entries {
		if en.plan == c.plan && en.place >= 0 && en.chosen != nil && en.chosen.chooser == c {
			m.consider(en, route.Unknown)
		}
	}
	c.touched = m.touched
	c.e.stats.candidates.Add(m.candidates)
}

// Cut implements [choice.Receiver].
func (c *chooser) Cut(last row.Row, lists []*choice.List) {
	h := hit{kind: hitCut, rareHit: &rareHit{refill: &refill{after: last}}}
	for _, l := range lists {
		c.touch(entryOf(l), h)
	}
}

// Wait implements [choice.Receiver].
func (c *chooser) Wait(l *choice.List) {
	c.router.Await(l)
	c.touch(entryOf(l), hit{kind: hitUnrouted})
}

// Outdate implements [choice.Receiver].
func (c *chooser) Outdate(l *choice.List, altered bool) {
	l.Owner.(*dependent).outdate(altered)
	entryOf(l).hurry()
}

// touch adds a hit without a row to the next job of an entry, unless that ends with the same.
func (c *chooser) touch(en *Entry, h hit) {
	switch {
	case !en.touched:
		en.touched = true
		en.hit = h
		c.touched = append(c.touched, en)
	case en.hit.kind != hitReread && !slices.Contains(en.more[max(0, len(en.more)-1):], h):
		en.more = append(en.more, h)
	}
}

// rouse gives a channel with room for one element that element.
func rouse(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// runWhenRoused calls round for each element of wake, until ctx ends.
func (e *Engine) runWhenRoused(ctx context.Context, wake <-chan struct{}, round func(context.Context)) {
	for {
		select {
		case <-wake:
			if e.outage.overload.await(ctx) == nil { // Its reads could not join the feed before.
				round(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

// runRound reads the probes and then the proofs of the next round, and passes its rows on.
func (c *chooser) runRound(ctx context.Context) {
	d := &c.e.dependents
	d.mu.Lock()
	defer d.mu.Unlock()
	round := c.router.Begin()
	if round == nil {
		return
	}
	since, err := c.probeLocked(ctx, round)
	if err == nil {
		err = c.fetchLocked(ctx, c.router.Probed(since))
	}
	if err != nil {
		c.e.log.Debug("routing rows by their rule failed; rereading the lists", "query", c.plan.t.def.Name, "error", err)
	}
	release := c.router.End(err != nil)
	c.dispatchLocked()
	release()
}

// probeLocked reads the probes of a round, and returns the transactions that have come meanwhile.
// It releases the lock while it waits.
func (c *chooser) probeLocked(ctx context.Context, round *choice.Round) (since []*feed.Tx, err error) {
	if !round.HasProbes() {
		return nil, nil
	}
	d, kept := &c.e.dependents, &cut{}
	d.cuts = append(d.cuts, kept)
	d.mu.Unlock()
	err = c.probe(ctx, round)
	d.mu.Lock()
	d.removeCutLocked(kept)
	if err == nil && !kept.complete() {
		err = errUnconfirmed
	}
	return kept.kept, err
}

func (c *chooser) probe(ctx context.Context, round *choice.Round) error {
	e := c.e
	rows := unlimitedProbeRows
	if limit := c.plan.q.Definition.Limit; limit > 0 {
		rows = limit + window.SlackOf(limit)
	}
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	e.stats.reads.Add(1)
	err := e.opts.Database.Read(c.plan.readContext(ctx), func(s feed.Snapshot) error { return round.Load(ctx, s, rows) })
	e.stats.selects.Add(uint64(round.Statements))
	e.stats.rowsRead.Add(uint64(round.Rows))
	if err != nil {
		return err
	}
	return e.awaitFeedPast(ctx, round.Fence())
}

// fetchLocked has the store read some proofs. It releases the lock while it waits.
func (c *chooser) fetchLocked(ctx context.Context, unready []*nest.Group) error {
	if len(unready) == 0 {
		return nil
	}
	c.dispatchLocked()
	d, f, kept := &c.e.dependents, &nest.Fetch{}, &cut{}
	others := f.Claim(unready)
	d.cuts = append(d.cuts, kept)
	d.mu.Unlock()
	defer d.mu.Lock()
	draft, err := c.e.reads.loadFetch(c.plan.readContext(ctx), f, nil)
	err = c.e.joinFetch(ctx, f, kept, draft, err)
	awaitAll(ctx, others)
	return err
}
