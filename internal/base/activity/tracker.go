package activity

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
)

const (
	// Slow is the duration from which an operation is shown and recorded.
	Slow = time.Second
	// Stuck is the duration from which a running operation is a problem.
	Stuck = 5 * time.Second

	maxRecords = 1000
)

// Tracker has the operations of one node.
type Tracker struct {
	log       *ratelog.Logger
	outcomeOf func(error) string
	look      chan struct{} // asks Watch for an early look; never closed
	total     atomic.Uint64

	mu        sync.Mutex // guards below
	running   map[*Operation]struct{}
	finished  []Record
	writes    []Write
	sighted   map[string]time.Time // by comment: when its blockers were last seen, or looked for
	lingering time.Time            // when an attempt was last asked to linger
}

// New returns a tracker. outcomeOf returns the code of an error, or "ok" for nil.
func New(log *slog.Logger, outcomeOf func(error) string) *Tracker {
	return &Tracker{
		log: ratelog.New(log), outcomeOf: outcomeOf, look: make(chan struct{}, 1),
		running: map[*Operation]struct{}{}, sighted: map[string]time.Time{},
	}
}

type trackerKey struct{}

// Context returns a context in which [TrackerFrom] finds the tracker.
func (t *Tracker) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, trackerKey{}, t)
}

// TrackerFrom returns the tracker of a context, or nil.
func TrackerFrom(ctx context.Context) *Tracker {
	t, _ := ctx.Value(trackerKey{}).(*Tracker)
	return t
}

// Begin begins an operation in a phase. The caller ends it. A nil tracker returns a nil operation.
func (t *Tracker) Begin(ctx context.Context, s Subject, p Phase) (context.Context, *Operation) {
	if t == nil {
		return ctx, nil
	}
	op := &Operation{Subject: s, tracker: t, comment: commentOf(s), phase: p, since: time.Now()}
	op.began = op.since
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running[op] = struct{}{}
	return context.WithValue(ctx, operationKey{}, op), op
}

// Add records finished work of one phase, which is too frequent to follow. The tracker may be nil.
func (t *Tracker) Add(s Subject, p Phase, began time.Time, err error) {
	if t == nil {
		return
	}
	r := Record{Kind: s.Kind, Name: s.Name, Began: began}
	r.Times[p] = time.Since(began)
	t.keep(s, r, err)
}

func (t *Tracker) keep(s Subject, r Record, err error) {
	if r.Times.Total() < Slow {
		return
	}
	s.describe(&r)
	r.Outcome = t.outcomeOf(err)
	t.total.Add(1)
	t.report("slow operation", r)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished = append(t.finished[max(0, len(t.finished)+1-maxRecords):], r)
}

func (t *Tracker) report(message string, r Record) {
	args := []any{"kind", r.Kind, "name", r.Name, "actor", strings.Join(r.Actors, ","), "took", r.Times.Total().Round(time.Millisecond)}
	if r.Outcome != "" {
		args = append(args, "outcome", r.Outcome)
	}
	for p, d := range r.Times {
		if d >= time.Millisecond {
			args = append(args, Phase(p).String(), d.Round(time.Millisecond))
		}
	}
	if len(r.Blockers) > 0 {
		args = append(args, "blocked_by", Describe(r.Blockers))
	}
	t.log.Log(slog.LevelWarn, r.Kind+" "+r.Name+" "+r.Outcome, message, args...)
}

func (t *Tracker) operations() []*Operation {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.running))
}

// Running returns the operations that have been running for at least some time, oldest first.
func (t *Tracker) Running(age time.Duration) (records []Record) {
	for _, op := range t.operations() {
		if r := op.State(); r.Times.Total() >= age {
			op.describe(&r)
			// Nobody should be told to end a transaction that the operation has long got past.
			if r.Phase != Lock && time.Since(r.blockedAt) > 2*sightingLasts {
				r.Blockers = nil
			}
			records = append(records, r)
		}
	}
	slices.SortFunc(records, func(a, b Record) int { return a.Began.Compare(b.Began) })
	return records
}

// Finished returns the slow operations that have ended lately.
func (t *Tracker) Finished() []Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.finished)
}

// Total counts all slow operations that have ended.
func (t *Tracker) Total() uint64 { return t.total.Load() }
