//go:build unix

package adapters_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

// ask sends a request to Tidewire itself, with the backend's key.
func (s *site) ask(method, path string, body []byte) *httptest.ResponseRecorder {
	request := httptest.NewRequest(method, s.node.URL+path, bytes.NewReader(body))
	request.Header.Set("Authorization", "Bearer "+backendKey)
	answer := httptest.NewRecorder()
	s.gateway.node.ServeHTTP(answer, request)
	return answer
}

// issue returns Tidewire's answer for a statement of the suite's own.
func (s *site) issue(t testing.TB, sql string) (issued registration) {
	t.Helper()
	body, err := json.Marshal(map[string]any{"age_ms": 0, "statements": []statement{{SQL: sql}}})
	must(t, err)
	must(t, json.Unmarshal(s.ask(http.MethodPost, "/v1/tickets", body).Body.Bytes(), &issued))
	return issued
}

// awaitFeed returns when Tidewire follows the tables. Until then, it signals every ticket.
func (s *site) awaitFeed(t testing.TB) {
	t.Helper()
	testenv.Eventually(t, "the feed", func() bool { return s.ask(http.MethodGet, "/readyz", nil).Code == http.StatusOK })
	for _, table := range []string{"tasks", "members", "marks"} {
		testenv.Eventually(t, "following "+table, func() bool { return len(s.issue(t, "SELECT * FROM "+table).Whole) == 1 })
	}
}

// socket is a page's connection to Tidewire.
type socket struct {
	t         testing.TB
	site      *site
	conn      *websocket.Conn
	sids      int
	signalled map[string]bool
}

func (s *site) connect(t testing.TB) *socket {
	t.Helper()
	conn, _, err := app.Dial(t, s.node.URL, websocket.DialOptions{})
	must(t, err)
	must(t, wsjson.Write(t.Context(), conn, map[string]any{"type": "hello", "protocol": wire.Version}))
	return &socket{t: t, site: s, conn: conn, signalled: map[string]bool{}}
}

// subscribe returns the sid.
func (s *socket) subscribe(ticket string) string {
	s.t.Helper()
	s.sids++
	sid := strconv.Itoa(s.sids)
	must(s.t, wsjson.Write(s.t.Context(), s.conn, map[string]any{"type": "subscribe", "sid": sid, "ticket": ticket}))
	return sid
}

func (s *socket) await(sid string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), testenv.Patience)
	defer cancel()
	for !s.signalled[sid] {
		var reply wire.Reply
		must(s.t, wsjson.Read(ctx, s.conn, &reply))
		s.signalled[reply.SID] = reply.Type == wire.TypeChanged
	}
}

// isSignalled reports whether the commits so far have signalled a subscription. The feed delivers a
// new mark after those commits, and the signal for the ticket none is sent after all of theirs.
func (s *socket) isSignalled(sid string) bool {
	s.t.Helper()
	n := s.site.db.Column("SELECT n + 1 FROM marks")[0]
	marked := s.subscribe(s.site.issue(s.t, "SELECT * FROM marks WHERE n = "+n).Ticket)
	s.site.db.Exec("UPDATE marks SET n = " + n)
	s.await(marked)
	s.await(s.subscribe("none"))
	return s.signalled[sid]
}

// watch subscribes to the ticket of a request. A ticket's age includes the adapter's timeout, so an
// earlier write may signal it. The request is then repeated, as a page would do.
func (s *socket) watch(path string, headers ...string) (sid string) {
	s.t.Helper()
	testenv.Eventually(s.t, "a ticket that stays quiet for "+path, func() bool {
		got := s.site.get(s.t, path, headers...)
		sid = s.subscribe(s.site.gateway.registrationOf(s.t, got).Ticket)
		return !s.isSignalled(sid)
	})
	return sid
}
