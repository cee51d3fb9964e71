package cli

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// toServers are the commands that talk to a server.
var toServers = []string{
	"sub a", "sub a -n 1", "pub a 1", "pub a 1 --key k", "query a", "query a --once", "query a --once --key k",
	"object publish a c x", "object wait a c", "object count a c", "object close a c", "object append a x",
	"object follow a", "object follow a -n 1", "object trim a --keep 1", "bench --conns 1", "explain a 1 --key k",
}

// A script must not wait for ever for a server that is away, and must know that it was.
func TestEveryCommandEndsWithoutAServer(t *testing.T) {
	t.Parallel()
	for _, line := range toServers {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			args := append(strings.Fields(line), "--url", "http://"+nobody(t))
			if !strings.HasPrefix(line, "bench") {
				args = append(args, "--retry-for", "50ms")
			}
			if _, _, err := tw(t, nil, args...); exitCode(err) != exitAway {
				t.Errorf("%v, exit code %d, want %d", err, exitCode(err), exitAway)
			}
		})
	}
}

// A server may answer, and still do nothing of what it is asked for: it drains, or its database is
// away.
func TestEveryCommandEndsWithABusyServer(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	busy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write([]byte(`{"code":"DRAINING","detail":"the node drains","retryAfterMs":10}`))
	}))
	defer busy.Close()
	t.Run("", func(t *testing.T) {
		for _, line := range toServers {
			if strings.HasPrefix(line, "bench") { // which tries for a minute
				continue
			}
			t.Run(line, func(t *testing.T) {
				t.Parallel()
				_, _, err := tw(t, nil, append(strings.Fields(line), "--url", busy.URL, "--retry-for", "500ms")...)
				if exitCode(err) != exitAway || !strings.Contains(err.Error(), "DRAINING") {
					t.Errorf("%v, exit code %d, want DRAINING and %d", err, exitCode(err), exitAway)
				}
			})
		}
	})
}

// silent accepts connections and never answers. It tells of the first one.
func silent(t *testing.T) (url string, reached <-chan struct{}) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	first, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for n := 0; ; n++ {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			defer func() { _ = conn.Close() }()
			if n == 0 {
				close(first)
			}
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		<-done
	})
	return "http://" + l.Addr().String(), first
}

// A server may accept connections and hang.
func TestTimeLimitsHoldForASilentServer(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, line := range toServers {
		if strings.HasSuffix(line, "--key k") || strings.HasPrefix(line, "bench") { // which try once
			continue
		}
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			url, _ := silent(t)
			began := time.Now()
			_, _, err := tw(t, nil, append(strings.Fields(line), "--url", url, "--retry-for", "1s")...)
			if d := time.Since(began); exitCode(err) != exitAway {
				t.Errorf("%v, exit code %d after %v, want %d after a second", err, exitCode(err), d, exitAway)
			} else if d > 10*time.Second {
				testenv.TooSlow(t, "timed out after %v", d)
			}
		})
	}
	t.Run("--timeout", func(t *testing.T) {
		t.Parallel()
		url, _ := silent(t)
		began := time.Now()
		_, _, err := tw(t, nil, "object", "wait", "a", "c", "--url", url, "--timeout", "1s")
		if d := time.Since(began); exitCode(err) != exitAway {
			t.Errorf("%v, exit code %d after %v, want %d after %v", err, exitCode(err), d, exitAway, objectGrace)
		} else if d > objectGrace+10*time.Second {
			testenv.TooSlow(t, "timed out after %v", d)
		}
	})
}

// A script must know whether a command that was stopped had done its work. One that follows
// something has.
func TestStoppedCommandSaysWhetherItWasDone(t *testing.T) {
	t.Parallel()
	follows := []string{"sub a", "sub a -n 1", "query a", "object wait a c", "object follow a", "object follow a -n 1"}
	for _, line := range toServers {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			url, reached := silent(t)
			command := start(t, nil, append(strings.Fields(line), "--url", url)...)
			<-reached
			want := exitAway
			if slices.Contains(follows, line) {
				want = 0
			}
			if err := command.stop(); exitCode(err) != want {
				t.Errorf("%v, exit code %d, want %d", err, exitCode(err), want)
			}
		})
	}
}

func TestLostAnswerIsWorthAnotherAttempt(t *testing.T) {
	t.Parallel()
	if code := exitCode(fmt.Errorf("line 3: %w", client.ErrUncertain)); code != exitAway {
		t.Errorf("exit code %d, want %d", code, exitAway)
	}
}

// The server of types is the database.
func TestTypesEndsWithoutADatabase(t *testing.T) {
	t.Parallel()
	yaml := "database: postgres://app@" + nobody(t) + "/app?sslmode=disable\nqueries: [{name: q, from: t, guard: public}]\n"
	if _, _, err := tw(t, nil, "types", "-c", writeConfig(t, yaml)); exitCode(err) != exitAway {
		t.Errorf("%v, exit code %d, want %d", err, exitCode(err), exitAway)
	}
}

// Every command of the program is one of those that are tested here, or needs no server.
func TestNoCommandIsForgotten(t *testing.T) {
	t.Parallel()
	help, _, err := tw(t, nil, "--help")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?m)^  ((?:object )?[a-z]+) `).FindAllStringSubmatch(help, -1)
	if len(commands) < 16 {
		t.Errorf("found %v in\n%s", commands, help)
	}
	for _, m := range commands {
		known := strings.Contains("init check dev demo serve doctor health types uninstall token console version", m[1])
		for _, line := range toServers {
			known = known || strings.HasPrefix(line, m[1]+" ")
		}
		if !known {
			t.Errorf("the command %q has no test of its end", m[1])
		}
	}
}

// The table of exit codes has each code once.
func TestExitCodesAreDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	var codes string
	for _, m := range regexp.MustCompile(`(?m)^\| ([0-9]) \|`).FindAllStringSubmatch(string(page), -1) {
		codes += m[1]
	}
	if want := sprintf("%d%d%d%d", 0, exitFailed, exitUsage, exitAway); codes != want {
		t.Errorf("docs/reference/cli.md has the codes %s, want %s", codes, want)
	}
}
