//go:build unix

package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const readmeEndpoint = "js/e2e/readme.test.ts runs it"

// notRun are the examples of the documentation that no test here runs, by their page and first
// line, with the reason.
var notRun = map[string]string{
	"docs/internals/live-queries.md: change feed ------------------> old rows": "a diagram",

	"README.md: go run ./cmd/tidewire demo     # needs Go 1.27; open http://localhost:8080": "packaging/module_test.go installs it, js/e2e/demo.test.ts runs it, and make test runs this test",
	"README.md: tidewire init --live":                                readmeEndpoint,
	"README.md: +import { liveEndpoints } from 'tidewire/endpoints'": readmeEndpoint,
	"README.md: +import { keepFresh } from 'tidewire/refetch'":       readmeEndpoint,

	"site/home.md: go run ./cmd/tidewire demo": "the README has the same command",
	"docs/operations/install.md: sudo apt install ./dist/tidewire_0.1.0_linux_amd64.deb      # or: dnf install, with the rpm": "packaging/linux_test.go does the same",
	"docs/operations/install.md: [Service]":                                                                                                 "packaging/linux_test.go does the same",
	"docs/benchmarks.md: go run . -rivals none -only endpoints -seconds 60":                                                                 "a benchmark",
	"docs/benchmarks.md: npm install --prefix DIR --ignore-scripts @rocicorp/zero@1.14.0":                                                   "a benchmark",
	"docs/operations/install.md: docker build --tag tidewire --file packaging/Dockerfile dist/image":                                        "packaging/container_test.go does the same",
	"docs/operations/install.md: kubectl create secret generic tidewire --from-literal=JWT_SECRET=… --from-literal=SHOP_KEY=…":              "packaging/kubernetes_test.go reads the manifests",
	"docs/operations/cluster.md: INSERT INTO orders …;":                                                                                     "storage/postgres/pglog/store_test.go publishes in a transaction",
	`docs/guides/quickstart.md: tidewire dev --database postgres://user:password@localhost/shop    # or: --database app.db`:                 "js/e2e/quickstart.test.ts does the same",
	`docs/guides/quickstart.md: tidewire init --database postgres://user:password@localhost/shop`:                                           "js/e2e/quickstart.test.ts does the same",
	`docs/guides/quickstart.md: -x-guard: &guard "false"`:                                                                                   "js/e2e/quickstart.test.ts does the same",
	`docs/guides/quickstart.md: echo "VITE_TOKEN=$(tidewire token --subject 1 --ttl 24h)" >> .env.local`:                                    "js/e2e/quickstart.test.ts does the same",
	`docs/guides/webhooks.md: {"partition": 12, "epoch": "kq3x7a2m", "events": [`:                                                           "a request, as webhooks_test.go receives them",
	`docs/operations/sqlite.md: drops=$(sqlite3 app.db "SELECT 'DROP TRIGGER ' || name || ';' FROM sqlite_master`:                           "storage/sqlite/guest_test.go runs the same statements",
	"docs/reference/cli.md: <script type=\"module\">":                                                                                       "js/e2e/dev.test.ts runs it",
	"docs/reference/cli.md: AND project_id IN (SELECT id FROM projects WHERE org_id IN (SELECT org_id FROM projects":                        "TestInitGuideAllowsMovesWithinATenant runs it",
	"docs/operations/deploy.md: location /v1/ {":                                                                                            readmeEndpoint,
	"docs/operations/deploy.md: location ~ ^/(metrics|healthz|readyz)$ { return 404; }":                                                     "js/e2e/stack.test.ts runs it",
	"docs/operations/cluster.md: upstream tidewire {":                                                                                       "test/faults/balancers_linux_test.go runs it",
	"docs/operations/cluster.md: global":                                                                                                    "test/faults/balancers_linux_test.go runs it",
	"docs/reference/query-language.md: condition = condition OR condition | condition AND condition | NOT condition | ( condition ) | test": "a grammar",
}

// tutorial has one program in all its blocks. TestTheTutorialIsValid checks it, and
// js/e2e/tutorial.test.ts runs it.
const tutorial = "docs/guides/tutorial.md"

// recipes has one application in all its blocks, which js/e2e/recipes.test.ts runs.
const recipes = "docs/guides/recipes.md"

