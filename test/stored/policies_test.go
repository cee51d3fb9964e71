package stored_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/player"
)

// policySchema has each part of a fingerprint: policies, a function, an inner table and grants.
// Roles belong to the whole server, so the role may exist already.
const policySchema = `
DO $$ BEGIN CREATE ROLE authenticated; EXCEPTION WHEN duplicate_object THEN NULL; END $$;
CREATE TABLE members (team int, user_id text, PRIMARY KEY (team, user_id));
CREATE TABLE notes (id int PRIMARY KEY, team int NOT NULL, title text NOT NULL);
CREATE FUNCTION is_member(wanted int) RETURNS boolean LANGUAGE sql STABLE
  AS 'SELECT EXISTS (SELECT 1 FROM members WHERE team = wanted)';
ALTER TABLE members ENABLE ROW LEVEL SECURITY;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON members FOR SELECT TO authenticated USING (user_id = current_setting('app.user_id'));
CREATE POLICY shared ON notes TO authenticated USING (is_member(team));
GRANT SELECT ON members TO authenticated;
GRANT SELECT, INSERT, UPDATE (title), DELETE ON notes TO authenticated;
`

// A configuration that `tidewire init` wrote must load, and its fingerprints must keep their
// meaning: otherwise doctor would report a change of policies after every upgrade.
func TestConfigurationWithImportedPoliciesOpens(t *testing.T) {
	eachLaterRelease(t, checkImportedPolicies)
}

func checkImportedPolicies(t *testing.T, prefix string) {
	testenv.Slow(t)
	dir := fixture(t, prefix+"imported-policies", func(t *testing.T, dir string) {
		url := testenv.Postgres(t)
		player.ExecPostgres(t, url, policySchema)
		config, err := player.Command(t, t.TempDir(), url, "init", "--print", "--copy-policies", "--setting", "app.user_id=sub").Output()
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, "tidewire.yaml"), config, 0o644))
		check(t, os.WriteFile(filepath.Join(dir, "schema.sql"), []byte(policySchema), 0o644))
	})
	url := testenv.Postgres(t)
	player.ExecPostgres(t, url, player.ReadText(t, filepath.Join(dir, "schema.sql")))
	doctorSays := func(want string) {
		t.Helper()
		out, err := player.Command(t, dir, url, "doctor", "-c", "tidewire.yaml").CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("doctor: %v, want success and %q in:\n%s", err, want, out)
		}
	}
	doctorSays("unchanged since the import")
	player.ExecPostgres(t, url, `ALTER POLICY shared ON notes USING (true)`)
	doctorSays("has changed since the import")
}
