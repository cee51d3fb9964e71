package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Ann's membership of organization 2 has expired. Of her three other jobs, two are overdue.
const timedTotalsSchema = `CREATE TABLE crew (id integer PRIMARY KEY, org integer, who text, ends %[1]s);
	CREATE TABLE site (id integer PRIMARY KEY, org integer); CREATE TABLE job (id integer PRIMARY KEY, site integer, due %[1]s);
	INSERT INTO crew VALUES (1, 1, 'ann', '2200-01-01 00:00:00'), (2, 2, 'ann', '2001-01-01 00:00:00');
	INSERT INTO site VALUES (1, 1), (2, 2), (3, 3);
	INSERT INTO job VALUES (1, 1, '2001-01-01 00:00:00'), (2, 1, '2001-01-01 00:00:00'), (3, 1, '2200-01-01 00:00:00'),
		(4, 2, '2001-01-01 00:00:00'), (5, 3, '2001-01-01 00:00:00'); ALTER TABLE job ADD note text;`

const timedTotalsPolicies = `CREATE ROLE %[1]s; GRANT %[1]s TO %[2]s; GRANT SELECT ON crew, site, job TO %[1]s;
	ALTER TABLE site ENABLE ROW LEVEL SECURITY; ALTER TABLE job ENABLE ROW LEVEL SECURITY;
	CREATE POLICY p ON site USING (org IN (SELECT org FROM crew WHERE who = current_setting('app.user_id', true) %[3]s));
	CREATE POLICY p ON job USING (site IN (SELECT id FROM site))`

// timedTotalsConfig returns a configuration with two levels of rules, which are policies if the
// form says so. membership is a further test of the actor's row of crew.
func timedTotalsConfig(t *testing.T, form, membership string) string {
	yaml := "addr: 127.0.0.1:0\ntiming: {drain_window: 0s}\n" + strings.Replace(openConfig, "0123456789}", "0123456789, role: admin}", 1)
	yaml += "streams: {objects: memory}\n"
	rules := `entities:
  - {name: site, from: site, visible: org IN (SELECT org FROM crew WHERE who = $actor.id ` + membership + `)}
  - {name: job, from: job, visible: site IN VISIBLE site}
`
	if form == "sqlite" {
		path, _ := sqliteFile(t, fmt.Sprintf(timedTotalsSchema, "DATETIME"))
		return yaml + "database: sqlite:" + path + "\n" + rules
	}
	db := newAppDB(t, testenv.Postgres(t), fmt.Sprintf(timedTotalsSchema, "timestamptz"))
	if form == "policies" {
		role := "client_of_" + db.role
		db.super(fmt.Sprintf(timedTotalsPolicies, role, db.role, strings.ReplaceAll(membership, "$now", "now()")))
		rules = "postgres: {row_security: {role: " + role + `, settings: {app.user_id: sub}}}
entities: [{name: site, from: site, row_security: true}, {name: job, from: job, row_security: true}]
`
	}
	return yaml + "database: " + db.url + "\n" + rules
}

// A total that no proof decides gets a hint from doctor, and is served after a start and a reload.
func TestTotalsWithoutProofsAreCheckedAndServed(t *testing.T) {
	t.Parallel()
	// The warning about this mutation comes with the other findings of the database.
	const last = "\nmutations: [{name: last, entity: job, update: {note: Copy of $note}, guard: 'false'}]\n"
	for _, c := range []struct{ name, membership, query, want string }{
		{"overdue", "", "where: due < $now, every: 1m", `{"n":3}`},
		{"expiring", "AND ends > $now", "", `{"n":3}`},
		{"expiring groups", "AND ends > $now", "group: site", `{"n":3,"site":1}`},
		{"overdue and expiring", "AND ends > $now", "where: due < $now, every: 1m", `{"n":2}`},
	} {
		for _, form := range []string{"sqlite", "postgres", "policies"} {
			t.Run(c.name+"/"+form, func(t *testing.T) {
				t.Parallel()
				base := timedTotalsConfig(t, form, c.membership)
				queries := "queries:\n  - {name: total, entity: job, values: {n: count(*)}, guard: authenticated, " + c.query + "}" + last
				out := mustRun(t, "doctor", "--verbose", "-c", writeConfig(t, base+queries))
				wantInText(t, out, `query "total": the rule of "job" keeps rows`)

				wantServed := func(s reloadable) {
					wantNotInText(t, s.logWith("MUTATION_RISK", 1), "CHECK_INCOMPLETE")
					s.want("backend-key-0123456789", "GET /v1/findings", http.StatusOK, "!QUERY_CHECK_FAILED")
					wantInText(t, mustRun(t, "query", "total", "--once", "--url", s.url, "--token", token(t, "ann", nil)), c.want)
					orPanic(0, s.stop())
				}
				wantServed(serveYAML(t, base+queries))
				s := serveYAML(t, base+"# more")
				s.edit("# more", queries)
				s.want("backend-key-0123456789", "POST /v1/config/reload", http.StatusOK)
				wantServed(s)
			})
		}
	}
}
