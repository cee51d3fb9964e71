package mutations

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/mutation"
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
func (ms *Mutations) track(ctx context.Context, name string, input json.RawMessage, actor access.Actor) (context.Context, *activity.Operation) {
	ms.mu.RLock()
	m := ms.byName[name]
	ms.mu.RUnlock()
	if m == nil {
		return ctx, nil
	}
	subject := activity.Subject{Kind: activity.Mutation, Name: m.Name, Actors: activity.Actor(actor.ID)}
	subject.Inputs = func() []string { return []string{string(input)} }
	return ms.Gate.Activity.Begin(ctx, subject, activity.Server)
}

// observed runs a mutation and reports it to the tracker and to Config.Observe.
func (ms *Mutations) observed(ctx context.Context, actor access.Actor, c *mutation.Call) (mutation.Answer, error) {
	start := time.Now()
	a, err := ms.do(ctx, actor, c)
	if err == nil && !a.Repeated {
		ms.Gate.Activity.Applied(appliedOf(actor, c.Name, a.Records))
	}
	if ms.Observe != nil {
		ms.mu.RLock()
		declared := ms.byName[c.Name] != nil
		ms.mu.RUnlock()
		ms.Observe(actor.ID, c.Name, declared, time.Since(start), err)
	}
	return a, err
}

// appliedOf keeps the keys of a write's rows, and none of their values.
func appliedOf(actor access.Actor, name string, records []mutation.Record) activity.Write {
	w := activity.Write{Time: time.Now(), Actor: activity.Clip(actor.ID), Name: name}
	for _, r := range records {
		keys := r.Matched
		if keys == nil {
			keys = []json.RawMessage{r.ID}
		}
		kept := keys[:min(len(keys), max(0, activity.MaxRows-len(w.Rows)))]
		for _, key := range kept {
			w.Rows = append(w.Rows, activity.Row{Entity: r.Of, Key: activity.Clip(string(key))})
		}
		w.Omitted += len(keys) - len(kept)
		others := activity.Row{Entity: r.Of}
		if len(kept) < len(keys) && !slices.Contains(w.Rows, others) {
			w.Rows = append(w.Rows, others)
		}
	}
	w.MatchedNone = len(records) > 0 && w.Rows == nil
	return w
}
