//go:build unix

package adapters_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// hasLaravel is PHP that fails without Debian's Laravel or the drivers for PostgreSQL and SQLite.
const hasLaravel = `require 'Illuminate/autoload.php'; exit(extension_loaded('pdo_pgsql') && extension_loaded('pdo_sqlite') ? 0 : 1);`

var laravel = fixture{
	command: func(t testing.TB, port string) []string {
		php := testenv.Program(t, "php")
		if exec.Command(php, "-r", hasLaravel).Run() != nil {
			testenv.Missing(t, "php-laravel-framework, php-pgsql or php-sqlite3")
		}
		return []string{
			"env", "PHP_CLI_SERVER_WORKERS=4",
			php, "-d", "opcache.enable_cli=1", "-d", "output_buffering=0", "-S", "127.0.0.1:" + port, "testdata/laravel/index.php",
		}
	},
	testClient: func(t testing.TB) []string {
		return []string{testenv.Program(t, "php"), "testdata/laravel/test_client.php"}
	},
	hasWorkers: true,
	schema: `CREATE TABLE sessions (id varchar(100) PRIMARY KEY, user_id integer, ip_address varchar(45),
		user_agent text, payload text NOT NULL, last_activity integer NOT NULL)`,
	readsSessions: true,
	seesEffects:   true,
	countsStartUp: true,
	sessionCookie: "laravel_session",
	ageSessions:   "UPDATE sessions SET last_activity = last_activity - 600",
	sessionTimes:  "SELECT last_activity FROM sessions",
	own: []check{
		{"defaults", hasNoPagesByDefault},
		{"vary", variesOnlyAfterAStatement},
		{"owned", leavesLivewireAndInertiaAlone},
		{"view", keepsAViewOnItsPage},
		{"partial", givesAPartialReloadNoTicket},
		{"livewire", sendsNoTemplateForLivewire},
		{"long tags", readsLongTags},
		{"root", keepsLaravelsScriptOnItsOrigin},
		{"off", keepsTheHelpersWhenOff},
		{"notes", writesNoNoteTwice},
		{"web", staysLiveBehindTheDefaultMiddleware},
		{"monitoring", leavesOutTelescopeAndPulse},
		{"queue", seesAJobOfAnotherDriver},
		{"terminate", reportsWhatTerminationDoes},
		{"late notes", boundsTheNotesOfLateWrites},
		{"flash", func(t *testing.T, s *site) { keepsAddedMessages(t, s, "/laravel") }},
		{"id", func(t *testing.T, s *site) { savesNewIDs(t, s, "/laravel") }},
		{"view's session", savesAViewsSessionAsARefresh},
	},
}

func TestLaravel(t *testing.T)      { conform(t, laravel) }
func BenchmarkLaravel(b *testing.B) { measure(b, laravel) }

func TestLaravelUnits(t *testing.T) {
	passes(t, testenv.Program(t, "php"), "../../php/tests/session_change.php")
}

// view is the header of a refresh by the helpers of tidewire/laravel.
const view = "Tidewire-Live: view"

func hasNoPagesByDefault(t *testing.T, s *site) {
	const defaults = "X-Defaults: 1"
	equal(t, "body", s.get(t, "/page/plain?v=1", defaults).body, pageOf("a1"))
	equal(t, "the script's status", s.once(t, scriptPath, defaults).StatusCode, http.StatusNotFound)
}

func variesOnlyAfterAStatement(t *testing.T, s *site) {
	equal(t, "Vary", s.get(t, "/plain").Header.Get("Vary"), "")
}

func leavesLivewireAndInertiaAlone(t *testing.T, s *site) {
	isLive := func(got response) bool {
		equal(t, "status", got.StatusCode, http.StatusOK)
		return scriptTag.MatchString(got.body)
	}
	for _, name := range []string{"livewire", "navigate", "inertia2", "inertia3", "region"} {
		equal(t, "the script in "+name, isLive(s.get(t, "/page/with/"+name+"?v=1")), false)
	}
	for _, header := range []string{"X-Inertia: true", "X-Livewire-Navigate: 1"} {
		equal(t, "the script after "+header, isLive(s.get(t, "/page/plain?v=1", header)), false)
	}
	equal(t, "the script beside similar text", isLive(s.get(t, "/page/with/paginator?v=1")), true)
}

