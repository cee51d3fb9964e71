package faults

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/testenv"
)

const guestSchema = `CREATE ROLE app LOGIN; CREATE ROLE owner LOGIN REPLICATION;
	ALTER DATABASE postgres OWNER TO owner; GRANT ALL ON SCHEMA public TO owner; CREATE PUBLICATION tidewire; ALTER PUBLICATION tidewire OWNER TO owner;
	SET ROLE owner;
	CREATE TABLE projects (id int PRIMARY KEY, created_at timestamptz NOT NULL DEFAULT now());
	CREATE TABLE members (project_id int, user_id text, PRIMARY KEY (user_id, project_id));
	CREATE TABLE comments (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, project_id int NOT NULL, author text NOT NULL, body text NOT NULL);
	CREATE INDEX ON comments (project_id, id);
	CREATE TABLE project_updates (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
		project_id int NOT NULL REFERENCES projects ON DELETE CASCADE, data bytea NOT NULL);
	CREATE INDEX ON project_updates (project_id);
	INSERT INTO projects SELECT generate_series(0, 99);
	INSERT INTO members SELECT i / 10, 'user' || i FROM generate_series(0, 999) i;
	RESET ROLE; CREATE TABLE orders (id int); GRANT ALL ON orders TO app`

// guestConfig uses every feature that needs the database.
const guestConfig = `auth: {jwt: {secret: ` + tokenSecret + `}}
backend_keys: [{name: e2e, key: ` + key + `}, {name: admin, key: admin-` + key + `, role: admin}]
timing: {drain_window: 500ms, presence_grace: 1s}
entities:
  - {name: project, from: projects, visible: id IN (SELECT project_id FROM members WHERE user_id = $actor.id)}
  - {name: comment, from: comments, visible: project_id IN VISIBLE project, writable: [project_id, body]}
queries:
  - {name: comments, entity: comment, where: project_id = $project, order: id DESC, limit: 20, guard: authenticated}
mutations:
  - {name: comment, entity: comment, insert: {project_id: $project, author: $actor.id, body: $body}, guard: authenticated}
channels:
  - {pattern: "project.{id}", guard: authenticated, row: {entity: project}, presence: true, history: {size: 100}, webhooks: [joined, left]}
durable_streams:
  - {pattern: "reply.{project}.{run}", guard: authenticated, row: {entity: project, key: {id: project}}}
documents:
  - {pattern: "notes.{id}", guard: authenticated, row: {entity: project, write: "TRUE"}, updates: project_updates}
`

// guestWorld is a small PostgreSQL server, and a cluster that has it as its database and engine.
type guestWorld struct {
	t        *testing.T
	url      string // for the superuser
	admin    *pgx.Conn
	pooled   string // the URL of a pooler for reads and writes, or ""
	budget   int    // postgres.connections; zero leaves the default
	backend  string
	webhooks atomic.Int64
	front    *testenv.Proxy
	started  int

	mu    sync.Mutex // guards below
	nodes []*server  // those that the load balancer uses, oldest first
	next  int
}

func newGuestWorld(t *testing.T, settings ...string) *guestWorld {
	w := &guestWorld{t: t, url: testenv.NewServer(t, settings...).URL}
	w.admin = w.connect("postgres")
	w.exec(guestSchema)
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { w.webhooks.Add(1) }))
	t.Cleanup(backend.Close)
	w.backend = backend.URL
	w.front = testenv.NewProxy(t, "", testenv.ProxyOptions{})
	w.front.Balance(func() string { return w.someNode().addr })
	return w
}

func (w *guestWorld) urlOf(role string) string {
	return strings.Replace(w.url, "//postgres@", "//"+role+"@", 1)
}

