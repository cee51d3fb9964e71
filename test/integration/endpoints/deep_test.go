package endpoints_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

var levels = []string{"shop", "aisle", "shelf", "box", "part", "screw"}

// openShops returns a page beside two shops. Each level has a row for each shop, and an account.
func openShops(t *testing.T, db *app.Database) *page {
	t.Helper()
	db.Exec("CREATE TABLE account (id integer PRIMARY KEY, name text); INSERT INTO account VALUES (1, 'a'), (2, 'b')")
	for _, level := range levels {
		db.Exec(fmt.Sprintf(`CREATE TABLE %[1]s (id integer PRIMARY KEY, above integer,
				made_by integer REFERENCES account DEFERRABLE INITIALLY DEFERRED, name text, counter integer);
			CREATE INDEX ON %[1]s (above); ALTER TABLE %[1]s REPLICA IDENTITY FULL;
			INSERT INTO %[1]s VALUES (1, 1, 1), (2, 2, 2)`, level))
	}
	db.Exec("INSERT INTO shelf (id) SELECT generate_series(100, 5100)") // Lookups now need an index.
	return start(t, db, app.OpenOptions{}).connect(slices.Concat(levels, []string{"account"})...)
}

// nested writes the relations below a level as Drizzle or Prisma does.
func nested(format string, level int) string {
	if level == len(levels) {
		return "SELECT NULL AS data"
	}
	return fmt.Sprintf(format, levels[level], levels[level-1], nested(format, level+1))
}

var nestings = map[string]string{
	"Drizzle": `SELECT coalesce(json_agg(json_build_array(%[1]s.id, %[1]s.name, below.data)), '[]'::json) AS data
		FROM (SELECT * FROM %[1]s WHERE %[1]s.above = %[2]s.id ORDER BY %[1]s.name LIMIT 50) %[1]s
		LEFT JOIN LATERAL (%[3]s) below ON true`,
	"Prisma": `SELECT COALESCE(JSONB_AGG(data), '[]') AS data FROM (SELECT t.data FROM (
		SELECT JSONB_BUILD_OBJECT('name', %[1]s.name, 'below', below.data) AS data
		FROM (SELECT r.* FROM public.%[1]s AS r WHERE %[2]s.id = r.above) AS %[1]s
		LEFT JOIN LATERAL (%[3]s) AS below ON true) AS t) AS u`,
}

func TestDeepJoinsSignalOnlyTheirTenantAndTheirColumns(t *testing.T) {
	t.Parallel()
	p := openShops(t, app.NewDatabase(t, app.Postgres))
	requests := map[string][]statement{}
	for orm, format := range nestings {
		sql := "SELECT shop.name, below.data FROM shop LEFT JOIN LATERAL (" + nested(format, 1) + ") below ON true WHERE above = ?"
		requests[orm+"1"], requests[orm+"2"] = []statement{read(sql, 1)}, []statement{read(sql, 2)}
		if answer := p.issue(read(sql, 1)); len(answer.Whole)+len(answer.Timed) > 0 {
			t.Errorf("%s gets %+v", orm, answer)
		}
	}
	p.expect(requests, "INSERT INTO screw VALUES (3, 2)", "Drizzle2 Prisma2")
	p.expect(requests, "UPDATE screw SET name = 'new' WHERE id = 1", "Drizzle1 Prisma1")
	p.expect(requests, "UPDATE "+strings.Join(levels, " SET counter = 1 WHERE id = 1; UPDATE ")+" SET counter = 1", "")
}

func TestTheInsertOfAParentIsLeftToItsChild(t *testing.T) {
	t.Parallel()
	p := openShops(t, app.NewDatabase(t, app.Postgres))
	const sql = "SELECT a.name FROM shelf LEFT JOIN account a ON a.id = made_by WHERE above = ?"
	requests := map[string][]statement{"1": {read(sql, 1)}, "2": {read(sql, 2)}}
	p.expect(requests, "INSERT INTO account VALUES (3, 'signed up')", "")
	p.expect(requests, "UPDATE shelf SET made_by = 4 WHERE id = 1; INSERT INTO account VALUES (4, 'late')", "1")
	p.expect(requests, "DELETE FROM account WHERE id = 4; INSERT INTO account VALUES (4, 'again')", "1 2")

	if !testenv.Long() { // A node notices a migration only after 5 s.
		return
	}
	// A ticket that relies on the constraint ends with it.
	relying := p.watch(requests["1"]...)
	p.db.Exec(`ALTER TABLE shelf DROP CONSTRAINT shelf_made_by_fkey;
		INSERT INTO shelf VALUES (3, 3, 5); ALTER TABLE shelf ADD FOREIGN KEY (made_by) REFERENCES account NOT VALID`)
	p.await(relying)
	orphan := p.watch(read(sql, 3))
	p.db.Exec("INSERT INTO account VALUES (5, 'awaited')")
	p.await(orphan)
}