// moreRecipes continues that application, so its blocks count as those of recipes.
const moreRecipes = "examples/recipes/README.md"

// schemaChanges has the steps of one application, which js/e2e/guide-schema-changes.test.ts takes.
const schemaChanges = "docs/guides/schema-changes.md"

// applicationGuides each change one application, and a test js/e2e/guide-*.test.ts follows it.
var applicationGuides = []string{
	"docs/guides/first-list.md", "docs/guides/live-endpoints.md", "docs/guides/laravel.md",
	"docs/guides/django.md", "docs/guides/rails.md", "docs/guides/go-pages.md",
}

// homePage is the first page of the site.
const homePage = "site/home.md"

// example is a block of code in the documentation.
type example struct{ page, language, text string }

func (e example) String() string { return e.page + ": " + strings.SplitN(e.text, "\n", 2)[0] }

// manual returns the paths of two READMEs, the site's home page and the pages in docs.
func manual(t *testing.T) []string {
	t.Helper()
	pages := []string{"../../README.md", "../../ws/README.md", "../../" + homePage}
	for _, pattern := range []string{"../../docs/*.md", "../../docs/*/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	return pages
}

// examples returns the blocks of the README, the site's home page and the pages in docs.
func examples(t *testing.T) (found []example) {
	t.Helper()
	for _, page := range manual(t) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(page, recipes) {
			text = append(text, fileText("../../"+moreRecipes)...)
		}
		for _, m := range regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)\n *```$").FindAllStringSubmatch(string(text), -1) {
			body := strings.ReplaceAll("\n"+m[3], "\n"+m[1], "\n")[1:] // the indent of a list
			found = append(found, example{strings.TrimPrefix(page, "../../"), m[2], body})
		}
	}
	return found
}

// in returns the examples in some languages.
func in(t *testing.T, languages string) (some []example) {
	t.Helper()
	for _, e := range examples(t) {
		if _, skipped := notRun[e.String()]; !skipped && e.page != tutorial && e.page != recipes && e.page != schemaChanges && !slices.Contains(applicationGuides, e.page) && e.page != mysqlPage && e.language != "" && strings.Contains(languages, e.language) {
			some = append(some, e)
		}
	}
	if len(some) == 0 {
		t.Fatalf("no examples in %s", languages)
	}
	return some
}

// frameworks are the languages of examples/backends, which test/faults runs.
const frameworks = "ruby python php js"

// Every example is run, or has a reason. Those in TypeScript are checked by the tests in js.
func TestEveryExampleOfTheDocumentationIsKnown(t *testing.T) {
	t.Parallel()
	left := map[string]bool{}
	for name := range notRun {
		left[name] = true
	}
	for _, e := range examples(t) {
		_, skipped := notRun[e.String()]
		known := strings.Contains("go yaml sh sql ts tsx vue svelte "+frameworks, e.language) && e.language != ""
		isDiagram := e.language == "mermaid"
		if !skipped && !known && !isDiagram && e.page != schemaChanges && !slices.Contains(applicationGuides, e.page) {
			t.Errorf("no test runs %s", e)
		}
		delete(left, e.String())
	}
	for name := range left {
		t.Errorf("no page has %s", name)
	}
}

// What a page shows of a backend stands in the program that test/faults/backends_test.go runs.
func TestBackendsOfTheDocumentationAreTheExamples(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../examples/backends/*/*")
	if err != nil {
		t.Fatal(err)
	}
	indent := regexp.MustCompile(`(?m)^ +`)
	var programs string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		programs += indent.ReplaceAllString(string(text), "")
	}
	for _, e := range in(t, frameworks) {
		if !strings.Contains(programs, indent.ReplaceAllString(e.text, "")) {
			t.Errorf("no file has %s", e)
		}
	}
}

// documented is a table for the queries of the documentation.
const documented = `CREATE TABLE cards (id INTEGER PRIMARY KEY AUTOINCREMENT, board_id INTEGER, org TEXT, owner TEXT, labels TEXT, title TEXT,
	position INTEGER, archived BOOLEAN, internal_note TEXT, lane TEXT, locked BOOLEAN);
	CREATE TABLE posts (id INTEGER PRIMARY KEY, likes INTEGER, created INTEGER, score INTEGER, title TEXT, author TEXT, published BOOLEAN);
	CREATE VIRTUAL TABLE posts_fts USING fts5(title);
	CREATE TABLE chats (id INTEGER PRIMARY KEY AUTOINCREMENT); CREATE TABLE messages (id INTEGER PRIMARY KEY, chat_id INTEGER REFERENCES chats);
	CREATE TABLE projects (id INTEGER PRIMARY KEY AUTOINCREMENT, owner_id TEXT, name TEXT); CREATE TABLE members (id INTEGER PRIMARY KEY, project_id INTEGER REFERENCES projects, user_id TEXT, last_read INTEGER, role TEXT);
	CREATE TABLE pages (id INTEGER PRIMARY KEY AUTOINCREMENT, project_id INTEGER REFERENCES projects, edited_at DATETIME);
	CREATE TABLE page_updates (id INTEGER PRIMARY KEY, page_id INTEGER REFERENCES pages, data BLOB);
	CREATE TABLE part_updates (id INTEGER PRIMARY KEY, page_id INTEGER REFERENCES pages, part TEXT NOT NULL, data BLOB);
	CREATE INDEX of_page ON page_updates (page_id); CREATE INDEX of_part ON part_updates (page_id, part);
	CREATE TRIGGER page_updates_cascade AFTER DELETE ON pages BEGIN DELETE FROM page_updates WHERE page_id = old.id; END;
	CREATE TRIGGER part_updates_cascade AFTER DELETE ON pages BEGIN DELETE FROM part_updates WHERE page_id = old.id; END;
	CREATE TABLE tasks (id INTEGER PRIMARY KEY, project_id INTEGER REFERENCES projects, parent_id INTEGER REFERENCES tasks, assignee_id TEXT, title TEXT, points INTEGER);
	CREATE TABLE users (id TEXT PRIMARY KEY, name TEXT); CREATE TABLE comments (id INTEGER PRIMARY KEY, task_id INTEGER REFERENCES tasks, author_id TEXT);
	CREATE TABLE labels (id INTEGER PRIMARY KEY, name TEXT, org TEXT); CREATE TABLE task_labels (task_id INTEGER REFERENCES tasks, label_id INTEGER, PRIMARY KEY (task_id, label_id));
	CREATE TABLE issues (id INTEGER PRIMARY KEY, org TEXT, project_id INTEGER, state TEXT, priority INTEGER, assignee_id TEXT, due DATE, title TEXT, created DATETIME);
	CREATE TABLE issue_labels (issue_id INTEGER REFERENCES issues, label_id INTEGER REFERENCES labels, PRIMARY KEY (issue_id, label_id));
	CREATE TABLE todos (id INTEGER PRIMARY KEY AUTOINCREMENT, user_id TEXT, title TEXT, done BOOLEAN);
	CREATE TABLE chat_members (chat INTEGER, user_id TEXT, PRIMARY KEY (chat, user_id));
	CREATE TABLE chat_messages (id TEXT PRIMARY KEY, chat INTEGER, position INTEGER, author TEXT, body TEXT, created_at TEXT);
	CREATE TABLE likes (post INTEGER, member TEXT, PRIMARY KEY (post, member));
	CREATE TABLE activities (id INTEGER PRIMARY KEY, user_id TEXT, subject_type TEXT, subject_id INTEGER);
	CREATE TABLE countries (id INTEGER PRIMARY KEY, name TEXT);
	CREATE TABLE files (id INTEGER PRIMARY KEY, owner TEXT, name TEXT, content_hash TEXT);
	INSERT INTO cards VALUES (1, 7, 'acme', 'ann', 'a,b', 'one', 1, 0, 'x', 'todo', 0)`

// usesMembership matches the examples that may rest on the entities of the permissions guide.
var usesMembership = regexp.MustCompile(`entity: (project|task|page)\b|JOIN tasks`)

// whole makes a configuration of an example that shows a part of one.
func (e example) whole(database string) (yamls []string) {
	for _, line := range strings.Split(e.text, "\n") {
		switch {
		case strings.HasPrefix(line, "guard:"):
			yamls = append(yamls, "channels:\n  - pattern: org.{org}.user.{id}\n    "+line)
		case strings.HasPrefix(line, "policy:"):
			yamls = append(yamls, "database: "+database+"\nqueries:\n  - name: all\n    from: cards\n    guard: public\n    "+line)
		}
	}
	if yamls != nil {
		return yamls
	}
	text := strings.ReplaceAll(e.text, "sqlite:app.db", database)
	if usesMembership.MatchString(text) && !strings.Contains(text, "from: tasks") && !strings.Contains(text, "from: projects") {
		membership := regexp.MustCompile("(?m)^rules:[^`]*").FindString(fileText("../../docs/guides/permissions.md"))
		text = membership + strings.TrimPrefix(text, "entities:\n")
	}
	if strings.Contains(text, "VISIBLE chat") && !strings.Contains(text, "from: chats") {
		text = strings.Replace(text, "entities:\n", "entities:\n  - {name: chat, from: chats, visible: id = $actor.chat, write: 'TRUE'}\n", 1)
	}
	if (strings.Contains(text, "queries:") || strings.Contains(text, "entities:") || strings.Contains(text, "mutations:")) && !strings.Contains(text, "database:") {
		text = "database: " + database + "\n" + text
	}
	return []string{text}
}