func keepsAViewOnItsPage(t *testing.T, s *site) {
	redirect := s.get(t, "/status?v=302", view)
	equal(t, "the status of a redirect", redirect.StatusCode, http.StatusConflict)
	equal(t, "Location", redirect.Header.Get("Location"), "")

	for _, status := range []int{http.StatusConflict, http.StatusServiceUnavailable} {
		path := fmt.Sprint("/inertia/status?v=", status)
		got := s.get(t, path, view)
		equal(t, "status", got.StatusCode, status)
		equal(t, "Inertia's headers", got.Header.Get("X-Inertia")+got.Header.Get("X-Inertia-Location"), "")
		equal(t, "X-Inertia for the user's own visit", s.get(t, path).Header.Get("X-Inertia"), "true")
	}
}

func givesAPartialReloadNoTicket(t *testing.T, s *site) {
	const partial = "X-Inertia-Partial-Component: Tasks"
	equal(t, "body", s.get(t, "/inertia/props?v=1", partial).body, `{"tasks":["a1"],"tidewire":"stream"}`)
	got := s.get(t, "/inertia/props?v=1", partial, view)
	equal(t, "a refresh has its ticket", strings.Contains(got.body, s.gateway.registrationOf(t, got).Ticket), true)
}

// The names of Livewire's components come from the client.
func sendsNoTemplateForLivewire(t *testing.T, s *site) {
	var got response
	testenv.Eventually(t, "a ticket", func() bool {
		var err error
		got, err = s.try(http.MethodPost, "/livewire/update?v=1")
		must(t, err)
		return !strings.Contains(got.body, `"none"`)
	})
	got.Header.Set("Tidewire-Ticket", strings.TrimSuffix(strings.TrimPrefix(got.body, `[["a1"],"`), `"]`))
	equal(t, "Tidewire-Template", s.gateway.registrationOf(t, got).header.Get("Tidewire-Template"), "")
}

func keepsLaravelsScriptOnItsOrigin(t *testing.T, s *site) {
	got := s.once(t, "/page/plain?v=1", `X-Forwarded-Prefix: //\a"b`)
	hasTagsAt(t, got, markedPageOf("a1"), "/%5Ca%22b")
}

func keepsTheHelpersWhenOff(t *testing.T, s *site) {
	for _, variable := range []string{"TIDEWIRE_KEY=", "TIDEWIRE_ENABLED=false"} {
		off := s.another(t, variable)
		equal(t, "the props with "+variable, off.once(t, "/inertia/props?v=1").body, `{"tasks":["a1"],"tidewire":"none"}`)
		equal(t, "a helper's redirect", off.once(t, "/status?v=302", view).StatusCode, http.StatusConflict)
		equal(t, "another redirect", off.once(t, "/status?v=302", refresh).StatusCode, http.StatusFound)

		// The helpers poll, and so must still leave the session alone.
		jar := cookieJar{}
		jar.visit(t, off, "/login")
		renews := func(header string) bool {
			return jar.visit(t, off, "/page/flash?v=1", header).setsCookie(s.sessionCookie)
		}
		equal(t, "a helper renews the cookie", renews(view), false)
		equal(t, "another request renews the cookie", renews(refresh), true)
	}
}

func writesNoNoteTwice(t *testing.T, s *site) {
	const path = "/page/seen?v=10"
	s.get(t, path)
	notes, err := filepath.Glob(filepath.Join(s.dir, "storage/framework/cache/tidewire/writes-*"))
	if err != nil || len(notes) != 1 {
		t.Fatalf("the notes of writes = %v, %v, want one", notes, err)
	}
	past := time.Unix(1e9, 0)
	must(t, os.Chtimes(notes[0], past, past))
	s.get(t, path)
	note, err := os.Stat(notes[0])
	must(t, err)
	equal(t, "the note is unchanged", note.ModTime().Equal(past), true)
}

