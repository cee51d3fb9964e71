//go:build unix

package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// embeddedProgram runs the manual's write to SQLite and its embedded server. It prints the statuses
// that a member of an organization and a stranger get for a room's events.
const embeddedProgram = `package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// orgs takes a token for the name of its user's organization.
type orgs struct{}

func (orgs) Verify(_ context.Context, token string) (auth.Identity, error) {
	return auth.Identity{Subject: "ann", Claims: map[string]any{"org": token}}, nil
}

var jwt, keys auth.Verifier = orgs{}, nil
var ctx, cancel = context.WithTimeout(context.Background(), time.Minute)

func visit(server *http.Server) {
	defer cancel()
	site := httptest.NewServer(server.Handler)
	for _, org := range []string{"acme", "other"} {
		request, _ := http.NewRequestWithContext(ctx, "GET", site.URL+"/v1/channels/org.acme.room.1/events", nil)
		request.Header.Set("Authorization", "Bearer "+org)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			panic(err)
		}
		response.Body.Close()
		fmt.Println(response.StatusCode)
	}
}

func main() {
	WRITE
	fmt.Println(err)
	SERVER
}
`

// firstGoBlock returns the first block of Go on a page of the manual, with one text replaced.
func firstGoBlock(t *testing.T, page, old, replacement string) string {
	t.Helper()
	_, printed, _ := strings.Cut(fileText("../../docs/"+page), "```go\n")
	printed, _, _ = strings.Cut(printed, "\n```")
	if !strings.Contains(printed, old) {
		t.Fatalf("the block of %s lacks %s:\n%s", page, old, printed)
	}
	return strings.ReplaceAll(printed, old, replacement)
}

func TestEmbeddedServerOfTheDocumentationGuardsAndWrites(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	path, _ := sqliteFile(t, "CREATE TABLE posts (id INTEGER PRIMARY KEY, org INTEGER, title TEXT)")
	blocks := strings.NewReplacer(
		"WRITE", firstGoBlock(t, "operations/sqlite.md", `"app.db"`, strconv.Quote(path)),
		// The printed address is not on loopback, so the handler gets another listener.
		"SERVER", firstGoBlock(t, "guides/go.md", "server.ListenAndServe()", "visit(server)"),
	)
	run := exec.CommandContext(t.Context(), testenv.Program(t, "go"), "run", file(t, "main.go", blocks.Replace(embeddedProgram)))
	var stderr strings.Builder
	run.Stderr = &stderr
	out, err := run.Output()
	if want := "<nil>\n200\n403\n"; err != nil || string(out) != want {
		t.Errorf("the blocks printed %q, %v, want %q\n%s", out, err, want, &stderr)
	}
	rows, err := exec.Command(testenv.Program(t, "sqlite3"), path, "SELECT org, title FROM posts").Output()
	if err != nil || string(rows) != "7|hello\n" {
		t.Errorf("the table has %q, %v", rows, err)
	}
}

// buildGuideProgram builds the complete program of guides/go.md, with some texts replaced.
func buildGuideProgram(t *testing.T, replacer *strings.Replacer) string {
	t.Helper()
	_, printed, _ := strings.Cut(fileText("../../docs/guides/go.md"), "```go\npackage main")
	printed, _, _ = strings.Cut(printed, "```")
	source := file(t, "main.go", "package main"+replacer.Replace(printed))
	program := filepath.Join(t.TempDir(), "board")
	build := exec.Command(testenv.Program(t, "go"), "build", "-o", program, source)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

func TestLiveQueryOfTheGoGuideFollowsTheDatabase(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec(`CREATE TABLE cards (id INTEGER PRIMARY KEY, org TEXT, board_id INTEGER, title TEXT,
		position INTEGER)`)
	db.Exec("INSERT INTO cards VALUES (1, 'acme', 1, 'Plan', 2), (2, 'other', 1, 'Secret', 1)")
	reserved, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := reserved.Addr().String()
	program := buildGuideProgram(t, strings.NewReplacer("app.db", db.Source, "localhost:8080", addr))
	_ = reserved.Close()
	server := exec.CommandContext(t.Context(), program)
	server.Env = append(os.Environ(), "JWT_SECRET="+jwtSecret)
	server.Stderr = t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })

	ann := token(t, "ann", map[string]any{"org": "acme"})
	c := app.Connect(t, client.Options{
		URL:   "ws://" + addr,
		Token: func(context.Context) (string, error) { return ann, nil },
	})
	board, err := c.Query("board", map[string]any{"board": 1}, client.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	shows := func(title string) bool {
		return strings.Contains(fmt.Sprintf("%s", board.Rows()), title)
	}
	testenv.Eventually(t, "the board has the first card", func() bool { return shows("Plan") })
	db.Exec("INSERT INTO cards VALUES (3, 'acme', 1, 'Ship', 1)")
	testenv.Eventually(t, "the board has the new card", func() bool { return shows("Ship") })
	if shows("Secret") {
		t.Errorf("the board has a card of another organization: %s", board.Rows())
	}
}
