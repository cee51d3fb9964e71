package live

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// probes passes one probe at a time through the feed, for all that wait. Whoever comes while a
// probe is on its way waits for the next one: the present one may have begun before the commit that
// the caller has in mind.
type probes struct {
	wake chan struct{}

	mu   sync.Mutex // guards below
	next *probe     // the one that has not begun; nil if nobody waits for it

	asked time.Time     // since when no probe has come back; zero if the last one has
	lag   time.Duration // of the last one that has
}

type probe struct {
	done chan struct{} // closed when the probe is back, or has failed
	err  error
}

// CatchUp returns when everything that was committed before the call has reached the entries that
// it concerns. What they still have to do about it is what [Entry.Mark] waits for. At most one
// probe of the database is on its way, however many callers there are.
func (e *Engine) CatchUp(ctx context.Context) error {
	next, _ := e.probes.ask()
	select {
	case <-next.done:
		return next.err
	case <-ctx.Done():
		return ctx.Err()
	case <-e.stopped:
		return ErrStopped
	}
}

// Sync returns when the entry shows everything that was committed before the call. During an
// outage, a read takes the place of the feed.
func (en *Entry) Sync(ctx context.Context) error {
	err := en.e.catchUpOrOutage(ctx)
	if errors.Is(err, errUnconfirmed) {
		return en.awaitRead(ctx)
	}
	if err == nil {
		_, _, err = en.Mark().Wait(ctx)
	}
	return err
}

// Lag returns how long the last probe of the feed took, or for how long none has come back. It
// starts the next probe, and does not wait.
func (e *Engine) Lag() time.Duration {
	_, lag := e.probes.ask()
	return lag
}

func (p *probes) ask() (next *probe, lag time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = &probe{done: make(chan struct{})}
		p.wake <- struct{}{} // has room: the last element was taken with the last probe
	}
	if p.asked.IsZero() {
		p.asked = time.Now()
	}
	return p.next, max(p.lag, time.Since(p.asked))
}

func (e *Engine) runProbes(ctx context.Context) {
	select {
	case <-e.following:
	case <-ctx.Done():
		return
	}
	for {
		select {
		case <-e.probes.wake:
		case <-ctx.Done():
			return
		}
		e.probes.mu.Lock()
		p := e.probes.next
		e.probes.next = nil
		e.probes.mu.Unlock()
		began := time.Now()
		if p.err = e.probe(ctx); p.err == nil {
			e.outage.confirmed.Store(int64(began.Sub(e.start)))
			e.probes.mu.Lock()
			e.probes.asked, e.probes.lag = time.Time{}, time.Since(began)
			e.probes.mu.Unlock()
		}
		close(p.done)
		if p.err != nil { // a database that is down is not asked in a loop
			if !backoff.Sleep(ctx, e.opts.Retry) {
				return
			}
		}
	}
}

func (e *Engine) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	e.stats.probes.Add(1)
	err := e.opts.Database.Probe(ctx)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return errors.Join(ErrTimeout, err)
	case err != nil:
		return errors.Join(ErrRead, err)
	}
	return nil
}

// progress is how far an entry has come with what it has received. The entry's mu guards it.
//
// A window has a state, which only reads raise. Reads are numbered as they begin. The result of
// read n has the state 2n: it shows everything that the entry had received when the read began. If
// the result also shows everything that the entry has applied since, the state is 2n+1.
type progress struct {
	taken uint64 // the transactions that have left jobs
	reads uint64 // the reads that have begun
	shown uint64 // the state of the window
	owed  uint64 // the state in which the window shows everything that has left jobs
	// afterLoss is the first state that includes the changes which the feed has last lost.
	afterLoss uint64
	marks     []*Mark
}

// oweLocked notes that only a read that begins later shows what the entry has received.
func (en *Entry) oweLocked() { en.owed = 2 * (en.reads + 1) }

