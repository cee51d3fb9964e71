//go:build unix

// Package adapters_test checks each adapter of live endpoints against spec/adapters.md, through a
// small application. README.md defines those applications.
package adapters_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestMain(m *testing.M) {
	timing.Lookups.Extend(testenv.Patience / 4) // A late lookup would signal everybody.
	os.Exit(testenv.M{M: m}.Run())
}

const (
	backendKey = "the-key-of-the-backend"
	// publicURL is only printed in pages. Its ampersand shows whether the adapter escapes it.
	publicURL = "http://127.0.0.1:8080/a&b"
)

const maxWorkers = 8

// fixture describes the application of one adapter.
type fixture struct {
	// command returns the program and its arguments. It skips the test if that is not installed.
	command func(t testing.TB, port string) []string
	// testClient returns a command that prints /page/plain?v=1, which it gets as a test would.
	testClient func(t testing.TB) []string
	// hasWorkers declares that a wait for a ticket occupies one of at most maxWorkers.
	hasWorkers bool
	// schema has statements that create further tables, on any database.
	schema string
	// onlyPostgres declares that the driver has no other database.
	onlyPostgres bool
	// lacksMariaDB declares that the driver is built on MySQL 9's library, which has no
	// mysql_native_password and so cannot sign in to MariaDB.
	lacksMariaDB bool
	// countsStartUp declares that the time of a request includes the start-up of the framework.
	countsStartUp bool
	// sessionCookie names the session's cookie. Empty declares that the framework has no sessions.
	sessionCookie string
	// readsSessions declares that the adapter can read the session, and seesEffects that it can see
	// mail and jobs.
	readsSessions, seesEffects bool
	// If sessions are in the database, ageSessions is a statement that makes them older but leaves
	// them valid, and sessionTimes is a query of the column that it changes.
	ageSessions, sessionTimes string
	// own has further checks of this fixture, which run on PostgreSQL.
	own []check
}

// site is a fixture that runs, with its database and its Tidewire.
type site struct {
	fixture
	db      *app.Database
	node    *app.Server
	gateway *gateway

	// These belong to one process of the fixture.
	url    string
	root   string // where the application is mounted
	dir    string
	output *testenv.Buffer
}

// start runs a fixture on a new database. Task n belongs to team n, and has the title "an".
func start(t testing.TB, f fixture, kind app.Kind) *site {
	t.Helper()
	s := &site{fixture: f, db: app.NewDatabase(t, kind)}
	s.createTables()
	s.node = app.Start(t, tidewire.Options{
		Database: s.db.Open(app.OpenOptions{}),
		Backend: auth.NewAPIKeys(map[string]auth.Identity{
			backendKey: {Subject: "app", Claims: map[string]any{"tidewire.role": "admin"}},
		}),
		Limits: tidewire.Limits{SignalsPerSecond: 1e6, FramesPerSecond: 1e6, FrameBurst: 1000},
	})
	s.gateway = newGateway(t, s.node.HTTP.Config.Handler)
	s.awaitFeed(t)
	return s.another(t)
}

// another runs one more process of the fixture, with some other variables, on the same servers.
func (s *site) another(t testing.TB, variables ...string) *site {
	t.Helper()
	port := testenv.FreePort(t)
	other := &site{fixture: s.fixture, db: s.db, node: s.node, gateway: s.gateway}
	other.url = "http://127.0.0.1:" + port
	other.dir = t.TempDir()
	other.output = launch(t, s.command(t, port), port, append(s.environment(other.dir), variables...))
	return other
}

func (s *site) environment(dir string) []string {
	source := s.db.Source
	if s.db.Kind == app.SQLite {
		source = "sqlite://" + source
	}
	return append(os.Environ(), "DATABASE_URL="+source, "FIXTURE_DIR="+dir, "FIXTURE_ROOT=", "TIDEWIRE_ENABLED=",
		"TIDEWIRE_URL="+s.gateway.URL, "TIDEWIRE_KEY="+backendKey, "TIDEWIRE_PUBLIC_URL="+publicURL)
}

const teams = 50

func tokenOf(task int) string { return fmt.Sprintf("abcdef00-0000-4000-8000-%012d", task) }

