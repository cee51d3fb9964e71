package relations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// This is [TestEachFrameIsAStateThatItsActorMaySee] for [workspace.hasExactKeys].
func TestEachFrameIsAStateWithLooseReferences(t *testing.T) {
	testenv.Rare(t)
	runTrials(t, []string{"sqlite"}, func(tr *trial, seed uint64, rounds int) {
		tr.workspace = &workspace{Rand: testenv.NewRand(seed, 5), engine: row.SQLite, shareable: seed%3 != 0, sharesKeys: true, hasExactKeys: true}
		tr.generate()
		tr.prepare(tr.randomQueries)
		tr.run(rounds)
	})
}

// looseSchema has two pages whose keys a reference takes for equal. The first belongs to actor 1,
// and the second to actor 2.
type looseSchema struct {
	name, key, reference, second string
	onPostgres                   bool
}

var looseSchemas = []looseSchema{
	{"nocase", "text, PRIMARY KEY (code)", "text COLLATE NOCASE", "A", false},
	{"rtrim", "text, PRIMARY KEY (code)", "text COLLATE RTRIM", "a ", false},
	{"overriding", "text COLLATE NOCASE, PRIMARY KEY (code COLLATE BINARY)", "text COLLATE NOCASE", "A", false},
	{"nondeterministic", "text PRIMARY KEY", "text COLLATE nocase", "A", true},
	{"padded", "varchar(9) PRIMARY KEY", "char(3)", "a ", true},
}

func (s looseSchema) open(t *testing.T) (*database, *engine) {
	var db *database
	if s.onPostgres {
		db = openPostgres(t, testenv.Postgres(t))
		db.exec(testenv.CreateNoCase)
	} else {
		db = openSQLite(t)
	}
	db.exec(fmt.Sprintf(`CREATE TABLE page (id integer, code %s); CREATE TABLE tag (id integer PRIMARY KEY);
		INSERT INTO page VALUES (1, 'a'), (2, '%s'); INSERT INTO tag VALUES (7)`, s.key, s.second))
	create := "CREATE TABLE note (id integer PRIMARY KEY, page " + s.reference + " REFERENCES page, tag integer REFERENCES tag)"
	if s.onPostgres { // PostgreSQL 18 refuses a foreign key with another nondeterministic collation.
		create = "DO $$ BEGIN " + create + `; EXCEPTION WHEN collation_mismatch THEN
			CREATE TABLE note (id integer PRIMARY KEY, page text REFERENCES page, tag integer REFERENCES tag); END $$`
	}
	db.exec(create)
	return db, start(db)
}

func withLooseReferences(t *testing.T, test func(*testing.T, *database, *engine)) {
	t.Parallel()
	for _, s := range looseSchemas {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			db, e := s.open(t)
			test(t, db, e)
		})
	}
}

func TestARuleFollowsTheForeignKeyOfALooseReference(t *testing.T) {
	withLooseReferences(t, func(t *testing.T, db *database, e *engine) {
		check(t, e.DeclareEntity(live.Entity{Name: "page", From: "page", Visible: "id = $actor.id", Write: "TRUE"}),
			e.DeclareEntity(live.Entity{Name: "note", From: "note", Visible: "page IN VISIBLE page"}),
			e.DeclareEntity(live.Entity{Name: "editable", From: "note", Visible: "page IN WRITABLE page"}),
			e.DeclareEntity(live.Entity{Name: "tag", From: "tag"}))
		const noNotes = "NOT EXISTS (SELECT 1 FROM VISIBLE note WHERE note.tag = tag.id)"
		for i, c := range []struct {
			def                  query.Definition
			input                string
			ofOwner, ofNeighbour string
		}{
			{query.Definition{Entity: "note"}, "", "5", ""},
			{query.Definition{Entity: "editable"}, "", "5", ""},
			{query.Definition{Entity: "note", Where: "id = $id"}, `{"id": 5}`, "5", ""},
			{query.Definition{Entity: "note", Where: "page = $page"}, `{"page": "a"}`, "5", ""},
			{query.Definition{SQL: "SELECT id FROM note", Key: []string{"id"}, Entities: []string{"note"}}, "", "5", ""},
			{query.Definition{Entity: "tag", Where: noNotes}, "", "", "7"},
		} {
			db.exec("DELETE FROM note")
			name := fmt.Sprint("q", len(e.Queries()))
			must(e.try(c.def, c.input)).Release()
			owner, neighbour := e.open(name, c.input, 1), e.open(name, c.input, 2)
			db.exec("INSERT INTO note VALUES (5, 'a', 7)")
			opensLater := fmt.Sprint("q", len(e.Queries()))
			must(e.try(c.def, c.input)).Release()
			e.settle(owner, neighbour)
			got := []string{idsOf(owner), idsOf(neighbour), idsOf(e.open(opensLater, c.input, 1)), idsOf(e.open(opensLater, c.input, 2))}
			if want := []string{c.ofOwner, c.ofNeighbour, c.ofOwner, c.ofNeighbour}; fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
				t.Errorf("query %d: got %q, want %q", i, got, want)
			}
		}
	})
}

