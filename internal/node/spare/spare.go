// Package spare has the subscriptions that a client keeps without showing them. They give way to
// all others: a session ends them at the limits of a connection and a tenant, and the live queries
// at those of the node.
package spare

import (
	"container/list"
	"sync"
)

// End begins to end a subscription, unless it is no longer spare. Its place in the connection and
// the tenant is free at once, and its result when the channel is closed. End does not wait.
type End func() (ended <-chan struct{})

// Subscription is implemented by the subscriptions that can be spare.
type Subscription interface {
	// SetSpare passes nil if the subscription is in use again.
	SetSpare(end End)
}

// Queues keeps spare subscriptions in groups, each in the order of their arrival. The zero value is
// empty. It is safe for concurrent use, and calls nothing under its lock.
type Queues struct {
	mu     sync.Mutex // guards below
	groups map[any]*list.List
	places map[member]*list.Element
}

type member struct{ group, subscription any }

type queued struct {
	member
	end End
}

// Set puts a subscription at the end of a group, or removes it if end is nil.
func (q *Queues) Set(group, subscription any, end End) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m := member{group, subscription}
	q.removeLocked(m)
	if end == nil {
		return
	}
	if q.groups == nil {
		q.groups = map[any]*list.List{}
		q.places = map[member]*list.Element{}
	}
	if q.groups[group] == nil {
		q.groups[group] = list.New()
	}
	q.places[m] = q.groups[group].PushBack(queued{m, end})
}

// Has reports whether a group has a subscription.
func (q *Queues) Has(group any) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.groups[group] != nil
}

// TakeOldest removes the first subscription of a group. It returns nil if there is none.
func (q *Queues) TakeOldest(group any) End {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.groups[group] == nil {
		return nil
	}
	oldest := q.groups[group].Front().Value.(queued)
	q.removeLocked(oldest.member)
	return oldest.end
}

func (q *Queues) removeLocked(m member) {
	place := q.places[m]
	if place == nil {
		return
	}
	delete(q.places, m)
	q.groups[m.group].Remove(place)
	if q.groups[m.group].Len() == 0 {
		delete(q.groups, m.group)
	}
}
