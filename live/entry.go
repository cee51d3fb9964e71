package live

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/nest"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Entry is the shared result of one query with one input.
//
// Only the worker that holds the entry changes its window, so its frames have one order. Others put
// transactions and results of reads into its queue.
type Entry struct {
	// Guarded by the table's mu. plan and bound are only changed with the entry's mu held too.
	// These fields stand first and together, because matching spends most of its time waiting for
	// memory.
	plan    *plan
	bound   *query.Bound
	seq     uint64 // the last change that was matched with the entry
	place   int32  // in table.entries, or -1
	touched bool   // the transaction that is being matched concerns the entry
	dead    atomic.Bool
	first   posting // in the index; most entries have one posting, others has the rest
	hit     hit     // the first hit of that transaction; more has the rest
	more    []hit

	e         *Engine
	holders   *holders   // of the table
	dependent *dependent // nil unless the query has subqueries
	id        string
	ident     ident

	mu        sync.Mutex // guards below; taken after the table's mu
	jobs      []job
	room      [1]job // memory for jobs, which seldom has more than one
	weight    int    // of jobs and captured
	scheduled bool   // the entry is in the queue of the workers, or a worker has it
	blocked   bool   // jobs wait for a read
	void      bool   // the result of the read on its way must not be used
	newEpoch  bool   // the next read begins a new epoch, unless its result is the same
	again     bool   // read again after the read on its way
	stale     bool   // transactions are dropped until the next read begins
	evaluable bool   // an evaluation can replace the read that was asked for
	through   uint64 // of the last result
	capturing bool
	read      readState
	result    *result
	fence     feed.Fence // of the last read; changed by the worker alone
	ready     chan struct{}
	err       error  // why the entry has ended
	captured  []job  // applied since the read on its way began
	readSeq   uint64 // names the entry's place among the reads that wait
	readAt    int64  // when the next read is due
	readMost  int    // how many entries may share the statement of the next read; zero means any number
	lastRead  int64  // when the last read began
	progress

	history

	others    []posting       // guarded by the table's mu
	actor     json.RawMessage // for the policy
	refs      int             // guarded by e.mu
	client    string          // that it counts for while it is in use; guarded by e.mu
	lingering bool            // guarded by e.mu: the entry is in e.lingerers
}

type readState uint8

const (
	readNone readState = iota
	readQueued
	readRunning // until a worker has taken the result
)

// ident identifies an entry.
type ident struct {
	t     *template
	text  string // of the input
	actor string // as JSON, if the query has a policy
}

// job is what one transaction means for an entry.
type job struct {
	tx    *feed.Tx
	hit   hit // the first; more has the rest, if any
	more  []hit
	group *group // nil if there is none, or the entry has left it
}

func (j *job) weight() int { return 1 + len(j.more)>>4 }

// hit is what one change means for an entry.
type hit struct {
	kind     hitKind
	unmoved  bool   // the change cannot bring the row into the window
	inserted bool   // of hitNested
	level    uint8  // of hitNested: the index of the include, plus one
	img      *image // for hitGone, with the key alone
}

func (h hit) mayAdd() bool { return h.kind == hitPut || h.kind == hitPartial }

type hitKind uint8

const (
	hitPut     hitKind = iota // the row matches
	hitGone                   // the row does not match, or is deleted
	hitPartial                // the row may match: img has unknown cells
	hitClear                  // the table was emptied
	hitReread                 // the result has to be read; it is the only hit of its job
	hitNested                 // a row of an include's table has changed
)

// result is the outcome of a read.
type result struct {
	plan     *plan
	fence    feed.Fence
	images   []*image
	complete bool
	boundary row.Row
	sets     *query.Sets
	tree     *nest.Tree
	audit    bool   // it must equal the present window
	through  uint64 // of an evaluation: it includes the jobs up to this value of taken

	// For [Entry.advance].
	queued int           // the jobs that have waited for it
	revoke []*query.Sets // the inner rows when it joined the feed, if it came late
}

// ID identifies the entry on the wire (qid). It is the hash of name and input in 16 hex digits,
// with a suffix if another entry has the same hash.
func (en *Entry) ID() string { return en.id }

// Query returns the compiled query of the entry, with its key and its predicate
// ([query.Query.Predicate]). After the table is altered, it returns another one.
func (en *Entry) Query() *query.Query {
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.plan.q
}

// Err says why the entry has ended. It is nil while the entry lives, and set before
// [Options.Failed] is called.
func (en *Entry) Err() error {
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.err
}

