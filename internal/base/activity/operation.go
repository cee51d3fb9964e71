// Package activity follows a node's operations while they run, so that an operator can see what
// they wait for. It never logs an input or the key of a row.
//
// An [Operation] travels in a context. Whatever makes it wait names the [Phase], and the [Tracker]
// keeps the newest 1,000 operations that took over a second, and as many applied mutations. All
// methods are safe for concurrent use, and a nil operation ignores them.
package activity

import (
	"context"
	"strings"
	"sync"
	"time"
	"unicode"
)

// The kinds of operations.
const (
	Mutation     = "mutation"
	Query        = "query"
	RowGuard     = "row guard"
	GuardCheck   = "guard"
	DocumentLoad = "document load"
	DocumentSave = "document save"
)

// Phase is what an operation spends time on.
type Phase uint8

// The phases. A lock for which a running statement waits counts as Database, and the time between
// the attempts of work that has met a lock as Lock.
const (
	Server Phase = iota
	Queue        // behind earlier writes of the same client
	Guard
	Connection
	Lock
	Database
	Backend
	phases
)

func (p Phase) String() string {
	return [phases]string{"server", "queue", "guard", "connection", "lock", "database", "backend"}[p]
}

// Times is the time spent in each phase.
type Times [phases]time.Duration

// Total returns the sum.
func (t Times) Total() (total time.Duration) {
	for _, d := range t {
		total += d
	}
	return total
}

// Subject says what an operation is.
type Subject struct {
	// Name is that of a declaration.
	Kind, Name string
	// Actors returns who waits for the operation. It is called only if that is slow, and may be
	// nil.
	Actors func() []string
	// Inputs likewise returns the inputs of the operation as JSON.
	Inputs func() []string
}

// Actor returns the [Subject.Actors] for one id, which is empty for an anonymous client.
func Actor(id string) func() []string {
	if id == "" {
		return nil
	}
	return func() []string { return []string{id} }
}

// Operation is one mutation, read or save.
type Operation struct {
	Subject
	tracker *Tracker
	comment string

	mu        sync.Mutex // guards below; taken after the tracker's
	began     time.Time
	phase     Phase
	since     time.Time // of the phase
	times     Times     // before that
	process   uint32    // of the database session in use, if it is known
	metLock   bool
	blockers  []Blocker // the last that were seen
	blockedAt time.Time // when that was
	streaks   streaks
}

type operationKey struct{}

// From returns the operation of a context, or nil.
func From(ctx context.Context) *Operation {
	op, _ := ctx.Value(operationKey{}).(*Operation)
	return op
}

func commentOf(s Subject) string {
	harmless := func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune(" .:-{}", r) {
			return r
		}
		return '_'
	}
	return "/* tidewire " + s.Kind + " " + strings.Map(harmless, s.Name) + " */ "
}

// Comment returns the SQL comment that precedes the operation's statements.
func (op *Operation) Comment() string {
	if op == nil {
		return ""
	}
	return op.comment
}

// Enter begins a phase. leave returns to the one before.
func (op *Operation) Enter(p Phase) (leave func()) {
	if op == nil {
		return func() {}
	}
	before := op.switchTo(p)
	return func() { op.switchTo(before) }
}

func (op *Operation) switchTo(p Phase) (before Phase) {
	op.mu.Lock()
	defer op.mu.Unlock()
	now := time.Now()
	before = op.phase
	op.times[before] += now.Sub(op.since)
	op.phase = p
	op.since = now
	return before
}

// UseProcess names the database process that works for the operation. Zero means none, or unknown.
func (op *Operation) UseProcess(id uint32) {
	if op == nil {
		return
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	op.process = id
}

// MetLock notes that an attempt has given up at a lock.
func (op *Operation) MetLock() {
	if op == nil {
		return
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	op.metLock = true
}

// Continue takes over the times and the blockers of a suspended operation.
func (op *Operation) Continue(earlier Record) {
	if op == nil {
		return
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	op.began = earlier.Began
	op.times = earlier.Times
	op.times[Connection] += max(0, op.since.Sub(earlier.Began)-earlier.Times.Total())
	op.blockers = earlier.Blockers
	op.blockedAt = earlier.blockedAt
	op.streaks = earlier.streaks
}

// Record is an operation at one moment, or at its end.
type Record struct {
	Kind, Name string
	Actors     []string
	Inputs     []string
	Began      time.Time
	Phase      Phase
	Times      Times
	Blockers   []Blocker
	// Outcome is "ok" or the code of an error, and empty while the operation runs.
	Outcome string

	blockedAt time.Time
	streaks   streaks
}

// State returns the record without its actors and inputs.
func (op *Operation) State() Record {
	if op == nil {
		return Record{}
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	now := time.Now()
	r := Record{Kind: op.Kind, Name: op.Name, Began: op.began, Phase: op.phase, Times: op.times, Blockers: op.blockers, blockedAt: op.blockedAt}
	r.streaks = op.streaks
	r.Times[op.phase] += now.Sub(op.since)
	return r
}

// describe adds the actors and the inputs to a record.
func (s Subject) describe(r *Record) {
	if s.Actors != nil {
		r.Actors = s.Actors()
	}
	if s.Inputs != nil {
		for _, input := range s.Inputs() {
			r.Inputs = append(r.Inputs, Clip(input))
		}
	}
}

// maxTextBytes bounds each text that a record keeps.
const maxTextBytes = 512

// Clip cuts a text to 512 bytes, which then keep none of its memory.
func Clip(s string) string {
	if len(s) > maxTextBytes {
		return strings.ToValidUTF8(s[:maxTextBytes], "") + "…"
	}
	return s
}

// Suspend ends an operation without a record, because another will continue it.
func (op *Operation) Suspend() {
	if op == nil {
		return
	}
	op.tracker.mu.Lock()
	defer op.tracker.mu.Unlock()
	delete(op.tracker.running, op)
}

// End ends the operation, and records it if it was slow.
func (op *Operation) End(err error) {
	if op == nil {
		return
	}
	op.Suspend()
	r := op.State()
	r.Blockers = r.streaks.longest.blockers
	op.tracker.keep(op.Subject, r, err)
}
