package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const staffSchema = `CREATE TABLE staff (id integer PRIMARY KEY, secretary text, is_secret integer,
		password_changed timestamp, clientsecret text, blur_hash text);
	INSERT INTO staff VALUES (1, 'Sam', 0, '2026-12-25 00:47:13', 'hunter2', 'LEHV6n');
	CREATE TABLE hooks (id integer PRIMARY KEY, token text)`

const staffYAML = `
entities: [{name: person, from: staff, visible: "TRUE"}]
queries:
  - {name: people, entity: person, guard: public}
  - {name: hooks, from: hooks, guard: public}
`

func TestHarmlessColumnsArrive(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		b := newWriteBed(t, engine, staffSchema)
		_, body := readQuery(t, serve(t, b.config+staffYAML, nil), "people", `{}`, `{}`)
		wantInText(t, body, `"secretary":"Sam"`, `"is_secret":0`, `"password_changed":"2026`)
		wantNotInText(t, body, "clientsecret", "blur_hash")
	})
}

func TestDoctorAndDevNameWithheldColumns(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "sqlite", staffSchema)
	withheld := []string{"staff.clientsecret", "staff.blur_hash", "hooks.token", "COLUMN_WITHHELD"}
	config := writeConfig(t, b.config+staffYAML)
	out := mustRun(t, "doctor", "--strict", "-c", config)
	wantInText(t, out, withheld...)
	wantInText(t, out, "COLUMN_ASSUMED_HARMLESS", "staff.secretary", "staff.is_secret", "staff.password_changed")

	d := startDev(t, b.config+staffYAML)
	testenv.Eventually(t, "dev prints the last column", func() bool {
		return strings.Contains(d.stdout.String()+d.stderr.String(), "hooks.token")
	})
	wantInText(t, d.stdout.String()+d.stderr.String(), withheld[:3]...)

	for _, decision := range []string{"columns: [secretary]", "hide: [secretary, is_secret, password_changed, clientsecret, blur_hash]"} {
		decided := strings.Replace(staffYAML, "from: staff", "from: staff, "+decision, 1)
		wantNotInText(t, mustRun(t, "doctor", "--verbose", "-c", writeConfig(t, b.config+decided)), "staff.")
	}
}
