package keyreuse

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
)

// gap is a part of SQLite's log that the feed has left out: what came before the node's start, or a
// transaction that was too large.
type gap struct {
	after, upTo feed.Position
	noticed     time.Time
	// replayedTo keeps a second attempt from queuing an event again. It is owned by the replay.
	replayedTo feed.Position
	// migrated has the deletions from before a migration that no insert has followed so far. It is
	// owned by the replay.
	migrated map[rowID]rowEvent
}

// maxGaps bounds the gaps that wait for one rule. Further ones extend the last.
const maxGaps = 1024

func (l *Ledger) onSQLite() bool { return l.opts.Database.Engine() == row.SQLite }

// queueGapLocked has the log between the present position and a later one replayed for a rule.
func (l *Ledger) queueGapLocked(scope string, upTo feed.Position) {
	if !l.onSQLite() || upTo <= l.position {
		return
	}
	next, waiting := &gap{after: l.position, upTo: upTo, noticed: time.Now()}, l.gaps[scope]
	if len(waiting) == maxGaps {
		next.after = waiting[maxGaps-1].after
		waiting = waiting[:maxGaps-1]
	}
	l.gaps[scope] = append(waiting, next)
	l.signal()
}

// nextGap returns nil if the backlogs of a rule are complete.
func (l *Ledger) nextGap(rule *followedRule) *gap {
	l.mu.Lock()
	defer l.mu.Unlock()
	if gaps := l.gaps[rule.Scope]; len(gaps) > 0 {
		return gaps[0]
	}
	return nil
}

// replayAllGaps reports whether it has succeeded for all rules.
func (l *Ledger) replayAllGaps(ctx context.Context) bool {
	complete := true
	for _, rule := range l.allRules() {
		if err := l.replayGaps(ctx, rule); err != nil {
			complete = false
		}
	}
	return complete
}

// replayGaps adds what has happened in the gaps of a rule to its backlogs.
func (l *Ledger) replayGaps(ctx context.Context, rule *followedRule) error {
	unlock, err := l.lock(ctx, rowID{scope: keySeparator + rule.Scope}, &turn{}) // No row has this id.
	if err != nil {
		return err
	}
	defer unlock()
	if err := l.readJournal(ctx, rule); err != nil {
		return err
	}
	for g := l.nextGap(rule); g != nil; g = l.nextGap(rule) {
		if err := l.replayGap(ctx, rule, g); err != nil {
			return err
		}
		l.closeGap(rule, g)
	}
	return nil
}

// replayGap queues the events of a gap. The log can have far more deletions than the queue has
// room for, so most go to an overflow.
func (l *Ledger) replayGap(ctx context.Context, rule *followedRule, g *gap) error {
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return err
	}
	db := l.opts.Database
	table, err := db.Table(ctx, audience.Table)
	if err != nil {
		return err
	}
	if g.migrated == nil {
		g.migrated = map[rowID]rowEvent{}
	}
	visit := func(entry sqlitelog.Entry) error {
		if entry.Position <= g.replayedTo {
			return nil
		}
		id := rowID{rule.Scope, l.keyOfRow(table, entry.Row)}
		e := rowEvent{op: entry.Op}
		if !entry.IsMinor {
			e = eventOf(entry.Op, table, entry.Row)
		}
		e.position = entry.Position
		e.deletedBy = g.noticed
		e.withRelated = len(audience.Related) > 0
		e.replayed = true
		e.receivedAt = g.noticed
		g.replayedTo = entry.Position
		l.mu.Lock()
		defer l.mu.Unlock()
		switch {
		case entry.IsMigrated && entry.Op == feed.Insert: // A migration may have copied the row.
			delete(g.migrated, id)
			e.op = feed.Update
			e.isSave = true
			l.queueLocked(id, e)
		case entry.IsMigrated:
			g.migrated[id] = e
		case entry.IsMinor:
			l.overflowLocked(id, e)
		default:
			l.queueLocked(id, e)
		}
		return nil
	}
	return db.Read(ctx, func(s feed.Snapshot) error {
		return sqlitelog.Reuses(ctx, s, table, g.after, g.upTo, visit)
	})
}

func (l *Ledger) closeGap(rule *followedRule, replayed *gap) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, deletion := range replayed.migrated { // Another row has taken the key by an update.
		l.queueLocked(id, deletion)
	}
	l.gaps[rule.Scope] = slices.DeleteFunc(l.gaps[rule.Scope], func(g *gap) bool { return g == replayed })
	notify(l.overflowed)
}
