// Package writes_test tests upserts, increments and steps through a node: on SQLite, on PostgreSQL,
// and under PostgreSQL's policies. If TIDEWIRE_TEST_MYSQL names a server, they run there instead.
package writes_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

const backendKey = "backend-key-of-the-tests-of-writes"

type object = map[string]any

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

const (
	mine    = "IN (SELECT org_id FROM members WHERE user_id = $actor.id)"
	ownedBy = "IN (SELECT org_id FROM members WHERE user_id = $actor.id AND role = 'owner')"
)

// entities have the rules that testdata/policies.sql has as policies.
var entities = []tidewire.Entity{
	{Name: "org", From: "orgs", Visible: "id " + mine, Insert: "TRUE", Write: "FALSE", Writable: []string{"name"}, Columns: []string{"id", "name"}},
	{
		Name: "member", From: "members", Visible: "org_id " + mine, Write: "user_id = $actor.id OR org_id " + ownedBy,
		Insert: "org_id " + ownedBy + " OR user_id = $actor.id AND org_id > 2", Writable: []string{"role"},
	},
	{
		Name: "ticket", From: "tickets", Visible: "org_id " + mine, Update: "locked = 0", UpdateCheck: "votes IS NULL OR votes < 100",
		Delete: "org_id " + ownedBy, Writable: []string{"org_id", "title", "votes", "locked"},
	},
	{
		Name: "item", From: "items", Visible: "ticket_id IN VISIBLE ticket", Writable: []string{"ticket_id", "text"},
		Insert: "ticket_id IN VISIBLE ticket AND ticket_id IN (SELECT id FROM tickets WHERE items < 200)",
	},
	{Name: "marker", From: "markers", Visible: "user_id = $actor.id", Write: "seen < 90", Writable: []string{"ticket_id", "user_id", "seen", "note"}},
	{Name: "tag", From: "tags", Write: "main = 0 OR name <> 'c'", Writable: []string{"name", "main"}},
}

// The kinds of database.
const (
	onSQLite   = "sqlite"
	onPostgres = "postgres"
	onPolicies = "policies"
	onMySQL    = "mysql"
)

func onEach(t *testing.T, f func(t *testing.T, w *world)) {
	t.Parallel()
	for _, kind := range worldKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f(t, newWorld(t, kind, nil))
		})
	}
}

var worldKinds = func() []string {
	if app.OnMySQL() {
		return []string{onMySQL}
	}
	return []string{onSQLite, onPostgres, onPolicies}
}()

// runsCase deals the cases of a table out to the kinds of world. In make long, each runs them all.
func (w *world) runsCase(i int) bool {
	return testenv.Long() || worldKinds[i%len(worldKinds)] == w.kind
}

// world is a database with a node.
type world struct {
	t    testing.TB
	kind string
	sql  *app.Database
	db   feed.Database
	node *tidewire.Node

	backend backend
	singles map[string]string // the names of the oracle's mutations, by their definitions
}

var (
	generatedID = regexp.MustCompile(`GENERATED_ID\((\w+)\)`)
	createRole  sync.Once
)

func file(name string) string { return string(must(os.ReadFile("testdata/" + name + ".sql"))) }

// newWorld makes a database. through returns the URL by which the node reaches PostgreSQL.
func newWorld(t testing.TB, kind string, through func(url string) string) *world {
	testenv.Slow(t)
	w := &world{t: t, kind: kind}
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	switch kind {
	case onMySQL:
		w.sql = app.NewDatabase(t, app.MySQL)
		must(w.sql.SQL.Exec(file("mysql")))
	case onSQLite:
		w.sql = app.NewDatabase(t, app.SQLite)
		must(w.sql.SQL.Exec("PRAGMA foreign_keys = OFF"))
		w.exec(generatedID.ReplaceAllString(file("schema"), "INTEGER PRIMARY KEY") + file("sqlite"))
	default:
		w.sql = app.NewDatabase(t, app.Postgres)
		createRole.Do(func() { w.exec("CREATE ROLE app_user") })
		w.exec(`CREATE FUNCTION next_id(t text) RETURNS int LANGUAGE plpgsql SECURITY DEFINER AS $$ DECLARE n int; BEGIN
			PERFORM pg_advisory_xact_lock(hashtext(t)); EXECUTE format('SELECT coalesce(max(id), 0) + 1 FROM public.%I', t) INTO n; RETURN n; END $$;` +
			generatedID.ReplaceAllString(file("schema"), "int PRIMARY KEY DEFAULT next_id('$1')") + file("postgres"))
		if kind == onPolicies {
			w.exec(file("policies"))
		}
	}
	w.db = w.sql.Open(app.OpenOptions{Logger: log, Through: through})
	w.node = w.newNode(log)
	return w
}