// enqueue gives the entry a transaction, which the caller has counted as pending. waits is false
// when no worker will take it from the queue, so that it must not count. idle is true when no
// worker has the entry: then the caller gives it to them.
func (en *Entry) enqueue(j job) (waits, idle bool) {
	en.mu.Lock()
	defer en.mu.Unlock()
	if !en.acceptLocked(j) {
		en.missLocked(j)
		j.group.leave()
		en.releaseJobs(j)
		return false, false
	}
	en.weight += j.weight()
	if en.blocked {
		j.group.leave()
		j.group = nil
	}
	if len(en.jobs) == 0 {
		en.jobs = en.room[:0]
	}
	en.jobs = append(en.jobs, j)
	if en.blocked {
		return false, false
	}
	idle, en.scheduled = !en.scheduled, true
	return true, idle
}

// acceptLocked reports whether a job is to be queued. If not, a read will include it.
func (en *Entry) acceptLocked(j job) bool {
	switch {
	case en.dead.Load(), en.stale:
	case j.hit.kind == hitReread:
		en.rereadLocked()
	case en.weight+j.weight() > en.e.opts.Buffer && (en.blocked || en.capturing):
		en.e.stats.overflows.Add(1)
		en.rereadLocked()
	default:
		return true
	}
	return false
}

// blockLocked makes jobs wait for a read. They leave their groups, because no group waits for a
// read.
func (en *Entry) blockLocked() {
	if !en.blocked {
		en.blocked = true
		en.e.unpend(len(en.jobs))
		en.leaveLocked()
	}
}

// voidLocked drops what the entry keeps for a read. Only a read that begins later can serve it.
func (en *Entry) voidLocked() {
	en.blockLocked()
	en.dropLocked()
	en.releaseJobs(en.jobs...)
	en.evaluable = false
	en.jobs, en.captured, en.weight, en.capturing = nil, nil, 0, false
	if en.result != nil { // no worker has taken it yet
		en.result, en.read = nil, readNone
		return
	}
	en.void = true
}

// invalidateLocked does what voidLocked does, after a loss, which may begin a new epoch.
func (en *Entry) invalidateLocked() {
	en.voidLocked()
	en.newEpoch = true
}

// work applies what is in the entry's queue, up to 64 steps. It reports whether there is more to
// do.
func (en *Entry) work() (more bool) {
	for range 64 {
		en.mu.Lock()
		en.passLocked()
		switch {
		case en.dead.Load():
			if !en.blocked {
				en.e.unpend(len(en.jobs))
			}
			en.leaveLocked()
			en.releaseJobs(en.jobs...)
			en.jobs, en.captured, en.result, en.scheduled = nil, nil, nil, false
			en.reachPausesLocked()
			en.mu.Unlock()
			return false
		case en.result != nil:
			res, captured, first, newEpoch := en.result, en.captured, en.ready != nil, en.newEpoch
			en.result, en.captured, en.capturing, en.newEpoch = nil, nil, false, false
			for _, j := range captured {
				en.weight -= j.weight()
			}
			en.fence, en.through, res.queued = res.fence, res.through, len(en.jobs)
			if en.blocked {
				en.blocked = false
				en.e.pending.Add(int64(len(en.jobs)))
			}
			bound := en.bound
			en.mu.Unlock()
			en.renew(res, captured, bound, newEpoch || first)
		case en.dependent != nil && en.dependent.revoke != nil:
			next := en.revokeLocked(en.win)
			en.mu.Unlock()
			en.publishRevoked(next)
		case len(en.jobs) > 0 && !en.blocked && !en.pausedLocked():
			j, bound := en.takeLocked(), en.bound
			evaluated := en.taken <= en.through
			en.mu.Unlock()
			if evaluated || en.fence.Includes(j.tx) || en.apply(j, bound) {
				en.releaseJobs(j)
			} else {
				en.postpone(j)
			}
			j.group.leave()
		default:
			en.scheduled = false
			en.reachPausesLocked()
			en.mu.Unlock()
			return false
		}
	}
	return true
}

// takeLocked removes the first job from the queue.
func (en *Entry) takeLocked() job {
	j := en.jobs[0]
	en.jobs[0] = job{}
	en.jobs = en.jobs[1:]
	en.taken++
	en.e.unpend(1)
	if en.capturing {
		en.captured = append(en.captured, job{j.tx, j.hit, j.more, nil})
	} else {
		en.weight -= j.weight()
	}
	return j
}

// decide is [Entry.touches] with the includes. ok is false if only the database can decide the job.
func (en *Entry) decide(out []touch, w *window, j job, bound *query.Bound) (_ []touch, failed, unknown, ok bool) {
	out, failed, unknown = en.touches(out, w, j, bound)
	ok = w.q.Class != query.Rerun && en.dependent == nil || !unknown && w.decides(out)
	if ok && w.tree != nil {
		out, ok = en.nest(w, j, out)
	}
	return out, failed, unknown, ok
}

