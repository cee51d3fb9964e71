package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// The pooler of a hosted database may open an ordinary session where replication was asked for.
func TestPostgresPoolerThatIgnoresReplicationIsNamed(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL)
	db.url = testenv.PgBouncer(t, db.url, "session", "ignore_startup_parameters = replication")
	if _, err := psql(db.url+"&replication=database", "IDENTIFY_SYSTEM"); err == nil {
		t.Skip("this PgBouncer passes replication on, as 1.23 and later do")
	}
	if fix := db.doctor(memosYAML, false, "PG_POOLER"); !strings.Contains(fix, "postgres.replication_url") {
		t.Errorf("the fix is %q, want it to name the key", fix)
	}
	_, _, err := tw(t, nil, "serve", "--addr", "127.0.0.1:0", "-c", writeConfig(t, db.config(memosYAML)))
	if err == nil || !strings.Contains(err.Error(), "PG_POOLER") {
		t.Errorf("serve = %v, want PG_POOLER", err)
	}
	start(t, nil, "dev", "--no-open", "--port", "0", "--database", db.url).wait("Polling twice")
}

// After the password has changed and all connections have ended, a reload brings back the writes,
// the change feed and the cluster engine.
func TestPostgresPasswordIsReloaded(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.NewServer(t).URL, memosDDL)
	setPassword := func(password string) { db.super("ALTER ROLE " + db.role + " PASSWORD '" + password + "'") }
	setPassword("first")
	access := "host all " + db.role + " 127.0.0.1/32 scram-sha-256\nhost all all 127.0.0.1/32 trust\n"
	orPanic(0, os.WriteFile(db.as(db.admin, "SHOW hba_file"), []byte(access), 0o600))
	db.super("SELECT pg_reload_conf()")
	url := strings.Replace(db.url, "@", ":first@", 1)
	withAdmin := strings.Replace(openConfig, "name: b,", "name: b, role: admin,", 1)
	s := serveYAML(t, withAdmin+"addr: 127.0.0.1:0\ncluster: {engine: database}\ndatabase: "+url+memosYAML)
	const key = "backend-key-0123456789"
	memos := watch(t, s.running, "memos", "ann", nil)
	applyMutation(t, s.running, "add", "before", `{"body":"a"}`)
	memos.wants(firstMemo)

	setPassword("second/")
	db.super("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '" + db.role + "'")
	testenv.Eventually(t, "a finding about the password", func() bool {
		_, body := callAPI(t, "GET", s.url+"/v1/findings", key, "", "")
		return strings.Contains(body, "rejects its password")
	})
	s.edit(":first@", ":second%2F@")
	s.want(key, "POST /v1/config/reload", http.StatusOK, `"applied":["database"]`, "!pending")
	testenv.Eventually(t, "a write", func() bool {
		status, _ := tryMutation(t, s.running, "add", "after", `{"body":"b"}`)
		return status == http.StatusOK
	})
	memos.wants(firstMemo, `{"body":"b","id":2}`)
	testenv.Eventually(t, "readiness", func() bool {
		status, _ := get(t, s.url+"/readyz")
		return status == http.StatusOK
	})
}

// exchange is a request with a part of its response.
type exchange struct{ mutation, query, input, want string }

func wantExchanges(t *testing.T, s *running, all []exchange) {
	t.Helper()
	for i, x := range all {
		var body string
		if x.query != "" {
			_, body = readQuery(t, s, x.query, x.input, `{"id":"ann"}`)
		} else {
			_, body = tryMutation(t, s, x.mutation, fmt.Sprint(i), x.input)
		}
		if !strings.Contains(body, x.want) {
			t.Errorf("%s(%s) = %s, want %s", cmp.Or(x.query, x.mutation), x.input, body, x.want)
		}
	}
}

