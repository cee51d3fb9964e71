package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// asMain makes the test's binary the program, for tests that need a process.
const asMain = "TIDEWIRE_TEST_AS_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asMain) != "" {
		Main()
	}
	goleak.VerifyTestMain(testenv.M{M: m})
}

// buffer receives the output of a program while a test reads it.
type buffer = testenv.Buffer

// env is an environment.
type env map[string]string

// get returns a variable. By default logs are kept in memory, so that tests leave no files.
func (e env) get(name string) string {
	if _, set := e[name]; !set && name == "TIDEWIRE_STREAMS_OBJECTS" {
		return "memory"
	}
	return e[name]
}

func (e env) list() []string {
	var out []string
	for name, value := range e {
		out = append(out, name+"="+value)
	}
	return out
}

// tw runs the program to its end.
func tw(t *testing.T, e env, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	return twStdin(t, e, "", args...)
}

func twStdin(t *testing.T, e env, stdin string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	var out, errs buffer
	p := &program{getenv: e.get, environ: e.list, stdin: strings.NewReader(stdin), stdout: &out, stderr: &errs}
	err = p.run(ctx, args)
	return out.String(), errs.String(), err
}

// running is a program that runs beside the test.
type running struct {
	t              *testing.T
	stdout, stderr *buffer
	url            string // of a server
	cancel         context.CancelFunc
	done           chan error
	end            func() error
}

// start runs the program until the end of the test, or until stop.
func start(t *testing.T, e env, args ...string) *running {
	t.Helper()
	return startStdin(t, e, strings.NewReader(""), args...)
}

func startStdin(t *testing.T, e env, stdin io.Reader, args ...string) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{t: t, stdout: &buffer{}, stderr: &buffer{}, cancel: cancel, done: make(chan error, 1)}
	p := &program{getenv: e.get, environ: e.list, stdin: stdin, stdout: r.stdout, stderr: r.stderr}
	go func() { r.done <- p.run(ctx, args) }()
	r.end = sync.OnceValue(func() error { return <-r.done })
	t.Cleanup(func() {
		cancel()
		_ = r.end()
	})
	return r
}

// stop ends the program as a signal does, and returns what run returned.
func (r *running) stop() error {
	r.cancel()
	return r.end()
}

// wait waits for a line on stdout.
func (r *running) wait(part string) string {
	r.t.Helper()
	var line string
	testenv.Eventually(r.t, "on stdout: "+part, func() bool {
		select {
		case err := <-r.done:
			r.done <- err
			r.t.Fatalf("the program ended with %v: %s", err, r.stderr)
		default:
		}
		for l := range strings.Lines(r.stdout.String()) {
			if strings.Contains(l, part) && strings.HasSuffix(l, "\n") {
				line = strings.TrimSpace(l)
				return true
			}
		}
		return false
	})
	return line
}

// serve starts a server with a configuration and waits until it is ready. It uses a free port,
// unless the configuration names one.
func serve(t *testing.T, yaml string, e env, args ...string) *running {
	t.Helper()
	if !strings.Contains(yaml, "addr:") {
		yaml = "addr: 127.0.0.1:0\n" + yaml
	}
	if !strings.Contains(yaml, "drain_window:") && !strings.Contains(yaml, "timing:") {
		yaml += "\ntiming: {drain_window: 0s}\n"
	}
	r := start(t, e, append([]string{"serve", "-c", file(t, "tidewire.yaml", yaml)}, args...)...)
	r.url = strings.TrimPrefix(r.wait("listening on "), "listening on ")
	return r
}

// openYAML allows everybody everything.
const openYAML = `
auth: {anonymous: true}
channels: [{pattern: '**', guard: public, write: true, presence: true}]
objects: [{pattern: '**', guard: public, write: true}]
`

// file writes a file.
func file(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// get asks the server over HTTP and returns the status and the body.
func get(t *testing.T, url string) (int, string) {
	t.Helper()
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testenv.Patience}
	resp, err := c.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// wantConfigError checks that err is a wrong configuration and names what is wrong.
func wantConfigError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if !errors.Is(err, &wire.Error{Code: wire.CodeConfigInvalid}) || exitCode(err) != 2 {
		t.Fatalf("error %v, exit code %d; want CONFIG_INVALID and 2", err, exitCode(err))
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("error %q does not say %q", err, part)
		}
	}
}

func sprint(v any) string { return fmt.Sprint(v) }

func sprintf(format string, v ...any) string { return fmt.Sprintf(format, v...) }