// apply applies a transaction to the window, and publishes what changed. It returns false, and
// changes nothing, if only the database can decide the transaction.
func (en *Entry) apply(j job, bound *query.Bound) bool {
	var room [4]touch
	touches, failed, unknown, ok := en.decide(room[:0], en.win, j, bound)
	if !ok {
		return false
	}
	if failed {
		en.rereadAfter(en.e.opts.Retry)
	}
	if unknown {
		en.e.stats.partial.Add(1)
		en.stall(false)
	}
	if len(touches) == 0 {
		return true
	}
	for _, t := range touches {
		if t.img != nil {
			t.img.object() // encodes the row before the lock is taken
		}
	}
	en.logMu.Lock()
	w := en.win
	var steps [4]op
	ops := w.apply(touches, steps[:])
	f, ok := en.patchLocked(ops)
	err := en.boundsLocked()
	short, low := w.short(), w.low()
	en.logMu.Unlock()
	if ok {
		f.Commit = j.group.number()
		en.publish(f)
		j.group.published(en)
	}
	switch {
	case err != nil:
		en.e.fail(en, err)
	case short:
		en.stall(true)
	case low:
		en.rereadAfter(0)
	}
	return true
}

// stall asks for a read that sees everything that the entry has seen. If block is true, the entry
// applies nothing more until then.
func (en *Entry) stall(block bool) {
	en.mu.Lock()
	defer en.mu.Unlock()
	if block {
		en.blockLocked()
	}
	if block && en.read == readRunning && en.capturing {
		en.owed = max(en.owed, 2*en.reads+1)
		return // the read on its way is enough: what was applied since it began is kept
	}
	en.oweLocked()
	if en.read == readRunning {
		en.again = true
		return
	}
	en.e.reads.requestLocked(en, 0)
}

func (en *Entry) rereadAfter(d time.Duration) {
	en.mu.Lock()
	defer en.mu.Unlock()
	switch {
	case d > 0:
		en.e.reads.requestLocked(en, en.e.now()+int64(d))
	case en.read != readRunning: // otherwise the read on its way is enough
		en.e.reads.requestLocked(en, 0)
	}
}

// renew replaces the window by the result of a read. captured are the transactions that were
// applied since the read began.
func (en *Entry) renew(res *result, captured []job, bound *query.Bound, newEpoch bool) {
	next := newOwnedWindow(en, res.plan.q, res.images, res.complete, res.boundary)
	next.sets, next.tree = res.sets, res.tree
	failed, unknown := false, false
	for _, j := range captured {
		if res.fence.Includes(j.tx) {
			continue
		}
		touches, f, u := en.touches(nil, next, j, bound)
		failed, unknown = failed || f, unknown || u
		next.apply(touches, nil)
	}
	if en.dependent != nil { // it captures nothing
		next, failed = en.advance(next, res, bound)
	}
	en.logMu.Lock()
	old := en.replaceWindowLocked(next)
	newEpoch = newEpoch && (old == nil || !old.showsSame(next))
	en.holders.setReading(en, false)
	var f Frame
	var ok bool
	if old == nil || newEpoch {
		en.version++
		en.epoch = en.e.nextEpoch()
		en.forgetLocked()
	} else {
		f, ok = en.patchLocked(old.succeed(next))
		if res.audit && old.sum != next.sum && !old.short() {
			defer en.e.reportMiss(en.ident.t)
		}
	}
	err := en.boundsLocked()
	short, low := next.short(), next.low()
	en.logMu.Unlock()
	if old != nil && newEpoch {
		f, ok = en.Snapshot(), true
	}
	if ok && err == nil {
		en.publish(f)
	}
	if err != nil {
		en.e.fail(en, err)
		return
	}
	en.mu.Lock()
	en.read = readNone
	switch {
	case short:
		en.blockLocked()
		en.oweLocked()
	case unknown:
		en.shown = 2 * en.reads
		en.oweLocked()
	default:
		en.shown = 2*en.reads + 1
	}
	again, at := en.again, en.readAt
	en.again = false
	switch {
	case short || low || unknown:
		en.e.reads.requestLocked(en, 0)
	case again:
		en.e.reads.requestLocked(en, at)
	case failed:
		en.e.reads.requestLocked(en, en.e.now()+int64(en.e.opts.Retry))
	}
	if en.ready != nil {
		close(en.ready)
		en.ready = nil
	}
	en.mu.Unlock()
}

