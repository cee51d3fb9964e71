package live

import (
	"cmp"
	"container/heap"
	"slices"
	"sync"
	"time"
)

// reads is the queue of the entries that wait to be read, and the readers that serve it.
//
// Entries that are due stand in lines, one for each query and [readKind], so that one statement can
// read many of them. The lines take turns. A reader takes a group from the front of one line and
// never waits for it to fill, so groups grow only while the readers are busy. A group has a single
// query, which therefore delays no result of another. [reads.admitsLocked] keeps a reader free for
// the others.
type reads struct {
	e    *Engine
	wake chan struct{} // wakes one reader
	// groupTime is how long a group should take to read. Only tests change it.
	groupTime time.Duration

	mu      sync.Mutex // guards below; taken after an entry's mu
	later   waiting    // reads that are not due yet
	lines   map[lineID]*line
	order   []*line // the values of lines, in the order in which they are served
	ready   int     // the number of entries in lines
	running []*readGroup
	held    int // readers wait while it is positive
	seq     uint64
}

func (r *reads) init(e *Engine) {
	r.e = e
	r.wake = make(chan struct{}, 1)
	r.groupTime = defaultGroupTime
	r.lines = map[lineID]*line{}
}

// readKind says why an entry is read.
type readKind uint8

const (
	kindFirst      readKind = iota // a caller of Acquire has no rows until the read ends
	kindReread                     // the holders have an earlier result meanwhile
	kindEvaluation                 // likewise, and an evaluation will probably replace the read
)

