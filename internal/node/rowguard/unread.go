package rowguard

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// A backend can write a row's first data while the database is down or locked. If an outage
// follows, the row has to prove that it is older than the data. So the record gets a recent moment
// of the table, since which the row is usually unchanged.
//
// A migration can both block the read and end the table's history. The write then counts as made
// after the migration, as if it had waited for the lock. That holds only for a node that has been
// running since, and for maxUnread.
const (
	maxUnread = 10 * time.Minute
	// momentInterval is the least time between two moments of a table that keeps changing.
	momentInterval = time.Second
)

// noteChangedLocked has a new moment of a rule's table taken. SQLite has its change log instead.
func (l *ledger) noteChangedLocked(rule *Rule) {
	if !l.onSQLite() && l.guards.opts.Keepers[rule.kind].Database == nil && l.isComparedLocked(rule) {
		l.changedTables[rule.Entity] = rule
		notify(l.momentDue)
	}
}

// runMoments returns when ctx ends.
func (l *ledger) runMoments(ctx context.Context) {
	// The feed can deliver a transaction just before snapshots see it.
	for received(ctx, l.momentDue) && backoff.Sleep(ctx, ledgerPause) {
		l.mu.Lock()
		changed := l.changedTables
		l.changedTables = map[string]*Rule{}
		l.mu.Unlock()
		for _, rule := range changed {
			limited, cancel := context.WithTimeout(ctx, momentInterval)
			if b, _ := l.basisOf(limited, rule); b != nil {
				_, _ = l.takeMoment(limited, b.Table) // An older moment only proves less.
			}
			cancel()
		}
		backoff.Sleep(ctx, momentInterval)
	}
}

func (l *ledger) takeMoment(ctx context.Context, table *row.Table) (now rowscan.Moment, _ error) {
	err := l.guards.opts.Database.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) (err error) {
		now, err = l.momentOf(ctx, s, table)
		return err
	})
	return now, err
}

// recentMoment is the last one of a table that this node has seen.
type recentMoment struct {
	rowscan.Moment
	askedAt time.Time
}

func (l *ledger) momentOf(ctx context.Context, s feed.Snapshot, table *row.Table) (rowscan.Moment, error) {
	askedAt := time.Now()
	now, err := rowscan.Now(ctx, s, table)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && askedAt.After(l.moments[table.Identity()].askedAt) {
		l.moments[table.Identity()] = recentMoment{now, askedAt}
	}
	return now, err
}

// findMigration sets [revision.followsMigration]. On SQLite, nothing else keeps a read waiting.
func (r *revision) findMigration(ctx context.Context, o owner) error {
	r.followsMigration = false
	if r.basis == nil || !r.guards.started.Before(o.UnreadAt) || time.Since(o.UnreadAt) > maxUnread {
		return nil
	}
	if r.onSQLite() {
		r.followsMigration = true
		return nil
	}
	now, err := r.takeMoment(ctx, r.basis.Table)
	r.followsMigration = o.Moment.Layout != "" && now.Layout != o.Moment.Layout
	return err
}

// judgeUnread is called before a record takes an event or a read.
func (r *revision) judgeUnread(o *owner, e rowEvent) {
	unreadAt, last := o.UnreadAt, r.lastOutage
	if unreadAt.IsZero() || e.columns == nil {
		return
	}
	o.UnreadAt = time.Time{}
	precedesOutage := !e.receivedAt.IsZero() && e.position <= last.from && r.guards.started.Before(unreadAt)
	switch {
	case r.basis == nil, unreadAt.After(last.endedAt), precedesOutage, isDeletion(e):
	case r.followsMigration && !e.created.isAfter(unreadAt.Add(clockSlack)):
	case o.isDeleted():
		o.noteDeletion(rowEvent{deletedBy: last.endedAt, withRelated: o.WithRelated})
	case e.op == feed.Insert:
		o.presumeReplaced(last.endedAt)
	case r.outage != nil:
		r.likeness = otherAudience
	}
}

// noteUnreadLocked has a row read again if its record still waits for that.
func (l *ledger) noteUnreadLocked(id rowID, o owner) {
	if time.Since(o.UnreadAt) < maxUnread && len(l.unread) < maxRowEvents && l.guards.started.Before(o.UnreadAt) {
		l.unread[id] = true
	}
}

// retryUnread does nothing until the feed shows that the database is back.
func (l *ledger) retryUnread() {
	l.mu.Lock()
	isDue := len(l.unread) > 0
	l.mu.Unlock()
	if !isDue || l.guards.WithoutFeed() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.outdated {
		return
	}
	for id := range l.unread {
		l.backlogLocked(id).notes++
	}
	clear(l.unread)
	l.signal()
}
