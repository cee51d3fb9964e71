package mutations

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/activity"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/node/access"
)

// Names returns the names of the declared mutations, without aliases, in no particular order.
func (ms *Mutations) Names() (names []string) {
	ms.mu.RLock()
	defer ms.mu.RUnlock()
	for name, m := range ms.byName {
		if name == m.Name {
			names = append(names, name)
		}
	}
	return names
}

// track begins the operation of a call. It is nil for an unknown name, which a client has chosen.
func (ms *Mutations) track(ctx context.Context, name string, actor access.Actor) (context.Context, *activity.Operation) {
	ms.mu.RLock()
	m := ms.byName[name]
	ms.mu.RUnlock()
	if m == nil {
		return ctx, nil
	}
	subject := activity.Subject{Kind: activity.Mutation, Name: m.Name, Actors: activity.Actor(actor.ID)}
	return (*activity.TrackerOf(ms.Gate)).Begin(ctx, subject, activity.Server)
}

// observed runs a mutation and reports it to Config.Observe.
func (ms *Mutations) observed(ctx context.Context, actor access.Actor, c *mutation.Call) (mutation.Answer, error) {
	start := time.Now()
	a, err := ms.do(ctx, actor, c)
	if ms.Observe != nil {
		ms.mu.RLock()
		declared := ms.byName[c.Name] != nil
		ms.mu.RUnlock()
		ms.Observe(actor.ID, c.Name, declared, time.Since(start), err)
	}
	return a, err
}
