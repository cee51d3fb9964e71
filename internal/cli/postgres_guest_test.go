package cli

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	memosDDL  = `CREATE TABLE memos (id serial PRIMARY KEY, body text);`
	memosYAML = `
entities: [{name: memo, from: memos, writable: [body]}]
queries: [{name: memos, entity: memo, guard: public}]
mutations: [{name: add, entity: memo, insert: {body: $body}, guard: public}]
`
	firstMemo = `{"body":"a","id":1}`
)

func TestPostgresIsUnchangedByInspectionAndAfterUninstall(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL)
	before, yaml := db.dump(), db.config(memosYAML+"postgres: {publication: live, slot: "+db.role+"}")
	path := writeConfig(t, yaml)
	unchanged := func(command string) {
		if out, _, err := tw(t, nil, command, "-c", path); err != nil {
			t.Fatal(command, err, out)
		}
		if d := cmp.Diff(before, db.dump()); d != "" {
			t.Errorf("schema after %s: %s", command, d)
		}
		db.want("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()", "0")
	}
	unchanged("doctor")
	unchanged("types")
	s := serve(t, yaml, nil)
	applyMutation(t, s, "add", "k", `{"body":"a"}`)
	db.want("SELECT schemaname FROM pg_tables WHERE tablename = 'tidewire_mutations'", "tidewire_meta")
	db.sql("CREATE TABLE tidewire_meta.tidewire_secret ()") // Documents create these tables.
	db.sql("CREATE TABLE tidewire_meta.tidewire_generations ()")
	db.sql("CREATE TABLE tidewire_meta.tidewire_deletions ()") // Row guards create this one.
	if _, _, err := tw(t, nil, "uninstall", "-c", path); err == nil || !strings.Contains(err.Error(), "stop it first") {
		t.Errorf("uninstall beside a server = %v", err)
	}
	_ = s.stop()
	testenv.Eventually(t, "the slot's release", func() bool {
		return db.sql("SELECT active FROM pg_replication_slots WHERE database = current_database()") == "f"
	})
	unchanged("uninstall")
}

func TestSQLiteIsUnchangedByInspection(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, "CREATE TABLE memos (id INTEGER PRIMARY KEY, body TEXT)")
	content := func() string {
		main, _ := os.ReadFile(path)
		wal, _ := os.ReadFile(path + "-wal")
		return string(main) + string(wal)
	}
	before := content()
	for _, command := range []string{"doctor", "types"} {
		if out, _, err := tw(t, nil, command, "-c", writeConfig(t, "database: sqlite:"+path+memosYAML)); err != nil || content() != before {
			t.Errorf("%s = %v, changed the file: %v\n%s", command, err, content() != before, out)
		}
	}
}

func TestPostgresDoctorFindsWhatCannotWork(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		setup, yaml, want string
		ok                bool
	}{
		{"UPDATE pg_proc SET proacl = '{postgres=X/postgres}' WHERE proname = 'pg_logical_emit_message'", memosYAML, "PG_PRIVILEGES", false},
		{"ALTER ROLE @ SET default_transaction_read_only = on", memosYAML, "read-only", false},
		{"ALTER ROLE @ CONNECTION LIMIT 11", memosYAML, "PG_CONNECTIONS", true},
		{"CREATE SCHEMA s; CREATE TABLE s.t (id int PRIMARY KEY); ALTER TABLE s.t OWNER TO @", "queries: [{name: q, from: s.t, guard: public}]", "GRANT USAGE", false},
		{"ALTER TABLE memos ADD j json", "queries: [{name: q, from: memos, where: j = $j, guard: public}]", "operator does not exist", false},
		{`CREATE TABLE "T" (n int)`, "queries: [{name: q, sql: SELECT n FROM T, key: [n], guard: public}]", "in double quotes", false},
		{`CREATE TABLE "T" (n int)`, "mutations: [{name: m, sql: [DELETE FROM T], guard: public}]", "in double quotes", false},
		{"CREATE TABLE t (n int)", "mutations: [{name: m, sql: [DELETE FROM t WHERE n = $n], guard: public}]", "permission denied", false},
		{"CREATE TABLE t (n int); CREATE PUBLICATION tidewire FOR ALL TABLES", memosYAML, "DELETE on public.t fail", true},
		{"ALTER TABLE memos DROP CONSTRAINT memos_pkey, ADD UNIQUE (id)", memosYAML, "REPLICA IDENTITY FULL", false},
		{"ALTER TABLE memos DROP CONSTRAINT memos_pkey, ADD UNIQUE (id), REPLICA IDENTITY FULL", memosYAML, `ok    query "memos"`, true},
	} {
		t.Run(c.want, func(t *testing.T) {
			db := newAppDB(t, testenv.Postgres(t), memosDDL)
			db.url += "&schema=public&pool_max_conns=3"
			db.super(strings.ReplaceAll(c.setup, "@", db.role))
			db.doctor(c.yaml, c.ok, c.want)
		})
	}
}