// replaceWindowLocked returns the previous window, if any. The caller holds logMu.
func (en *Entry) replaceWindowLocked(next *window) (old *window) {
	old, en.win = en.win, next
	old.disown()
	if en.dead.Load() {
		next.disown()
	}
	return old
}

// touches appends what a transaction does to the rows of a window, once for each key. failed means
// that the policy could not decide about a row. unknown means that too little is known of a row.
func (en *Entry) touches(out []touch, w *window, j job, bound *query.Bound) (_ []touch, failed, unknown bool) {
	var places map[row.Value]int // the place in out by key, once out is long
	at := func(key row.Value) int {
		if len(out) < 8 {
			return slices.IndexFunc(out, func(t touch) bool { return t.key == key })
		}
		if places == nil {
			places = make(map[row.Value]int, len(j.more))
			for i := range out {
				places[out[i].key] = i
			}
		}
		if i, ok := places[key]; ok {
			return i
		}
		return -1
	}
	set := func(key row.Value, img *image) {
		if i := at(key); i >= 0 {
			out[i].img = img
			return
		}
		if places != nil {
			places[key] = len(out)
		}
		out = append(out, touch{key, img})
	}
	take := func(h hit) {
		if h.unmoved && w.get(h.img.key) == nil && at(h.img.key) < 0 {
			return
		}
		switch h.kind {
		case hitNested:
			return
		case hitClear:
			for i := range out {
				out[i].img = nil
			}
			for i := range w.slots {
				set(w.slots[i].img.key, nil)
			}
			return
		case hitGone:
			set(h.img.key, nil)
			return
		case hitPartial:
			key, held := h.img.key, w.get(h.img.key)
			if i := at(key); i >= 0 {
				held = out[i].img
			}
			if w.behind(h.img.row) {
				set(key, nil)
				return
			}
			if h.img = fill(w.q, en.ident.t.reads(w.q), h.img, held); h.img == nil {
				unknown = true
				return
			}
			if bound.Match(h.img.row) != query.True {
				set(key, nil)
				return
			}
		}
		if w.sets != nil && w.denies(h.img) {
			set(h.img.key, nil)
			return
		}
		switch visible, err := en.allows(w.q.Table, h.img.row); {
		case err != nil:
			failed = true // the row stays as it was
		case visible:
			set(h.img.key, h.img)
		default:
			set(h.img.key, nil)
		}
	}
	take(j.hit)
	for _, h := range j.more {
		take(h)
	}
	return out, failed, unknown
}

// fill completes a row with the cells of the row that the entry holds. It returns nil if cells are
// still missing. An absent TOAST value is unchanged, but an absent generated column is unknown.
func fill(q *query.Query, reads row.Mask, img, held *image) *image {
	if held == nil {
		return nil
	}
	r := append(row.Row(nil), img.row...)
	for i := range r {
		if r[i].Kind() == row.Absent && !q.Table.Columns[i].Computed {
			r[i] = held.row[i]
		}
	}
	if !r.Complete(reads) {
		return nil
	}
	return imageOf(r, img.key, img.projection)
}

// patchLocked makes the next version from the changes of the window. ok is false when clients see
// no difference. The caller holds logMu.
func (en *Entry) patchLocked(ops []op) (f Frame, ok bool) {
	if len(ops) == 0 {
		return f, false
	}
	w := en.win
	en.version++
	en.knowSumLocked(w.sum)
	if len(ops) > 16+2*w.shown() {
		en.forgetLocked()
		rows := w.slots[:w.shown()]
		f = Frame{Version: en.version, Payload: appendSnapshot(nil, en.id, en.version, en.epoch, w.q.Table, rows, w.sum), Snapshot: true}
	} else {
		f = Frame{Version: en.version, Payload: appendPatch(make([]byte, 0, patchSize(en.id, w.q.Table, ops)), en.id, en.version, w.q.Table, ops, w.sum)}
		en.retainLocked(f)
	}
	en.e.stats.patches.Add(1)
	return f, true
}

// boundsLocked returns an error when the window is larger than an entry may be. The caller holds
// logMu.
func (en *Entry) boundsLocked() error {
	w, o := en.win, &en.e.opts
	switch {
	case w.limit == 0 && len(w.slots) > o.MaxRows:
		return fmt.Errorf("%w: %s: more than %d rows", ErrRows, en.ident.t.def.Name, o.MaxRows)
	case w.bytes > o.MaxEntryBytes:
		return fmt.Errorf("%w: %s: more than %d bytes", ErrRows, en.ident.t.def.Name, o.MaxEntryBytes)
	}
	return nil
}

func (en *Entry) publish(f Frame) {
	if en.e.opts.Publish != nil {
		en.e.opts.Publish(en, f)
	}
}
