package player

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
	// JWTSecret signs the tokens of [Bearer].
	JWTSecret  = "compat-secret-of-at-least-32-bytes"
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

// Bearer returns the headers of a user, of "backend" or of "anonymous". Any other name is sent as
// the token itself.
func Bearer(who string) http.Header {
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
		token, _ = jwt.NewWithClaims(jwt.SigningMethodHS256, expiring).SignedString([]byte(JWTSecret))
	}
	return http.Header{"Authorization": {"Bearer " + token}}
}

var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * testenv.Patience}

// Send makes a request. The response's body is closed when the test ends.
func Send(t *testing.T, method, url string, header http.Header, body string) *http.Response {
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
	buildDir, err = os.MkdirTemp("", "tidewire-player-")
	if err != nil {
		return "", err
	}
	binary := filepath.Join(buildDir, "tidewire")
	if out, err := exec.Command("go", "build", "-o", binary, main).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the binary: %w\n%s", err, out)
	}
	return binary, nil
})

// Main is the TestMain of a package that runs the binary.
func Main(m *testing.M) {
	if testenv.SkipsPackage(testenv.Neighbours) {
		return
	}
	code := testenv.M{M: m}.Run()
	if buildDir != "" {
		_ = os.RemoveAll(buildDir)
	}
	os.Exit(code)
}

// HasGivenBinary reports whether the flag -binary names the binary under test.
func HasGivenBinary() bool { return *binaryFlag != "" }

// Command prepares a command of the binary under test. It is killed when the test ends.
func Command(t *testing.T, dir, database string, args ...string) *exec.Cmd {
	binary := *binaryFlag
	if binary == "" {
		built, err := buildBinary()
		check(t, err)
		binary = built
	}
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Dir = dir
	// The binary reads settings from the environment, so it inherits none.
	cmd.Env = []string{"DATABASE_URL=" + database, "TIDEWIRE_JWT_SECRET=" + JWTSecret, "BACKEND_KEY=" + backendKey}
	return cmd
}

// Server is a running binary with a database of its own.
type Server struct {
	Addr string
	// Exec writes to the database as another application would.
	Exec func(sql string)
	// Backend is what the binary reaches at ${APP_URL}.
	Backend *Backend
	// Stop shuts the binary down as an operator would, and waits until it has exited.
	Stop func()
}

// Start serves tidewire.yaml of a folder, on a new database with its schema.sql. engine is
// "sqlite" or "postgres".
func Start(t *testing.T, folder, engine string) Server {
	dir := t.TempDir()
	var database string
	var execute func(sql string)
	if engine == "postgres" {
		database = testenv.Postgres(t)
		execute = func(sql string) { ExecPostgres(t, database, sql) }
	} else {
		file := filepath.Join(dir, "app.db")
		database = "sqlite:" + file
		execute = func(sql string) { ExecSQLite(t, file, sql) }
	}
	execute(ReadText(t, filepath.Join(folder, "schema.sql")))
	// Some tables cannot be declared in the same words for both databases.
	if own, err := os.ReadFile(filepath.Join(folder, "schema."+engine+".sql")); err == nil {
		execute(string(own))
	}
	s := Serve(t, dir, database, ReadText(t, filepath.Join(folder, "tidewire.yaml")))
	s.Exec = execute
	return s
}

// Serve runs the binary in a directory, with a configuration that has no addr.
func Serve(t *testing.T, dir, database, config string) Server {
	s := Server{Addr: "127.0.0.1:" + testenv.FreePort(t), Backend: startBackend(t)}
	config = "addr: " + s.Addr + "\n" + config
	check(t, os.WriteFile(filepath.Join(dir, "tidewire.yaml"), []byte(config), 0o600))
	cmd := Command(t, dir, database, "serve", "-c", "tidewire.yaml")
	cmd.Env = append(cmd.Env, "APP_URL="+s.Backend.url, "APP_SECRET="+appSecret)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // Most tests kill the process, which is an error.
	}()
	t.Cleanup(func() { <-exited })
	s.Stop = func() {
		check(t, cmd.Process.Signal(os.Interrupt))
		<-exited
	}

	testenv.Eventually(t, "the server is ready", func() bool {
		select {
		case <-exited:
			t.Fatal("the server has exited")
		default:
		}
		response, err := httpClient.Get("http://" + s.Addr + "/readyz")
		if err != nil {
			return false
		}
		_ = response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	return s
}

// ExecSQLite runs statements in SQLite's shell, which does not enforce foreign keys.
func ExecSQLite(t *testing.T, file, sql string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sqlite3", "-bail", "-cmd", ".timeout 60000", file, sql).CombinedOutput()
	if err != nil {
		t.Fatalf("sqlite3: %v\n%s", err, out)
	}
}

// ExecPostgres runs statements on a connection of their own.
func ExecPostgres(t *testing.T, url, sql string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	check(t, err)
	defer func() { check(t, conn.Close(t.Context())) }()
	_, err = conn.Exec(t.Context(), sql)
	check(t, err)
}

// ReadText returns the content of a file.
func ReadText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return string(data)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
