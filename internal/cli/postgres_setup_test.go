//go:build unix

package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// On a hosted service nobody is a superuser. Only the right to replicate comes from the provider.
func TestPostgresSetupNeedsNoSuperuser(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pg := testenv.NewServer(t)
	as := func(role string) string { return strings.Replace(pg.URL, "postgres@", role+"@", 1) }
	run := func(role, sql string) { pg.Exec("psql", "-X", "-v", "ON_ERROR_STOP=1", as(role), "-c", sql) }
	run("postgres", `CREATE ROLE app LOGIN CREATEROLE; REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT CREATE ON SCHEMA public TO app;
		DO $$ BEGIN EXECUTE format('ALTER DATABASE %I OWNER TO app', current_database()); END $$`)
	run("app", "CREATE TABLE messages (id int PRIMARY KEY); CREATE TABLE rooms (id int PRIMARY KEY)")
	for _, example := range in(t, "sql") {
		if example.page == "docs/operations/postgres.md" {
			run("app", example.text)
		}
	}
	run("app", "GRANT INSERT ON rooms TO tidewire")
	yaml := `
streams: {objects: memory}
database: ` + as("tidewire") + `
auth: {jwt: {secret: ` + jwtSecret + `}}
entities: [{name: room, from: rooms}]
queries: [{name: rooms, entity: room, guard: public}]
mutations: [{name: add, entity: room, insert: {id: $id}, guard: public}]`

	out, _, _ := tw(t, nil, "doctor", "-c", writeConfig(t, yaml))
	if strings.Count(out, "FAIL") != 1 || !strings.Contains(out, "docs/operations/postgres.md#hosted-services") {
		t.Errorf("want one failure, whose fix names the hosted services:\n%s", out)
	}
	run("postgres", "ALTER ROLE tidewire REPLICATION")
	mustRun(t, "doctor", "-c", writeConfig(t, yaml))

	s, ann := serve(t, yaml, nil), token(t, "ann", nil)
	callAPI(t, "POST", s.url+"/v1/mutations/add", ann, "key-0123456789", `{"input":{"id":7}}`)
	wantInText(t, mustRun(t, "query", "rooms", "--once", "--url", s.url, "--token", ann), `"id":7`)
	run("tidewire", "TABLE tidewire_meta.tidewire_mutations")
}