// Servers in examples.
const (
	elsewhere = "postgres://app@db/shop"
	cache     = "redis://:password@cache:6379"
	broker    = "nats://user:password@broker:4222"

	localBackend = "http://127.0.0.1:3000/tidewire"
)

// documentedBackend returns the URL of a backend that accepts webhook events and denies every
// question, which is all that doctor needs of one.
func documentedBackend(t *testing.T) string {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Ask []asked }
		_ = json.NewDecoder(r.Body).Decode(&body)
		if len(body.Ask) == 0 {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		_, _ = io.WriteString(w, sprintf(`{"answers":[{"id":%q,"refuse":"NO_SESSION"}]}`, body.Ask[0].ID))
	}))
	t.Cleanup(backend.Close)
	return backend.URL
}

func TestConfigurationsOfTheDocumentationAreRight(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, documented)
	e := env{"JWT_SECRET": jwtSecret, "ON_CALL_KEY": "on-call-key-0123456789", "APP_SECRET": "app-secret-0123456789", "SHOP_KEY": "backend-key-0123456789"}
	e["APP_URL"] = documentedBackend(t)
	withRoles := testenv.NewServer(t).URL // Roles belong to the whole server.
	orPanic(psql(withRoles, `CREATE ROLE authenticated; CREATE TABLE projects (id int PRIMARY KEY);
		CREATE TABLE tasks (id int PRIMARY KEY, title text, done boolean, project_id int);
		CREATE VIEW project_overview AS SELECT id FROM projects;
		CREATE FUNCTION feed_of(project int) RETURNS SETOF tasks LANGUAGE sql AS 'SELECT * FROM tasks WHERE project_id = project';
		ALTER TABLE projects ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON projects USING (id > 0);
		ALTER TABLE tasks ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON tasks USING (project_id IN (SELECT id FROM projects));
		ALTER VIEW project_overview SET (security_invoker); GRANT ALL ON projects, tasks, project_overview TO authenticated`))
	for _, example := range in(t, "yaml") {
		for _, yaml := range example.whole("sqlite:" + path) {
			if strings.Contains(yaml, "row_security: true") {
				yaml = strings.ReplaceAll(yaml, elsewhere, withRoles)
			}
			if strings.Contains(yaml, elsewhere) {
				yaml = strings.ReplaceAll(yaml, elsewhere, testenv.Postgres(t))
			}
			yaml = strings.ReplaceAll(yaml, localBackend, e["APP_URL"])
			if strings.Contains(yaml, cache) {
				yaml = strings.ReplaceAll(yaml, cache, "redis://:password@"+testenv.Redis(t, "--requirepass", "password").Addr)
			}
			if strings.Contains(yaml, broker) {
				server := testenv.JetStream(t, "--user", "user", "--pass", "password")
				yaml = strings.ReplaceAll(yaml, broker, "nats://user:password@"+server.Addr)
			}
			delete(e, "TIDEWIRE_CLUSTER_ADDRESS")
			if strings.Contains(yaml, "cluster:") { // The default depends on the machine. Nothing connects to it.
				e["TIDEWIRE_CLUSTER_ADDRESS"] = "http://node.test:8080"
			}
			wantStrictPass(t, e, example.String(), writeConfig(t, yaml), "doctor")
		}
	}
}

