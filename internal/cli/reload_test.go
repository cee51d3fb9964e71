package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	reloadKey  = "admin-key-0123456789"
	reloadYAML = `
addr: 127.0.0.1:PORT
timing: {drain_window: 0s}
auth: {anonymous: true}
backend_keys: [{name: root, key: ` + reloadKey + `, role: admin}, ` + operatorKeys + `]
channels: [{pattern: a, guard: public, write: true}]
`
)

// reloadable is a server whose file a test changes.
type reloadable struct {
	*running
	path, yaml string
}

func serveReloadable(t *testing.T, more string) reloadable {
	t.Helper()
	return serveYAML(t, strings.Replace(reloadYAML, "PORT", testenv.FreePort(t), 1)+more) // other nodes need the port
}

func serveYAML(t *testing.T, yaml string) reloadable {
	t.Helper()
	path := file(t, "tidewire.yaml", yaml)
	r := start(t, nil, "serve", "-c", path)
	r.url = strings.TrimPrefix(r.wait("listening on "), "listening on ")
	return reloadable{r, path, yaml}
}

// edit replaces the file by the original one with some text replaced.
func (r reloadable) edit(replacements ...string) {
	next := filepath.Join(filepath.Dir(r.path), "next")
	orPanic(0, os.WriteFile(next, []byte(strings.NewReplacer(replacements...).Replace(r.yaml)), 0o600))
	orPanic(0, os.Rename(next, r.path))
}

func (r reloadable) allows(channel string) bool {
	_, _, err := tw(r.t, nil, "pub", channel, "1", "--url", r.url)
	return err == nil
}

// want checks a response's status, that its body has each part, and that it lacks those that begin
// with "!".
func (r reloadable) want(key, request string, status int, parts ...string) {
	r.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	got, body := callAPI(r.t, method, r.url+path, key, "", "")
	if got != status {
		r.t.Errorf("%s = %d %s, want %d", request, got, body, status)
	}
	for _, part := range parts {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(body, text) == absent {
			r.t.Errorf("%s = %s, want %s", request, body, part)
		}
	}
}

// Shows F13 and F15.
func TestReloadOnRequestReportsItsOutcome(t *testing.T) {
	t.Parallel()
	s := serveReloadable(t, "streams: {objects: memory}\n")
	s.edit("pattern: a, guard: public", "pattern: b, guard: typo")
	s.want(readKey, "POST /v1/config/reload", http.StatusForbidden)
	s.want(reloadKey, "POST /v1/config/reload", http.StatusUnprocessableEntity, "CONFIG_INVALID", "typo", "(line 6)")
	s.want(reloadKey, "GET /v1/findings", http.StatusOK, "CONFIG_REJECTED", "typo")
	s.want(readKey, "GET /v1/findings", http.StatusOK, "CONFIG_REJECTED", "!typo")
	s.want(viewKey, "GET /v1/config", http.StatusOK, `"rejected":true`, "!typo")
	if !s.allows("a") || s.allows("b") {
		t.Error("a rejected file changed the channels")
	}

	s.edit("pattern: a", "pattern: b", "127.0.0.1:", "127.0.0.2:")
	s.want(reloadKey, "POST /v1/config/reload", http.StatusOK, `"applied":["channels"]`, `"pending":["addr"]`, `"rejected":false`)
	s.want(viewKey, "GET /v1/findings", http.StatusOK, "CONFIG_PENDING", "addr", "!CONFIG_REJECTED")
	if s.allows("a") || !s.allows("b") {
		t.Error("the reload did not change the channels")
	}

	s.edit()
	s.want(reloadKey, "POST /v1/config/reload", http.StatusOK, "!pending")
	s.want(viewKey, "GET /v1/findings", http.StatusOK, `"items":[]`)
	s.want(viewKey, "GET /v1/audit", http.StatusOK, "/v1/config/reload")
}

func TestReloadOnRequestReachesTheCluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	cluster := "cluster: {engine: '" + testenv.Postgres(t) + "'}\n"
	a, b := serveReloadable(t, cluster), serveReloadable(t, cluster)
	// A busy node can miss the deadline of a forwarded request.
	reloadReturns := func(part string) {
		t.Helper()
		testenv.Eventually(t, part, func() bool {
			_, body := callAPI(t, "POST", a.url+"/v1/config/reload", reloadKey, "", "")
			return strings.Contains(body, part)
		})
	}
	a.edit("guard: public", "guard: typo")
	b.edit("pattern: a", "pattern: b")
	testenv.Eventually(t, "both nodes", func() bool {
		_, body := callAPI(t, "GET", a.url+"/v1/config", viewKey, "", "")
		return strings.Contains(body, `"answered":2`)
	})
	reloadReturns("nothing was changed")
	if !b.allows("a") {
		t.Error("a node reloaded although the first one rejected its file")
	}

	a.edit("pattern: a", "pattern: b")
	b.edit("guard: public", "guard: typo")
	reloadReturns("keeps its previous configuration")

	b.edit("pattern: a", "pattern: b")
	reloadReturns(`"answered":2`)
	if !a.allows("b") || !b.allows("b") {
		t.Error("a node did not reload")
	}
}

func TestReloadCanBeRetriedWhenTheDatabaseReturns(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pg := testenv.NewServer(t)
	s := serveReloadable(t, "streams: {objects: memory}\ndatabase: '"+pg.URL+"'\n")
	s.edit("pattern: a", "pattern: b")
	pg.Stop()
	s.want(reloadKey, "POST /v1/config/reload", http.StatusServiceUnavailable, "DATABASE_UNAVAILABLE", "nothing was changed")
	s.want(viewKey, "GET /v1/findings", http.StatusOK, "Reload when the database is available")
	if !s.allows("a") || s.allows("b") {
		t.Error("a failed reload changed the channels")
	}
	pg.Start()
	testenv.Eventually(t, "the reload", func() bool { // pooled connections may fail once
		status, _ := callAPI(t, "POST", s.url+"/v1/config/reload", reloadKey, "", "")
		return status == http.StatusOK
	})
	if s.allows("a") || !s.allows("b") {
		t.Error("the reload did not change the channels")
	}
}

func TestWatchReloadsAChangedFile(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := serveReloadable(t, "streams: {objects: memory}\nreload: watch\n")
	s.edit("pattern: a", "pattern: b")
	testenv.Eventually(t, "the reload", func() bool { return strings.Contains(s.stderr.String(), "configuration reloaded") })
	if s.allows("a") || !s.allows("b") {
		t.Error("the reload did not change the channels")
	}
}

// A result that is read again starts at the same version as the one before it.
func TestQueryCommandPrintsTheRowsAfterAReload(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, "CREATE TABLE memos (id INTEGER PRIMARY KEY); INSERT INTO memos VALUES (1), (2)")
	s := serveReloadable(t, "streams: {objects: memory}\ndatabase: sqlite:"+path+"\nqueries: [{name: memos, from: memos, where: id = 1, guard: public}]\n")
	q := start(t, nil, "query", "memos", "--url", s.url)
	q.wait(`"rows":[{"id":1}]`)
	s.edit("id = 1", "id = 2")
	s.want(reloadKey, "POST /v1/config/reload", http.StatusOK)
	q.wait(`"rows":[{"id":2}]`)
}
