package rowguard

import (
	"slices"
	"time"
)

// A time of creation in whole seconds is the same for a row that takes the key within that second.
// So a row that is recorded so early is young, and is compared as one without such a time. The node
// reads it again when the second is over. If it still has the key then, any later row gets a later
// time.

// youngUntil returns a time after which no new row gets c, if one may have got it within a period.
// Otherwise it returns zero. A time in the future counts, since its clock may be ahead.
func (c creation) youngUntil(p period) time.Time {
	if !c.identifies(c) || !c.isWholeSecond() {
		return time.Time{}
	}
	end := time.UnixMilli(c.Millis).Add(clockSlack).UTC()
	// A column without a time zone stands for one instant in each zone.
	for offset := -c.zoneSlack(); offset <= c.zoneSlack(); offset += midnightStep {
		until := end.Add(offset)
		isEarliest := offset == -c.zoneSlack()
		if until.After(p.from) && (isEarliest || until.Before(p.to.Add(2*clockSlack))) {
			return until
		}
	}
	return time.Time{}
}

func (c creation) isWholeSecond() bool { return c.Millis%1000 == 0 && c.Micros%1000 == 0 }

func (c creation) isYoungIn(p period) bool { return !c.youngUntil(p).IsZero() }

func (o *owner) isYoung() bool { return !o.YoungUntil.IsZero() }

// isRecentAt allows for a day, for any time zone, and for a clock that is hours behind.
func (c creation) isRecentAt(now time.Time) bool {
	return now.Sub(time.UnixMilli(c.Millis)) < 48*time.Hour
}

// mayRecurAfter reports whether a later row may get the same time. A whole minute may be rounded,
// or stand for a date.
func (c creation) mayRecurAfter(now time.Time) bool {
	isWholeMinute := c.isWholeSecond() && c.Millis%time.Minute.Milliseconds() == 0
	return c.isYoungIn(period{now, now}) || isWholeMinute && c.isRecentAt(now)
}

// mayBeFromSlowClock reports whether the second of c may not be over on another machine.
func (c creation) mayBeFromSlowClock(now time.Time) bool {
	return c.identifies(c) && c.isWholeSecond() && c.isRecentAt(now)
}

// noteCreation is called when a record has taken a new time of creation.
func (r *revision) noteCreation(o *owner, created creation, seenAt time.Time) {
	if r.basis == nil {
		return
	}
	o.YoungUntil = created.youngUntil(period{seenAt, seenAt})
	if !r.onSQLite() && created.mayBeFromSlowClock(seenAt) {
		o.YoungUntil = slices.MaxFunc([]time.Time{o.YoungUntil, seenAt.Add(clockSlack)}, time.Time.Compare)
	}
	// A move of the row must not count as made in an outage that ended before it was seen.
	if o.isYoung() && seenAt.After(o.ComparedAt) {
		o.ComparedAt = seenAt
	}
}

// noteYoungLocked schedules the second read of a young row. If that fails, or is far ahead, it is
// left to the row's next change or use.
func (r *revision) noteYoungLocked(o owner) {
	isPending := o.YoungUntil.After(r.began) || len(r.events) > 0
	isSoon := time.Until(o.YoungUntil) < 2*clockSlack
	if o.isYoung() && !o.isDeleted() && isPending && isSoon {
		delete(r.young, r.id)
		r.readAgainLocked(o.YoungUntil)
	}
}

// readAgainLocked schedules a read of the row, unless one is scheduled already.
func (r *revision) readAgainLocked(at time.Time) {
	if r.young[r.id].IsZero() && len(r.young) < maxRowEvents {
		r.young[r.id] = at
		r.signal()
	}
}

// queueYoung has the rows read whose second is over, and keeps the ledger awake for the others.
func (l *ledger) queueYoung() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for id, until := range l.young {
		if now.After(until) {
			l.backlogLocked(id).notes++
			delete(l.young, id)
		}
	}
	if len(l.young) > 0 {
		l.signal()
	}
}