func (w *guestWorld) connect(role string) *pgx.Conn {
	w.t.Helper()
	conn, err := pgx.Connect(w.t.Context(), w.urlOf(role))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func (w *guestWorld) exec(sql string) {
	w.t.Helper()
	if _, err := w.admin.Exec(w.t.Context(), sql); err != nil {
		w.t.Fatal(err)
	}
}

func (w *guestWorld) count(sql string, args ...any) (n int) {
	w.t.Helper()
	if err := w.admin.QueryRow(w.t.Context(), sql, args...).Scan(&n); err != nil {
		w.t.Fatal(err)
	}
	return n
}

// someNode returns the nodes in turn.
func (w *guestWorld) someNode() *server {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.next++
	return w.nodes[w.next%len(w.nodes)]
}

// addNode starts a node. It logs in under a role of its own, so that its connections can be
// counted. released is the binary of a release, or "" for the present one.
func (w *guestWorld) addNode(released string) {
	w.t.Helper()
	role := fmt.Sprint("node", w.started)
	w.started++
	w.exec(fmt.Sprintf("CREATE ROLE %[1]s LOGIN REPLICATION IN ROLE owner; ALTER ROLE %[1]s SET role = owner", role))
	direct := w.urlOf(role)
	database, engine := direct, "database"
	if w.pooled != "" {
		database, engine = w.pooled, direct
	}
	budget := ""
	if w.budget > 0 && released == "" {
		budget = fmt.Sprint(", connections: ", w.budget)
	}
	s := &server{t: w.t, addr: fmt.Sprint("127.0.0.1:", freePort(w.t)), conf: filepath.Join(w.t.TempDir(), "tidewire.yaml"), binary: released}
	text := guestConfig + fmt.Sprintf("name: %s\naddr: %s\ndatabase: %q\npostgres: {replication_url: %q%s}\ncluster: {engine: %q}\n"+
		"app: {url: %q, secret: %s, webhooks: [connected]}\n", role, s.addr, database, direct, budget, engine, w.backend, tokenSecret)
	if err := os.WriteFile(s.conf, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		if s.cmd.ProcessState == nil {
			s.signal(syscall.SIGKILL)
		}
		if w.t.Failed() {
			log := s.output.String()
			w.t.Logf("%s:\n%s", role, log[max(0, len(log)-4000):])
		}
	})
	s.start()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = append(w.nodes, s)
}

// rollOut replaces each node, and starts the new one first. It calls between after each.
func (w *guestWorld) rollOut(between func()) {
	w.t.Helper()
	for _, old := range slices.Clone(w.nodes) {
		w.addNode("")
		w.mu.Lock()
		w.nodes = w.nodes[1:]
		w.mu.Unlock()
		old.signal(syscall.SIGTERM)
		between()
	}
}

// repeat calls f with pauses until the test ends, or f fails.
func (w *guestWorld) repeat(what string, pause time.Duration, f func(ctx context.Context) error) {
	var running sync.WaitGroup
	w.t.Cleanup(running.Wait)
	running.Go(func() {
		for ctx := w.t.Context(); ctx.Err() == nil; {
			if err := f(ctx); err != nil && ctx.Err() == nil {
				w.t.Errorf("%s: %v", what, err)
				return
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	})
}

// runApplication keeps a number of connections, and replaces one of them five times a second.
func (w *guestWorld) runApplication(connections int) {
	var held []*pgx.Conn
	w.t.Cleanup(func() {
		for _, conn := range held {
			_ = conn.Close(context.Background())
		}
	})
	w.repeat("the application", 200*time.Millisecond, func(ctx context.Context) error {
		if len(held) == connections {
			_ = held[0].Close(ctx)
			held = held[1:]
		}
		for len(held) < connections {
			conn, err := pgx.Connect(ctx, w.urlOf("app"))
			if err != nil {
				return err
			}
			held = append(held, conn)
		}
		_, err := held[0].Exec(ctx, "INSERT INTO orders VALUES (1)")
		return err
	})
}

// mostOfANodeSQL selects the most connections that a node has, with that of replication.
const mostOfANodeSQL = `SELECT coalesce(max(n), 0) FROM (SELECT count(*) AS n FROM pg_stat_activity WHERE usename LIKE 'node%' GROUP BY usename) q`

// watchPeak samples the most connections that any node has had.
func (w *guestWorld) watchPeak() *atomic.Int64 {
	var peak atomic.Int64
	conn := w.connect("postgres")
	w.repeat("counting connections", 50*time.Millisecond, func(ctx context.Context) error {
		var n int64
		err := conn.QueryRow(ctx, mostOfANodeSQL).Scan(&n)
		peak.Store(max(peak.Load(), n))
		return err
	})
	return &peak
}
