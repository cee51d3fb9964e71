// Package contention_test tests a node beside the application's locks and slow statements. No test
// is parallel, because an open transaction keeps other nodes from creating their slots.
package contention_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

// A report runs until the sequence is used, which no snapshot hides.
const schema = `CREATE TABLE invoices (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, note text);
	CREATE TABLE orders (LIKE invoices INCLUDING ALL); CREATE TABLE posts (LIKE invoices INCLUDING ALL); CREATE TABLE sales (LIKE invoices INCLUDING ALL);
	CREATE TABLE edits (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, post_id int REFERENCES posts, data bytea NOT NULL);
	INSERT INTO invoices VALUES (1), (2); INSERT INTO orders VALUES (1); INSERT INTO sales VALUES (1); INSERT INTO posts SELECT generate_series(1, 100);
	CREATE SEQUENCE finish;
	CREATE FUNCTION slowly(n int) RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN
		WHILE NOT (SELECT is_called FROM finish) LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN n; END $$;`

const (
	adminKey = "admin-key-of-the-contention-tests"
	// besideEngine is the database's share of the default budget when it is also the cluster
	// engine.
	besideEngine = 8
)

type object = map[string]any

type world struct {
	*app.Server
	t       testing.TB
	db      *app.Database
	log     testenv.Buffer
	pending sync.WaitGroup
	calls   atomic.Int32 // of the Go function
}

type setup struct {
	connections int
	schema      string
	through     func(url string) string
}

func start(t testing.TB, s setup) *world {
	testenv.Slow(t)
	w := &world{t: t, db: app.NewDatabase(t, app.Postgres)}
	w.db.Exec(schema + s.schema)
	o := postgres.Options{URL: w.db.Source, ReplicationURL: w.db.Source, Connections: s.connections}
	if s.through != nil {
		o.URL = s.through(o.URL)
	}
	db := app.OpenPostgres(t, o)
	node := app.NewNode(t, tidewire.Options{
		Database: db, CommandTimeout: testenv.Patience, Logger: slog.New(slog.NewTextHandler(&w.log, nil)),
		Backend: auth.NewAPIKeys(map[string]auth.Identity{adminKey: {Claims: object{access.RoleClaim: "admin"}}}),
	})
	w.declare(node, db)
	w.Server = app.Serve(t, node, "")
	t.Cleanup(w.pending.Wait)
	w.serveOtherTenant(100)
	if t.Failed() {
		t.FailNow()
	}
	w.await("/readyz", `"ready"`)
	return w
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

func (w *world) declare(n *tidewire.Node, db *postgres.Database) {
	list := func(name, entity string) {
		w.check(n.Query(tidewire.Query{Guard: tidewire.Public, Entity: entity, Definition: query.Definition{Name: name, Where: "id = $id"}}))
	}
	for _, table := range []string{"invoices", "orders", "posts"} {
		w.check(n.Entity(tidewire.Entity{Name: table, From: table, Write: "TRUE", Writable: []string{"n", "note"}}))
		save := &tidewire.Write{Entity: table, Update: object{"note": "$note"}, Increment: object{"n": 1}}
		w.check(n.Mutation(tidewire.Mutation{Name: table, Guard: tidewire.Public, Write: save}))
	}
	list("post", "posts")
	for i := range 4 {
		list(fmt.Sprint("order", i), "orders")
		report := query.Definition{Name: fmt.Sprint("report", i), SQL: "SELECT slowly(max(id)) AS id FROM sales WHERE id = $id", Unfiltered: true, Watch: map[string]string{"sales": "TRUE"}}
		w.check(n.Query(tidewire.Query{Guard: tidewire.Public, Definition: report}))
	}
	guard := &tidewire.RowGuard{Entity: "posts", Write: "TRUE"}
	w.check(n.Document("post.{id}", tidewire.DocumentOptions{Guard: tidewire.Public, Row: guard, Updates: "edits"}))
	const raise = "UPDATE invoices SET n = n + 1 WHERE id = 1"
	w.check(n.Mutation(tidewire.Mutation{Name: "sql", Guard: tidewire.Public, Write: &tidewire.Write{SQL: []string{raise + " AND id = $id AND $note <> ''"}}}))
	store, err := db.Writes(w.t.Context())
	w.check(err)
	function := func(ctx context.Context, tx mutation.Tx, _ *mutation.Call) (any, []mutation.Record, error) {
		w.calls.Add(1)
		_, err := tx.(write.Tx).Run(ctx, raise, nil)
		return nil, nil, err
	}
	w.check(n.Mutation(tidewire.Mutation{Name: "function", Guard: tidewire.Public, Run: mutation.Mutation{Store: store, Run: function}}))
}

func (w *world) save(actor, name string, id int) error {
	_, err := w.Mutate(w.t.Context(), tidewire.Actor{ID: actor}, name, object{"id": id, "note": "secret input"}, tidewire.MutateOptions{})
	return err
}

// saveAll has some users save the first row, in the background.
func (w *world) saveAll(name string, users int) {
	for i := range users {
		w.pending.Go(func() { w.check(w.save(fmt.Sprint(name, i), name, 1)) })
	}
}

func (w *world) call(ctx context.Context, method, path string, body io.Reader) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, method, path, body)
	r.Header.Set("Authorization", "Bearer "+adminKey)
	r.Header.Set("Content-Type", "application/octet-stream")
	response := httptest.NewRecorder()
	w.ServeHTTP(response, r)
	return response
}