func TestPostgresGeneratedColumnsNeitherLeakNorBlockWrites(t *testing.T) {
	t.Parallel()
	const yaml = `queries:
  - {name: visible, from: docs, visible: owner = $actor.id, guard: public}
  - {name: policy, from: docs, policy: row.owner == actor.id, guard: public}
  - {name: all, from: docs, order: owner, limit: 5, guard: public}`
	for _, c := range [][2]string{{"STORED", "DEFAULT"}, {"STORED", "FULL"}, {"VIRTUAL", "DEFAULT"}, {"VIRTUAL", "FULL"}} {
		t.Run(c[0]+"/"+c[1], func(t *testing.T) {
			db := newAppDB(t, testenv.Postgres(t), "")
			if c[0] == "VIRTUAL" && db.sql("SHOW server_version_num") < "18" {
				t.Skip("virtual columns need PostgreSQL 18")
			}
			db.sql(`CREATE TABLE docs (id int PRIMARY KEY, email text, owner text GENERATED ALWAYS AS (lower(email)) ` + c[0] + `);
				ALTER TABLE docs REPLICA IDENTITY ` + c[1] + `; INSERT INTO docs VALUES (1, 'Ann')`)
			defer db.sql("UPDATE docs SET email = email; DELETE FROM docs")
			if c == [2]string{"VIRTUAL", "FULL"} {
				_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, db.config(yaml)))
				wantConfigError(t, err, "REPLICA IDENTITY DEFAULT")
				return
			}
			s := serve(t, db.config(yaml), nil)
			visible, policy, all := watch(t, s, "visible", "ann", nil), watch(t, s, "policy", "ann", nil), watch(t, s, "all", "ann", nil)
			for _, w := range []*watcher{visible, policy, all} {
				w.wants(`{"email":"Ann","id":1,"owner":"ann"}`)
			}
			db.sql("UPDATE docs SET email = 'Bob'")
			all.wants(`{"email":"Bob","id":1,"owner":"bob"}`)
			for _, w := range []*watcher{visible, policy} {
				w.wants()
				w.mu.Lock()
				if ops, err := json.Marshal(w.ops); err != nil || strings.Contains(string(ops), "Bob") {
					t.Errorf("Ann received %s", ops)
				}
				w.mu.Unlock()
			}
		})
	}
}

func TestPostgresTableThatLosesItsKeyIsUnpublished(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL)
	s := serve(t, db.config(memosYAML), nil)
	db.sql("INSERT INTO memos (body) VALUES ('x')")
	db.sql("ALTER TABLE memos DROP CONSTRAINT memos_pkey; INSERT INTO memos (body) VALUES ('y')")
	testenv.Eventually(t, "the application's writes", func() bool {
		_, err := psql(db.url, "UPDATE memos SET body = 'a'; DELETE FROM memos WHERE id = 2")
		return err == nil
	})
	db.sql("ALTER TABLE memos ADD PRIMARY KEY (id)")
	testenv.Eventually(t, "the query", func() bool {
		_, body := readQuery(t, s, "memos", "{}", "{}")
		return strings.Contains(body, "["+firstMemo+"]")
	})
}

