package mutations

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Can reports whether the rules of an entity let an actor read, update or delete the record with a
// key: see [write.Permissions.Can].
func (ms *Mutations) Can(ctx context.Context, actor access.Actor, operation write.Operation, entity string, key json.RawMessage) (bool, error) {
	if ms.permissions == nil {
		return false, wire.Errorf(wire.CodeNotFound, "there is no entity %.64q, because the server has no database", entity)
	}
	ctx, cancel := context.WithTimeout(ctx, ms.Timeout)
	defer cancel()
	allowed, err := ms.permissions.Can(ctx, mutation.Actor{ID: actor.ID, Claims: actor.Claims}, operation, entity, key)
	if !allowed || operation == write.Read {
		return allowed, err
	}
	e, _ := ms.Entity(entity) // It has just been found.
	return ms.MayChange(e, operation), err
}

// serveCan is POST /v1/entities/{name}/can.
func (ms *Mutations) serveCan(w http.ResponseWriter, r *http.Request) {
	allowed, err := ms.answerCan(w, r)
	if err != nil {
		ms.problem(err).Write(w)
		return
	}
	rest.Answer(w, map[string]bool{"allowed": allowed})
}

func (ms *Mutations) answerCan(w http.ResponseWriter, r *http.Request) (bool, error) {
	var in struct {
		Actor     json.RawMessage `json:"actor"`
		Operation write.Operation `json:"operation"`
		ID        json.RawMessage `json:"id"`
	}
	if err := rest.Decode(w, r, maxBody, &in); err != nil {
		return false, err
	}
	actor, err := userOf(in.Actor)
	if err != nil {
		return false, err
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(ms.Timeout + ms.WriteTimeout))
	return ms.Can(r.Context(), actor, in.Operation, r.PathValue("name"), in.ID)
}
