package activity

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

const (
	lookInterval = time.Second
	lookTimeout  = 3 * time.Second

	// Linger is how long an attempt waits at a lock in order to be seen there.
	Linger = 150 * time.Millisecond
	// lingerInterval is the least time between two such attempts on a node, and sightingLasts that
	// between two of one declaration.
	lingerInterval = 500 * time.Millisecond
	sightingLasts  = 3 * time.Second
)

// Blocker is a transaction that holds a lock, or is ahead in the queue for one.
type Blocker struct {
	// Process is zero for a prepared transaction.
	Process     uint32 `json:"process"`
	Role        string `json:"role,omitempty"`
	Application string `json:"application,omitempty"`
	State       string `json:"state,omitempty"`
	// Command has only the leading keywords of its last statement, such as ALTER TABLE.
	Command string `json:"command,omitempty"`
	Seconds int    `json:"seconds,omitempty"`
	// Waiting means that it waits for a lock itself.
	Waiting bool `json:"waiting,omitempty"`
	// Table is where the blocked operation waits, if that is known.
	Table string `json:"table,omitempty"`
}

func (b Blocker) String() string {
	if b.Process == 0 {
		return "a prepared transaction"
	}
	facts := []string{fmt.Sprintf("role %q", b.Role)}
	if b.Application != "" {
		facts = append(facts, fmt.Sprintf("application %q", b.Application))
	}
	facts = append(facts, b.Command)
	if b.Waiting {
		facts = append(facts, "itself waiting")
	} else {
		facts = append(facts, b.State)
	}
	if b.Seconds > 0 {
		facts = append(facts, fmt.Sprintf("open for %d s", b.Seconds))
	}
	facts = slices.DeleteFunc(facts, func(fact string) bool { return fact == "" })
	return fmt.Sprintf("process %d (%s)", b.Process, strings.Join(facts, ", "))
}

// Describe lists blockers for people.
func Describe(blockers []Blocker) string {
	var texts []string
	for _, b := range blockers {
		texts = append(texts, b.String())
	}
	return strings.Join(texts, " and ")
}

// streak counts the successive looks that have found an operation behind one holder.
type streak struct {
	blockers []Blocker
	looks    int
}

// streaks finds the holder that explains a finished operation. The last one may only have been
// ahead in the queue that drained when the real cause had ended.
type streaks struct{ present, longest streak }

func (s *streaks) note(blockers []Blocker) {
	if len(blockers) == 0 {
		return
	}
	if s.present.looks > 0 && s.present.blockers[0].Process != blockers[0].Process {
		s.present.looks = 0
	}
	s.present.blockers = blockers
	s.present.looks++
	if s.present.looks > s.longest.looks {
		s.longest = s.present
	}
}

// LockWait is a session of the database that waits for a lock.
type LockWait struct {
	Process uint32
	// Comment is the [Operation.Comment] of its statement, if that has one.
	Comment string
	// Blockers begin with those that wait for nobody.
	Blockers []Blocker
}

// LockWaits asks a database who waits for whom.
type LockWaits func(context.Context) ([]LockWait, error)

// Watch logs stuck operations, and finds the blockers of slow ones, until ctx ends. It asks the
// database only while one is slow there. ask may be nil.
func (t *Tracker) Watch(ctx context.Context, ask LockWaits) {
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-t.look:
			backoff.Sleep(ctx, Linger/3) // The attempt has yet to reach its lock.
		}
		inDatabase := func(r Record) bool { return r.Phase == Database || r.Phase == Lock }
		if ask != nil && slices.ContainsFunc(t.Running(Slow), inDatabase) {
			t.findBlockers(ctx, ask)
		}
		for _, r := range t.Running(Stuck) {
			t.report("slow operation is still running", r)
		}
	}
}

func (t *Tracker) findBlockers(ctx context.Context, ask LockWaits) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	waits, err := ask(ctx)
	if err != nil { // The operations are shown without blockers, and an outage has its own finding.
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.sighted, func(_ string, at time.Time) bool { return time.Since(at) > sightingLasts })
	for op := range t.running {
		if op.findAmong(waits) {
			t.sighted[op.comment] = time.Now()
		}
	}
}

// findAmong gives an operation the blockers of its session. Between attempts, and behind a pooler,
// it gets those of another statement of the same declaration.
func (op *Operation) findAmong(waits []LockWait) bool {
	op.mu.Lock()
	defer op.mu.Unlock()
	i := slices.IndexFunc(waits, func(w LockWait) bool { return w.Process == op.process })
	if i < 0 && (op.metLock || op.process == 0 && op.phase == Database) {
		i = slices.IndexFunc(waits, func(w LockWait) bool { return w.Comment == op.comment })
	}
	if i >= 0 {
		op.blockers = waits[i].Blockers
		op.blockedAt = time.Now()
		op.streaks.note(op.blockers)
	}
	return i >= 0
}

// ShouldLinger reports whether the attempt that begins now should wait at a lock for [Linger].
// Attempts that give up after milliseconds are never seen waiting, so nobody could name the holder.
func (op *Operation) ShouldLinger() bool {
	if op == nil || op.State().Times.Total() < Slow {
		return false
	}
	t := op.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.lingering) < lingerInterval || time.Since(t.sighted[op.comment]) < sightingLasts {
		return false
	}
	t.lingering = time.Now()
	t.sighted[op.comment] = t.lingering
	select {
	case t.look <- struct{}{}:
	default:
	}
	return true
}