func TestPostgresMigrationsNeedNoRestart(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "CREATE TYPE state AS ENUM ('open'); CREATE TABLE t (id int PRIMARY KEY, state state, secret text, unused text)")
	s := serve(t, db.config(`
entities: [{name: t, from: t, hide: [secret], writable: [state]}]
queries: [{name: q, entity: t, where: $s IS NULL OR state = $s, input: [{name: s, optional: true}], guard: public}]
mutations: [{name: add, entity: t, insert: {id: $id, state: $state}, guard: public}]`), nil)
	w := watch(t, s, "q", "ann", nil)
	w.wants()
	db.sql("ALTER TYPE state ADD VALUE 'done'")
	if code, body := readQuery(t, s, "q", `{"s":"done"}`, "{}"); code != 200 {
		t.Errorf("a new label: %d %s", code, body)
	}
	db.sql("ALTER TABLE t DROP unused; ALTER TABLE t RENAME secret TO renamed")
	applyMutation(t, s, "add", "k", `{"id":1,"state":"done"}`)
	w.wants(`{"id":1,"state":"done"}`)
}

func TestPostgresIdempotencyKeysSurviveTheirMove(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL)
	s := serve(t, db.config(memosYAML), nil)
	repeat := func(keys ...string) {
		t.Helper()
		for _, key := range keys {
			applyMutation(t, s, "add", key, `{"body":"a"}`)
		}
		db.want("SELECT count(*) FROM memos", fmt.Sprint(len(keys)))
	}
	repeat("a")
	// A node of an earlier version creates its table, and must find the keys of this one there.
	db.sql("CREATE TABLE public.tidewire_mutations (LIKE tidewire_meta.tidewire_mutations INCLUDING ALL)")
	repeat("a", "b")
	db.want("SELECT string_agg(key || (answer IS NOT NULL), ',') FROM public.tidewire_mutations", "btrue")
	db.sql(db.doctor(memosYAML, true, "migration tools"))
	repeat("a", "b", "c")
	db.sql("ALTER TABLE tidewire_meta.tidewire_mutations SET SCHEMA public; DROP SCHEMA tidewire_meta")
	repeat("a", "b", "c", "d")
	db.want("SELECT to_regnamespace('tidewire_meta')", "")
	db.sql(db.doctor(memosYAML, true, "migration tools"))
	repeat("a", "b", "c", "d", "e")
	db.want("SELECT to_regclass('public.tidewire_mutations')", "")
}

func TestPostgresKeysInPublicGetNoDefaultPrivileges(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL+"CREATE PUBLICATION tidewire; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC")
	db.super("ALTER DATABASE " + db.sql("SELECT current_database()") + " OWNER TO postgres; REVOKE CREATE ON SCHEMA public FROM PUBLIC")
	_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, db.config(memosYAML)))
	wantConfigError(t, err, "PG_MUTATIONS")
	db.super("GRANT CREATE ON SCHEMA public TO " + db.role)
	applyMutation(t, serve(t, db.config(memosYAML), nil), "add", "k", `{"body":"a"}`)
	db.want("SELECT has_table_privilege('public', 'public.tidewire_mutations', 'SELECT')", "f")
}

func TestPostgresWritesWaitAtTheConnectionLimit(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "")
	s := serve(t, db.config("mutations: [{name: slow, sql: ['SELECT pg_sleep(0.05)'], guard: public}]"), nil)
	applyMutation(t, s, "slow", "first", "{}")
	db.super("ALTER ROLE " + db.role + " CONNECTION LIMIT 1")
	var writers sync.WaitGroup
	for i := range 8 {
		writers.Go(func() { applyMutation(t, s, "slow", fmt.Sprint(i), "{}") })
	}
	writers.Wait()
}

func TestPostgresBehindPgBouncer(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"session", "transaction"} {
		t.Run(mode, func(t *testing.T) {
			db := newAppDB(t, testenv.Postgres(t), memosDDL)
			yaml := memosYAML + "postgres: {replication_url: '" + db.url + "'}"
			db.url = testenv.PgBouncer(t, db.url, mode)
			if _, err := psql(db.url+"&replication=database", ""); err != nil { // before PgBouncer 1.23
				db.doctor(memosYAML, false, "postgres.replication_url")
			}
			db.doctor(yaml, true, "ok    database")
			s := serve(t, db.config(yaml), nil)
			w := watch(t, s, "memos", "ann", nil)
			var writers sync.WaitGroup
			var rows []string
			for i := range 20 {
				writers.Go(func() { applyMutation(t, s, "add", fmt.Sprint(i), `{"body":"a"}`) })
				rows = append(rows, fmt.Sprintf(`{"body":"a","id":%d}`, i+1))
			}
			writers.Wait()
			w.wants(rows...)
			if leaked := db.sql("SELECT string_agg(name, ',') FROM pg_settings WHERE setting <> reset_val AND source = 'session' AND name <> 'application_name'"); leaked != "" {
				t.Errorf("the application's connection has Tidewire's settings: %s", leaked)
			}
		})
	}
}