// newNode returns a node that only serves mutations, and so does not follow the database.
func (w *world) newNode(log *slog.Logger) *tidewire.Node {
	o := tidewire.Options{
		Database: w.db, Logger: log, DrainWindow: time.Millisecond, Limits: tidewire.Limits{FramesPerSecond: 100_000, FrameBurst: 10_000},
		Judged:  true, // These tests show what rules do, and so many are odd on purpose.
		Webhook: w.backend.receive,
		Backend: auth.NewAPIKeys(map[string]auth.Identity{backendKey: {}}),
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			return &tidewire.Grant{Actor: tidewire.Actor{ID: r.Header.Get("X-User")}}, nil
		},
	}
	if w.kind == onPolicies {
		o.RowSecurity = tidewire.RowSecurity{Role: "app_user", AnonymousRole: "app_user", Settings: object{"app.user_id": "sub"}}
	}
	n := app.NewNode(w.t, o)
	for _, e := range entities {
		if w.kind == onPolicies {
			e = tidewire.Entity{Name: e.Name, From: e.From, Writable: e.Writable, Columns: e.Columns, RowSecurity: true}
		}
		check(n.Entity(e))
		check(n.Query(tidewire.Query{Entity: e.Name, Guard: tidewire.Public, Definition: query.Definition{Name: e.Name}}))
	}
	return n
}

func (w *world) exec(statements string) {
	w.t.Helper()
	w.sql.Exec(statements)
}

// rows returns the rows of a query, each as SQL values.
func (w *world) rows(query string) (all []string) {
	for _, values := range w.sql.Rows(query) {
		texts := make([]string, len(values))
		for i, v := range values {
			texts[i] = literal(v)
		}
		all = append(all, strings.Join(texts, ", "))
	}
	return all
}

func literal(v any) string {
	switch v := v.(type) {
	case nil:
		return "NULL"
	case string:
		return "'" + v + "'"
	case []byte:
		return "'" + string(v) + "'"
	}
	return fmt.Sprint(v)
}

func (w *world) want(query, want string) {
	w.t.Helper()
	if got := strings.Join(w.rows(query), "; "); got != want {
		w.t.Errorf("%s = %s, want %s", query, got, want)
	}
}

// declare declares a write, and returns its name.
func (w *world) declare(def tidewire.Write) string {
	name := rand.Text()
	check(w.node.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &def}))
	return name
}

// response is the answer to a write, or the problem.
type response struct {
	Result  json.RawMessage
	Row     object
	Records []struct {
		Of  string
		ID  any
		Row object
	}
	Repeated bool

	Code, Reason, Detail string
	Step, Item           *int
	Columns              []string
	Fields               []struct{ Name, Rule, Message string }
}

// verdict is "ok", or the code with the reason and the place.
func (r response) verdict() string {
	if r.Code == "" {
		return "ok"
	}
	text := strings.TrimSpace(r.Code + " " + r.Reason)
	if r.Step != nil {
		text += fmt.Sprint(" at ", *r.Step)
	}
	if r.Item != nil {
		text += fmt.Sprint(".", *r.Item)
	}
	return text
}

func (w *world) send(user, name string, input any) response {
	return w.sendWithKey(user, name, rand.Text(), input)
}

func (w *world) sendWithKey(user, name, key string, input any) (r response) {
	request := httptest.NewRequest(http.MethodPost, "/v1/mutations/"+name, bytes.NewReader(must(json.Marshal(object{"input": input}))))
	request.Header = http.Header{"X-User": {user}, "Idempotency-Key": {key}, "Content-Type": {"application/json"}}
	recorder := httptest.NewRecorder()
	w.node.ServeHTTP(recorder, request)
	check(json.Unmarshal(recorder.Body.Bytes(), &r))
	return r
}

func (w *world) wantVerdict(user, name string, input any, want string) response {
	w.t.Helper()
	r := w.send(user, name, input)
	if r.verdict() != want {
		w.t.Errorf("%s: %.200s = %s (%s), want %s", user, must(json.Marshal(input)), r.verdict(), r.Detail, want)
	}
	return r
}
