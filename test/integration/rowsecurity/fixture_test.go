// Package rowsecurity_test tests entities whose rules are PostgreSQL's own policies, through a node
// and its clients. Tidewire connects as a role that is no superuser.
package rowsecurity_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

const backendKey = "backend-key-of-the-row-security-tests"

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// roles belong to the whole server. Like Supabase's postgres, tidewire owns the tables and is a
// member of the client roles. The role outsider is none.
const roles = `CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE app_user; CREATE ROLE viewer;
	CREATE ROLE service_role BYPASSRLS; CREATE ROLE editor IN ROLE authenticated;
	CREATE ROLE tidewire LOGIN REPLICATION IN ROLE anon, authenticated, app_user, viewer;
	CREATE ROLE outsider LOGIN REPLICATION`

var createRoles sync.Once

// database is a database with the stand-in for Supabase.
type database struct {
	t     testing.TB
	url   string // of the owner
	owner *pgconn.PgConn
	super *pgconn.PgConn
}

func newDatabase(t testing.TB, schema string) *database { return newDatabaseOf(t, "tidewire", schema) }

func newDatabaseOf(t testing.TB, owner, schema string) *database {
	testenv.Slow(t)
	u := must(url.Parse(testenv.Postgres(t)))
	d := &database{t: t, super: connect(t, u.String())}
	if strings.HasPrefix(d.super.ParameterStatus("server_version"), "14.") && strings.Contains(schema, "security_invoker") {
		t.Skip("security_invoker needs PostgreSQL 15")
	}
	createRoles.Do(func() { must(d.super.Exec(context.Background(), roles).ReadAll()) })
	must(d.super.Exec(context.Background(), "ALTER DATABASE "+u.Path[1:]+" OWNER TO "+owner).ReadAll())
	u.User = url.User(owner)
	d.url = u.String()
	d.owner = connect(t, d.url)
	d.exec(file("supabase.sql") + schema)
	return d
}

func file(name string) string { return string(must(os.ReadFile("testdata/" + name))) }

func connect(t testing.TB, url string) *pgconn.PgConn {
	conn := must(pgconn.Connect(context.Background(), url))
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// exec runs statements as the owner, and returns the first value of the last one.
func (d *database) exec(sql string) string {
	d.t.Helper()
	value, _, err := run(d.owner, sql)
	if err != nil {
		d.t.Fatalf("%.200s: %v", sql, err)
	}
	return value
}

func run(conn *pgconn.PgConn, sql string) (value string, changed int64, err error) {
	results, err := conn.Exec(context.Background(), sql).ReadAll()
	if err != nil {
		return "", 0, err
	}
	last := results[len(results)-1]
	if len(last.Rows) > 0 && len(last.Rows[0]) > 0 {
		value = string(last.Rows[0][0])
	}
	return value, last.CommandTag.RowsAffected(), nil
}

// declarations are what a test declares. All guards are public.
type declarations struct {
	options  tidewire.RowSecurity
	entities []tidewire.Entity
	sets     []query.Set
	queries  []tidewire.Query
	writes   map[string]tidewire.Write
	channels map[string]*tidewire.RowGuard // by pattern
	more     func(*tidewire.Node)          // declares anything else

	resultBytes int  // zero means the default
	webhooks    bool // the node has a receiver
}

func secured(table string, writable ...string) tidewire.Entity {
	return tidewire.Entity{Name: table, From: table, RowSecurity: true, Writable: writable}
}

// list is the query for all rows of an entity, under its name.
func list(entity string) tidewire.Query {
	return tidewire.Query{Entity: entity, Definition: query.Definition{Name: entity}}
}

type server struct {
	*tidewire.Node
	t   testing.TB
	db  *postgres.Database
	url string
	// refreshed has the claims that replace those of a user's first token, by the user's id.
	refreshed sync.Map
	// announced has the tag in the input of each committed event that has arrived.
	announced sync.Map
}

// serve starts a node. Its tokens are the JSON of the claims.
func (d *database) serve(decl declarations) *server {
	return serve(d.t, postgres.Options{URL: d.url}, decl)
}

// serveThenSecure starts a node with declarations that get past the policies of some tables. A node
// refuses to start with those, so the tables get their row-level security while it runs.
func (d *database) serveThenSecure(decl declarations, tables ...string) *server {
	alter := func(action string) {
		for _, table := range tables {
			d.exec("ALTER TABLE " + table + " " + action + " ROW LEVEL SECURITY")
		}
	}
	alter("DISABLE")
	s := d.serve(decl)
	testenv.Eventually(d.t, "the node has started", func() bool {
		response := must(http.Get(s.url + "/readyz"))
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	alter("ENABLE")
	check(s.RefreshRowSecurity(d.t.Context()))
	return s
}

func serve(t testing.TB, o postgres.Options, decl declarations) *server {
	o.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	s := &server{t: t, db: app.OpenPostgres(t, o)}
	s.Node = s.declare(decl, o.Logger)
	s.url = app.Serve(t, s.Node, "").URL
	return s
}

// declare returns a node that does not run.
func (s *server) declare(decl declarations, log *slog.Logger) *tidewire.Node {
	var receiver func(context.Context, tidewire.WebhookBatch) error
	if decl.webhooks {
		receiver = s.receive
	}
	n := app.NewNode(s.t, tidewire.Options{
		Judged:   true, // Many rules are odd on purpose.
		Database: s.db, RowSecurity: decl.options, Logger: log, DrainWindow: time.Millisecond,
		Limits:  tidewire.Limits{FramesPerSecond: 100_000, FrameBurst: 10_000, ResultBytes: decl.resultBytes},
		Webhook: receiver,
		Backend: auth.NewAPIKeys(map[string]auth.Identity{backendKey: {}}),
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			var claims map[string]any
			err := json.Unmarshal([]byte(r.Header.Get("X-Claims")), &claims)
			return s.grant(claims), err
		},
	})
	for _, set := range decl.sets {
		check(n.Set(set))
	}
	for _, e := range decl.entities {
		check(n.Entity(e))
	}
	for _, q := range decl.queries {
		if q.Guard == nil {
			q.Guard = tidewire.Public
		}
		check(n.Query(q))
	}
	for pattern, guard := range decl.channels {
		check(n.Channel(pattern, tidewire.ChannelOptions{Guard: tidewire.Public, Row: guard}))
	}
	for name, w := range decl.writes {
		check(n.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &w}))
	}
	if decl.more != nil {
		decl.more(n)
	}
	return n
}