func TestPostgresNeverCountsTidewireAsAStandby(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	pg := testenv.NewServer(t, "wal_sender_timeout=3s")
	db := newAppDB(t, pg.URL, memosDDL)
	standbys := func(names string) {
		db.super("ALTER SYSTEM SET synchronous_standby_names = '" + names + "'")
		db.super("SELECT pg_reload_conf()")
		testenv.Eventually(t, "the reload", func() bool { return db.sql("SHOW synchronous_standby_names") == names })
	}
	standbys(`ANY 1 (a, "Tidewire")`)
	db.doctor(memosYAML, false, "PG_SYNCHRONOUS")
	_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, db.config(memosYAML)))
	wantConfigError(t, err, "synchronous_standby_names")
	db.want("SELECT count(*) FROM pg_publication", "0")

	standbys("")
	s := serve(t, db.config(memosYAML), nil)
	w := watch(t, s, "memos", "ann", nil)
	w.wants()
	standbys("*")
	db.super("CHECKPOINT") // the checkpointer applies the setting
	committed := make(chan error, 1)
	go func() {
		_, err := psql(db.url, "INSERT INTO memos (body) VALUES ('a')")
		committed <- err
	}()
	testenv.Eventually(t, "the feed's disconnect", func() bool {
		return len(committed) > 0 || db.super("SELECT count(*) FROM pg_stat_replication") == "0"
	})
	if len(committed) > 0 {
		t.Fatal("a commit was acknowledged without a standby")
	}
	pg.Replica("real")
	if err := <-committed; err != nil {
		t.Fatal(err)
	}
	standbys("real")
	w.wants(firstMemo)
}

func TestPostgresFailoverLeavesTheDemotedServer(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	old := testenv.NewServer(t)
	db := newAppDB(t, old.URL, memosDDL)
	next := old.Replica("next")
	u, _ := url.Parse(next.URL)
	db.url = strings.Replace(db.url, "/postgres?", ","+u.Host+"/postgres?", 1)
	s := serve(t, db.config(memosYAML), nil)
	w := watch(t, s, "memos", "ann", nil)
	applyMutation(t, s, "add", "a", `{"body":"a"}`)
	w.wants(firstMemo)
	old.Stop()
	old.Exec("touch", "data/standby.signal")
	old.Start()
	if code, body := tryMutation(t, s, "add", "b", `{"body":"b"}`); code != 503 {
		t.Errorf("without a primary: %d %s", code, body)
	}
	db.as(next.URL, "SELECT pg_promote()")
	promoted := time.Now()
	testenv.Eventually(t, "a write", func() bool { code, _ := tryMutation(t, s, "add", "b", `{"body":"b"}`); return code == 200 })
	w.wants(firstMemo, db.as(next.URL, "SELECT to_json(m) FROM (SELECT body, id FROM memos) m WHERE body = 'b'"))
	if took := time.Since(promoted); took > 10*time.Second {
		testenv.TooSlow(t, "recovery took %v", took)
	}
}

func TestPostgresDoctorsFixesSetUpALeastPrivilegeRole(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL+"ALTER TABLE memos ADD up text GENERATED ALWAYS AS (upper(body)) STORED")
	db.super("REASSIGN OWNED BY " + db.role + " TO postgres; GRANT SELECT ON memos TO " + db.role)
	for _, finding := range []string{"does not exist", "for idempotency keys", "may not INSERT", "memos_id_seq"} {
		db.super(db.doctor(memosYAML, false, finding))
		db.super("UPDATE memos SET body = body")
	}
	db.doctor(memosYAML, true, "ok    database")
	applyMutation(t, serve(t, db.config(memosYAML), nil), "add", "k", `{"body":"a"}`)
}
