package endpoints_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// awaitIgnored waits until a request ignores a write, which needs the indexes of old rows.
func (p *page) awaitIgnored(request []statement, write string) {
	p.t.Helper()
	testenv.Eventually(p.t, "that no signal follows "+write, func() bool {
		sid := p.watch(request...)
		defer p.send(map[string]any{"type": "unsubscribe", "sid": sid})
		p.db.Exec(write)
		return len(p.signalled(map[string]string{"": sid})) == 0
	})
}

// PostgreSQL has its default replica identity here. It leaves the long, unchanged text out of an
// update, and the index of old rows has only the hash of that text.
func TestAnUpdateOfUnnamedColumnsCausesNoSignal(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(`CREATE TABLE boards (id integer PRIMARY KEY, team_id integer, name varchar(200),
			about text, counter integer, twice integer GENERATED ALWAYS AS (counter * 2) STORED)`)
		if db.Kind == app.Postgres {
			db.Exec("ALTER TABLE boards ALTER about SET STORAGE EXTERNAL")
		}
		long := strings.Repeat("x", 100)
		db.Exec(fmt.Sprintf(`INSERT INTO boards (id, team_id, name, about, counter)
			VALUES (1, 1, '%s', '%s', 0)`, long, strings.Repeat(long, 100)))
		p := start(t, db, app.OpenOptions{}).connect("boards")
		requests := map[string][]statement{
			"about": {read("SELECT about FROM boards WHERE team_id = 1")},
			"count": {read("SELECT count(*) FROM boards")},
			"name":  {read("SELECT name FROM boards WHERE team_id = 1")},
			"star":  {read("SELECT * FROM boards WHERE team_id = 1")},
			"twice": {read("SELECT twice FROM boards WHERE team_id = 1")},
		}
		const count = "UPDATE boards SET counter = counter + 1"
		p.awaitIgnored(append(requests["about"], requests["name"]...), count)

		p.expect(requests, count, "star twice")
		p.expect(requests, "UPDATE boards SET name = '"+long+"y'", "name star twice")
		p.expect(requests, "UPDATE boards SET about = replace(about, 'x', 'y')", "about star twice")
		p.expect(requests, "UPDATE boards SET about = NULL", "about star twice")
		p.expect(requests, "UPDATE boards SET team_id = 2", "about name star twice")
		p.expect(requests, "DELETE FROM boards", "count")
	})
}