// goNames are the names that the examples in Go take for given.
const goNames = `package examples

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/client/durable"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/ws"
	"github.com/tidewire/tidewire/ws/redisbridge"
)

var (
	ctx       context.Context
	hub       *ws.Hub
	msg       ws.Message
	jwt, keys auth.Verifier
	mux       *http.ServeMux
	node      *tidewire.Node
	members   tidewire.Guard
	pool      *pgxpool.Pool
	backendKey, token string
	_         = fmt.Sprint
	_         = time.Now
	_         tidewire.Options
	_         sqlite.Tx
	_         redisbridge.RedisConfig
)

type RenameCard struct {
	ID    int64
	Title string
}
`

func TestGoOfTheDocumentationCompiles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	code := goNames
	for _, example := range in(t, "go") {
		if strings.HasPrefix(example.text, "package main") {
			continue // TestLiveQueryOfTheGoGuideFollowsTheDatabase runs it.
		}
		code += "\nfunc _() {\n\tvar err error\n" + example.text + "\n\t_ = err\n}\n"
	}
	build := exec.Command(testenv.Program(t, "go"), "build", file(t, "examples.go", code))
	build.Dir = "../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Errorf("%v: %s\n%s", err, out, code)
	}
}

func TestSQLOfTheDocumentationWorks(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pg := testenv.NewServer(t)
	sql := "CREATE TABLE messages (id int PRIMARY KEY); CREATE TABLE rooms (id int PRIMARY KEY); CREATE TABLE posts (title text);\n"
	sql += `CREATE TABLE "_LabelToPost" ("A" int NOT NULL, "B" int NOT NULL);
		CREATE UNIQUE INDEX "_LabelToPost_AB_unique" ON "_LabelToPost" ("A", "B");`
	sql += "CREATE TABLE pages (id bigint PRIMARY KEY);\n"
	sql += "CREATE TABLE customers (id int PRIMARY KEY, name text); CREATE TABLE orders (customer_id int);\n"
	for _, example := range in(t, "sql") {
		sql += example.text + "\n"
	}
	pg.Exec("psql", "-X", "-v", "ON_ERROR_STOP=1", pg.URL, "-c", sql)
}

