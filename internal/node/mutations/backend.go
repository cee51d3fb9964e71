package mutations

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/internal/base/nested"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// A backend can run a mutation as one of its users. The write then has that user's guard, rules,
// idempotency keys and bound on concurrent writes, as if the user's own client had sent it.

// onBehalfOf returns the client that stands for a backend's user.
func onBehalfOf(actor access.Actor) client {
	return client{actor, clients.Share(actor.ID, "backend")}
}

// RunAs runs a mutation as if a client of the actor had sent it.
func (ms *Mutations) RunAs(
	ctx context.Context, actor access.Actor, name, key string, input json.RawMessage,
) (mutation.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, ms.Timeout)
	defer cancel()
	a, err := ms.run(ctx, onBehalfOf(actor), keyedRequest{Key: key, Name: name, request: request{Input: input}})
	if err != nil {
		return mutation.Answer{}, err
	}
	return a.Answer, nil
}

// serveAs is POST /v1/mutations/{name}/as.
func (ms *Mutations) serveAs(w http.ResponseWriter, r *http.Request) {
	if err := ms.oneAs(w, r); err != nil {
		ms.problem(err).Write(w)
	}
}

func (ms *Mutations) oneAs(w http.ResponseWriter, r *http.Request) error {
	if ms.Draining() {
		return wire.Draining()
	}
	var in struct {
		Actor json.RawMessage `json:"actor"`
		request
	}
	if err := rest.Decode(w, r, maxBody, &in); err != nil {
		return err
	}
	actor, err := userOf(in.Actor)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), ms.Timeout)
	defer cancel()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(ms.Timeout + ms.WriteTimeout))
	a, err := ms.run(nested.Mark(ctx), onBehalfOf(actor), keyedRequest{idempotencyKey(r), r.PathValue("name"), in.request})
	if err == nil {
		a.send(w)
	}
	return err
}

// userOf reads the actor of a backend's request. A forgotten one must not silently become
// anonymous.
func userOf(actor json.RawMessage) (access.Actor, error) {
	if len(actor) == 0 || string(actor) == "null" {
		return access.Actor{}, wire.Errorf(wire.CodeBodyInvalid, `actor is missing: want {"id": "7", "claims": {}}, with the id null for an anonymous user`)
	}
	return actorjson.Parse(actor)
}
