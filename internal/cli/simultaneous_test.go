//go:build unix

package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Owners remove each other, so the server must be able to lock what their rule reads.
func TestServerAsksForTheGrantOfALock(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE orgs (id integer PRIMARY KEY, plan text);
		CREATE TABLE crew (id text PRIMARY KEY, org integer REFERENCES orgs, role text);
		REVOKE UPDATE ON orgs FROM CURRENT_USER`)
	yaml := db.config(`addr: 127.0.0.1:0
entities:
  - name: crew
    from: crew
    visible: org IN (SELECT id FROM orgs WHERE plan = 'paid')
    write: org IN (SELECT org FROM crew WHERE id = $actor.id AND role = 'owner')
mutations: [{name: remove, entity: crew, delete: true, guard: authenticated}]`)
	config := writeConfig(t, yaml)
	grant := `GRANT UPDATE ON "public"."orgs" TO ` + db.role
	wantConfigError(t, refusalOf(t, "serve", "-c", config), grant, "strict: false", "(line ")
	mustRun(t, "types", "-c", config)

	optedOut := strings.Replace(yaml, "from: crew", "from: crew\n    strict: false", 1)
	if err := serve(t, optedOut, nil).stop(); err != nil {
		t.Fatal(err)
	}
	db.sql(grant)
	serve(t, yaml, nil)
}
