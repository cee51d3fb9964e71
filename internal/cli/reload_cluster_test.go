package cli

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// awaitResponse waits until a GET request with the admin key returns every part.
func (r reloadable) awaitResponse(path string, parts ...string) {
	r.t.Helper()
	testenv.Eventually(r.t, sprint(parts)+" at "+path, func() bool {
		_, body := callAPI(r.t, "GET", r.url+path, reloadKey, "", "")
		for _, part := range parts {
			if text, absent := strings.CutPrefix(part, "!"); strings.Contains(body, text) == absent {
				return false
			}
		}
		return true
	})
}

// Shows F13.
func TestReloadReachesANodeThatWasAway(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	engine := testenv.Redis(t).Addr
	link := testenv.NewProxy(t, engine, testenv.ProxyOptions{})
	a := serveReloadable(t, "name: a\ncluster: {engine: 'redis://"+engine+"'}\n")
	b := serveReloadable(t, "name: b\ncluster: {engine: 'redis://"+link.Addr+"'}\n")
	a.awaitResponse("/v1/findings", `"answered":2`, `"items":[]`)

	link.Redirect("127.0.0.1:" + testenv.FreePort(t))
	link.Cut()
	b.awaitResponse("/v1/findings", "ENGINE_UNREACHABLE")
	a.awaitResponse("/v1/findings", "NODE_AWAY", "Node b-", "!NODE_UNREACHABLE")
	a.want(reloadKey, "GET /v1/connections", http.StatusOK, `"partial":true`, `"asked":2`)
	a.want(reloadKey, "GET /v1/nodes", http.StatusOK, `"reachable":false`)
	for _, node := range []reloadable{a, b} {
		node.edit(viewKey, "another-key-0123456789")
	}
	a.want(reloadKey, "POST /v1/config/reload", http.StatusOK, `"partial":true`, `"digest"`)
	b.want(viewKey, "GET /v1/key", http.StatusOK)

	link.Redirect(engine)
	b.awaitResponse("/readyz", `"ready"`)
	b.want(viewKey, "GET /v1/key", http.StatusUnauthorized)
	a.awaitResponse("/v1/findings", `"answered":2`, `"partial":false`, `"items":[]`)

	// The new file has not reached b yet.
	a.edit("pattern: a", "pattern: b")
	a.want(reloadKey, "POST /v1/config/reload", http.StatusOK)
	a.awaitResponse("/v1/findings", "CONFIG_DIFFERS")
}

func TestReloadRotatesTheSecretOfTheBackend(t *testing.T) {
	t.Parallel()
	const before, after = "secret-before-0123456789", "secret-after-0123456789"
	var accepted atomic.Value
	accepted.Store(before)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mac := hmac.New(sha256.New, []byte(accepted.Load().(string)))
		mac.Write([]byte(r.Header.Get("Webhook-Id") + "." + r.Header.Get("Webhook-Timestamp") + "." + string(body)))
		if r.Header.Get("Webhook-Signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
			t.Errorf("%s is not signed with %s alone", r.URL.Path, accepted.Load())
		}
		var request struct {
			Ask []struct{ ID json.RawMessage }
		}
		_ = json.Unmarshal(body, &request) // A mutation has no questions.
		answers := []any{}
		for _, question := range request.Ask {
			answers = append(answers, map[string]any{"id": question.ID, "allow": []string{"subscribe", "publish"}})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"answers": answers})
	}))
	t.Cleanup(backend.Close)
	yaml := strings.NewReplacer("PORT", "0", "anonymous: true", "anonymous: true, jwt: {secret: "+jwtSecret+"}",
		"[{pattern: a, guard: public, write: true}]", "[{pattern: 'asked.*', guard: app}, {pattern: a, guard: public, write: true}]").Replace(reloadYAML)
	s := serveYAML(t, yaml+"streams: {objects: memory}\nmutations: [{name: pay, guard: public, call: /pay}]\napp: {url: '"+backend.URL+"', secret: "+before+"}\n")
	if !s.allows("asked.1") {
		t.Error("the backend was not asked before the rotation")
	}

	accepted.Store(after)
	s.edit(before, after, "pattern: a,", "pattern: b,")
	s.want(reloadKey, "POST /v1/config/reload", http.StatusOK, `"applied":["channels","app.secret"]`, "!pending")
	if !s.allows("asked.2") || s.allows("a") {
		t.Error("the reload did not apply the secret and the channels")
	}
	applyMutation(t, s.running, "pay", "first", `{}`)

	accepted.Store(before)
	s.edit("pattern: a,", "pattern: b,")
	s.want(reloadKey, "POST /v1/config/reload", http.StatusOK, `"applied":["app.secret"]`)
	applyMutation(t, s.running, "pay", "second", `{}`)
}