func TestAnIncludeFollowsTheForeignKeyOfALooseReference(t *testing.T) {
	testenv.Rare(t)
	withLooseReferences(t, func(t *testing.T, db *database, e *engine) {
		declareTables(t, e, "page", "note", "tag")
		type included struct{ ID int }
		for i, c := range []struct {
			parent, order string
			inc           query.Include
			want          string
		}{
			{"page", "id", query.Include{Many: "note", By: "page"}, "[{1 [{5}]} {2 []}]"},
			{"page", "id", query.Include{Many: "tag", Through: "note (page, tag)"}, "[{1 [{7}]} {2 []}]"},
			{"tag", "id", query.Include{Many: "page", Through: "note (tag, page)"}, "[{7 [{1}]}]"},
			{"note", "id", query.Include{Many: "page", On: map[string]string{"code": "page"}}, "[{5 [{1}]}]"},
		} {
			db.exec("DELETE FROM note")
			def := query.Definition{Entity: c.parent, Order: c.order, Include: map[string]query.Include{"x": c.inc}}
			openedBefore := must(e.try(def, ""))
			db.exec("INSERT INTO note VALUES (5, 'a', 7)")
			e.settle(openedBefore)
			for _, en := range []*live.Entry{openedBefore, must(e.try(def, ""))} {
				rows := rowsOf[struct {
					ID int
					X  []included
				}](en)
				if got := fmt.Sprint(rows); got != c.want {
					t.Errorf("include %d: got %s, want %s", i, got, c.want)
				}
			}
		}
		// If both pages counted the note, the second would come first.
		for _, inc := range []query.Include{{Count: "note", By: "page"}, {Count: "tag", Through: "note (page, tag)"}} {
			def := query.Definition{Entity: "page", Order: "x DESC, id DESC", Include: map[string]query.Include{"x": inc}}
			e.want(must(e.try(def, "")), "1 2")
		}
	})
}

