package faults

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

const notesSchema = `
CREATE TABLE pages (id int PRIMARY KEY);
INSERT INTO pages SELECT generate_series(0, 49);
CREATE TABLE notes (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, page_id int NOT NULL REFERENCES pages, text text);
CREATE TABLE edits (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, page_id int NOT NULL REFERENCES pages ON DELETE CASCADE, data bytea NOT NULL);`

const notesConfig = `
entities:
  - {name: page, from: pages, visible: "TRUE"}
  - {name: note, from: notes, visible: page_id IN VISIBLE page}
queries:
  - {name: notes, entity: note, where: page_id = $page, order: id, guard: public}
  - {name: page, entity: page, where: id = $page, include: {notes: {many: note, by: page_id, order: id}}, guard: public}
  - {name: total, entity: note, where: page_id = $page, values: {notes: count(*)}, guard: public}
  - {name: plain, entity: page, where: id = $page, guard: public}
mutations:
  - {name: write, guard: public, unfiltered: true, sql: "INSERT INTO notes (page_id, text) VALUES ($page, $text)"}
documents:
  - {pattern: "page.{id}", guard: public, row: {entity: page, write: "TRUE"}, updates: edits}
durable_streams:
  - {pattern: "reply.{id}", guard: public, row: {entity: page}}
`

// notesNode returns a node, not yet started, with every feature that uses the database.
func notesNode(t *testing.T, database, role, more string) *server {
	s := newServer(t, "")
	text := fmt.Sprintf(`addr: %s
auth: {anonymous: true}
backend_keys: [{name: e2e, key: %s, role: %s}]
channels: [{pattern: "room.{id}", guard: public, presence: true, history: {size: 10}, row: {entity: page, write: "TRUE"}}]
database: %s
%s%s`, s.addr, key, role, database, more, notesConfig)
	if err := os.WriteFile(s.conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

func notesDatabase(t *testing.T) (*testenv.Server, *app.Database) {
	pg := testenv.NewServer(t)
	db := app.PostgresAt(t, pg.URL)
	db.Exec(notesSchema)
	return pg, db
}

// roundRobin passes each request to the next node, and knows nothing of their health.
func roundRobin(t *testing.T, nodes []*server) (addr string) {
	var turn atomic.Uint64
	front := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: nodes[turn.Add(1)%uint64(len(nodes))].addr})
		},
		Transport:    &http.Transport{DisableKeepAlives: true},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	t.Cleanup(front.Close)
	return front.Listener.Addr().String()
}

// editor keeps a page's document open, and sends its edit on each connection, as providers do.
type editor struct {
	mu   sync.Mutex // guards below
	conn *websocket.Conn
	edit []byte
}

func (e *editor) run(ctx context.Context, addr string, page int) {
	for backoff.Sleep(ctx, 250*time.Millisecond) {
		conn, _, err := websocket.Dial(ctx, fmt.Sprintf("ws://%s/v1/yjs/page.%d", addr, page), nil)
		if err != nil {
			continue
		}
		e.mu.Lock()
		e.conn = conn
		e.sendLocked(ctx)
		e.mu.Unlock()
		for err == nil {
			_, _, err = conn.Read(ctx)
		}
		_ = conn.CloseNow()
	}
}

func (e *editor) isOpen() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.conn != nil
}

func (e *editor) sendLocked(ctx context.Context) {
	if e.conn != nil && e.edit != nil {
		_ = e.conn.Write(ctx, websocket.MessageBinary, e.edit) // The next connection sends it again.
	}
}

// write inserts a letter into the document's text.
func (e *editor) write(ctx context.Context) {
	update := []byte{1, 1, 7, 0, 4, 1, 1, 't', 1, 'x', 0}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.edit = append([]byte{0, 2, byte(len(update))}, update...)
	e.sendLocked(ctx)
}

func statusOf(t *testing.T, method, address string) int {
	t.Helper()
	r, err := http.NewRequest(method, address, strings.NewReader(`{"data":1}`))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+key)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// One of three nodes loses its packets to the database. Behind a proxy without health checks, each