func (s *site) createTables() {
	uuid := "varchar(36)"
	if s.db.Kind == app.Postgres {
		uuid = "uuid"
	}
	s.db.Exec(`CREATE TABLE tasks (id integer PRIMARY KEY, team_id integer NOT NULL, token ` + uuid + `,
			title varchar(200) NOT NULL, views integer NOT NULL DEFAULT 0, last_seen_at timestamp);
		CREATE TABLE members (id integer PRIMARY KEY, name varchar(200) NOT NULL);
		CREATE TABLE people (id integer PRIMARY KEY, name varchar(200), last_seen_at timestamp, read_at timestamp);
		CREATE TABLE marks (id integer PRIMARY KEY, n integer);
		INSERT INTO members VALUES (1, 'a'), (2, 'b');
		INSERT INTO marks VALUES (1, 0)`)
	if s.db.Kind == app.Postgres {
		// Otherwise every update signals all tickets until the node has loaded the old rows.
		for _, table := range []string{"tasks", "members", "marks"} {
			s.db.Exec("ALTER TABLE " + table + " REPLICA IDENTITY FULL")
		}
	}
	var rows []string
	for n := 1; n <= teams; n++ {
		rows = append(rows, fmt.Sprintf("(%d, %[1]d, '%s', 'a%[1]d')", n, tokenOf(n)))
	}
	s.db.Exec("INSERT INTO tasks (id, team_id, token, title) VALUES " + strings.Join(rows, ", "))
	if s.schema != "" {
		s.db.Exec(s.schema)
	}
}

// supervisor runs a command, and ends its process group when that or the standard input ends. So no
// worker outlives the test process.
const supervisor = `set -eu
{ "$@" || true; kill -KILL 0; } &
read -r _ || kill -KILL 0`

// launch runs a command until the test ends, and returns its output when it listens.
func launch(t testing.TB, command []string, port string, env []string) *testenv.Buffer {
	t.Helper()
	output := new(testenv.Buffer)
	process := exec.Command("sh", append([]string{"-c", supervisor, "fixture"}, command...)...)
	process.Env = append(env, "PORT="+port)
	process.Stdout = output
	process.Stderr = output
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := process.StdinPipe()
	must(t, err)
	must(t, process.Start())
	ended := make(chan struct{})
	go func() {
		_ = process.Wait() // Its status is that of a killed process.
		close(ended)
	}()
	t.Cleanup(func() {
		_ = stdin.Close()
		<-ended
		if t.Failed() {
			log := output.String()
			t.Logf("the end of the fixture's output:\n%s", log[max(0, len(log)-6000):])
		}
	})
	testenv.Eventually(t, "the fixture listens", func() bool {
		select {
		case <-ended:
			t.Fatal("the fixture has ended")
		default:
		}
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		return err == nil && conn.Close() == nil
	})
	return output
}

// logged waits until the fixture's output has a pattern, and returns how often.
func (s *site) logged(t testing.TB, pattern string) (count int) {
	t.Helper()
	testenv.Eventually(t, "the log has "+pattern, func() bool {
		count = len(regexp.MustCompile(pattern).FindAllString(s.output.String(), -1))
		return count > 0
	})
	return count
}

// response is an answer of the fixture, with its body as it was sent.
type response struct {
	*http.Response
	body string
}

// ticket returns the ticket in the header, or else the one in the page.
func (r response) ticket() string {
	if ticket := r.Header.Get("Tidewire-Ticket"); ticket != "" {
		return ticket
	}
	if meta := metaTag.FindStringSubmatch(r.body[max(0, len(r.body)-4096):]); meta != nil {
		return meta[1]
	}
	return ""
}

// browser follows no redirect, and neither asks for compression nor undoes it.
var browser = &http.Client{
	Timeout:       testenv.Patience,
	Transport:     &http.Transport{DisableCompression: true, DisableKeepAlives: true},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// The headers of a request for JSON with a ticket, and of a page's refresh.
const (
	live    = "Tidewire-Live: 1"
	refresh = "Tidewire-Live: page"
)

// open sends a request with headers such as "Accept: text/html", and leaves its body unread.
func (s *site) open(method, path string, headers ...string) (*http.Response, error) {
	request, err := http.NewRequest(method, s.url+s.root+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "text/html, */*")
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	return browser.Do(request)
}

func (s *site) try(method, path string, headers ...string) (response, error) {
	opened, err := s.open(method, path, headers...)
	if err != nil {
		return response{}, err
	}
	defer func() { _ = opened.Body.Close() }()
	body, err := io.ReadAll(opened.Body)
	return response{opened, string(body)}, err
}

// once sends one GET request.
func (s *site) once(t testing.TB, path string, headers ...string) response {
	t.Helper()
	got, err := s.try(http.MethodGet, path, headers...)
	must(t, err)
	return got
}

// get repeats a GET request while its ticket is none, which a busy machine can cause at any time.
func (s *site) get(t testing.TB, path string, headers ...string) (got response) {
	t.Helper()
	testenv.Eventually(t, "a ticket other than none for "+path, func() bool {
		got = s.once(t, path, headers...)
		return got.ticket() != "none"
	})
	return got
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %#v, want %#v", what, got, want)
	}
}
