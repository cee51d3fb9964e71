package endpoints

import (
	"container/list"
	"slices"

	"github.com/tidewire/tidewire/internal/node/source"
)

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
	sub.line = q.lineOf(sub)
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

// lineOf returns the longest line whose key a subscription watches, or else the line of its cause.
// The viewers of one page thus stay in one line, whichever of its keys has changed. Otherwise those
// that have just refetched would pass the others in a short line.
func (q *queue) lineOf(sub *subscription) lineID {
	id := lineID{cause: sub.cause}
	longest := 0
	for _, at := range sub.postings {
		watched := lineID{cause: cause{at.path, at.hash}}
		if !q.lines.has(watched) {
			continue
		}
		if length := q.lines.at(watched).subs.turns.Len(); length > longest {
			id = watched
			longest = length
		}
	}
	return id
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
