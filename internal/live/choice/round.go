package choice

import (
	"cmp"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
)

// The bounds of one round.
const (
	maxRows   = 20_000
	maxBytes  = 16 << 20
	maxCauses = 1000
)

// Round is what the router has to ask the database at one time. Its steps are [Router.Begin],
// [Round.Load], [Router.Probed], a fetch of the proofs that this returns, and [Router.End].
type Round struct {
	// Statements and Rows count what the probes have read.
	Statements, Rows int

	rows   map[row.Value]row.Row // the latest versions of the rows that wait for their proofs
	cuts   []row.Row             // the last rows of probes, which wait likewise
	probes map[probeID]*probe    // not changed once the round has begun
	fence  feed.Fence            // of the probes
	pin    *nest.Lease

	bytes, causes int

	waiters map[*List]struct{}
	// disturbed means that a later commit may have removed a row before the round could pass it on.
	// The waiters then skip the states in between, and so also wait for the next round.
	disturbed bool
	// void means that all lists are being read, so the round passes nothing on.
	void bool
	done chan struct{} // closed by End
}

// collecting returns the round that has not begun.
func (r *Router) collecting() *Round {
	if r.next == nil {
		r.next = &Round{waiters: map[*List]struct{}{}, done: make(chan struct{})}
		r.next.empty()
	}
	return r.next
}

func (round *Round) empty() {
	round.rows = map[row.Value]row.Row{}
	round.probes = map[probeID]*probe{}
	round.bytes = 0
	round.causes = 0
}

// overflows reports whether the round, which may be nil, has passed a bound and takes no more.
func (round *Round) overflows() bool {
	return round != nil && (len(round.rows) > maxRows || round.bytes > maxBytes || round.causes > maxCauses)
}

func (round *Round) probing() bool { return round != nil && len(round.probes) > 0 }

func (round *Round) addRow(q *query.Query, r row.Row) {
	if !round.overflows() {
		r = held.Row(r, q.Reads)
		round.rows[q.Table.KeyOf(r)] = r
		round.bytes += rowstream.Size(r)
	}
}

// takeWaiting removes and returns the version of a row that waits in a round, or nil.
func (r *Router) takeWaiting(key row.Value) (waiting row.Row) {
	for _, round := range [...]*Round{r.running, r.next} {
		if round != nil && round.rows[key] != nil && !round.overflows() {
			waiting = round.rows[key]
			delete(round.rows, key)
		}
	}
	return waiting
}

func (r *Router) disturb() {
	for _, round := range [...]*Round{r.running, r.next} {
		if round != nil {
			round.disturbed = true
		}
	}
}

// Forget drops what the rounds would pass on. The caller has all lists read again.
func (r *Router) Forget() {
	if r.running != nil {
		r.running.void = true
		clear(r.running.rows)
	}
	if r.next != nil {
		r.next.empty()
	}
}

// Busy reports whether some list may lack a row of a commit that the router has received.
func (r *Router) Busy() bool { return r.running != nil || r.next != nil }

// Await notes that a list waits for a busy router. The channel is closed when all that the router
// has received so far is passed on.
func (r *Router) Await(l *List) <-chan struct{} {
	last := cmp.Or(r.next, r.running)
	last.waiters[l] = struct{}{}
	return last.done
}

// Begin returns the next round, or nil if there is none. The previous one has ended. The caller
// keeps all transactions from now on, for [Router.Probed].
func (r *Router) Begin() *Round {
	r.running = r.next
	r.next = nil
	return r.running
}

// holdProofs returns the proofs that have to be fetched for the rows that wait in a round.
func (r *Router) holdProofs(round *Round) []*nest.Group {
	if !r.anchored {
		return nil
	}
	rows := slices.AppendSeq(slices.Clone(round.cuts), maps.Values(round.rows))
	rows = slices.DeleteFunc(rows, func(waiting row.Row) bool { return !r.hasLinks(waiting) })
	round.pin = r.store.NewPin(nil)
	return round.pin.HoldProofs(r.q, rows)
}

// End passes on the rows of the running round. If a step has failed, all lists are read instead.
// The caller queues what the receiver has got, and then calls release.
func (r *Router) End(failed bool) (release func()) {
	round := r.running
	if failed && !round.void {
		r.outdateAll(false)
	}
	r.running = nil
	if !round.void {
		r.passOn(round)
	}
	for l := range round.waiters {
		if _, open := r.lists[l]; open && round.disturbed && r.Busy() {
			r.out.Wait(l)
		}
	}
	return func() {
		round.pin.Close()
		close(round.done)
	}
}

func (r *Router) passOn(round *Round) {
	for key, waiting := range round.rows {
		lists := r.appendAnchoredOrAll(r.appendMatching(nil, r.direct, waiting), waiting)
		r.out.Row(Change{Op: feed.Update, Key: key, New: waiting}, lists)
	}
	for _, last := range round.cuts {
		unanchored := slices.DeleteFunc(r.appendAll(nil), func(l *List) bool { return l.anchored })
		r.out.Cut(last, r.appendAnchoredOrAll(unanchored, last))
	}
}

// appendAnchoredOrAll leaves a row to all lists if a commit since the fetch has led to a further
// proof. They then wait for that themselves.
func (r *Router) appendAnchoredOrAll(found []*List, changed row.Row) []*List {
	found, known := r.appendAnchored(found, changed)
	if !known {
		return r.appendAll(found)
	}
	return found
}
