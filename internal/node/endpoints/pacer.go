package endpoints

import (
	"container/list"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/node/source"
)

// leastSignalsPerSecond is the rate of a node with few subscriptions, unless one is configured.
const leastSignalsPerSecond = 100

// pacer decides which of the due subscriptions are signalled next. It allows a number of signals a
// second, with an equal burst. Signals by key go first, but the others keep a quarter.
//
// Without a fixed limit, that number lets it signal all subscriptions within [timedLife]. Their
// pages would make as many requests if they polled.
type pacer struct {
	limit int // signals a second, or zero
	// load is the most subscriptions that the node has lately had, which it had at loadAt. Their
	// present number would not do: it falls with each signal until the page has refetched.
	load   int
	loadAt instant

	allowance   float64
	refilled    instant
	sent        int
	byKey, wide queue
}

// noteLoad takes the number of the subscriptions that are not due.
func (p *pacer) noteLoad(now instant, waiting int) {
	load := waiting + p.length()
	if load >= p.load || p.loadAt.add(timedLife) < now {
		p.load = load
		p.loadAt = now
	}
}

func (p *pacer) perSecond() float64 {
	if p.limit > 0 {
		return float64(p.limit)
	}
	return max(leastSignalsPerSecond, float64(p.load)/timedLife.Seconds())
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
	perSecond := p.perSecond()
	p.allowance = min(perSecond, p.allowance+elapsed.Seconds()*perSecond)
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

// maxOpenedLines bounds the lines that one connection has opened for causes.
const maxOpenedLines = 4

// queue has a line for each cause. The lines take turns, so a crowd delays only itself, and the
// connections take turns within each line. A connection that has opened [maxOpenedLines] gets one
// further line for its other causes, so that many tickets do not give it many turns.
type queue struct {
	lines  rotation[lineID, line]
	opened map[source.Client]int
	length int
}

// lineID has either a cause or a connection.
type lineID struct {
	cause  cause
	client source.Client
}

// line has the due subscriptions of each connection, from the oldest.
type line struct {
	opener source.Client
	subs   rotation[source.Client, []*subscription]
}

func (q *queue) add(sub *subscription) {
	if q.opened == nil {
		q.opened = map[source.Client]int{}
	}
	sub.line = lineID{cause: sub.cause}
	if !q.lines.has(sub.line) && q.opened[sub.client] >= maxOpenedLines {
		sub.line = lineID{client: sub.client}
	}
	l := q.lines.at(sub.line)
	if l.opener == nil {
		l.opener = sub.client
		q.opened[l.opener]++
	}
	subs := l.subs.at(sub.client)
	*subs = append(*subs, sub)
	q.length++
}

func (q *queue) remove(sub *subscription) {
	l := q.lines.at(sub.line)
	subs := l.subs.at(sub.client)
	*subs = slices.DeleteFunc(*subs, func(other *subscription) bool { return other == sub })
	q.length--
	if len(*subs) == 0 {
		l.subs.remove(sub.client)
	}
	if l.subs.turns.Len() > 0 {
		return
	}
	q.lines.remove(sub.line)
	q.opened[l.opener]--
	if q.opened[l.opener] == 0 {
		delete(q.opened, l.opener)
	}
}

// next returns the subscription whose turn it is, and passes the turn on. The queue is not empty.
func (q *queue) next() *subscription { return (*q.lines.next().subs.next())[0] }

// rotation is a map whose values take turns. The zero value is empty.
type rotation[K comparable, V any] struct {
	turns list.List // of *V
	byKey map[K]*list.Element
}

func (r *rotation[K, V]) has(key K) bool { return r.byKey[key] != nil }

// at returns the value of a key. A new key gets a zero value, and the last turn.
func (r *rotation[K, V]) at(key K) *V {
	if r.byKey == nil {
		r.byKey = map[K]*list.Element{}
	}
	if !r.has(key) {
		r.byKey[key] = r.turns.PushBack(new(V))
	}
	return r.byKey[key].Value.(*V)
}

func (r *rotation[K, V]) remove(key K) {
	r.turns.Remove(r.byKey[key])
	delete(r.byKey, key)
}

// next returns the value whose turn it is, and passes the turn on. The rotation is not empty.
func (r *rotation[K, V]) next() *V {
	turn := r.turns.Front()
	r.turns.MoveToBack(turn)
	return turn.Value.(*V)
}
