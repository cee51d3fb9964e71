package rowguard

import (
	"time"

	"github.com/tidewire/tidewire/live/feed"
)

// A backend can write a row's first data while the database is down or locked. The write then
// counts as made when the database answers again, as it would if it had waited or been repeated.
// That holds only for a node that has been running since, and for maxUnread. Otherwise, the row has
// to prove after an outage that it is older than the data.
const maxUnread = 10 * time.Minute

// countsAsDeferred reports whether an unread write goes to the row that its key has at a time.
func (l *ledger) countsAsDeferred(unreadAt, at time.Time, created creation) bool {
	return l.guards.started.Before(unreadAt) && at.Sub(unreadAt) < maxUnread && !created.isAfter(unreadAt.Add(clockSlack))
}

// judgeUnread is called before a record takes an event or a read.
func (r *revision) judgeUnread(o *owner, e rowEvent) {
	unreadAt, last := o.UnreadAt, r.lastOutage
	if unreadAt.IsZero() || e.columns == nil {
		return
	}
	o.UnreadAt = time.Time{}
	switch {
	case r.basis == nil, unreadAt.After(last.endedAt), isDeletion(e):
	case e.op == feed.Insert && r.countsAsDeferred(unreadAt, last.endedAt, creation{}):
	case e.op != feed.Insert && (e.created.precedes(unreadAt) || r.countsAsDeferred(unreadAt, last.endedAt, e.created)):
	case o.isDeleted():
		o.noteDeletion(rowEvent{deletedBy: last.endedAt, withRelated: o.WithRelated})
	case e.op == feed.Insert:
		o.presumeReplaced(last.endedAt)
	case r.outage != nil:
		r.likeness = otherAudience
	}
}

// settleUnread takes a read that the feed has not confirmed, or that has found no row.
func (r *revision) settleUnread(o *owner) {
	var created creation
	if r.unconfirmed != nil {
		created = r.unconfirmed.created
	}
	if (r.unconfirmed != nil || r.isRowMissing) && r.countsAsDeferred(o.UnreadAt, time.Now(), created) {
		o.UnreadAt = time.Time{}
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
