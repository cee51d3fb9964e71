package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/cli/typegen"
	"github.com/tidewire/tidewire/internal/doctor"
	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/testenv"
)

// largeSchemaOf creates a database with testdata/large.sql, and returns the flags for its roles.
func largeSchemaOf(t *testing.T, tables int) (database string, roleFlags []string) {
	t.Helper()
	testenv.Slow(t)
	database = testenv.Postgres(t)
	return database, createLargeSchema(t, database, tables)
}

func createLargeSchema(t *testing.T, database string, tables int) (roleFlags []string) {
	t.Helper()
	name := orPanic(url.Parse(database)).Path[1:]
	names := strings.NewReplacer("TABLE_COUNT", strconv.Itoa(tables), "signed_in_role", "user_"+name, "anonymous_role", "guest_"+name)
	orPanic(psql(database, names.Replace(fileText("testdata/large.sql"))))
	return []string{"--role", "user_" + name, "--anonymous-role", "guest_" + name}
}

// commandCost is what one command has taken.
type commandCost struct {
	statements, roundTrips int64
	time                   time.Duration
}

// costsOfCommands runs init, and then doctor and types on the file that it wrote.
func costsOfCommands(t *testing.T, tables int, initFlags ...string) map[string]commandCost {
	t.Helper()
	testenv.Slow(t)
	// On a shared server, a role that another test creates would have the policies planned again.
	database := testenv.NewServer(t).URL
	roleFlags := createLargeSchema(t, database, tables)
	m := testenv.NewMeter(t, database)
	config := filepath.Join(t.TempDir(), "tidewire.yaml")
	costs := map[string]commandCost{}
	measure := func(command string, flags ...string) string {
		began := time.Now()
		out := mustRun(t, append([]string{command, "-c", config}, flags...)...)
		costs[command] = commandCost{m.Statements.Swap(0), m.RoundTrips.Swap(0), time.Since(began)}
		return out
	}
	evaluated := (tables - 3) / 5
	wantInText(t, measure("init", append(append(roleFlags, "--database", m.URL), initFlags...)...),
		fmt.Sprintf("Tables: %d translated, %d evaluated by the database, 0 closed", tables-evaluated, evaluated))
	wantInText(t, measure("doctor", "--verbose"), "ok    database: postgresql", `entity "part4Item": PostgreSQL evaluates its policies`)
	wantInText(t, measure("types"), "export const part4Items = /* @__PURE__ */ defineQuery")
	return costs
}

// Each group of 64 tables takes a few statements of its own, so both sizes are below that.
func TestStatementsDoNotGrowWithTables(t *testing.T) {
	t.Parallel()
	small, large := costsOfCommands(t, 8, "--queries", "per-table"), costsOfCommands(t, 23, "--queries", "per-table")
	for command, cost := range large {
		if cost.statements != small[command].statements {
			t.Errorf("%s runs %d statements for 23 tables, and %d for 8", command, cost.statements, small[command].statements)
		}
	}
}

