package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	junctionDDL = `CREATE TABLE "_AB" ("A" int NOT NULL, "B" int NOT NULL); INSERT INTO "_AB" VALUES (1, 1), (2, 2);
		CREATE UNIQUE INDEX "_AB_unique" ON "_AB" ("A", "B")`
	junctionYAML = "queries: [{name: links, from: _AB, guard: public}]"
	// junctionMigration replaces the unique index with a primary key.
	junctionMigration = `ALTER TABLE "_AB" ADD PRIMARY KEY ("A", "B"); DROP INDEX "_AB_unique"`
)

// identityFix returns the statement that doctor advises for the junction table.
func (db *appDB) identityFix() string {
	db.t.Helper()
	out, _, _ := tw(db.t, nil, "doctor", "-c", writeConfig(db.t, db.config(junctionYAML)))
	_, fix, _ := strings.Cut(out, "every UPDATE and DELETE fail: ")
	fix, _, _ = strings.Cut(fix, " (line")
	return fix
}

func TestPostgresAdvisedIdentityOutlivesItsIndex(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), junctionDDL)
	db.sql(db.identityFix())
	links := watch(t, serve(t, db.config(junctionYAML), nil), "links", "ann", nil)
	links.wants(`{"A":1,"B":1}`, `{"A":2,"B":2}`)
	db.sql(junctionMigration + `; DELETE FROM "_AB" WHERE "A" = 1`)
	links.wants(`{"A":2,"B":2}`)
}

func TestPostgresDoctorRepairsADroppedIdentityIndex(t *testing.T) {
	t.Parallel()
	for name, migration := range map[string]string{
		"primary key": junctionMigration,
		"other index": `CREATE UNIQUE INDEX ON "_AB" ("B", "A"); DROP INDEX "_AB_unique"`,
	} {
		t.Run(name, func(t *testing.T) {
			db := newAppDB(t, testenv.Postgres(t), junctionDDL+`; ALTER TABLE "_AB" REPLICA IDENTITY USING INDEX "_AB_unique";
				CREATE PUBLICATION tidewire FOR TABLE "_AB"; `+migration)
			db.sql(db.identityFix())
			db.sql(`DELETE FROM "_AB"`)
			db.doctor(junctionYAML, true, "")
		})
	}
}
