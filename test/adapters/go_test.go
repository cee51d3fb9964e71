//go:build unix

package adapters_test

import (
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
			{"renewal", renewsOnlyANewKey},
			{"cookie-session", keepsASessionInACookie},
		},
	}
}

func TestGo(t *testing.T) {
	f := goFixture()
	f.own = append(f.own, check{"stray-write", pausesBesideAWriteWithoutContext})
	conform(t, f)
}

func TestGoPgx(t *testing.T)      { conform(t, goFixture("pgx")) }
func BenchmarkGo(b *testing.B)    { measure(b, goFixture()) }
func BenchmarkGoPgx(b *testing.B) { measure(b, goFixture("pgx")) }

func pollsBesideAReadWithoutContext(t *testing.T, s *site) {
	for path, isTimed := range map[string]bool{"/page/stray?v=1": true, "/page/job?v=1": false} {
		equal(t, "the timer for "+path, len(s.gateway.registrationOf(t, s.get(t, path)).Timed) > 0, isTimed)
	}
	equal(t, "the times that the log names the read", s.logged(t, `statement="SELECT title FROM tasks`), 1)
}

func pausesBesideAWriteWithoutContext(t *testing.T, s *site) {
	equal(t, "ticket", s.get(t, "/page/stray-write?v=9").ticket(), "paused")
}
