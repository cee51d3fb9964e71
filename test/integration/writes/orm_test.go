package writes_test

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestTimesThatPrismaAndDrizzleWriteExpire(t *testing.T) {
	t.Parallel()
	node := testenv.Program(t, "node")
	if _, err := os.Stat("testdata/orms/node_modules"); err != nil {
		testenv.Missing(t, "Prisma (make orm-deps)")
	}
	run := func(args ...string) {
		cmd := exec.CommandContext(t.Context(), node, args...)
		cmd.Dir = "testdata/orms"
		// This client needs no native engines. Any existing file keeps Prisma from fetching them.
		cmd.Env = append(os.Environ(), "TZ=America/New_York", "CHECKPOINT_DISABLE=1",
			"PRISMA_SCHEMA_ENGINE_BINARY="+node, "PRISMA_QUERY_ENGINE_LIBRARY="+node)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}
	db := app.NewDatabase(t, app.SQLite)
	db.Exec(`CREATE TABLE PrismaLink (id TEXT NOT NULL PRIMARY KEY, at DATETIME NOT NULL);
		CREATE TABLE DrizzleLink (id text PRIMARY KEY NOT NULL, at integer NOT NULL)`)
	adapter := db.Open(app.OpenOptions{})
	s := app.Start(t, tidewire.Options{Database: adapter, Authenticate: anybody})
	c := app.Connect(t, client.Options{URL: s.URL})
	var expectations []func()
	for _, table := range []string{"PrismaLink", "DrizzleLink"} {
		for when, rule := range map[string]string{"future": "at > $now", "past": "at <= $now"} {
			name := when + table
			check(s.Query(tidewire.Query{Guard: tidewire.Public, Definition: query.Definition{Name: name, From: table, Visible: rule, Columns: []string{}}}))
			open := must(c.Query(name, nil, client.QueryOptions{}))
			testenv.Eventually(t, "the empty result of "+name, open.Live)
			want := []string{when + " default", when + " ms"}
			expectations = append(expectations, func() {
				testenv.Eventually(t, "the two rows of "+name, func() bool { return slices.Equal(idsOf(open.Rows()), want) })
				if got := selected(t, adapter, table, rule); !slices.Equal(got, want) {
					t.Errorf("a new read of %s = %q, want %q", name, got, want)
				}
			})
		}
	}
	run("node_modules/prisma/build/index.js", "generate", "--no-hints")
	run("write.js", db.Source)
	for _, expect := range expectations {
		expect()
	}
}

func anybody(*http.Request) (*tidewire.Grant, error) { return &tidewire.Grant{}, nil }

func idsOf(rows []json.RawMessage) (ids []string) {
	for _, raw := range rows {
		var r struct{ ID string }
		check(json.Unmarshal(raw, &r))
		ids = append(ids, r.ID)
	}
	return ids
}
