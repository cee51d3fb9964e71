//go:build unix

package adapters_test

import (
	"fmt"
	"os/exec"
	"testing"
)

// goFixture runs through database/sql, or with the argument pgx through that driver's own
// interface.
func goFixture(args ...string) fixture {
	return fixture{
		command: func(t testing.TB, _ string) []string {
			// The fixture is a module of its own, like any application. Go keeps its binary.
			build := exec.Command("go", "tool", "-n", "fixture")
			build.Dir = "testdata/go"
			path, err := build.Output()
			must(t, err)
			return append([]string{string(path[:len(path)-1])}, args...)
		},
		testClient: func(testing.TB) []string {
			return []string{"go", "test", "-C", "testdata/go", "-count=1", "-vet=off", "-v"}
		},
		onlyPostgres:  len(args) > 0,
		sessionCookie: "session",
		own: []check{
			{"stray", pollsBesideAReadWithoutContext},
			{"stray writes", pausesForItsOwnWriteWithoutContext},
			{"worker", staysLiveBesideAWorker},
			{"renewal", renewsOnlyANewKey},
			{"cookie-session", keepsASessionInACookie},
		},
	}
}

func TestGo(t *testing.T)         { conform(t, goFixture()) }
func TestGoPgx(t *testing.T)      { conform(t, goFixture("pgx")) }
func BenchmarkGo(b *testing.B)    { measure(b, goFixture()) }
func BenchmarkGoPgx(b *testing.B) { measure(b, goFixture("pgx")) }

func pollsBesideAReadWithoutContext(t *testing.T, s *site) {
	for path, isTimed := range map[string]bool{"/page/stray?v=1": true, "/page/job?v=1": false} {
		equal(t, "the timer for "+path, len(s.gateway.registrationOf(t, s.get(t, path)).Timed) > 0, isTimed)
	}
	equal(t, "the times that the log names the read", s.logged(t, `statement="SELECT title FROM tasks`), 1)
}

func pausesForItsOwnWriteWithoutContext(t *testing.T, s *site) {
	for path, statement := range map[string]string{"/stray/exec?v=9": "UPDATE tasks", "/stray/returning": "INSERT INTO members"} {
		for i, isPaused := range []bool{false, false, true, true, true} {
			equal(t, fmt.Sprintf("request %d of %s is paused", i+1, path), s.once(t, path).ticket() == "paused", isPaused)
		}
		equal(t, "the times that the log names "+statement, s.logged(t, `statement="`+statement), 1)
	}
}

func staysLiveBesideAWorker(t *testing.T, s *site) {
	s = s.another(t, "FIXTURE_WORKER=1")
	for range 6 {
		sent := s.gateway.registrationOf(t, s.get(t, "/stray/worker?v=1"))
		equal(t, "paused", sent.Ticket == "paused", false)
		equal(t, "the statements", len(sent.Statements), 1)
	}
}