// user's writes, live query and document go on through the other nodes, and each write is applied
// once. The node takes clients again when it has the database back.
//
// Shows C13.
func TestUsersLeaveANodeWithoutItsDatabase(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*testing.T) string{
		"postgres": func(*testing.T) string { return "database" },
		"redis":    func(t *testing.T) string { return redisEngine(t).url },
		"nats":     func(t *testing.T) string { testenv.Rare(t); return natsEngine(t).url },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leaveSickNode(t, store(t))
		})
	}
}

func leaveSickNode(t *testing.T, store string) {
	pg, db := notesDatabase(t)
	through, err := url.Parse(pg.URL)
	if err != nil {
		t.Fatal(err)
	}
	link := testenv.NewProxy(t, through.Host, testenv.ProxyOptions{})
	through.Host = link.Addr
	var nodes []*server
	for _, database := range []string{through.String(), pg.URL, pg.URL} {
		s := notesNode(t, database, "admin", fmt.Sprintf("cluster: {engine: %q}\ntiming: {drain_window: 100ms, command_timeout: 5m}", store))
		s.start()
		defer s.signal(syscall.SIGKILL)
		nodes = append(nodes, s)
	}
	sick, front := nodes[0], roundRobin(t, nodes)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	// Users connect one after another, so that each node gets its share.
	const users = 3
	var clients [users]*client.Client
	var lists [users]*client.LiveQuery
	var editors [users]editor
	for u := range users {
		clients[u] = app.Connect(t, client.Options{URL: "ws://" + front, Logger: slog.New(slog.DiscardHandler)})
		if lists[u], err = clients[u].Query("notes", map[string]int{"page": u}, client.QueryOptions{}); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the list is live", lists[u].Live)
	}
	for u := range users {
		running.Go(func() { editors[u].run(ctx, front, u) })
		testenv.Eventually(t, "the document is open", editors[u].isOpen)
	}

	release := sync.OnceFunc(link.Hold(testenv.BothWays))
	defer release()
	const writes = 10
	for u := range users {
		editors[u].write(ctx)
		running.Go(func() {
			for n := range writes {
				if _, err := clients[u].Mutate(ctx, "write", map[string]any{"page": u, "text": fmt.Sprint(n)}, client.MutateOptions{}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for u := range users {
		testenv.EventuallyWithin(t, 2*time.Minute, "each user sees their writes, and their edit is stored", func() bool {
			return lists[u].Live() && len(lists[u].Rows()) >= writes && len(db.Rows(fmt.Sprint("SELECT 1 FROM edits WHERE page_id = ", u))) > 0
		})
	}
	for _, c := range []struct {
		method, path string
		want         int
	}{
		{"GET", "/readyz", 503},
		{"GET", "/v1/socket", 503},
		{"POST", "/v1/mutations/write", 503},
		{"POST", "/v1/channels/room.1/messages", 503},
		{"GET", "/v1/documents/page.1", 503},
		{"OPTIONS", "/v1/mutations/write", 204},
		{"GET", "/healthz", 200},
		{"GET", "/v1/cluster", 200},
	} {
		if got := statusOf(t, c.method, "http://"+sick.addr+c.path); got != c.want {
			t.Errorf("%s %s = %d, want %d", c.method, c.path, got, c.want)
		}
	}
	var members struct{ Nodes []struct{ Version string } }
	if err := nodes[1].get("/v1/cluster", &members); err != nil || len(members.Nodes) < 2 || members.Nodes[0].Version == "" {
		t.Errorf("/v1/cluster has %+v, %v; want each node's version", members, err)
	}
	var shown struct{ Items []struct{ StoodDown string } }
	if err := sick.get("/v1/nodes", &shown); err != nil || !strings.Contains(fmt.Sprint(shown), "UNAVAILABLE") {
		t.Errorf("/v1/nodes has %+v, %v; want the reason why one has stood down", shown, err)
	}

	release()
	testenv.EventuallyWithin(t, 2*time.Minute, "the node is back", func() bool {
		return statusOf(t, "GET", "http://"+sick.addr+"/readyz") == 200 && statusOf(t, "GET", "http://"+sick.addr+"/v1/documents/page.1") == 200
	})
	if got := len(db.Rows("SELECT 1 FROM notes")); got != users*writes {
		t.Errorf("the database has %d notes, want %d", got, users*writes)
	}
}

// PostgreSQL stops for ten seconds under 200 results, 50 documents, 50 guarded channels and users
// who go on writing, publishing and subscribing. The log stays short.
func TestOutageLogsInProportionToItsCauses(t *testing.T) {
	t.Parallel()
	pg, _ := notesDatabase(t)
	s := notesNode(t, pg.URL, "backend", "cluster: {engine: database}")
	s.start()
	defer s.signal(syscall.SIGKILL)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	const users = 50
	var lists []*client.LiveQuery
	var clients [users]*client.Client
	var editors [users]editor
	for u := range users {
		clients[u] = app.Connect(t, client.Options{URL: "ws://" + s.addr, Logger: slog.New(slog.DiscardHandler)})
		for _, name := range []string{"notes", "page", "total", "plain"} {
			list, err := clients[u].Query(name, map[string]int{"page": u}, client.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			lists = append(lists, list)
		}
		if _, err := clients[u].Subscribe(fmt.Sprint("room.", u), client.SubscribeOptions{Presence: &client.Presence{}}); err != nil {
			t.Fatal(err)
		}
		running.Go(func() { editors[u].run(ctx, s.addr, u) })
	}
	allLive := func() {
		for _, list := range lists {
			testenv.Eventually(t, "each result is live", list.Live)
		}
	}
	allLive()

	before := len(s.output.String())
	pg.Stop()
	outage, end := context.WithTimeout(ctx, 10*time.Second)
	defer end()
	for u, c := range clients {
		other := (u + 1) % users
		editors[u].write(ctx)
		_, _ = c.Query("notes", map[string]int{"page": 100 + u}, client.QueryOptions{})
		_, _ = c.Subscribe(fmt.Sprint("room.", other), client.SubscribeOptions{})
		running.Go(func() { _, _ = c.Mutate(ctx, "write", map[string]any{"page": u, "text": ""}, client.MutateOptions{}) })
		running.Go(func() { _, _ = c.Publish(outage, fmt.Sprint("room.", u), 1, client.PublishOptions{}) })
		running.Go(func() {
			for _, path := range []string{"/v1/documents/page.", "/v1/durable-streams/reply.", "/v1/queries/total?input=%7B%22page%22:1%7D&actor=%7B%22id%22:%22a%22%7D#"} {
				statusOf(t, "GET", fmt.Sprint("http://", s.addr, path, u))
			}
		})
	}
	<-outage.Done()
	log := s.output.String()[before:]
	pg.Start()
	allLive()
	lines := strings.Count(log, "\n")
	t.Logf("%d lines", lines)
	if lines > 60 || !strings.Contains(log, "rereading a live query failed") {
		t.Errorf("the outage has logged %d lines, want at most 60 with the failed rereads:\n%.9000s", lines, log)
	}
}

// A mutation takes longer than the client's first request may. The second request meets another
// node while the first transaction is open. The caller gets the result, and the row exists once.
func TestSlowMutationOutlastsItsFirstRequest(t *testing.T) {
	t.Parallel()
	pg, db := notesDatabase(t)
	db.Exec(`CREATE FUNCTION slow() RETURNS text LANGUAGE sql AS 'SELECT pg_sleep(12)::text'`)
	config := "database: " + pg.URL + `
mutations: [{name: slow, guard: public, sql: "INSERT INTO notes (page_id, text) VALUES (1, slow()) RETURNING id"}]`
	nodes := []*server{newServer(t, config), newServer(t, config)}
	for _, s := range nodes {
		s.start()
		defer s.signal(syscall.SIGKILL)
	}
	c := app.NewClient(t, client.Options{URL: "ws://" + roundRobin(t, nodes)})
	result, err := c.Mutate(t.Context(), "slow", nil, client.MutateOptions{})
	ids := db.Column("SELECT id FROM notes")
	if err != nil || len(ids) != 1 || !strings.Contains(string(result), `"id":`+ids[0]) {
		t.Errorf("Mutate = %s, %v; the database has the notes %v, want that one", result, err, ids)
	}
}
