package endpoints

import (
	"container/list"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/node/source"
)

// pacer decides which of the due subscriptions are signalled next. It allows a number of signals a
// second, with an equal burst. Signals by key go first, but the others keep a quarter.
type pacer struct {
	perSecond   float64
	allowance   float64
	refilled    instant
	sent        int
	byKey, wide queue
}

func (p *pacer) queueOf(due state) *queue {
	if due == dueByKey {
		return &p.byKey
	}
	return &p.wide
}

func (p *pacer) length() int { return p.byKey.length + p.wide.length }

// next returns a subscription that may be signalled now, or nil. It stays in its queue.
func (p *pacer) next(now instant) *subscription {
	elapsed := time.Duration(now-p.refilled) * time.Microsecond
	p.allowance = min(p.perSecond, p.allowance+elapsed.Seconds()*p.perSecond)
	p.refilled = now
	if p.allowance < 1 || p.length() == 0 {
		return nil
	}
	p.allowance--
	p.sent++
	if p.byKey.length == 0 || p.wide.length > 0 && p.sent%4 == 0 {
		return p.wide.next()
	}
	return p.byKey.next()
}

// queue lets the connections take turns, so that none can use up the share of the others.
type queue struct {
	turns  list.List // of *line
	lines  map[source.Client]*line
	length int
}

// line has the due subscriptions of one connection, from the oldest.
type line struct {
	turn *list.Element
	subs []*subscription
}

func (q *queue) add(sub *subscription) {
	if q.lines == nil {
		q.lines = map[source.Client]*line{}
	}
	l := q.lines[sub.client]
	if l == nil {
		l = &line{}
		l.turn = q.turns.PushBack(l)
		q.lines[sub.client] = l
	}
	l.subs = append(l.subs, sub)
	q.length++
}

func (q *queue) remove(sub *subscription) {
	l := q.lines[sub.client]
	l.subs = slices.DeleteFunc(l.subs, func(other *subscription) bool { return other == sub })
	q.length--
	if len(l.subs) == 0 {
		q.turns.Remove(l.turn)
		delete(q.lines, sub.client)
	}
}

// next returns the subscription whose turn it is, and passes the turn on. The queue is not empty.
func (q *queue) next() *subscription {
	turn := q.turns.Front()
	q.turns.MoveToBack(turn)
	return turn.Value.(*line).subs[0]
}