// Mark is a place behind everything that an entry had received at one moment.
type Mark struct {
	en   *Entry
	done chan struct{}

	// Guarded by the entry's mu. The mark waits for the transactions ahead of it, and then for a
	// state of the window.
	after uint64 // one more than have left jobs then; zero when none is ahead any more
	state uint64
	reads uint64 // that had begun when it was set

	// Set before done is closed.
	version uint64
	epoch   string
	err     error
}

// errEnded is the error of a mark whose entry has ended, and gave no reason.
var errEnded = errors.New("live: the entry has ended")

// Mark sets a mark behind everything that the entry has received. Calls with nothing between them
// share a mark, so an entry has no more marks than transactions that wait for it. A read that
// the mark needs is made sooner than usual ([Options.Debounce]).
func (en *Entry) Mark() *Mark { return en.strategy().mark(en) }

// markOwn is Mark without regard to a shared entry.
func (en *Entry) markOwn() *Mark {
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.read.detached { // only a read brings it up to date
		en.oweLocked()
		en.e.reads.requestLocked(en, en.debounceEndLocked())
	}
	m := &Mark{en: en, done: make(chan struct{}), state: en.owed, reads: en.reads}
	// A worker that has the entry may be applying something.
	if en.scheduled || len(en.jobs) > 0 {
		m.after = en.taken + uint64(len(en.jobs)) + 1
	}
	switch n := len(en.marks); {
	case en.dead.Load():
		m.endLocked()
	case m.after == 0 && m.state <= en.shown:
		m.passLocked()
	case n > 0 && en.marks[n-1].after == m.after && en.marks[n-1].state == m.state && en.marks[n-1].reads == m.reads:
		return en.marks[n-1]
	default:
		en.marks = append(en.marks, m)
		en.rescheduleLocked()
	}
	return m
}

// Wait returns the version and the epoch at which the entry has published everything that was ahead
// of the mark. A change that does not concern the entry, or changes no row that it shows, needs no
// new version. A row about which a policy cannot decide is not waited for. The error is that of ctx
// or, if the entry has ended, why.
func (m *Mark) Wait(ctx context.Context) (version uint64, epoch string, err error) {
	select {
	case <-m.done:
		return m.version, m.epoch, m.err
	case <-ctx.Done():
		return 0, "", ctx.Err()
	case <-m.en.e.stopped:
		return 0, "", ErrStopped
	}
}

// markWaitsLocked reports whether the entry has a mark that its window has not reached.
func (en *Entry) markWaitsLocked() bool {
	return slices.ContainsFunc(en.marks, func(m *Mark) bool { return m.after > 0 || m.state > en.shown })
}

// passLocked ends the marks that the entry has passed. No transaction may be on its way from jobs
// to the window.
func (en *Entry) passLocked() {
	if len(en.marks) == 0 {
		return
	}
	en.marks = slices.DeleteFunc(en.marks, func(m *Mark) bool {
		if m.after > 0 && m.after <= en.taken+1 {
			m.after, m.state = 0, max(m.state, en.owed)
		}
		if m.after > 0 || m.state > en.shown {
			return false
		}
		m.passLocked()
		return true
	})
}

func (m *Mark) passLocked() {
	m.version, m.epoch = m.en.position()
	close(m.done)
}

// position returns the version of the last frame and its epoch.
func (en *Entry) position() (version uint64, epoch string) {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	return en.version, en.epoch
}

// dropLocked notes that what is in jobs is thrown away, because a read that begins later shows it.
func (en *Entry) dropLocked() {
	en.taken += uint64(len(en.jobs))
	en.oweLocked()
	for _, m := range en.marks {
		if m.after > 0 {
			m.after, m.state = 0, en.owed
		}
	}
}

// endMarksLocked ends all marks of an entry that has ended.
func (en *Entry) endMarksLocked() {
	for _, m := range en.marks {
		m.endLocked()
	}
	en.marks = nil
}

func (m *Mark) endLocked() {
	if m.err = m.en.err; m.err == nil {
		m.err = errEnded
	}
	close(m.done)
}
