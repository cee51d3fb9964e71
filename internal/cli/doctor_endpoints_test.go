package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestDoctorPrintsOneScriptForLiveEndpoints(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE users (id int PRIMARY KEY);
		CREATE TABLE profiles (id int PRIMARY KEY REFERENCES users, editor_id int REFERENCES users);
		CREATE TABLE roles_users (role_id int, user_id int REFERENCES users); CREATE INDEX ON roles_users (user_id);
		CREATE TABLE tags_users (tag_id int NOT NULL, user_id int NOT NULL, UNIQUE (tag_id, user_id))`)
	script := func() []string {
		out, _, _ := tw(t, nil, "doctor", "-c", writeConfig(t, db.config("")))
		return regexp.MustCompile(`(ALTER TABLE|CREATE INDEX) .*;`).FindAllString(out, -1)
	}
	const want = `ALTER TABLE "public"."roles_users" REPLICA IDENTITY FULL;
ALTER TABLE "public"."tags_users" REPLICA IDENTITY FULL;
CREATE INDEX CONCURRENTLY ON "public"."profiles" ("editor_id");`
	statements := script()
	if got := strings.Join(statements, "\n"); got != want {
		t.Fatalf("doctor prints:\n%s\nwant:\n%s", got, want)
	}
	for _, statement := range statements {
		db.sql(statement)
	}
	if left := script(); left != nil {
		t.Errorf("after its script, doctor prints %q", left)
	}
}

// A role that can follow no table leaves every page to polling, which --strict must not accept.
func TestDoctorSaysHowTheRoleGetsTheTablesOfLiveEndpoints(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "SELECT 1")
	db.super(`CREATE TABLE tasks (id int PRIMARY KEY); CREATE TABLE users (id int PRIMARY KEY);
		CREATE PUBLICATION tidewire; GRANT SELECT ON users TO ` + db.role)
	config := writeConfig(t, "backend_keys: [{name: b, key: backend-key-0123456789}]\ndatabase: "+db.url)
	out, _, _ := tw(t, nil, "doctor", "-c", config)
	if !regexp.MustCompile(`warn.*can follow no table`).MatchString(out) {
		t.Fatalf("doctor does not warn:\n%s", out)
	}
	statements := regexp.MustCompile(`(GRANT|ALTER PUBLICATION) .*;`).FindAllString(out, -1)
	if len(statements) != 3 {
		t.Fatalf("doctor prints %q, want one grant and two tables to publish", statements)
	}
	withChannels := writeConfig(t, db.config(""))
	if out, _, _ := tw(t, nil, "doctor", "-c", withChannels); strings.Contains(out, "ENDPOINT_SCHEMA") {
		t.Errorf("for channels, which need no table, doctor prints:\n%s", out)
	}
	db.super(strings.Join(statements, "\n"))
	db.super("CREATE TABLE withheld (id int PRIMARY KEY)") // It gets no grant, now that the role has tables.
	if out, _, _ := tw(t, nil, "doctor", "-c", config); strings.Contains(out, "ENDPOINT_SCHEMA") {
		t.Errorf("after its script, doctor prints:\n%s", out)
	}
}