// shell defines the programs of the documentation. Requests that wait are cut after two seconds,
// which is no failure.
const shell = `
curl() { command curl --fail-with-body --silent --show-error --max-time 2 "$@"; }
tidewire() { ` + asMain + `=1 timeout 2 "$PROGRAM" "$@"; }
check() { case $1 in 0|28|124) ;; *) echo "FAILED with $1: $2" ;; esac; }
`

// The commands run one after the other, as a reader tries them.
func TestCommandsOfTheDocumentationWork(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	path, _ := sqliteFile(t, documented)
	s := serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}}
backend_keys: [{name: b, key: backend-key-0123456789}, {name: on-call, key: on-call-key-0123456789, role: admin}]
channels: [{pattern: '**', guard: public, write: true, presence: true, history: {size: 10}}]
objects: [{pattern: 'job.{id}', guard: public, write: true}]
profiling: true
database: sqlite:`+path+`
entities: [{name: card, from: cards, writable: [title]}]
queries: [{name: board, entity: card, where: board_id = $board, guard: public}]
mutations: [{name: renameCard, entity: card, update: {title: $title}, guard: public}]
`, nil)
	for range 3 { // a history to delete
		callAPI(t, "POST", s.url+"/v1/channels/room.2/messages", "backend-key-0123456789", "", `{"data":1}`)
	}
	script := shell + "ON_CALL_KEY=on-call-key-0123456789\n"
	for _, example := range in(t, "sh") {
		for _, line := range strings.Split(example.text, "\n") {
			if strings.HasSuffix(line, `\`) { // the check would become the command's arguments
				t.Fatalf("%s: write each command on one line", example)
			}
			script += strings.ReplaceAll(line, "http://localhost:8080", s.url) + "\ncheck $? '" + strings.ReplaceAll(line, "'", "") + "'\n"
		}
	}
	if out := runShell(t, script, "TIDEWIRE_URL="+s.url, "TIDEWIRE_KEY=backend-key-0123456789", "TOKEN="+token(t, "ann", nil)); strings.Contains(out, "FAILED") {
		t.Errorf("%s", out)
	}
}

// runShell runs a script with the program of this test, and returns what it prints.
func runShell(t *testing.T, script string, variables ...string) string {
	t.Helper()
	for _, name := range []string{"bash", "curl", "jq", "timeout"} {
		testenv.Program(t, name)
	}
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir = t.TempDir()
	cmd.Env = append(variables, "PATH="+os.Getenv("PATH"), "PROGRAM="+os.Args[0], "GORACE=atexit_sleep_ms=0")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v", err)
	}
	return string(out)
}

// The README's configuration, with a token made as it says, serves only the members of a project.
func TestTheReadmeWorksAsAWhole(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, documented+`; INSERT INTO projects (id) VALUES (7);
		INSERT INTO members (project_id, user_id) VALUES (7, 'ann'); INSERT INTO tasks (id, project_id, title) VALUES (1, 7, 'Ship it')`)
	yaml := "database: sqlite:" + path + "\n"
	for _, e := range in(t, "yaml") {
		if e.page == "README.md" {
			yaml += e.text + "\n"
		}
	}
	e := env{"JWT_SECRET": jwtSecret}
	s := serve(t, yaml, e)
	for user, allowed := range map[string]bool{"ann": true, "eve": false} {
		token, _, err := tw(t, e, "token", "-c", file(t, "tidewire.yaml", yaml), "--subject", user)
		if err != nil {
			t.Fatal(err)
		}
		token = strings.TrimSpace(token)
		if _, _, err := tw(t, nil, "pub", "chat.7", "1", "--url", s.url, "--token", token); (err == nil) != allowed {
			t.Errorf("%s: publishing returned %v", user, err)
		}
		rows, _, err := tw(t, nil, "query", "tasks", "--input", `{"project":7}`, "--once", "--url", s.url, "--token", token)
		if err != nil || strings.Contains(rows, "Ship it") != allowed || !allowed && rows != "" {
			t.Errorf("%s: rows = %q, %v", user, rows, err)
		}
	}
}

func TestTheTutorialIsValid(t *testing.T) {
	t.Parallel()
	blocks := map[string][]string{}
	for _, e := range examples(t) {
		if e.page == tutorial {
			blocks[e.language] = append(blocks[e.language], e.text)
		}
	}
	path, _ := sqliteFile(t, blocks["sql"][0])
	config := writeConfig(t, strings.Replace(joinBlocks(blocks["yaml"]), "app.db", path, 1))
	run := func(args ...string) string {
		out, _, err := tw(t, env{"JWT_SECRET": jwtSecret}, append(args, "-c", config)...)
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return out
	}
	run("check")
	run("doctor", "--strict")
	testenv.Written(t, "testdata/tutorial.gen.ts.txt", []byte(run("types", "--local")), *update)
}

// The home page's component imports the definitions of the configuration beside it.
// js/lint/docs.test.ts checks the component against the file that this test compares.
func TestTheHomePageDeclaresWhatItsComponentImports(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, documented)
	var yaml string
	for _, e := range in(t, "yaml") {
		if e.page == homePage {
			yaml = e.whole("sqlite:" + path)[0]
		}
	}
	out, _, err := tw(t, nil, "types", "-c", writeConfig(t, yaml))
	if err != nil {
		t.Fatalf("types: %v\n%s", err, out)
	}
	testenv.Written(t, "testdata/home.gen.ts.txt", []byte(out), *update)
}

// Commands within a sentence have flags that exist.
func TestCommandsInSentencesExist(t *testing.T) {
	t.Parallel()
	found := map[string]bool{}
	for _, page := range append(manual(t), "../../SECURITY.md", "../../CHANGELOG.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile("`tidewire ([a-z][^`…]*)`").FindAllStringSubmatch(string(text), -1) {
			if found[m[1]] {
				continue
			}
			found[m[1]] = true
			if _, _, err := tw(t, nil, append(strings.Fields(m[1]), "--help")...); err != nil {
				t.Errorf("%s: tidewire %s: %v", page, m[1], err)
			}
		}
	}
	if len(found) < 10 {
		t.Errorf("found %d commands", len(found))
	}
}