func TestFailuresWithinAGroupAreReported(t *testing.T) {
	t.Parallel()
	database, roleFlags := largeSchemaOf(t, 13)
	orPanic(psql(database, `ALTER TABLE part3_items ADD COLUMN spot point;
		CREATE FUNCTION broken() RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN missing(); END';
		CREATE POLICY broken ON part6_items USING (broken());
		CREATE POLICY recursive ON part8_items TO `+roleFlags[1]+` USING (EXISTS (SELECT FROM part8_items))`))
	path, out := initProject(t, append(roleFlags, "--database", database, "--queries", "per-table")...)
	wantInText(t, out, `closed   part6_items: policy "broken" fails`, "closed   part8_items: reading public.part8_items fails",
		"Tables: 9 translated, 2 evaluated by the database, 2 closed")
	invalid := "queries:\n  - {name: bySpot, entity: part3Item, guard: *guard, where: spot = $spot}\n"
	if err := os.WriteFile(path, []byte(strings.Replace(fileText(path), "queries:\n", invalid, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	out, _, _ = tw(t, nil, "doctor", "-c", path)
	if wantInText(t, out, `queries[0] "bySpot"`, "operator does not exist"); strings.Count(out, "FAIL") != 1 {
		t.Errorf("doctor reports more than the invalid query:\n%s", out)
	}
}

func TestCommandsOnALargeSchema(t *testing.T) {
	testenv.Rare(t)
	for _, queries := range []string{"auto", "per-key"} {
		for command, cost := range costsOfCommands(t, 150, "--queries", queries) {
			t.Logf("--queries %s: %s: %d statements, %d round trips, %v", queries, command, cost.statements, cost.roundTrips, cost.time)
			if cost.statements >= 200 {
				t.Errorf("--queries %s: %s runs %d statements, want fewer than 200", queries, command, cost.statements)
			}
			if cost.time > 5*time.Second {
				testenv.TooSlow(t, "--queries %s: %s took %v", queries, command, cost.time)
			}
		}
	}
}

// The limit ends the context while a command waits for a lock, so the database is known to answer.
func TestTimeLimitIsNoOutage(t *testing.T) {
	t.Parallel()
	database, roleFlags := largeSchemaOf(t, 4)
	path, _ := initProject(t, append(roleFlags, "--database", database)...)
	cfg, _, err := (&program{getenv: env{}.get}).loader(path).Load()
	if err != nil {
		t.Fatal(err)
	}
	const wanted = "the time limit of 1m0s was reached"
	for name, command := range map[string]func(context.Context) string{
		"doctor": func(ctx context.Context) string {
			var out strings.Builder
			err := doctor.Run(ctx, doctor.Options{
				Config: cfg, Out: &out,
				Probing: checks.Probing{
					Locate: func(err error) error { return err }, RaiseFileLimit: func(_ *slog.Logger, n int) int { return n },
					Given: func(string) bool { return true },
				},
			})
			if err == nil || errors.Is(err, doctor.ErrUnwell) {
				t.Errorf("doctor = %v, want an incomplete check", err)
			}
			return out.String()
		},
		"types": func(ctx context.Context) string {
			_, err := typegen.Generate(ctx, cfg, typegen.Options{}, testenv.Patience)
			if exitCode(err) != exitAway {
				t.Errorf("types = %v, want exit code %d", err, exitAway)
			}
			return fmt.Sprint(err)
		},
	} {
		locker := orPanic(pgconn.Connect(t.Context(), database))
		orPanic(locker.Exec(t.Context(), "BEGIN; LOCK orgs").ReadAll())
		ctx, cancel := context.WithCancelCause(t.Context())
		output := make(chan string)
		go func() { output <- command(ctx) }()
		testenv.Eventually(t, name+" waits for the lock", func() bool {
			return orPanic(psql(database, fmt.Sprintf("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND %d = ANY (pg_blocking_pids(pid))", locker.PID()))) != "0"
		})
		cancel(&server.TimeLimit{Limit: time.Minute})
		if out := <-output; !strings.Contains(out, wanted) || !strings.Contains(out, "--timeout") || strings.Contains(out, "UNREACHABLE") {
			t.Errorf("%s reports:\n%s\nwant only %q", name, out, wanted)
		}
		orPanic(locker.Exec(t.Context(), "ROLLBACK").ReadAll())
		_ = locker.Close(t.Context())
	}
	out, _, _ := tw(t, nil, "doctor", "-c", path, "--timeout", "1ns")
	wantInText(t, out, "the time limit of 1ns was reached")
}

// largeProject writes the configuration of a large schema, which is reached through a proxy with
// some hooks. Its first mutation gets the finding [lastFinding].
func largeProject(t *testing.T, tables int, hooks func() testenv.Hooks) (config string) {
	t.Helper()
	database := testenv.NewServer(t, "max_locks_per_transaction=256").URL
	roleFlags := createLargeSchema(t, database, tables)
	if hooks != nil {
		database = testenv.NewProxy(t, database, testenv.ProxyOptions{Watch: hooks}).URL
	}
	config, _ = initProject(t, append(roleFlags, "--database", database)...)
	mistaken := "mutations:\n  - {name: copy, entity: org, guard: *guard, update: {name: Copy of $name}}\n"
	if err := os.WriteFile(config, []byte(strings.Replace(fileText(config), "mutations:\n", mistaken, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	return config
}

// lastFinding is in the log of a [largeProject] once the server has checked the database.
const lastFinding = "code=MUTATION_RISK subject=copy"

// hasChecked reports whether the debug log of a [largeProject] shows the end of all checks.
func hasChecked(log string) bool {
	ofDatabase := strings.Contains(log, lastFinding) || strings.Contains(log, "code="+checks.CodeIncomplete)
	return ofDatabase && strings.Contains(log, "checked the declared mutations")
}

// Each part of a starting server describes all tables together. So it takes fewer such statements
// than there are tables, although each table has a query and three mutations.
func TestServerDescribesNoTableByItself(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const tables = 23
	var statements atomic.Int64
	config := largeProject(t, tables, func() testenv.Hooks {
		describes := false
		return testenv.Hooks{ToClient: testenv.PostgresMessages(func(kind byte, body []byte) {
			describes = describes || bytes.Contains(body, []byte(`"uniqueIndex"`))
			if kind == testenv.CommandComplete && describes {
				statements.Add(1)
				describes = false
			}
		})}
	})
	statements.Store(0)
	server := start(t, env{"TIDEWIRE_LOG_LEVEL": "debug", "TIDEWIRE_TIMING_DRAIN_WINDOW": "0s"}, "serve", "-c", config, "--addr", "127.0.0.1:0")
	server.wait("listening on")
	testenv.Eventually(t, "the server has made its checks", func() bool { return hasChecked(server.stderr.String()) })
	if n := statements.Load(); n == 0 || n >= tables {
		t.Errorf("%d statements have described tables, want 1 to %d", n, tables-1)
	}
}