func (w *world) want(method, path, body, part string) {
	if got := w.call(w.t.Context(), method, path, strings.NewReader(body)); got.Code != http.StatusOK || !strings.Contains(got.Body.String(), part) {
		w.t.Errorf("%s %s = %d %s, want %s", method, path, got.Code, got.Body, part)
	}
}

// await returns the first response that matches all patterns.
func (w *world) await(path string, patterns ...string) (body string) {
	w.t.Helper()
	defer func() {
		if w.t.Failed() {
			w.t.Log(body)
		}
	}()
	testenv.Eventually(w.t, fmt.Sprint(path, " has ", patterns), func() bool {
		body = w.call(w.t.Context(), "GET", path, nil).Body.String()
		return !slices.ContainsFunc(patterns, func(p string) bool { return !regexp.MustCompile(p).MatchString(body) })
	})
	return body
}

func as(actor string) string { return "?actor=" + url.QueryEscape(`{"id":"`+actor+`"}`) }

func queryPath(actor, name string, id int) string {
	return "/v1/queries/" + name + as(actor) + "&input=" + url.QueryEscape(fmt.Sprintf(`{"id":%d}`, id))
}

// serveOtherTenant writes a post, opens its query, and edits its document behind a row guard.
func (w *world) serveOtherTenant(id int) (took [3]time.Duration) {
	for i, step := range []func(){
		func() { w.check(w.save("other", "posts", id)) },
		func() { w.want("GET", queryPath("other", "post", id), "", "secret input") },
		func() {
			w.want("POST", fmt.Sprint("/v1/documents/post.", id, as("other")), "\x01\x01\x01\x00\x04\x01\x01t\x04edit\x00", "")
		},
	} {
		began := time.Now()
		step()
		took[i] = time.Since(began)
	}
	return took
}

func (w *world) lockInvoice() *sql.Tx {
	return w.db.Begin("SET LOCAL application_name = billing; UPDATE invoices SET note = 'secret literal' WHERE id = 1")
}

// awaitSessions waits until some sessions meet a condition on pg_stat_activity.
func (w *world) awaitSessions(n int, condition string) {
	w.t.Helper()
	testenv.Eventually(w.t, condition, func() bool {
		return len(w.db.Rows("SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND "+condition)) >= n
	})
}

func (w *world) wantValue(query, want string) {
	w.t.Helper()
	if got := w.db.Column(query)[0]; got != want {
		w.t.Errorf("%s = %s, want %s", query, got, want)
	}
}

// beginFaults starts 50 writers on a locked row, a waiting migration with four queries and three
// writes behind it, and four slow reports. end lets them finish, and checks that each did so once.
func (w *world) beginFaults() (end func()) {
	row := w.lockInvoice()
	reader := w.db.Begin("SET LOCAL application_name = export; SELECT FROM orders")
	w.pending.Go(func() { w.check(w.db.Try("ALTER TABLE orders ALTER note SET DEFAULT 'secret default'")) })
	w.awaitSessions(1, "wait_event = 'relation'")
	w.saveAll("invoices", 40)
	w.saveAll("sql", 10)
	w.saveAll("orders", 3)
	for i := range 4 {
		for _, name := range []string{"order", "report"} {
			w.pending.Go(func() { w.want("GET", queryPath("ann", fmt.Sprint(name, i), 1), "", `"id":1`) })
		}
	}
	return func() {
		w.check(row.Commit())
		w.check(reader.Commit())
		w.db.Exec("SELECT nextval('finish')")
		w.pending.Wait()
		w.wantValue("SELECT n FROM invoices WHERE id = 1", "50")
		w.wantValue("SELECT n FROM orders", "3")
	}
}
