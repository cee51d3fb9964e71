package writes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// worldOfLooseReferences has the pages a and A of two teams, and references that ignore case.
func worldOfLooseReferences(t *testing.T, remarks tidewire.Entity) *world {
	w := worldOfTwoOwners(t, onSQLite)
	w.exec(`CREATE TABLE pages (id text PRIMARY KEY, team int, note text);
		CREATE TABLE remarks (id integer PRIMARY KEY, page text COLLATE NOCASE REFERENCES pages, n int DEFAULT 0, note text);
		CREATE TABLE pins (page text COLLATE NOCASE REFERENCES pages, remark int REFERENCES remarks, PRIMARY KEY (remark));
		INSERT INTO pages VALUES ('a', 1, 'ann-3'), ('A', 2, 'bob-4');
		INSERT INTO remarks (id, page, note) VALUES (1, 'a', 'ann-1'), (2, 'A', 'bob-2');
		INSERT INTO pins SELECT page, id FROM remarks`)
	check(w.node.Entity(tidewire.Entity{Name: "page", From: "pages", Visible: inOwnTeam}))
	remarks.Name = "remark"
	remarks.From = "remarks"
	check(w.node.Entity(remarks))
	return w
}

func TestWritesFollowTheForeignKeyOfALooseReference(t *testing.T) {
	t.Parallel()
	w := worldOfLooseReferences(t, tidewire.Entity{Visible: "page IN VISIBLE page"})
	for i, c := range []struct {
		write         tidewire.Write
		input, answer string
	}{
		{tidewire.Write{Update: object{"n": 1}}, `{"id": 2}`, "RECORD_GONE"},
		{tidewire.Write{Delete: true}, `{"id": 2}`, "RECORD_GONE"},
		{tidewire.Write{Update: object{"page": "A"}}, `{"id": 1}`, "WRITE_FORBIDDEN"},
		{tidewire.Write{Insert: object{"id": 3, "page": "A"}}, `{}`, "WRITE_FORBIDDEN"},
		{tidewire.Write{Increment: object{"n": 1}, Where: "n >= 0"}, `{}`, `"count":1`},
		{tidewire.Write{Insert: object{"id": 3, "page": "a"}}, `{}`, `"id":3`},
	} {
		c.write.Entity = "remark"
		if got := w.post("ann", w.declare(c.write), "", `{"input": `+c.input+"}"); !strings.Contains(got, c.answer) {
			t.Errorf("write %d: got %s, want %s", i, got, c.answer)
		}
	}
	if w.can("ann", "read", "remark", 2) {
		t.Error("ann can read the remark of another team's page")
	}
}

func TestResponsesFollowTheForeignKeyOfALooseReference(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, inc := range []query.Include{{Many: "remark", By: "page"}, {Many: "remark", Through: "pins (page, remark)"}} {
		w := worldOfLooseReferences(t, tidewire.Entity{})
		check(w.node.Query(tidewire.Query{Entity: "page", Guard: tidewire.Public, Definition: query.Definition{
			Name: "pages", Include: map[string]query.Include{"remarks": inc},
		}}))
		name := w.declare(tidewire.Write{SQL: []string{"UPDATE remarks SET n = 1 RETURNING id, note"}})
		for user, want := range map[string]string{"ann": "[ann-1]", "bob": "[bob-2]"} {
			if got := w.post(user, name, "", "{}"); fmt.Sprint(notesIn(got)) != want {
				t.Errorf("%+v: %s got %s, want the notes %s", inc, user, got, want)
			}
		}
	}
}

// This test is not parallel, because it changes deadlines of the whole process.
func TestWriteRulesFollowMigrationsOfALooseReference(t *testing.T) {
	testenv.Rare(t)
	const pages = "CREATE TABLE pages (id varchar(9) PRIMARY KEY, team int); INSERT INTO pages VALUES ('a', 2); CREATE TABLE marks (id integer PRIMARY KEY, remark int);"
	for name, c := range map[string]struct {
		kind, schema, migration string
	}{
		"a dropped index": {
			onSQLite, `CREATE TABLE remarks (id integer PRIMARY KEY, page text COLLATE RTRIM REFERENCES pages);
				CREATE UNIQUE INDEX one ON pages (id COLLATE RTRIM)`, "DROP INDEX one",
		},
		"a new foreign key": {
			onPostgres, "CREATE TABLE remarks (id integer PRIMARY KEY, page char(3))",
			"ALTER TABLE remarks ADD FOREIGN KEY (page) REFERENCES pages",
		},
		"an untyped key": {
			onSQLite, `DROP TABLE pages; CREATE TABLE pages (id PRIMARY KEY, team int); INSERT INTO pages VALUES ('a', 2);
				CREATE TABLE remarks (id integer PRIMARY KEY, page REFERENCES pages)`,
			"DROP TABLE remarks; CREATE TABLE remarks (id integer PRIMARY KEY, page COLLATE RTRIM REFERENCES pages)",
		},
		"a new collation": {
			onSQLite, "CREATE TABLE remarks (id integer PRIMARY KEY, page text REFERENCES pages)",
			"DROP TABLE remarks; CREATE TABLE remarks (id integer PRIMARY KEY, page text COLLATE RTRIM REFERENCES pages)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldOfTwoOwners(t, c.kind)
			w.exec(pages + c.schema)
			check(w.node.Entity(tidewire.Entity{Name: "page", From: "pages", Visible: inOwnTeam}))
			check(w.node.Entity(tidewire.Entity{Name: "remark", From: "remarks", Visible: "page IN VISIBLE page"}))
			check(w.node.Entity(tidewire.Entity{Name: "mark", From: "marks", Write: "remark IN VISIBLE remark", Writable: []string{"remark"}}))
			mark := w.declare(tidewire.Write{Entity: "mark", Insert: object{"id": "$id", "remark": 1}})
			w.wantVerdict("bob", mark, object{"id": 1}, "WRITE_FORBIDDEN")

			w.exec(c.migration + "; INSERT INTO pages VALUES ('a ', 1); INSERT INTO remarks VALUES (1, 'a')")
			defer timing.WriteRules.Extend(-timing.WriteRules.Duration())()
			w.wantVerdict("ann", mark, object{"id": 2}, "WRITE_FORBIDDEN")
			w.wantVerdict("bob", mark, object{"id": 3}, "ok")
		})
	}
}
