package live

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidewire/tidewire/live/feed"
)

// reads are the entries that wait to be read. Those that are due stand in line by query, so that
// one statement can read many of them. A reader takes what there is. So a single entry never waits
// for others, and the longer all readers are busy, the more entries come together.
type reads struct {
	e     *Engine
	mu    sync.Mutex // taken after an entry's mu
	later waiting    // reads that are not due yet
	due   map[*template][]wait
	order []*template // the keys of due, in the order in which they are served
	ready int         // the number of entries in due
	held  int         // readers wait while it is positive
	seq   uint64
	wake  chan struct{} // wakes one reader
}

// wait is an entry's place in the queue. An entry that is asked for again, and sooner, gets a new
// place. Its old place stays in the queue, and is recognized by its seq.
type wait struct {
	en   *Entry
	seq  uint64
	at   int64
	most int // how many entries may share the statement; zero means any number
}

// waiting is a heap, ordered by the time at which reads are due.
type waiting []wait

func (h waiting) Len() int { return len(h) }

func (h waiting) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].seq < h[j].seq
}

func (h waiting) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *waiting) Push(x any) { *h = append(*h, x.(wait)) }

func (h *waiting) Pop() any {
	old := *h
	last := old[len(old)-1]
	old[len(old)-1] = wait{}
	*h = old[:len(old)-1]
	return last
}

// requestLocked asks for a read that sees everything that the entry has received so far. The read
// begins no earlier than at, on the engine's clock. The caller holds the entry's mu.
func (r *reads) requestLocked(en *Entry, at int64) {
	if en.dead.Load() || !en.read.request(at) {
		return
	}
	r.mu.Lock()
	r.seq++
	en.read.seq = r.seq
	heap.Push(&r.later, wait{en, r.seq, at, en.read.most})
	r.mu.Unlock()
	r.rouse()
}

func (r *reads) rouse() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// hold keeps readers from taking anything between hold(1) and hold(-1), so that they find all
// requests at once.
func (r *reads) hold(by int) {
	r.mu.Lock()
	r.held += by
	r.mu.Unlock()
	r.rouse()
}

// backlog returns the number of entries that are due and wait for a reader.
func (r *reads) backlog() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.later) > 0 && r.later[0].at <= r.e.now() {
		return r.ready + 1 // at least: only readers move entries that are due
	}
	return r.ready
}

// maxGroupBytes bounds how much is read at once, estimated from earlier reads of the queries.
const maxGroupBytes = 8 << 20

// take returns a reader's share of the entries that are due, query by query, and the time until the
// next entry is due.
func (r *reads) take() (group []wait, next time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held > 0 {
		return nil, time.Hour
	}
	for now := r.e.now(); len(r.later) > 0 && r.later[0].at <= now; r.ready++ {
		w := heap.Pop(&r.later).(wait)
		t := w.en.ident.t
		if r.due[t] = append(r.due[t], w); len(r.due[t]) == 1 {
			r.order = append(r.order, t)
		}
	}
	share, bytes := min(r.e.opts.ReadGroup, (r.ready+r.e.opts.Reads-1)/r.e.opts.Reads), int64(0)
	for turns := len(r.order); turns > 0 && len(group) < share && bytes < maxGroupBytes; turns-- {
		t := r.order[0]
		line, n, most := r.due[t], 0, r.e.opts.ReadGroup-len(group)
		for ; n < min(most, len(line)) && bytes < maxGroupBytes; n++ {
			if m := line[n].most; m > 0 {
				if most = min(most, m); n >= most {
					break
				}
			}
			group = append(group, line[n])
			bytes += t.size.Load()
		}
		r.order = r.order[1:]
		if r.ready -= n; n == len(line) {
			delete(r.due, t)
		} else {
			r.due[t] = line[n:]
			r.order = append(r.order, t)
		}
	}
	if r.ready > 0 || len(group) > 0 && len(r.later) > 0 { // an idle reader must learn when the next one is due
		r.rouse()
	}
	if len(r.later) == 0 {
		return group, time.Hour
	}
	return group, time.Duration(max(0, r.later[0].at-r.e.now()))
}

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
	for ctx.Err() == nil {
		group, next := r.take()
		if len(group) > 0 {
			r.read(ctx, group)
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
	return en.beginReadLocked()
}

var (
	// errOthers means that the read ended before it came to this entry.
	errOthers = errors.New("live: read again")
	// errTogether means that a statement for several entries failed. One of them may be the reason.
	errTogether = errors.New("live: read again with fewer")
)

// read reads a group in one snapshot.
func (r *reads) read(ctx context.Context, group []wait) {
	e := r.e
	var all, evaluations []*reading
	for _, w := range group {
		switch rd := r.begin(w); {
		case rd == nil:
		case rd.evaluation != nil:
			evaluations = append(evaluations, rd)
		default:
			all = append(all, rd)
		}
	}
	r.evaluate(ctx, evaluations)
	if len(all) == 0 {
		return
	}
	defer e.closeCut(ctx, e.openCut(all))
	batches := batchesOf(all)
	e.stats.reads.Add(1)
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	late := e.now() + int64(e.opts.ReadTimeout/2)
	began := false
	err := e.opts.Database.Read(ctx, func(s feed.Snapshot) error {
		began = true
		for _, b := range batches {
			if e.now() > late { // the rest needs a snapshot with time left
				return nil
			}
			if err := r.ask(ctx, s, b); err != nil { // the snapshot may be unusable now
				return err
			}
		}
		return nil
	})
	for _, rd := range all {
		switch {
		case rd.done:
		case rd.err != nil:
			r.finish(rd, rd.err)
		case began:
			r.finish(rd, errOthers)
		default: // there was no snapshot
			r.finish(rd, err)
		}
	}
}

// finish gives the result to the entry, or plans the next attempt.
func (r *reads) finish(rd *reading, err error) {
	en, e := rd.en, r.e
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
		en.result = rd.res
		e.workers.scheduleLocked(en)
		en.mu.Unlock()
		return
	}
	// The captured transactions have been applied, and a later read sees them.
	en.takeCapturedLocked()
	en.read.end()
	if !rd.guarded && rd.failsOnData() { // perhaps on a row that the actor may not see
		en.guarded = true
		err = errOthers
	}
	// after ErrAltered it waits until the table is described again
	cold := en.ready != nil && !errors.Is(err, feed.ErrAltered)
	delay, own := int64(0), !errors.Is(err, errOthers) && !errors.Is(err, errTogether)
	if own {
		delay = e.now() + int64(e.opts.Retry)
		e.stats.readErrors.Add(1)
	}
	if !cold || !own {
		r.requestLocked(en, delay)
		en.mu.Unlock()
		if delay > 0 {
			e.log.Warn("rereading a live query failed; subscribers keep the last result", "query", en.ident.t.def.Name, "error", err)
			if errors.Is(err, ErrRows) || rd.failsOnData() {
				e.fail(en, err)
			}
			e.checkTable(rd.plan.table)
		}
		return
	}
	en.mu.Unlock()
	switch {
	case errors.Is(err, ErrRows):
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w: %s: %w", ErrTimeout, en.ident.t.def.Name, err)
	default:
		err = fmt.Errorf("%w: %s: %w", ErrRead, en.ident.t.def.Name, err)
		e.checkTable(rd.plan.table)
	}
	e.fail(en, err)
}
