package protocol_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/player"
)

// Imported policies pass doctor without the client role, unless a write needs that role.
func TestDoctorFailsOnlyForWritesThatNeedTheGrant(t *testing.T) {
	testenv.Slow(t)
	const folder = "testdata/postgres-imported"
	url := testenv.Postgres(t)
	player.ExecPostgres(t, url, player.ReadText(t, filepath.Join(folder, "schema.sql")))
	doctor := func(moreMutations string) (string, error) {
		dir := t.TempDir()
		config := "addr: 127.0.0.1:0\n" + player.ReadText(t, filepath.Join(folder, "tidewire.yaml")) + moreMutations
		check(t, os.WriteFile(filepath.Join(dir, "tidewire.yaml"), []byte(config), 0o600))
		out, err := player.Command(t, dir, url, "doctor", "--verbose", "-c", "tidewire.yaml").CombinedOutput()
		return string(out), err
	}
	wantIn := func(out string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("doctor does not say %q:\n%s", part, out)
			}
		}
	}
	const grant = "GRANT authenticated TO replay_outsider"

	out, err := doctor("")
	if err != nil {
		t.Errorf("doctor: %v, want success:\n%s", err, out)
	}
	wantIn(out, `warn  entity "note"`, grant)

	out, err = doctor(`  - {name: byDefault, entity: note, insert: {id: $id}, guard: authenticated}
  - {name: byTrigger, entity: note, update: {pinned: $pinned}, guard: authenticated}
`)
	if err == nil {
		t.Error("doctor passes although two mutations need the role")
	}
	wantIn(out, `FAIL  mutation "byDefault"`, `also: mutation "byTrigger"`, `ok    mutation "addNote"`, grant)
}
