package rowguard

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/live/feed"
)

const (
	// checkpointInterval bounds the writes from before an outage that count as made in it.
	checkpointInterval = 30 * time.Second
	// refreshPause lets a series of large transactions share one scan.
	refreshPause = 5 * time.Second
	// auditRest is how many times as long as a scan took the next waits, except after a reset.
	auditRest = 10
	// interruptGrace is how long the short reads of an interrupted round may go on. Cancelling a
	// read makes a pooler close its session, and the start of the feed can interrupt a round.
	interruptGrace = 2 * time.Second
)

// audit keeps the records of one rule in step with the rows that the feed has not delivered. After
// an [outage] it compares the rows that were written in it, so that a later move is not mistaken
// for a reuse. In between, it advances the [checkpoint].
//
// The ledger's mutex guards it.
type audit struct {
	outage *outage // the last one
	// lacksUpdates means that the feed or the queue has dropped updates of rows or memberships.
	lacksUpdates bool
	// hasChanges means that the database has changed since the last round.
	hasChanges bool
	// droppedInserts has the keys for [outage.inserted], and isDropping means that the transaction
	// in progress has added one.
	droppedInserts bloomFilter
	isDropping     bool
	// interrupt is set while a round runs.
	interrupt context.CancelFunc
	endedAt   time.Time // of the last round
	restUntil time.Time
}

func (l *ledger) auditLocked(scope string) *audit {
	if l.audits[scope] == nil {
		l.audits[scope] = &audit{outage: newOutage(l.position)}
	}
	return l.audits[scope]
}

// restartAuditLocked notes an outage, and has it scanned at once.
func (l *ledger) restartAuditLocked(scope string) {
	l.noteOutageLocked(scope)
	a := l.audits[scope]
	a.restUntil = time.Time{}
	if a.interrupt != nil {
		a.interrupt()
	}
}

func (a *audit) isDue() bool {
	if a.interrupt != nil || time.Now().Before(a.restUntil) {
		return false
	}
	idle := time.Since(a.endedAt)
	return a.outage.state != outageAudited || a.lacksUpdates && idle > refreshPause || a.hasChanges && idle > checkpointInterval
}

// runAudits returns when ctx ends. Each rule has its own goroutine, so that a large table does not
// delay the scan of another.
func (l *ledger) runAudits(ctx context.Context) {
	var rounds sync.WaitGroup
	defer rounds.Wait()
	for ctx.Err() == nil {
		l.wakeCrowds()
		l.retryUnread()
		rules := l.allRules()
		for _, rule := range rules {
			l.startRoundIfDue(ctx, rule, &rounds)
		}
		var tick <-chan time.Time
		if len(rules) > 0 {
			tick = time.After(ledgerRetry)
		}
		select {
		case <-ctx.Done():
		case <-l.auditDue:
		case <-tick:
		}
	}
}

func (l *ledger) startRoundIfDue(ctx context.Context, rule *Rule, rounds *sync.WaitGroup) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.auditLocked(rule.scope)
	if !l.isComparedLocked(rule) || !a.isDue() {
		return
	}
	interruptible, interrupt := context.WithCancel(ctx)
	a.interrupt = interrupt
	round := &auditRound{ledger: l, audit: a, rule: rule, keeper: l.guards.opts.Keepers[rule.kind]}
	rounds.Go(func() {
		graceful, cancel := withInterruptGrace(ctx, interruptible)
		defer cancel()
		round.end(interruptible, round.run(interruptible, graceful))
	})
}

// withInterruptGrace returns a context that ends with the node's, or some time after the round's.
func withInterruptGrace(node, round context.Context) (context.Context, context.CancelFunc) {
	graceful, cancel := context.WithCancel(node)
	context.AfterFunc(round, func() {
		backoff.Sleep(graceful, interruptGrace)
		cancel()
	})
	return graceful, cancel
}

// end schedules the next round.
func (r *auditRound) end(ctx context.Context, err error) {
	isInterrupted := ctx.Err() != nil
	if err != nil && !isInterrupted && !errors.Is(err, errNoFeed) && !errors.Is(err, errSuperseded) {
		r.guards.log.Warn("the rows that guard retained data could not be compared with their records", r.rule.subject+": "+err.Error())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.audit
	a.interrupt()
	a.interrupt = nil
	a.endedAt = time.Now()
	rest := auditRest * r.scanTime
	if err != nil {
		a.lacksUpdates = a.lacksUpdates || r.lacksUpdates
		a.hasChanges = true
		rest = max(rest, ledgerRetry)
	}
	if !isInterrupted {
		a.restUntil = a.endedAt.Add(rest)
	}
	notify(r.auditDue)
}

// awaitRecords returns when the records reflect all events from before the round's moment.
func (r *auditRound) awaitRecords(ctx context.Context) error {
	for r.hasEventsUpTo(r.rule.scope, r.upTo) {
		if !backoff.Sleep(ctx, ledgerRetry) {
			return ctx.Err()
		}
	}
	return nil
}

func (l *ledger) hasEventsUpTo(scope string, position feed.Position) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, b := range l.backlogs {
		if id.scope == scope && len(b.events) > 0 && b.events[0].position <= position {
			return true
		}
	}
	return len(l.gaps[scope]) > 0
}