func (s *server) grant(claims object) *tidewire.Grant {
	id, _ := claims["sub"].(string)
	if newer, found := s.refreshed.Load(id); found {
		claims = newer.(object)
	}
	refresh := func(context.Context) (*tidewire.Grant, error) { return s.grant(claims), nil }
	return &tidewire.Grant{Actor: tidewire.Actor{ID: id, Claims: claims}, Session: true, Refresh: refresh}
}

// refresh gives a user a new token, in which one claim differs.
func (s *server) refresh(u *user, name string, value any) {
	u.claims = maps.Clone(u.claims)
	u.claims[name] = value
	s.refreshed.Store(u.claims["sub"], u.claims)
	check(s.Reauthorize(context.Background(), u.claims["sub"].(string)))
}

// plan applies the present policies, and returns the plan of an entity.
func (s *server) plan(entity string) live.RowSecurityPlan {
	check(s.RefreshRowSecurity(context.Background()))
	for _, p := range s.RowSecurityPlans() {
		if p.Entity == entity {
			return p
		}
	}
	return live.RowSecurityPlan{}
}

func uuid(n int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", n) }

type user struct {
	*client.Client
	t      testing.TB
	claims map[string]any
}

// user connects as the user with a number, or anonymously for zero. pairs are further claims.
func (s *server) user(n int, pairs ...any) *user {
	u := &user{t: s.t, claims: map[string]any{}}
	if n > 0 {
		u.claims["sub"] = uuid(n)
	}
	for i := 0; i < len(pairs); i += 2 {
		u.claims[pairs[i].(string)] = pairs[i+1]
	}
	header := http.Header{"X-Claims": {string(must(json.Marshal(u.claims)))}}
	u.Client = app.Connect(s.t, client.Options{URL: s.url, Header: header})
	return u
}

type object = map[string]any

// write returns "ok" or the code of the rejection, and the response.
func (u *user) write(name string, input object) (verdict string, a client.Applied, message string) {
	u.t.Helper()
	return u.writeWith(name, input, client.MutateOptions{})
}

func (u *user) writeWith(name string, input object, o client.MutateOptions) (verdict string, a client.Applied, message string) {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	a, err := u.Apply(ctx, name, input, o)
	if refused, ok := errors.AsType[*client.Refused](err); ok {
		return string(refused.Code), a, refused.Message
	}
	if err != nil {
		u.t.Fatalf("%s %v: %v", name, input, err)
	}
	return "ok", a, ""
}

func (u *user) wantWrite(name string, input object, want wire.Code) client.Applied {
	u.t.Helper()
	got, a, message := u.write(name, input)
	if got != string(want) {
		u.t.Errorf("%s %v = %s %s, want %s", name, input, got, message, want)
	}
	return a
}

// result is a live query of a user.
type result struct {
	*client.LiveQuery
	u *user

	mu      sync.Mutex // guards below
	refusal *wire.Error
}

func (u *user) follow(name string, input object) *result {
	r := &result{u: u}
	if input == nil {
		input = object{}
	}
	r.LiveQuery = must(u.Query(name, input, client.QueryOptions{OnRefused: func(e *wire.Error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.refusal = e
	}}))
	return r
}

func (r *result) refused() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refusal != nil
}

func (u *user) reach() {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	check(u.Reach(ctx))
}

// text returns the rows as JSON with sorted members.
func (r *result) text() string { return canonical(append([]json.RawMessage{}, r.Rows()...)) }

func canonical(v any) string {
	var decoded any
	check(json.Unmarshal(must(json.Marshal(v)), &decoded))
	return string(must(json.Marshal(decoded)))
}

// ids returns the keys of the rows, once the result has all that was committed.
func (r *result) ids() string {
	r.u.reach()
	var ids []string
	for _, raw := range r.Rows() {
		var row struct{ ID json.RawMessage }
		check(json.Unmarshal(raw, &row))
		ids = append(ids, string(row.ID))
	}
	return strings.Join(ids, " ")
}

func (r *result) wantIDs(want string) {
	r.u.t.Helper()
	if got := r.ids(); got != want || r.refused() {
		r.u.t.Errorf("ids = %q (refused: %t), want %q", got, r.refused(), want)
	}
}

// awaitIDs is wantIDs for a result that is being replaced, or is reread at an interval.
func (r *result) awaitIDs(want string) {
	r.u.t.Helper()
	testenv.Eventually(r.u.t, "the ids "+want, func() bool { return r.ids() == want })
}
