package queries

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/rest"
)

// HTTP is what backends do with live queries over HTTP.
type HTTP struct {
	Queries  *Queries
	Problems *rest.Problems
	Timeout  time.Duration
}

// Serve is GET /v1/queries/{name}?input=JSON&actor=JSON: the result as it is now.
func (h HTTP) Serve(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	raw := func(name string) json.RawMessage {
		if text := strings.TrimSpace(q.Get(name)); text != "" {
			return json.RawMessage(text)
		}
		return nil
	}
	actor := raw("actor")
	if actor == nil && q.Has("actor") { // A user who was lost on the way must not become the backend.
		actor = json.RawMessage("{}")
	}
	ctx, cancel := context.WithTimeout(r.Context(), h.Timeout)
	defer cancel()
	result, err := h.Queries.Result(ctx, r.PathValue("name"), raw("input"), actor)
	if err != nil {
		h.Problems.Write(w, err)
		return
	}
	rest.JSON(w)
	_, _ = w.Write(result)
}
