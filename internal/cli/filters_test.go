package cli

import (
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestDoctorAdvisesOnFiltersAndSorts(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE issues (id int PRIMARY KEY, project int, due date, title text, cost int)`)
	if db.sql("SELECT count(*) FROM pg_collation WHERE collname = 'und-x-icu'") == "0" {
		t.Skip("this PostgreSQL was built without ICU")
	}
	db.sql(`ALTER TABLE issues ALTER title TYPE text COLLATE "und-x-icu"`)
	declare := func(keys string) string {
		return "entities: [{name: issue, from: issues, hide: [cost]}]\n" +
			"queries: [{name: table, entity: issue, where: project = $p, limit: 9, guard: public, " + keys + "}]"
	}
	offered := declare("filter: [due, title], sort: [due, title]")
	db.doctor(offered, true, "if it uses contains on title; sorting by title")
	wantInText(t, db.doctor(offered, true, `sort due: issues has no index on ("project", "due", "id")`), "CREATE INDEX")
	db.doctor(declare("filter: [cost]"), false, "filter: cost: the query does not show the column")
	db.doctor("queries: [{name: table, from: issues, sort: [due], guard: public}]", false, "filter and sort need an entity")
}
