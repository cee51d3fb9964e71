package cli

import (
	"strconv"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestDoctorListsTheRefusedRoleClaims(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "CREATE TABLE pages (id int PRIMARY KEY); ALTER TABLE pages ENABLE ROW LEVEL SECURITY")
	client, support := "client_of_"+db.role, "support_of_"+db.role
	db.super("CREATE ROLE " + client + " ROLE " + db.role + "; CREATE ROLE " + support + " ROLE " + db.role + "; GRANT SELECT ON pages TO " + client)
	for setting, listed := range map[string]bool{"": true, ", ignore_role_claim: true": false, ", allowed_roles: [" + support + "]": false} {
		out := mustRun(t, "doctor", "-c", writeConfig(t, "database: "+db.url+`
postgres: {row_security: {role: `+client+setting+`}}
entities: [{name: page, from: pages, row_security: true}]`))
		if strings.Contains(out, strconv.Quote(support)) != listed || listed && !strings.Contains(out, "ignore_role_claim") {
			t.Errorf("with %q, want the role listed: %t\n%s", setting, listed, out)
		}
	}
}

func TestDoctorNamesTablesThatRereadAllResults(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE pages (id int PRIMARY KEY); CREATE TABLE seats (id int PRIMARY KEY);
		ALTER TABLE pages ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON pages USING ((SELECT count(*) FROM seats) < 4)`)
	client := "client_of_" + db.role
	db.super("CREATE ROLE " + client + " ROLE " + db.role + "; GRANT SELECT ON pages, seats TO " + client)
	out := mustRun(t, "doctor", "--verbose", "-c", writeConfig(t, "database: "+db.url+`
postgres: {row_security: {role: `+client+`}}
entities: [{name: page, from: pages, row_security: true, evaluate_policies: true}]
queries: [{name: pages, entity: page, guard: authenticated}]`))
	wantInText(t, out, "seats rereads all results; to avoid")
}
