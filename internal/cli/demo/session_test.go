package demo

import (
	"bytes"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/tidewire/tidewire/auth"
)

// The roster shows the id of every guest, which must not be enough to become that guest.
func TestOnlyTheSecretOfAGuestGetsItsToken(t *testing.T) {
	t.Parallel()
	key := bytes.Repeat([]byte("k"), 32)
	jwt, err := auth.NewJWT(auth.JWTOptions{Secret: key})
	if err != nil {
		t.Fatal(err)
	}
	do := requests(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serveSession(w, r, key) }))
	ask := func(query string) (guest string, status int) {
		w := do(http.MethodGet, "/demo/session?"+query, "")
		if w.Code != http.StatusOK {
			return "", w.Code
		}
		var session struct{ Guest, Token string }
		if err := json.Unmarshal(w.Body.Bytes(), &session); err != nil {
			t.Fatal(err)
		}
		id, err := jwt.Verify(t.Context(), session.Token)
		if err != nil || id.Subject != session.Guest {
			t.Errorf("the token of %s is that of %+v, %v", session.Guest, id, err)
		}
		return session.Guest, w.Code
	}
	ann, _ := ask("secret=the-secret-of-ann")
	if again, _ := ask("secret=the-secret-of-ann"); again != ann || ann == "" {
		t.Errorf("ann is %q, and then %q", ann, again)
	}
	for _, query := range []string{"secret=" + ann, "guest=" + ann, "secret=the-secret-of-bob", "guest=" + ann + "&secret=the-secret-of-bob"} {
		if got, status := ask(query); got == ann || got == "" && status != http.StatusBadRequest {
			t.Errorf("?%s is %q, status %d", query, got, status)
		}
	}
}
