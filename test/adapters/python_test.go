//go:build unix

package adapters_test

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

var installPython = sync.OnceValues(func() ([]byte, error) {
	install := exec.Command("../../scripts/install-conda", "python")
	install.Stderr = os.Stderr
	return install.Output()
})

// python returns a command of the locked Python, with some variables, that finds the package and
// the fixtures.
func python(t testing.TB, variables string, args ...string) []string {
	t.Helper()
	testenv.Program(t, "micromamba")
	bin, err := installPython()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 3 {
		testenv.Missing(t, "Python for this platform")
	}
	must(t, err)
	command := strings.Fields("env PYTHONPATH=../../python:testdata/python " + variables)
	return append(append(command, strings.TrimSpace(string(bin))+"/python", "-m"), args...)
}

func uvicorn(variables, application string) func(testing.TB, string) []string {
	return func(t testing.TB, port string) []string {
		return python(t, variables, "uvicorn", "--host=127.0.0.1", "--port="+port, "--no-access-log", application)
	}
}

// gunicorn loads the application before it forks its workers, each of which has several threads.
func gunicorn(t testing.TB, port string) []string {
	return python(t, "", "gunicorn", "--bind=127.0.0.1:"+port, "--preload", "--workers=1", "--threads=8",
		"--no-control-socket", "django_app")
}

// testOf runs a fixture as a program, which then requests a page as a test would.
func testOf(module string) func(testing.TB) []string {
	return func(t testing.TB) []string { return python(t, "", module) }
}

func djangoUnder(server func(testing.TB, string) []string) fixture {
	return fixture{
		command:      server,
		testClient:   testOf("django_app"),
		hasWorkers:   true,
		lacksMariaDB: true,
		schema: `CREATE TABLE django_session (session_key varchar(40) PRIMARY KEY,
				session_data text NOT NULL, expire_date timestamptz NOT NULL);
			CREATE TABLE c (cache_key varchar(255) PRIMARY KEY, value text NOT NULL, expires timestamptz NOT NULL)`,
		sessionCookie: "sessionid",
		readsSessions: true,
		seesEffects:   true,
		ageSessions:   "UPDATE django_session SET expire_date = expire_date - interval '1 hour'",
		sessionTimes:  "SELECT expire_date FROM django_session",
		own: []check{
			{"other database", timesAnotherDatabase},
			{"async view", followsAnAsyncView},
			{"cache", ignoresTheDatabaseCache},
			{"executemany", pausesForABatchOfWrites},
			{"csrf", keepsCSRFTokensValid},
			{"rotation", keepsARotatedSession},
			{"without a view", guardsAPageOfAMiddleware},
		},
	}
}

var (
	djangoWSGI = djangoUnder(gunicorn)
	djangoASGI = djangoUnder(uvicorn("ASGI=1", "django_app:application"))
	fastAPI    = fixture{
		command:       uvicorn("", "fastapi_app:app"),
		testClient:    testOf("fastapi_app"),
		hasWorkers:    true,
		lacksMariaDB:  true,
		sessionCookie: "session",
		readsSessions: true,
		own:           []check{{"other database", timesAnotherDatabase}},
	}
	fastAPIAsync = fixture{
		command:       uvicorn("ASYNC=1", "fastapi_app:app"),
		testClient:    testOf("fastapi_app"),
		sessionCookie: "session",
		readsSessions: true,
		onlyPostgres:  true,
	}
)

func TestDjangoWSGI(t *testing.T)   { conform(t, djangoWSGI) }
func TestDjangoASGI(t *testing.T)   { conform(t, djangoASGI) }
func TestFastAPISync(t *testing.T)  { conform(t, fastAPI) }
func TestFastAPIAsync(t *testing.T) { conform(t, fastAPIAsync) }

func BenchmarkDjangoWSGI(b *testing.B)   { measure(b, djangoWSGI) }
func BenchmarkDjangoASGI(b *testing.B)   { measure(b, djangoASGI) }
func BenchmarkFastAPISync(b *testing.B)  { measure(b, fastAPI) }
func BenchmarkFastAPIAsync(b *testing.B) { measure(b, fastAPIAsync) }

func timesAnotherDatabase(t *testing.T, s *site) {
	sent := s.gateway.registrationOf(t, s.get(t, "/own/other?v=1"))
	equal(t, "timer", len(sent.Timed) > 0, true)
}

func followsAnAsyncView(t *testing.T, s *site) {
	page := s.connect(t)
	sid := page.watch("/own/async?v=12")
	s.rename(12)
	equal(t, "signalled", page.isSignalled(sid), true)
}

// The route also has a savepoint.
func ignoresTheDatabaseCache(t *testing.T, s *site) {
	got := s.get(t, "/own/cached?v=1")
	equal(t, "paused", got.ticket() == "paused", false)
	equal(t, "timed", strings.Join(s.gateway.registrationOf(t, got).Timed, ", "), "")
	equal(t, "rows of the cache", len(s.db.Rows("SELECT 1 FROM c")), 1)
	s.gateway.registrationOf(t, s.get(t, "/own/alias?v=1", live))
}

func pausesForABatchOfWrites(t *testing.T, s *site) {
	equal(t, "ticket", s.get(t, "/own/count-many?v=1").ticket(), "paused")
	equal(t, "views", s.db.Column("SELECT views FROM tasks WHERE id = 11")[0], "2")
}

// The first token comes from a refresh, as it does when another user's change adds a form.
func keepsCSRFTokensValid(t *testing.T, s *site) {
	jar := cookieJar{}
	jar.visit(t, s, "/login")
	first := jar.visit(t, s, "/own/form", refresh).body
	second := jar.visit(t, s, "/own/form", refresh).body
	for token, want := range map[string]int{first: http.StatusOK, second: http.StatusOK, "": http.StatusForbidden} {
		got, err := s.try(http.MethodPost, "/own/form", jar.header(), "X-CSRFToken: "+token)
		must(t, err)
		equal(t, "the status with the token "+token, got.StatusCode, want)
	}
}

func keepsARotatedSession(t *testing.T, s *site) {
	jar := cookieJar{}
	jar.visit(t, s, "/login")
	before := jar[s.sessionCookie]
	jar.visit(t, s, "/own/rotate", refresh)
	equal(t, "the key has changed", jar[s.sessionCookie] != before, true)
	equal(t, "member", jar.visit(t, s, "/own/member").body, "1")
}

func guardsAPageOfAMiddleware(t *testing.T, s *site) { keepsTheSessionAt(t, s, "/own/flat?v=1") }

func TestPythonUnits(t *testing.T) {
	command := python(t, "", "unittest", "discover", "../../python/tests")
	t.Parallel()
	if output, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}
