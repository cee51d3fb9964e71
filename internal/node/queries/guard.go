package queries

import (
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/queries/spelling"
	"github.com/tidewire/tidewire/wire"
)

// allow asks the guard of a live query, if need be also about another [spelling] of the input.
func (qs *Queries) allow(ctx context.Context, actor access.Actor, name string, input json.RawMessage) error {
	r := qs.rulesOf(name)
	if r == nil {
		return wire.Errorf(wire.CodeQueryUnknown, "no live query of this name")
	}
	qs.warnMissing(name, r, actor)
	ask := func(input json.RawMessage) error {
		return qs.Gate.Ask(ctx, &r.guard, "query", access.Access{Actor: actor, Channel: name, Input: input}, access.Query)
	}
	if err := ask(input); err != nil {
		return err
	}
	if !r.guardReadsInputs || !spelling.MayBeUnusual(input) {
		return nil
	}
	// This waits for the database only at the first use of the query, or after a migration.
	limited, cancel := context.WithTimeout(ctx, qs.Gate.Timeout)
	defer cancel()
	compiled, err := qs.engine.Compiled(limited, name)
	if err != nil {
		return qs.explain(name, err)
	}
	return spelling.Confirm(input, compiled.InputParams(), ask)
}
