package mutations

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

// respond makes an attempt, and limits the answer to what the actor can query. w is nil for a
// function, which decides that by itself.
func (ms *Mutations) respond(ctx context.Context, w *write.Write, c *mutation.Call, attempt exposure.Attempt) (mutation.Answer, error) {
	if w == nil {
		c.Narrowing().Narrowed = true
		return attempt(ctx)
	}
	ms.mu.RLock()
	shown := ms.shown
	ms.mu.RUnlock()
	return w.Respond(ctx, shown, c, attempt)
}

// respondWithStored limits the stored answer of a mutation that the actor may no longer run. m is
// nil if it is no longer declared.
func (ms *Mutations) respondWithStored(ctx context.Context, m *declared, c *mutation.Call, a mutation.Answer) (mutation.Answer, error) {
	stored := func(context.Context) (mutation.Answer, error) { return a, nil }
	if m != nil {
		return ms.respond(ctx, m.write, c, stored)
	}
	if c.Narrowing().Narrowed {
		return a, nil
	}
	if mayHaveRows(a.Result) { // Only the declaration could tell which columns they have.
		a.Result = json.RawMessage("null")
	}
	if a.Row == nil || len(a.Records) != 1 || ms.Database == nil {
		return a, nil
	}
	// Any write of the inserted record's entity can judge the row. This one never runs.
	w, err := write.NewSteps(c.Name, write.Definition{Entity: a.Records[0].Of, Insert: map[string]any{"": nil}}, ms.Entity, ms.Database)
	if err != nil { // The entity is gone too, so there are no queries to judge by.
		a.Row = nil
		return a, nil
	}
	w.UseCatalog(ms.Catalog)
	return ms.respond(ctx, w, c, stored)
}

// mayHaveRows reports whether a result is an object or an array.
func mayHaveRows(result json.RawMessage) bool {
	return bytes.HasPrefix(result, []byte("{")) || bytes.HasPrefix(result, []byte("["))
}
