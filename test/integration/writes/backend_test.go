package writes_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

func TestBackendWritesWithExactlyItsUsersRights(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		paid := func(ctx context.Context, a tidewire.Access) error {
			if a.Actor.Claims["plan"] != "paid" {
				a.Actor.ID = ""
			}
			return tidewire.Authenticated(ctx, a)
		}
		check(w.node.Mutation(tidewire.Mutation{Name: "vote", Guard: paid, Write: &tidewire.Write{Entity: "ticket", Increment: object{"votes": 1}}}))
		post := func(key, idempotencyKey, body string) string {
			request := httptest.NewRequest(http.MethodPost, "/v1/mutations/vote/as", strings.NewReader(body))
			request.Header = http.Header{"Authorization": {"Bearer " + key}, "Idempotency-Key": {idempotencyKey}, "X-User": {"ann"}}
			recorder := httptest.NewRecorder()
			w.node.ServeHTTP(recorder, request)
			return recorder.Body.String()
		}
		const bob = `"actor": {"id": "bob", "claims": {"plan": "paid"}}`
		for _, c := range []struct{ key, idempotencyKey, body, want string }{
			{backendKey, "a", `{` + bob + `, "input": {"id": 1}}`, `"votes":1`},
			{backendKey, "a", `{` + bob + `, "input": {"id": 1}}`, `"repeated":true`},
			{backendKey, "b", `{` + bob + `, "input": {"id": 3}}`, "RECORD_GONE"},
			{backendKey, "c", `{` + bob + `, "input": {"id": 4}}`, "WRITE_FORBIDDEN"},
			{backendKey, "d", `{"actor": {"id": "bob"}, "input": {"id": 1}}`, "FORBIDDEN"},
			{backendKey, "e", `{"input": {"id": 1}}`, "actor is missing"},
			{"a client's token", "f", `{` + bob + `, "input": {"id": 1}}`, "API_KEY_REQUIRED"},
		} {
			if got := post(c.key, c.idempotencyKey, c.body); !strings.Contains(got, c.want) {
				t.Errorf("%s gives %s, want %s", c.body, got, c.want)
			}
		}

		actor := tidewire.Actor{ID: "bob", Claims: object{"plan": "paid"}}
		if a, err := w.node.Mutate(t.Context(), actor, "vote", object{"id": 1}, tidewire.MutateOptions{Key: "a"}); err != nil || !a.Repeated {
			t.Errorf("Mutate with a used key = %+v, %v", a, err)
		}
		must(w.node.Mutate(t.Context(), actor, "vote", object{"id": 1}, tidewire.MutateOptions{}))
		_, err := w.node.Mutate(t.Context(), actor, "vote", object{"id": 4}, tidewire.MutateOptions{})
		if refusal, ok := errors.AsType[*mutation.Refusal](err); !ok || refusal.Code != wire.CodeWriteForbidden {
			t.Errorf("Mutate of a locked ticket = %v", err)
		}
		if _, err := w.node.Mutate(t.Context(), tidewire.Actor{ID: "bob"}, "vote", object{"id": 1}, tidewire.MutateOptions{}); !access.Denied(err) {
			t.Errorf("Mutate without the claim = %v", err)
		}
		w.want("SELECT id, votes FROM tickets WHERE votes IS NOT NULL", "1, 2")
	})
}