// The route has the group "web" and throttle. Its sessions and its cache are in the database.
func staysLiveBehindTheDefaultMiddleware(t *testing.T, s *site) {
	const path = "/laravel/web?v=13"
	s.db.Exec(`CREATE TABLE cache (key text PRIMARY KEY, value text NOT NULL, expiration integer NOT NULL)`)
	jar := cookieJar{}
	jar.keep(s.get(t, path))
	s.db.Exec(s.ageSessions)
	const times = "SELECT sum(last_activity) FROM sessions"
	before := s.db.Column(times)[0]
	for _, header := range []string{refresh, view, live} {
		got := s.get(t, path, header, jar.header())
		equal(t, "the statements of "+header, len(s.gateway.registrationOf(t, got).Statements), 1)
		equal(t, header+" is paused", got.ticket() == "paused", false)
		equal(t, header+" is throttled", got.Header.Get("X-RateLimit-Limit"), "1000")
		equal(t, "the cookies that "+header+" sets", len(got.Cookies()), 0)
		equal(t, "the sessions' times after "+header, s.db.Column(times)[0], before)
	}
	page := s.connect(t)
	sid := page.watch(path)
	s.rename(13)
	equal(t, "the page is signalled", page.isSignalled(sid), true)
	equal(t, "a load is paused", s.get(t, path, jar.header()).ticket() == "paused", false)
}

func leavesOutTelescopeAndPulse(t *testing.T, s *site) {
	equal(t, "statements", len(s.gateway.registrationOf(t, s.get(t, "/laravel/monitored?v=1")).Statements), 1)
}

// The shared cases use the driver "sync".
func seesAJobOfAnotherDriver(t *testing.T, s *site) {
	s.db.Exec(`CREATE TABLE jobs (id serial PRIMARY KEY, queue text, payload text, attempts integer,
		reserved_at integer, available_at integer, created_at integer)`)
	equal(t, "Tidewire-Acted", s.get(t, "/laravel/enqueue?v=1").Header.Get("Tidewire-Acted"), "job")
}

// The first route has a terminable middleware, and the second dispatches a job with afterResponse.
func reportsWhatTerminationDoes(t *testing.T, s *site) {
	reportsLateWrite(t, s, "/laravel/terminable?v=1")
	reportsLateWrite(t, s, "/laravel/after?v=1")
}

func boundsTheNotesOfLateWrites(t *testing.T, s *site) {
	s = s.another(t)
	folder := filepath.Join(s.dir, "storage/framework/cache/tidewire")
	must(t, os.MkdirAll(folder, 0o700))
	for n := range 500 {
		path := filepath.Join(folder, fmt.Sprint("late-old-", n))
		must(t, os.WriteFile(path, nil, 0o600))
		must(t, os.Chtimes(path, time.Time{}, time.Unix(1e9, 0)))
	}
	// PHP's own server ends a response when the request has really ended.
	s.play(t, "write", play{Late: []string{"UPDATE tasks SET views = views + 1 WHERE id = 12"}}, cookieJar{})
	notes, err := filepath.Glob(filepath.Join(folder, "late-*"))
	must(t, err)
	equal(t, "the notes", len(notes), 500)
	equal(t, "the route's next ticket", s.judged(t, "next", play{}, cookieJar{}).ticket(), "paused")

	newest := notes[0] // Its name has a hexadecimal digit where the others have "old".
	note, err := os.ReadFile(newest)
	must(t, err)
	must(t, os.WriteFile(newest, regexp.MustCompile(`,\d{10}]`).ReplaceAll(note, []byte(",1]")), 0o600))
	equal(t, "the route is paused after 5 minutes", s.judged(t, "later", play{}, cookieJar{}).ticket() == "paused", false)
	_, err = os.Stat(newest)
	equal(t, "the note is gone", os.IsNotExist(err), true)
}

// The route stores the header X-Key in the session.
func savesAViewsSessionAsARefresh(t *testing.T, s *site) {
	const first, second = "first-token-0123456789", "second-token-0123456789"
	for _, c := range []struct{ query, key, want string }{
		{"", "a filter", first},
		{"", second, second},
		{"&shows=1", second, first},
	} {
		jar := cookieJar{}
		jar.visit(t, s, "/laravel/region?v=1", "X-Key: "+first)
		got := jar.visit(t, s, "/laravel/region?v=1"+c.query, "X-Key: "+c.key, view)
		equal(t, "the view is paused", got.ticket() == "paused" || got.Header.Get("Tidewire-Acted") != "", false)
		equal(t, "the key after "+c.key+c.query, jar.visit(t, s, "/laravel/key").body, `["`+c.want+`"]`)
	}
}