func TestPostgresErrorsThatDependOnTheDataAreFinal(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE memos (id serial PRIMARY KEY, body text, words tsquery, host inet);
		CREATE FUNCTION judge() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			CASE NEW.body
			WHEN 'strict' THEN SELECT body INTO STRICT NEW.body FROM memos WHERE false;
			WHEN 'several' THEN NEW.id = (SELECT generate_series(1, 2));
			WHEN 'assert' THEN ASSERT false;
			WHEN 'no return' THEN NULL;
			WHEN 'deployment' THEN PERFORM not_created_yet();
			END CASE;
		END $$;
		CREATE TRIGGER judge BEFORE INSERT ON memos FOR EACH ROW EXECUTE FUNCTION judge()`)
	s := serve(t, db.config(`
entities: [{name: memo, from: memos, visible: "TRUE", writable: [body, words]}]
queries:
  - {name: matching, sql: "SELECT id FROM memos WHERE body::tsvector @@ $words::tsquery", guard: public}
  - {name: byHost, entity: memo, where: host = $host, guard: public}
mutations: [{name: add, entity: memo, insert: {body: $body, words: $words}, guard: public}]
`), nil)
	wantExchanges(t, s, []exchange{
		{mutation: "add", input: `{"body":"strict"}`, want: "MUTATION_REFUSED"},
		{mutation: "add", input: `{"body":"several"}`, want: "MUTATION_REFUSED"},
		{mutation: "add", input: `{"body":"assert"}`, want: "MUTATION_REFUSED"},
		{mutation: "add", input: `{"body":"no return"}`, want: "MUTATION_REFUSED"},
		{mutation: "add", input: `{"body":"no case"}`, want: "MUTATION_REFUSED"},
		{mutation: "add", input: `{"words":"a b &"}`, want: "MUTATION_REFUSED"},
		{mutation: "add", input: `{"body":"deployment"}`, want: "INTERNAL"},
		{query: "matching", input: `{"words":"a b &"}`, want: "INPUT_INVALID"},
		{query: "byHost", input: `{"host":"none"}`, want: "INPUT_INVALID"},
	})
}

func TestPostgresExtensionsForTextNeedNoUnfiltered(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL+`INSERT INTO memos (body) VALUES ('café noir'), ('cafe noir'), ('tea');
		CREATE TABLE words (id int PRIMARY KEY); CREATE EXTENSION pg_trgm; CREATE EXTENSION unaccent; CREATE EXTENSION tablefunc`)
	const entities = "entities: [{name: memo, from: memos, visible: id <> 2}]\n"
	s := serve(t, db.config(entities+`queries:
  - {name: similar, sql: "SELECT id FROM memos WHERE unaccent(body) % $q", guard: public}
  - {name: watching, sql: "SELECT id FROM memos WHERE body % $q", unfiltered: true, watch: {words: "TRUE"}, guard: public}
`), nil)
	wantExchanges(t, s, []exchange{
		{query: "similar", input: `{"q":"cafe noire"}`, want: `[{"id":1}]`},
		{query: "watching", input: `{"q":"tea"}`, want: `[{"id":3}]`},
	})
	db.doctor(entities+`queries: [{name: pivot, sql: "SELECT id FROM memos, crosstab2('SELECT 1')", guard: public}]`, false, "may read tables")
}

func TestPostgresTypeErrorsNameTheInput(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), memosDDL)
	const entities = "entities: [{name: memo, from: memos}]\n"
	db.doctor(entities+`mutations: [{name: m, sql: "DELETE FROM memos WHERE id = $id AND $flag IS NULL", guard: public}]`, false, "parameter $flag")
	db.doctor(entities+`queries: [{name: q, sql: "SELECT id FROM memos WHERE id = $id AND $flag IS NULL", guard: public}]`, false, "parameter $flag")
}

func TestGeometriesAndVectorsTakeJSONAndRejectBadInput(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "")
	if db.sql("SELECT count(*) FROM pg_available_extensions WHERE name IN ('postgis', 'vector')") != "2" {
		t.Skip("this PostgreSQL lacks PostGIS or pgvector: make matrix runs the test")
	}
	db.super("CREATE EXTENSION postgis; CREATE SCHEMA extensions; GRANT USAGE ON SCHEMA extensions TO public; CREATE EXTENSION vector SCHEMA extensions")
	db.sql("CREATE TABLE shops (id int PRIMARY KEY, geom geometry, v extensions.vector(2), h extensions.halfvec(2)); INSERT INTO shops VALUES (1)")
	s := serve(t, db.config(`
entities: [{name: shop, from: shops, visible: "TRUE", writable: [geom, v, h]}]
queries:
  - {name: at, sql: "SELECT id FROM shops WHERE ST_Equals(geom, $geom::geometry)", guard: public}
  - {name: near, sql: "SELECT id FROM shops WHERE extensions.l2_distance(v, $v) < 1", guard: public}
mutations:
  - {name: set, entity: shop, update: {geom: $geom, v: $v, h: $h}, guard: public}
  - {name: parse, sql: "UPDATE shops SET geom = ST_GeomFromText($text)", guard: public}
`), nil)
	const point = `{"type": "Point", "coordinates": [13.4, 52.5]}`
	wantExchanges(t, s, []exchange{
		{mutation: "set", input: `{"id":1,"geom":` + point + `}`, want: `"geom":"01010000`},
		{mutation: "set", input: `{"id":1,"v":[1, 2.5e-1],"h":[1,2]}`, want: `"h":"[1,2]","id":1,"v":"[1,0.25]"`},
		{query: "at", input: `{"geom":` + point + `}`, want: `[{"id":1}]`},
		{query: "near", input: `{"v":[1,0]}`, want: `[{"id":1}]`},
		{query: "at", input: `{"geom":"POINT(13.4, 52.5)"}`, want: "INPUT_INVALID"},
		{mutation: "set", input: `{"id":1,"geom":"POINT(13.4, 52.5)"}`, want: "MUTATION_REFUSED"},
		{mutation: "set", input: `{"id":1,"geom":""}`, want: "MUTATION_REFUSED"},
		{mutation: "set", input: `{"id":1,"geom":{"type":"Spot"}}`, want: "MUTATION_REFUSED"},
		{mutation: "set", input: `{"id":1,"v":[1,2,3]}`, want: "MUTATION_REFUSED"},
		{mutation: "set", input: `{"id":1,"v":{}}`, want: "INPUT_INVALID"},
		{mutation: "parse", input: `{"text":"POINT(13.4, 52.5)"}`, want: "MUTATION_REFUSED"},
	})
}
