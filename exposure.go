package tidewire

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/ratelog"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/node/access"
)

// expose notes what a query shows and to whom, for the responses of mutations.
func (n *Node) expose(q Query) {
	guard, log := &access.Declared{Guard: q.Guard}, ratelog.New(n.writes.Logger)
	exposed := &exposure.Query{Definition: q.Definition, Policy: q.Policy, Entity: n.queries.EntityOf}
	exposed.Definition.Entity = q.Entity
	if isBuiltInGuard(q.Guard) {
		*exposure.GuardInputsOf(&exposed.Definition) = []string{}
	}
	exposed.Report = func(err error) {
		log.Warn("the response of a mutation omits the columns of a query that could not be evaluated", q.Name+": "+err.Error())
	}
	exposed.Ask = func(ctx context.Context, actor mutation.Actor, input json.RawMessage) exposure.Verdict {
		asked := access.Access{Actor: access.Actor(actor), Channel: q.Name, Input: input}
		switch err := n.writes.Gate.Ask(ctx, guard, "query", asked, access.Query); {
		case err == nil:
			return exposure.Allowed
		case access.Denied(err):
			return exposure.Denied
		}
		return exposure.Undecided
	}
	exposure.Declare(&n.writes.Exposure, exposed)
}

// isBuiltInGuard reports whether a guard is known to read no input and to wait for nothing.
func isBuiltInGuard(guard Guard) bool {
	return isOneOf(guard, nil, Public, Authenticated, ReadOnly, access.Public, access.Authenticated, access.ReadOnly)
}

// noteGuard tells the engine whether the guard of a query admits anonymous users for certain.
func noteGuard(q *Query) {
	*exposure.GuardIsPublicOf(&q.Definition) = isOneOf(q.Guard, Public, access.Public)
}

func isOneOf(guard Guard, known ...Guard) bool {
	return slices.ContainsFunc(known, func(g Guard) bool { return reflect.ValueOf(g).Pointer() == reflect.ValueOf(guard).Pointer() })
}
