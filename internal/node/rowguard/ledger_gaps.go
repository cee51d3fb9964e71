package rowguard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// gap is a part of SQLite's log that the feed has left out: what came before the node's start, or a
// transaction that was too large.
type gap struct {
	after, upTo feed.Position
	noticed     time.Time
}

// maxGaps bounds the gaps that wait for one rule. Further ones are not replayed.
const maxGaps = 1024

func (l *ledger) onSQLite() bool { return l.guards.opts.Database.Engine() == row.SQLite }

// queueGapLocked has the log between the present position and a later one replayed for a rule.
func (l *ledger) queueGapLocked(scope string, upTo feed.Position) {
	if !l.onSQLite() || upTo <= l.position || len(l.gaps[scope]) == maxGaps {
		return
	}
	l.gaps[scope] = append(l.gaps[scope], &gap{after: l.position, upTo: upTo, noticed: time.Now()})
	l.signal()
}

// nextGap returns nil if the backlogs of a rule are complete.
func (l *ledger) nextGap(rule *Rule) *gap {
	l.mu.Lock()
	defer l.mu.Unlock()
	if gaps := l.gaps[rule.scope]; len(gaps) > 0 {
		return gaps[0]
	}
	return nil
}

// replayAllGaps reports whether it has succeeded for all rules.
func (l *ledger) replayAllGaps(ctx context.Context) bool {
	complete := true
	for _, rule := range l.allRules() {
		if err := l.replayGaps(ctx, rule); err != nil {
			complete = false
		}
	}
	return complete
}

// replayGaps adds what has happened in the gaps of a rule to its backlogs.
func (l *ledger) replayGaps(ctx context.Context, rule *Rule) error {
	unlock, err := l.lock(ctx, rowID{scope: keySeparator + rule.scope}, &turn{}) // No row has this id.
	if err != nil {
		return err
	}
	defer unlock()
	for g := l.nextGap(rule); g != nil; g = l.nextGap(rule) {
		events, err := l.readGap(ctx, rule, g)
		if err != nil {
			return err
		}
		l.fillGap(rule, g, events)
	}
	return nil
}

// readGap returns the events of a gap by key.
func (l *ledger) readGap(ctx context.Context, rule *Rule, g *gap) (events map[string][]rowEvent, _ error) {
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return nil, err
	}
	db := l.guards.opts.Database
	table, err := db.Table(ctx, audience.Table)
	if err != nil {
		return nil, err
	}
	err = db.Read(ctx, func(s feed.Snapshot) error {
		events = map[string][]rowEvent{}
		return sqlitelog.Reuses(ctx, s, table, g.after, g.upTo, func(entry sqlitelog.Entry) {
			e := eventOf(entry.Op, table, entry.Row)
			e.position = entry.Position
			e.deletedBy = g.noticed
			e.withRelated = len(audience.Related) > 0
			e.replayed = true
			key := l.keyOfRow(table, entry.Row)
			events[key] = append(events[key], e)
		})
	})
	return events, err
}

// fillGap puts the events of a gap before the later ones that the feed has queued meanwhile.
func (l *ledger) fillGap(rule *Rule, filled *gap, events map[string][]rowEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, ofRow := range events {
		id := rowID{rule.scope, key}
		for _, e := range ofRow {
			l.queueLocked(id, e)
		}
		if b := l.backlogs[id]; b != nil {
			slices.SortStableFunc(b.events[b.taken:], func(x, y rowEvent) int { return cmp.Compare(x.position, y.position) })
		}
	}
	l.gaps[rule.scope] = slices.DeleteFunc(l.gaps[rule.scope], func(g *gap) bool { return g == filled })
}
