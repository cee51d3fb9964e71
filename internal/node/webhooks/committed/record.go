package committed

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/mutation"
)

// Content is what an event says of the outcome of its mutation.
type Content uint8

const (
	// Result is for statements and functions, whose rows are not known.
	Result Content = iota
	// Records is for the writes of entities.
	Records
)

// Recording returns a mutation that also stores an event whenever its function succeeds. A repeated
// call never reaches the function, and a rejected one is rolled back, so neither leaves an event.
func (s *Service) Recording(inner mutation.Mutation, content Content) mutation.Mutation {
	var prepared atomic.Pointer[outbox.Table]
	outer := inner
	outer.Prepare = func(ctx context.Context) error {
		if inner.Prepare != nil {
			if err := inner.Prepare(ctx); err != nil {
				return err
			}
		}
		table, err := s.findOrCreate(ctx)
		if err != nil {
			return mutation.Unavailable(err)
		}
		prepared.Store(table)
		return nil
	}
	outer.Run = func(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		var changes outbox.Changes
		if content == Records {
			ctx = outbox.WithChanges(ctx, &changes)
		}
		result, records, err := inner.Run(ctx, tx, c)
		if err != nil {
			return nil, nil, err
		}
		event := newEvent(c, changes)
		if content == Result {
			if event.Result, err = json.Marshal(result); err != nil {
				return nil, nil, fmt.Errorf("mutation %s: %w", c.Name, err)
			}
		}
		c.After(s.notify)
		return result, records, store(prepared.Load(), tx.(outbox.Tx), event)
	}
	return outer
}

func newEvent(c *mutation.Call, changes outbox.Changes) webhooks.Event {
	e := webhooks.Event{
		Type: webhooks.Committed, ID: strings.ToLower(rand.Text()), Time: time.Now().UTC().Truncate(time.Millisecond),
		Mutation: c.Name, Actor: c.Actor.ID, Input: c.Input, Records: changes.Records, Truncated: changes.Truncated,
	}
	if len(e.Input) == 0 || string(e.Input) == "null" {
		e.Input = json.RawMessage("{}")
	}
	return e
}

func store(table *outbox.Table, tx outbox.Tx, e webhooks.Event) error {
	body, err := json.Marshal(e)
	if e.Truncated || len(body) > outbox.MaxEvent {
		e.Truncated = true
		e.Result = nil
		for i, r := range e.Records {
			e.Records[i] = outbox.Record{Of: r.Of, ID: r.ID}
		}
		body, err = json.Marshal(e)
	}
	if err != nil {
		return fmt.Errorf("mutation %s: its event: %w", e.Mutation, err)
	}
	return table.Add(tx, e.ID, strings.ToValidUTF8(string(body), "\uFFFD"))
}
