//go:build unix

package cli

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// Shows F34.
func TestHealthTurnsRedWhileTheServerHangs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	config := filepath.Join(dir, "tidewire.yaml")
	write := func(text string) {
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("addr: 127.0.0.1:0\nstreams: {objects: memory}")
	s := startProcess(t, dir, "./tidewire", "serve")
	write("addr: " + s.listening(t) + "\nno_such_key: 1") // which the server has not taken
	health := func(what string, want int) {
		t.Helper()
		out, _, err := tw(t, nil, "health", "-c", config)
		if exitCode(err) != want {
			t.Errorf("%s: %q, %v", what, out, err)
		}
	}
	health("running", 0)
	for _, step := range []struct {
		signal syscall.Signal
		want   int
	}{{syscall.SIGSTOP, exitAway}, {syscall.SIGCONT, 0}, {syscall.SIGKILL, exitAway}} {
		if err := s.Process.Signal(step.signal); err != nil {
			t.Fatal(err)
		}
		switch step.signal {
		case syscall.SIGSTOP: // The process may still answer until all its threads have stopped.
			if _, err := syscall.Wait4(s.Process.Pid, nil, syscall.WUNTRACED, nil); err != nil {
				t.Fatal(err)
			}
		case syscall.SIGKILL:
			<-s.ended
		}
		health(step.signal.String(), step.want)
	}
}

func TestHealthAsksTheServerOfTheConfiguration(t *testing.T) {
	t.Parallel()
	cert, key := certificate(t)
	s := serve(t, "tls: {cert: "+cert+", key: "+key+"}", nil)
	_, port, err := net.SplitHostPort(strings.TrimPrefix(s.url, "https://"))
	if err != nil {
		t.Fatal(err)
	}
	yaml := file(t, "tidewire.yaml", "addr: ':1'\ntls: {cert: "+cert+"}")
	for _, addr := range []string{":" + port, "0.0.0.0:" + port, "[::]:" + port, "127.0.0.1:" + port} {
		if out, _, err := tw(t, env{"TIDEWIRE_ADDR": addr}, "health", "-c", yaml); err != nil || out != "the server delivers\n" {
			t.Errorf("%s: %q, %v", addr, out, err)
		}
	}
	if _, _, err := tw(t, nil, "health", "--url", s.url); exitCode(err) != exitAway {
		t.Errorf("a certificate that nobody knows: %v", err)
	}
}

// A new server would wait for the database, or for what the nodes share, and everything else with
// it.
func TestHealthForgivesADatabaseThatIsAway(t *testing.T) {
	t.Parallel()
	for code, want := range map[wire.Code]int{wire.CodeDatabaseUnavailable: 0, wire.CodeHistoryUnavailable: 0, "A_NEW_OUTAGE": 0, wire.CodeTimeout: exitAway, wire.CodeDraining: exitAway} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = w.Write([]byte(`{"code": "` + string(code) + `", "retryAfterMs": 1000}`))
		}))
		if out, _, err := tw(t, nil, "health", "--url", s.URL); exitCode(err) != want {
			t.Errorf("%s: %q, %v", code, out, err)
		}
		s.Close()
	}
}
