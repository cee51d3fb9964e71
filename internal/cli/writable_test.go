//go:build unix

package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestDoctorChecksRequireAndWritable(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, guardedTables)
	configOf := func(keys string) string {
		const rename = `mutations: [{name: rename, guard: authenticated, sql: "UPDATE projects SET owner_id = $to WHERE id = $id"`
		return writeConfig(t, guardedConfig(path, "{entity: project, write: id IN WRITABLE project}")+rename+keys+"}]\n")
	}
	for keys, want := range map[string]string{
		`, require: ""`:                         "require is empty",
		", require: id IN WRITABLE project":     `no column "id": write an input as $id`,
		", require: $id IN WRITABLE nothing":    `mutations[0] "rename": require at 17: there is no entity "nothing"`,
		", require: $id IN WRITABLE project OR": "require at 27",
	} {
		if out, _, err := tw(t, nil, "doctor", "-c", configOf(keys)); err == nil || !strings.Contains(out+err.Error(), want) {
			t.Errorf("%s: got %v\n%s\nwant %s", keys, err, out, want)
		}
	}
	_, _, err := tw(t, nil, "check", "-c", configOf(""))
	wantConfigError(t, err, `mutations[0] "rename": it has no rule`)
	required := configOf(", require: $id IN WRITABLE project AND $team IN VISIBLE team")
	mustRun(t, "doctor", "-c", required)
	wantInText(t, mustRun(t, "types", "-c", required), "team: number")
}

func TestDoctorComparesADocumentWithTheUpdatePolicy(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `
		CREATE TABLE pages (id serial PRIMARY KEY, owner text, edited_at timestamptz);
		CREATE TABLE edits (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, page int NOT NULL REFERENCES pages ON DELETE CASCADE, data bytea NOT NULL);
		CREATE FUNCTION note_editor() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN new.owner = current_setting('app.user_id'); RETURN new; END $$;
		CREATE TRIGGER note_editor BEFORE UPDATE ON pages FOR EACH ROW EXECUTE FUNCTION note_editor();
		ALTER TABLE pages ENABLE ROW LEVEL SECURITY; CREATE POLICY reads ON pages FOR SELECT USING (true);
		CREATE POLICY updates ON pages FOR UPDATE USING (owner = current_setting('app.user_id'))`)
	role := "client_of_" + db.role
	db.super("CREATE ROLE " + role + " ROLE " + db.role + "; GRANT SELECT, UPDATE ON pages TO " + role)
	for write, warns := range map[string]bool{`"TRUE"`: true, "id IN WRITABLE page": false} {
		out := mustRun(t, "doctor", "-c", writeConfig(t, "database: "+db.url+`
postgres: {row_security: {role: `+role+`, settings: {app.user_id: sub}}}
entities: [{name: page, from: pages, row_security: true}]
documents: [{pattern: "page.{id}", guard: authenticated, row: {entity: page, write: `+write+`}, updates: edits, touch: edited_at}]`))
		for _, warning := range []string{"lets fewer update it", "note_editor sees no user", "fix: set row.write to id IN WRITABLE page"} {
			if strings.Contains(out, warning) != warns {
				t.Errorf("write: %s: want %q: %t\n%s", write, warning, warns, out)
			}
		}
	}
}