// SQLite checks foreign keys only on connections that ask for it, so a reference may be misspelled.
func TestAMisspelledReferenceKeepsItsRowIfTheSchemaSaysSo(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ key, reference, index, rule, want string }{
		"no foreign key":   {"", "", "", "page IN VISIBLE page", "5"},
		"a loose key":      {"COLLATE NOCASE", "REFERENCES page", "", "page IN VISIBLE page", "5"},
		"a unique index":   {"", "REFERENCES page", "CREATE UNIQUE INDEX one ON page (code COLLATE NOCASE)", "page IN VISIBLE page", "5"},
		"a partial index":  {"", "REFERENCES page", "CREATE UNIQUE INDEX one ON page (code COLLATE NOCASE) WHERE id > 1", "page IN VISIBLE page", ""},
		"a strict key":     {"", "REFERENCES page", "", "page IN VISIBLE page", ""},
		"hand-written SQL": {"", "REFERENCES page", "", "page IN (SELECT code FROM page)", "5"},
		"a deny list":      {"", "REFERENCES page", "", "page NOT IN VISIBLE page", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			db.exec(fmt.Sprintf(`COMMIT; PRAGMA foreign_keys = OFF; BEGIN;
				CREATE TABLE page (id integer, code text %s PRIMARY KEY);
				CREATE TABLE note (id integer PRIMARY KEY, page text COLLATE NOCASE %s);
				INSERT INTO page VALUES (1, 'a'); INSERT INTO note VALUES (5, 'A'); %s`, c.key, c.reference, c.index))
			e := start(db)
			check(t, e.DeclareEntity(live.Entity{Name: "page", From: "page"}), e.DeclareEntity(live.Entity{Name: "note", From: "note", Visible: c.rule}))
			e.want(must(e.try(query.Definition{Entity: "note"}, "")), c.want)
		})
	}
}

func TestAMisspelledCompositeReferenceKeepsItsRowIfAnIndexMakesThatUnique(t *testing.T) {
	t.Parallel()
	const index = "CREATE UNIQUE INDEX names ON project (org, slug COLLATE NOCASE);"
	for name, c := range map[string]struct{ indexes, want string }{
		"a unique index": {index, "[{[{5} {6}]}]"},
		"no index":       {"", "[{[{6}]}]"},
		"another column": {"CREATE UNIQUE INDEX names ON project (region, slug COLLATE NOCASE)", "[{[{6}]}]"},
		// A join by slug alone relies on that key, which keeps spellings apart.
		"a second key": {index + "CREATE UNIQUE INDEX slugs ON project (slug)", "[{[{6}]}]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			db.exec(`COMMIT; PRAGMA foreign_keys = OFF; BEGIN;
				CREATE TABLE project (org int, slug text, region int, PRIMARY KEY (org, slug));
				CREATE TABLE task (id integer PRIMARY KEY, org int, slug text COLLATE NOCASE,
					FOREIGN KEY (org, slug) REFERENCES project (org, slug));
				INSERT INTO project VALUES (1, 'web', 1);
				INSERT INTO task VALUES (5, 1, 'WEB'), (6, 1, 'web'), (7, 2, 'web');` + c.indexes)
			e := start(db)
			declareTables(t, e, "project", "task")
			def := query.Definition{Entity: "project", Include: map[string]query.Include{"tasks": {Many: "task", By: "slug"}}}
			rows := rowsOf[struct{ Tasks []struct{ ID int } }](must(e.try(def, "")))
			if got := fmt.Sprint(rows); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestARuleFollowsANewForeignKeyOfALooseReference(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(`CREATE TABLE page (id integer, code varchar(9) PRIMARY KEY); CREATE TABLE note (id integer PRIMARY KEY, page char(3));
		INSERT INTO page VALUES (1, 'a'), (2, 'a '); INSERT INTO note VALUES (5, 'a'), (6, 'a')`)
	e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, Audit: 50 * time.Millisecond})}
	check(t, e.DeclareEntity(live.Entity{Name: "page", From: "page", Visible: "id = $actor.id"}),
		e.DeclareEntity(live.Entity{Name: "note", From: "note", Visible: "page IN VISIBLE page"}),
		e.DeclareOver("note", query.Definition{Name: "list"}, nil),
		e.Declare(query.Definition{Name: "sql", SQL: "SELECT id FROM note", Key: []string{"id"}}))
	for _, name := range []string{"list", "sql"} {
		e.want(e.open(name, "", 2), "5 6")
	}
	db.exec("ALTER TABLE note ADD FOREIGN KEY (page) REFERENCES page")
	for _, name := range []string{"list", "sql"} {
		testenv.Eventually(t, "an empty "+name, func() bool {
			en := e.open(name, "", 2)
			defer en.Release()
			return idsOf(en) == ""
		})
		e.want(e.open(name, "", 1), "5 6")
	}
}
