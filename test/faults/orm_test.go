package faults

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// ormProject is an application whose ORM migrates the database beside a running server.
type ormProject struct {
	*testing.T
	dir string
	url string // as the server's configuration has it
	db  *sql.DB
}

func onORMDatabases(t *testing.T, test func(p ormProject)) {
	for _, driver := range []string{"sqlite3", "pgx"} {
		t.Run(driver, func(t *testing.T) {
			p := ormProject{T: t, dir: t.TempDir()}
			dsn := filepath.Join(p.dir, "app.db")
			if p.url = "sqlite:" + dsn; driver == "pgx" {
				dsn = testenv.NewServer(t).URL
				p.url = dsn
			}
			var err error
			if p.db, err = sql.Open(driver, dsn); err != nil {
				t.Fatal(err)
			}
			p.db.SetMaxIdleConns(0)
			t.Cleanup(func() { _ = p.db.Close() })
			test(p)
		})
	}
}

func (p ormProject) file(name, text string) {
	p.Helper()
	if err := os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600); err != nil {
		p.Fatal(err)
	}
}

func (p ormProject) run(name string, args ...string) string {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = p.dir, append(os.Environ(), "DATABASE_URL="+p.url)
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// serve starts a server and a client. shows waits until the query "all" contains a text.
func (p ormProject) serve(config string) (c *client.Client, shows func(text string)) {
	s := newServer(p.T, "database: "+p.url+"\n"+config)
	s.start()
	p.Cleanup(func() { s.signal(syscall.SIGKILL) })
	c, err := client.New(client.Options{URL: "ws://" + s.addr, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		p.Fatal(err)
	}
	q, err := c.Query("all", nil, client.QueryOptions{})
	if err != nil {
		p.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(p.Context()) })
	p.Cleanup(running.Wait)
	testenv.Eventually(p.T, "a live query", q.Live)
	return c, func(text string) {
		p.Helper()
		testenv.Eventually(p.T, "a row with "+text, func() bool {
			return strings.Contains(fmt.Sprintf("%s", q.Rows()), text)
		})
	}
}

const djangoSettings = `import os, urllib.parse
url = urllib.parse.urlparse(os.environ["DATABASE_URL"])
SECRET_KEY = "test"
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": url.path}}
if url.scheme != "sqlite":
    DATABASES["default"] = {"ENGINE": "django.db.backends.postgresql", "NAME": url.path[1:],
        "HOST": url.hostname, "PORT": url.port, "USER": url.username, "PASSWORD": url.password}
`

// Needs Debian's python3-django and python3-psycopg2.
func TestORMDjangoMigrate(t *testing.T) {
	testenv.Rare(t)
	onORMDatabases(t, func(p ormProject) {
		p.file("settings.py", djangoSettings)
		django := func(args ...string) {
			p.Helper()
			args = append([]string{"-m", "django"}, args...)
			p.run("/usr/bin/python3", append(args, "--settings=settings")...)
		}
		django("migrate", "auth", "0001")
		_, shows := p.serve("queries: [{name: all, from: auth_user, guard: public}]\n")
		django("migrate")
		django("createsuperuser", "--noinput", "--username=admin", "--email=admin@example.com")
		shows("admin@example.com")
	})
}

const drizzleConfig = `const url = process.env.DATABASE_URL
export default url.startsWith('sqlite:')
  ? { schema: './schema.ts', dialect: 'sqlite', dbCredentials: { url: 'file:app.db' },
      tablesFilter: ['!_tidewire_*'] }
  : { schema: './schema.ts', dialect: 'postgresql', dbCredentials: { url } }
`

const drizzleSchema = `import { %[1]sTable, integer, text } from 'drizzle-orm/%[1]s-core'
export const notes = %[1]sTable('notes', { id: integer().primaryKey(), %[2]s })
`

func TestORMDrizzlePush(t *testing.T) {
	testenv.Rare(t)
	onORMDatabases(t, func(p ormProject) {
		dialect := "pg"
		if strings.HasPrefix(p.url, "sqlite:") {
			dialect = "sqlite"
		}
		if err := os.CopyFS(p.dir, os.DirFS("testdata/drizzle")); err != nil {
			p.Fatal(err)
		}
		p.file("drizzle.config.ts", drizzleConfig)
		p.run("npm", "ci", "--ignore-scripts", "--no-audit", "--prefer-offline")
		push := func(columns, want string) {
			p.Helper()
			p.file("schema.ts", fmt.Sprintf(drizzleSchema, dialect, columns))
			// drizzle-kit can exit with 0 after an error or an unanswered prompt.
			if out := p.run("node_modules/.bin/drizzle-kit", "push"); !strings.Contains(out, want) {
				p.Fatalf("want %q:\n%s", want, out)
			}
		}
		push("title: text()", "Changes applied")
		c, shows := p.serve(`entities: [{name: note, from: notes, writable: [title]}]
queries: [{name: all, entity: note, guard: public}]
mutations: [{name: add, entity: note, insert: {id: $id, title: $title}, guard: public}]
`)
		add := func(id int, title string) {
			p.Helper()
			ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
			defer cancel()
			input := map[string]any{"id": id, "title": title}
			if _, err := c.Mutate(ctx, "add", input, client.MutateOptions{Key: title}); err != nil {
				p.Fatal(err)
			}
			shows(title)
		}
		add(1, "first")
		push("title: text()", "No changes detected")
		push("title: text(), lane: text().default('todo')", "Changes applied")
		add(2, "second")
		shows(`"lane":"todo"`)
		push("title: text().notNull(), lane: text().default('done')", "Changes applied") // a rebuild
		add(1, "first")                                                                  // a duplicate row, had the idempotency key been lost
		if _, err := p.db.Exec(`INSERT INTO notes (id, title) VALUES (3, 'third')`); err != nil {
			p.Fatal(err)
		}
		shows(`"lane":"done"`)
	})
}
