package pglog_test

import (
	"errors"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/stream"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func program(t *testing.T, input, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testenv.PostgresBin(t, name), args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), t.Output()
	out, err := cmd.Output()
	must(t, err)
	return string(out)
}

func psql(t *testing.T, url, script string) string {
	t.Helper()
	return program(t, script, "psql", "-XAt", "-v", "ON_ERROR_STOP=1", url)
}

// dump omits the lines that hold a random key.
func dump(t *testing.T, url string, args ...string) string {
	t.Helper()
	return regexp.MustCompile(`(?m)^\\(un)?restrict .*`).ReplaceAllString(program(t, "", "pg_dump", append(args, url)...), "")
}

// idle returns a store that does not run.
func idle(t *testing.T, o pglog.Options) *pglog.Store {
	t.Helper()
	s, err := pglog.New(o)
	must(t, err)
	t.Cleanup(s.Close)
	return s
}

// put appends to the log "a", and retries until that succeeds.
func put(t *testing.T, s stream.Store, data string) (at stream.Position) {
	t.Helper()
	testenv.Eventually(t, "the append succeeds", func() bool {
		a, err := s.Append(t.Context(), "a", []byte(data), stream.AppendOptions{Key: data})
		at = a.Position
		return err == nil
	})
	return at
}

// watch returns a function that waits until the newest entry delivered from the log "a" has data.
func watch(t *testing.T, s stream.Store) func(data string) {
	var last atomic.Value
	stop, err := s.Watch("a", func(_ string, e stream.Entry) { last.Store(string(e.Data)) })
	must(t, err)
	t.Cleanup(stop)
	return func(data string) {
		t.Helper()
		testenv.Eventually(t, data+" is delivered", func() bool { return last.Load() == data })
	}
}

func wantGap(t *testing.T, s stream.Store, from stream.Position) {
	t.Helper()
	if p, err := s.Read(t.Context(), "a", from, 9); !errors.Is(err, stream.ErrGap) {
		t.Errorf("reading from %+v = %+v, %v; want a gap", from, p, err)
	}
	p, err := s.Read(t.Context(), "a", stream.Position{}, 9)
	if err != nil || len(p.Entries) != 2 || string(p.Entries[0].Data) != "kept" {
		t.Errorf("restored log = %+v, %v", p, err)
	}
}

func TestRestoreFromADumpChangesEpochs(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		o := pglog.Options{URL: testenv.Postgres(t), Durable: durable}
		s := open(t, o)
		await := watch(t, open(t, o))
		put(t, s, "kept")
		backup := dump(t, o.URL, "--no-comments")
		lost := put(t, s, "lost")
		await("lost")
		for _, data := range []string{"first restore", "second restore"} {
			psql(t, o.URL, "BEGIN; SET client_min_messages = warning; "+dropSchema+backup+"COMMIT")
			next := put(t, s, data)
			await(data)
			wantGap(t, s, lost)
			lost = next
		}

		o.URL = testenv.Postgres(t) // no node runs on this one
		psql(t, o.URL, backup)
		s = open(t, o)
		put(t, s, "new")
		wantGap(t, s, lost)
		if got := sql(t, o.URL, "SELECT obj_description('tidewire'::regnamespace)"); !strings.HasPrefix(got, "Tidewire logs") {
			t.Errorf("comment = %q", got)
		}
	}
}

func TestUnfinishedRestoreIsLeftAlone(t *testing.T) {
	t.Parallel()
	from, to := testenv.Postgres(t), testenv.Postgres(t)
	put(t, open(t, pglog.Options{URL: from}), "kept")
	s := idle(t, pglog.Options{URL: to})
	for _, section := range []string{"pre-data", "data", "post-data"} {
		psql(t, to, dump(t, from, "--section", section))
		if err := s.Check(t.Context()); (err == nil) != (section == "post-data") || errors.Is(err, pglog.ErrConfig) {
			t.Errorf("after %s: %v", section, err)
		}
	}
}

func TestRunningStoreNoticesARestoredSnapshot(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := testenv.NewServer(t)
	s := open(t, pglog.Options{URL: server.URL, Durable: true})
	await := watch(t, s)
	put(t, s, "kept")
	server.Exec("pg_basebackup", "-d", server.URL, "-D", "backup", "-c", "fast", "-N")
	lost := put(t, s, "lost")
	server.Kill()
	server.Exec("sh", "-c", "rm -r data && mv backup data")
	server.Start()
	await("kept")
	put(t, s, "new")
	await("new")
	wantGap(t, s, lost)
}

func TestStoreLeavesADemotedServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, how := range []string{"restarted as a standby", "made read-only"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			host := func(s *testenv.Server) string {
				u, err := url.Parse(s.URL)
				must(t, err)
				return u.Host
			}
			old, next := testenv.NewServer(t), testenv.NewServer(t)
			endpoint := testenv.NewProxy(t, host(old), testenv.ProxyOptions{})
			o := pglog.Options{URL: strings.Replace(old.URL, host(old), endpoint.Addr, 1), Durable: true}
			s := open(t, o)
			await := watch(t, open(t, o))
			put(t, s, "kept")
			next.Kill()
			next.Exec("rm", "-r", "data")
			next.Exec("pg_basebackup", "-d", old.URL, "-D", "data", "-R", "-c", "fast", "-N")
			next.Start()
			psql(t, next.URL, "SELECT pg_promote()")
			lost := put(t, s, "lost")
			if how == "made read-only" {
				psql(t, old.URL, "ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()")
			} else {
				old.Stop()
				old.Exec("touch", "data/standby.signal")
				old.Start()
			}
			testenv.Eventually(t, "the old server rejects writes", func() bool {
				_, err := s.Append(t.Context(), "b", nil, stream.AppendOptions{})
				return err != nil && regexp.MustCompile("read.only|recovery").MatchString(err.Error())
			})
			if found, err := s.Examine(t.Context()); err != nil || len(found) != 1 {
				t.Errorf("Examine = %+v, %v", found, err)
			}
			endpoint.Redirect(host(next))
			began := time.Now()
			put(t, s, "new")
			await("new")
			took := time.Since(began)
			t.Log("recovered in", took)
			if took > 10*time.Second {
				testenv.TooSlow(t, "recovery took %s", took)
			}
			wantGap(t, s, lost)
		})
	}
}

// wantWorking checks that Examine approves without changing anything, and that the store works.
func wantWorking(t *testing.T, admin string, o pglog.Options) {
	t.Helper()
	examine := func() {
		before := dump(t, admin, "--schema-only")
		if found, err := idle(t, o).Examine(t.Context()); err != nil || len(found) > 0 {
			t.Fatalf("Examine = %+v, %v", found, err)
		}
		if dump(t, admin, "--schema-only") != before {
			t.Error("Examine changed the schema")
		}
	}
	examine()
	s := open(t, o)
	await := watch(t, open(t, o))
	for _, data := range []string{"1", "2", "3"} {
		put(t, s, data)
		await(data)
		must(t, s.CleanOnce(t.Context()))
	}
	must(t, s.Trim(t.Context(), "a", stream.Retention{Count: 1}))
	must(t, s.Reset(t.Context(), "a"))
	examine()
}

func TestSessionPoolerWorksWithTheURLOfAnORM(t *testing.T) {
	t.Parallel()
	db := testenv.Postgres(t)
	wantWorking(t, db, pglog.Options{URL: testenv.PgBouncer(t, db, "session") + "&schema=public&connection_limit=5&pgbouncer=true"})
}

func TestTransactionPoolerIsRejectedUntouched(t *testing.T) {
	t.Parallel()
	pooled := testenv.PgBouncer(t, testenv.Postgres(t), "transaction")
	const state = `SELECT name, setting FROM pg_settings; TABLE pg_prepared_statements; SELECT pg_listening_channels();
		SELECT to_regnamespace('tidewire')`
	before := psql(t, pooled, state)
	s := idle(t, pglog.Options{URL: pooled})
	if found, err := s.Examine(t.Context()); err != nil || len(found) != 1 || !strings.Contains(found[0].What, "transaction mode") {
		t.Errorf("Examine = %+v, %v", found, err)
	}
	if err := s.Check(t.Context()); !errors.Is(err, pglog.ErrConfig) || !strings.Contains(err.Error(), "transaction mode") {
		t.Errorf("Check = %v", err)
	}
	if psql(t, pooled, state) != before {
		t.Error("the pooled session changed")
	}
}

func TestStoreWorksUnderAPublicationOfAllTables(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		db := testenv.Postgres(t)
		psql(t, db, "CREATE PUBLICATION everything FOR ALL TABLES")
		wantWorking(t, db, pglog.Options{URL: db, Durable: durable})
		// A published table without a replica identity rejects DELETE.
		psql(t, db, `SELECT format('DELETE FROM tidewire.%I WHERE false', tablename) FROM pg_tables WHERE schemaname = 'tidewire' \gexec`)
	}
}

func TestRoleNeedsOnlyAnEmptySchema(t *testing.T) {
	t.Parallel()
	db := testenv.Postgres(t)
	role := sql(t, db, "SELECT current_database()")
	psql(t, db, strings.ReplaceAll(`CREATE ROLE app LOGIN; CREATE SCHEMA owned AUTHORIZATION app;
		CREATE SCHEMA granted; GRANT USAGE, CREATE ON SCHEMA granted TO app; CREATE SCHEMA forbidden;
		CREATE SCHEMA taken AUTHORIZATION app; CREATE TABLE taken.orders ()`, "app", role))
	limited := db + "&user=" + role
	for _, schema := range []string{"owned", "granted"} {
		wantWorking(t, db, pglog.Options{URL: limited, Schema: schema})
	}
	// The first two now hold unlogged tables.
	for _, schema := range []string{"owned", "granted", "forbidden", "taken", "missing"} {
		s := idle(t, pglog.Options{URL: limited, Schema: schema, Durable: true})
		if found, err := s.Examine(t.Context()); err != nil || len(found) != 1 || s.Check(t.Context()) == nil {
			t.Errorf("%s was not rejected: %+v, %v", schema, found, err)
		}
	}
}
