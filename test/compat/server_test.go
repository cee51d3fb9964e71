package compat_test

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/testenv"
)

var binaryFlag = flag.String("binary", "", "the absolute path of a tidewire binary to test, in place of a new build")

const (
	jwtSecret  = "compat-secret-of-at-least-32-bytes"
	backendKey = "compat-backend-key-0123456789"
	appSecret  = "compat-app-secret-0123456789"
)

// users has the claims of each user that a test can act as. Recordings depend on them.
var users = map[string]jwt.MapClaims{
	"ann":           {"sub": "ann", "org": 1},
	"ann-elsewhere": {"sub": "ann", "org": 2},
	"bob":           {"sub": "bob", "org": 1},
	"eve":           {"sub": "eve", "org": 2},
}

// bearer returns the headers of a user, of "backend" or of "anonymous". Any other name is sent as
// the token itself.
func bearer(who string) http.Header {
	token := who
	switch claims, isUser := users[who]; {
	case who == "anonymous":
		return http.Header{}
	case who == "backend":
		token = backendKey
	case isUser:
		expiring := jwt.MapClaims{"exp": time.Now().Add(time.Hour).Unix()}
		for name, value := range claims {
			expiring[name] = value
		}
		// Signing with HMAC fails only for a key of the wrong type.
		token, _ = jwt.NewWithClaims(jwt.SigningMethodHS256, expiring).SignedString([]byte(jwtSecret))
	}
	return http.Header{"Authorization": {"Bearer " + token}}
}

var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * testenv.Patience}

// send makes a request. The response's body is closed when the test ends.
func send(t *testing.T, method, url string, header http.Header, body string) *http.Response {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	check(t, err)
	request.Header = header
	response, err := httpClient.Do(request)
	check(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

// buildDir holds the binary once buildBinary has run.
var buildDir string

var buildBinary = sync.OnceValues(func() (string, error) {
	const main = "../../cmd/tidewire"
	sources, err := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{if .Main}}{{$.Dir}}{{end}}{{end}}", main).Output()
	if err != nil {
		return "", fmt.Errorf("list the packages of the binary: %w", err)
	}
	// Go reuses a test's result unless a file that the test process opened has changed. Reading the
	// folders makes the result depend on the binary's sources.
	for dir := range strings.Lines(string(sources)) {
		if _, err := os.ReadDir(strings.TrimSpace(dir)); err != nil {
			return "", err
		}
	}
	buildDir, err = os.MkdirTemp("", "tidewire-compat-")
	if err != nil {
		return "", err
	}
	binary := filepath.Join(buildDir, "tidewire")
	if out, err := exec.Command("go", "build", "-o", binary, main).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the binary: %w\n%s", err, out)
	}
	return binary, nil
})

func removeBuild() {
	if buildDir != "" {
		_ = os.RemoveAll(buildDir)
	}
}

// tidewireCommand prepares a command of the binary under test. It is killed when the test ends.
func tidewireCommand(t *testing.T, dir, database string, args ...string) *exec.Cmd {
	binary := *binaryFlag
	if binary == "" {
		built, err := buildBinary()
		check(t, err)
		binary = built
	}
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Dir = dir
	// The binary reads settings from the environment, so it inherits none.
	cmd.Env = []string{"DATABASE_URL=" + database, "TIDEWIRE_JWT_SECRET=" + jwtSecret, "BACKEND_KEY=" + backendKey}
	return cmd
}

// server is a running binary with a database of its own.
type server struct {
	addr string
	// exec writes to the database as another application would.
	exec func(sql string)
	// backend is what the binary reaches at ${APP_URL}.
	backend *backend
	// stop shuts the binary down as an operator would, and waits until it has exited.
	stop func()
}

// startServer serves tidewire.yaml of a folder, on a new database with its schema.sql. engine is
// "sqlite" or "postgres".
func startServer(t *testing.T, folder, engine string) server {
	dir := t.TempDir()
	var database string
	var execute func(sql string)
	if engine == "postgres" {
		database = testenv.Postgres(t)
		execute = func(sql string) { execPostgres(t, database, sql) }
	} else {
		file := filepath.Join(dir, "app.db")
		database = "sqlite:" + file
		execute = func(sql string) { command(t, "sqlite3", "-bail", "-cmd", ".timeout 60000", file, sql) }
	}
	execute(readText(t, filepath.Join(folder, "schema.sql")))
	// Some tables cannot be declared in the same words for both databases.
	if own, err := os.ReadFile(filepath.Join(folder, "schema."+engine+".sql")); err == nil {
		execute(string(own))
	}
	s := serveIn(t, dir, database, readText(t, filepath.Join(folder, "tidewire.yaml")))
	s.exec = execute
	return s
}

// serveIn runs the binary in a directory, with a configuration that has no addr.
func serveIn(t *testing.T, dir, database, config string) server {
	s := server{addr: "127.0.0.1:" + testenv.FreePort(t), backend: startBackend(t)}
	config = "addr: " + s.addr + "\n" + config
	check(t, os.WriteFile(filepath.Join(dir, "tidewire.yaml"), []byte(config), 0o600))
	cmd := tidewireCommand(t, dir, database, "serve", "-c", "tidewire.yaml")
	cmd.Env = append(cmd.Env, "APP_URL="+s.backend.url, "APP_SECRET="+appSecret)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // Most tests kill the process, which is an error.
	}()
	t.Cleanup(func() { <-exited })
	s.stop = func() {
		check(t, cmd.Process.Signal(os.Interrupt))
		<-exited
	}

	testenv.Eventually(t, "the server is ready", func() bool {
		select {
		case <-exited:
			t.Fatal("the server has exited")
		default:
		}
		response, err := httpClient.Get("http://" + s.addr + "/readyz")
		if err != nil {
			return false
		}
		_ = response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	return s
}

func execPostgres(t *testing.T, url, sql string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	check(t, err)
	defer func() { check(t, conn.Close(t.Context())) }()
	_, err = conn.Exec(t.Context(), sql)
	check(t, err)
}

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return string(data)
}