// wait is an entry's place in the queue. An entry that is asked for again, and sooner, gets a new
// place. Its old place stays in the queue, and is recognized by its seq.
type wait struct {
	en   *Entry
	seq  uint64
	at   int64
	most int // how many entries may share the statement; zero means any number
	kind readKind
	// interrupted means that the entry has had its turn, but its read ended without a result.
	interrupted bool
	postponed   *postponement // not nil if it was blocked or slow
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

type lineID struct {
	t    *template
	kind readKind
}

// line holds the entries of one query and kind that are due.
type line struct {
	lineID
	interrupted fifo[wait] // these go first, because they have stood in line before
	others      fifo[wait]
}

func (l *line) push(w wait) {
	if w.interrupted {
		l.interrupted.push(w)
	} else {
		l.others.push(w)
	}
}

func (l *line) len() int { return l.interrupted.len() + l.others.len() }

// take removes at most size entries from the front, and fewer if one of them has a lower bound.
func (l *line) take(size int) (waits []wait) {
	for l.len() > 0 {
		front := &l.others
		if l.interrupted.len() > 0 {
			front = &l.interrupted
		}
		// An entry does not join those that wait for the lane of blocked or slow reads.
		if len(waits) > 0 && (waits[0].postponed == nil) != (front.list()[0].postponed == nil) {
			break
		}
		if most := front.list()[0].most; most > 0 {
			size = min(size, most)
		}
		if len(waits) >= size {
			break
		}
		waits = append(waits, front.pop())
	}
	return waits
}

// readGroup is the entries that one reader reads in one snapshot.
type readGroup struct {
	lineID
	waits []wait
	began int64 // on the engine's clock
	// stalled means that its reader has gone on to other groups. The mu of [reads] guards it.
	stalled bool
}

// requestLocked asks for a read that sees everything that the entry has received so far. The read
// begins no earlier than at, on the engine's clock. The caller holds the entry's mu.
func (r *reads) requestLocked(en *Entry, at int64) {
	r.enqueueLocked(wait{en: en, at: at, kind: en.readKindLocked()})
}

// requestEvaluationLocked is requestLocked for a read that an evaluation can replace.
func (r *reads) requestEvaluationLocked(en *Entry, at int64) {
	r.enqueueLocked(wait{en: en, at: at, kind: kindEvaluation})
	en.read.preferEvaluation()
}

// resumeLocked is requestLocked for an entry whose read was interrupted through no fault of its
// own. The entry goes to the front of its line.
func (r *reads) resumeLocked(en *Entry) {
	r.enqueueLocked(wait{en: en, kind: en.readKindLocked(), interrupted: true})
}

func (r *reads) enqueueLocked(w wait) {
	en := w.en
	w.postponed = en.read.postponed
	en.read.postponed = nil
	if en.dead.Load() || !en.read.request(w.at) {
		return
	}
	r.mu.Lock()
	r.seq++
	en.read.seq = r.seq
	w.seq = r.seq
	w.most = en.read.most
	heap.Push(&r.later, w)
	r.mu.Unlock()
	r.rouse()
}

func (en *Entry) readKindLocked() readKind {
	if en.awaitedLocked() {
		return kindFirst
	}
	return kindReread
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

// unpark queues the reads again that an [overload] has set aside.
func (r *reads) unpark(parked []wait) {
	r.mu.Lock()
	for _, w := range parked {
		heap.Push(&r.later, w)
	}
	r.mu.Unlock()
	r.rouse()
}

// backlog returns the number of entries that are due and wait for a reader. It leaves out row
// checks: without a feed some nearly always wait, and they must not stop the rereads of queries.
func (r *reads) backlog() (waiting int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.order {
		if l.t.priority == foreground {
			waiting += l.len()
		}
	}
	if len(r.later) > 0 && r.later[0].at <= r.e.now() && r.later[0].en.ident.t.priority == foreground {
		return waiting + 1 // at least: only readers move entries that are due
	}
	return waiting
}

// take returns the next group, which the caller passes to [reads.release] after reading it. If no
// group may be read now, take returns nil and the time until the next entry is due.
func (r *reads) take() (group *readGroup, next time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held > 0 {
		return nil, time.Hour
	}
	now := r.e.now()
	for len(r.later) > 0 && r.later[0].at <= now {
		r.lineUpLocked(heap.Pop(&r.later).(wait))
	}
	turn := slices.IndexFunc(r.order, func(l *line) bool { return r.admitsLocked(l, now) })
	if turn < 0 {
		if len(r.later) == 0 {
			return nil, time.Hour
		}
		return nil, time.Duration(r.later[0].at - now)
	}
	l := r.order[turn]
	group = &readGroup{lineID: l.lineID, waits: l.take(r.groupSizeLocked(l)), began: now}
	r.running = append(r.running, group)
	r.ready -= len(group.waits)
	r.order = slices.Delete(r.order, turn, turn+1)
	if l.len() > 0 {
		r.order = append(r.order, l)
	} else {
		delete(r.lines, l.lineID)
	}
	if r.ready > 0 || len(r.later) > 0 { // an idle reader takes the rest, or learns when it is due
		r.rouse()
	}
	return group, 0
}

func (r *reads) lineUpLocked(w wait) {
	id := lineID{w.en.ident.t, w.kind}
	l := r.lines[id]
	if l == nil {
		l = &line{lineID: id}
		r.lines[id] = l
		r.order = append(r.order, l)
	}
	l.push(w)
	r.ready++
}

// admitsLocked reports whether an idle reader may serve a line. A read cannot be interrupted, so
// readers are kept free in advance:
//
//   - Rereads never have all readers, so one is left for first reads.
//   - A query gets a further reader only if another stays idle for other queries.
//   - The rereads of a slow query leave two idle, so that other queries can be reread as well.
//
// With four readers, a storm of first reads of one query thus uses three.
func (r *reads) admitsLocked(l *line, now int64) bool {
	busy, rereads, own := 0, 0, 0
	slow := l.t.pace.quickest > r.groupTime
	for _, g := range r.running {
		if g.stalled && g.t.cost != l.t.cost {
			continue
		}
		busy++
		if g.kind != kindFirst {
			rereads++
		}
		if g.t.cost == l.t.cost { // the windows of a paged query count as one query
			own++
			slow = slow || time.Duration(now-g.began) > 2*r.groupTime
		}
	}
	readers := r.e.opts.Reads
	othersIdle := readers - busy - 1
	switch {
	case l.kind != kindFirst && rereads >= max(1, readers-1):
		return false
	case own == 0:
		return true
	case l.kind != kindFirst && slow:
		return othersIdle >= 2
	}
	return othersIdle >= 1
}

// maxGroupBytes bounds how much is read at once, estimated from earlier reads of the query.
const maxGroupBytes = 8 << 20

func (r *reads) groupSizeLocked(l *line) int {
	size := r.e.opts.ReadGroup
	// Reads in progress may exceed the budget, so a small budget has smaller groups.
	most := int64(min(maxGroupBytes, cmp.Or(r.e.opts.LiveBytes/64, maxGroupBytes)))
	if bytes := l.t.size.Load(); bytes > 0 {
		size = min(size, int((most+bytes-1)/bytes))
	}
	if l.kind == kindEvaluation { // an evaluation reads no table, so the query's pace says nothing
		return size
	}
	return min(size, l.t.pace.groupSize(r.groupTime))
}

// release frees the reader of a group. results is the number of entries for which the database was
// asked, and took is how long their statements ran.
func (r *reads) release(group *readGroup, results int, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = slices.DeleteFunc(r.running, func(g *readGroup) bool { return g == group })
	if results > 0 {
		group.t.pace.record(results, took, r.groupTime, r.e.opts.ReadTimeout/4)
	}
}
