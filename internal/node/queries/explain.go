package queries

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// Compiled returns a declared query as it is compiled now.
func (qs *Queries) Compiled(ctx context.Context, name string) (*query.Query, error) {
	return qs.engine.Compiled(ctx, name)
}

// Explain says why a result shows the row with a key, or does not. It reports the guard's verdict
// apart from the rules', and has values that the actor may not see. The actor is given as for
// [Queries.Result].
func (qs *Queries) Explain(ctx context.Context, name string, input, actor, key json.RawMessage) (x live.Explanation, err error) {
	e, err := qs.acquireAs(ctx, name, input, actor)
	if err != nil {
		return x, qs.explain(name, err)
	}
	defer e.Release()
	if err = e.Sync(ctx); err == nil {
		x, err = qs.engine.Explain(ctx, e, key)
	}
	if err != nil {
		return x, qs.explain(name, err)
	}
	user, err := actorjson.Parse(actor)
	if err != nil {
		return x, err
	}
	switch err := qs.allow(ctx, user, name, input); {
	case access.Denied(err):
		x.Guard = "the query's guard rejects this actor"
	case err != nil:
		x.Guard = "the query's guard has not decided: " + wire.AsError(err).Message
	}
	return x, nil
}

// Explain is GET /v1/queries/{name}/explain?row=KEY&input=JSON&actor=JSON.
func (h HTTP) Explain(w http.ResponseWriter, r *http.Request) {
	param := func(name string) json.RawMessage { return json.RawMessage(strings.TrimSpace(r.URL.Query().Get(name))) }
	key := param("row")
	if len(key) == 0 {
		h.Problems.Write(w, wire.Errorf(wire.CodeQueryInvalid, "row is missing: give the row's primary key"))
		return
	}
	if !json.Valid(key) {
		key, _ = json.Marshal(string(key)) // a string always encodes
	}
	ctx, cancel := context.WithTimeout(r.Context(), h.Timeout)
	defer cancel()
	x, err := h.Queries.Explain(ctx, r.PathValue("name"), param("input"), param("actor"), key)
	if err != nil {
		h.Problems.Write(w, err)
		return
	}
	rest.Answer(w, x)
}
