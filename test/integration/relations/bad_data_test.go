package relations_test

import (
	"encoding/json"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Retrying the read would leave the last rows on the screen, revoked ones too, with no error.
func TestUnreadableValueEndsOnlyItsResults(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		typ, bad := "jsonb", `{"w":"wide"}`
		if db.Engine() == row.SQLite {
			typ, bad = "text", "no JSON"
		}
		db.exec(`CREATE TABLE orgs (id integer PRIMARY KEY); INSERT INTO orgs VALUES (1);
			CREATE TABLE docs (id integer PRIMARY KEY, org integer, meta ` + typ + `); INSERT INTO docs VALUES (1, 1, '{"w":5}')`)
		e := start(db)
		check(t, e.DeclareEntity(live.Entity{Name: "doc", From: "docs", Visible: "org = $actor.id"}))
		const wide = "(meta->>'w')::int > 1"
		failing := map[string]*live.Entry{}
		for name, def := range map[string]query.Definition{
			"filter":   {Entity: "doc", Where: wide},
			"subquery": {From: "orgs", Where: "id NOT IN (SELECT org FROM docs WHERE " + wide + " AND id > 1)"},
			"include":  {From: "orgs", Include: map[string]query.Include{"docs": {Many: "doc", By: "org", Where: wide}}},
			"total":    {Entity: "doc", Where: wide, Values: map[string]string{"n": "count(*)"}},
		} {
			failing[name] = must(e.try(def, ""))
		}
		plain := must(e.try(query.Definition{Entity: "doc", Columns: keyOnly}, ""))
		db.exec("INSERT INTO docs VALUES (2, 1, '" + bad + "')")
		for name, en := range failing {
			testenv.Eventually(t, "the end of the "+name, func() bool { return en.Err() != nil })
		}
		e.want(plain, "1 2")
	})
}

func TestValueOfAHiddenRowEndsNoResult(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		typ, bad := "jsonb", `{"w":12.5}`
		if db.Engine() == row.SQLite {
			typ, bad = "text", "no JSON"
		}
		db.exec(`CREATE TABLE orgs (id integer PRIMARY KEY); INSERT INTO orgs VALUES (1), (2);
			CREATE TABLE members (who integer, org integer, PRIMARY KEY (who, org)); INSERT INTO members VALUES (1, 1), (2, 2);
			CREATE TABLE docs (id integer PRIMARY KEY, org integer, meta ` + typ + `); INSERT INTO docs VALUES (1, 1, '{"w":5}')`)
		e := start(db)
		const wide = "(meta->>'w')::int > 1"
		const visible = "org IN (SELECT org FROM members WHERE who = $actor.id) OR org < 0"
		check(t, e.DeclareEntity(live.Entity{Name: "doc", From: "docs", Visible: visible}),
			e.DeclareEntity(live.Entity{Name: "wide", From: "docs", Visible: wide + " AND org IN (SELECT org FROM members WHERE who = $actor.id)"}))
		cases := []struct {
			def        query.Definition
			one, three string // the rows with one document, and after two more
		}{
			{query.Definition{Entity: "doc", Columns: keyOnly, Where: wide}, "[{id:1}]", "[{id:1},{id:3}]"},
			{query.Definition{Entity: "wide", Columns: keyOnly}, "[{id:1}]", "[{id:1},{id:3}]"},
			{query.Definition{Entity: "doc", Columns: keyOnly, Where: wide + " OR id < 0", Page: query.Page{Size: 5}}, "[{id:1}]", "[{id:1},{id:3}]"},
			{query.Definition{Entity: "doc", Where: wide, Values: map[string]string{"n": "count(*)"}}, "[{n:1}]", "[{n:2}]"},
			{query.Definition{From: "orgs", Where: "id IN (SELECT org FROM VISIBLE doc WHERE " + wide + ")"}, "[{id:1}]", "[{id:1}]"},
			{query.Definition{From: "orgs", Where: "id IN (SELECT (meta->>'w')::int FROM VISIBLE doc)"}, "[]", "[{id:2}]"},
			{query.Definition{From: "orgs", Include: map[string]query.Include{"n": {Count: "doc", By: "org", Where: wide}}}, "[{id:1,n:1},{id:2,n:0}]", "[{id:1,n:2},{id:2,n:0}]"},
			{query.Definition{SQL: "SELECT id FROM docs WHERE CAST(meta->>'w' AS integer) > 1 ORDER BY id", Entities: []string{"doc"}}, "[{id:1}]", "[{id:1},{id:3}]"},
		}
		var open []*live.Entry
		for _, c := range cases {
			open = append(open, must(e.try(c.def, "")))
			e.wantRows(open[len(open)-1], c.one)
		}
		db.exec("INSERT INTO docs VALUES (2, 2, '" + bad + `'), (3, 1, '{"w":2}')`)
		for i, c := range cases {
			e.wantRows(open[i], c.three)
			fresh, err := e.try(c.def, "")
			if err != nil {
				t.Fatalf("case %d: %v", i, err)
			}
			e.wantRows(fresh, c.three)
		}
	})
}

func isOwnOrg(actor json.RawMessage, r live.PolicyRow) (bool, error) {
	var user struct{ ID json.Number }
	err := json.Unmarshal(actor, &user)
	org, _ := r.Value("org")
	return org.String() == user.ID.String(), err
}

func TestValueOfARowThatAPolicyHidesEndsNoResult(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		typ, bad := "jsonb", `{"w":12.5}`
		if db.Engine() == row.SQLite {
			typ, bad = "text", "no JSON"
		}
		// Neither the user's other rows nor the hidden ones fit on one page.
		db.exec(`CREATE TABLE orgs (id integer PRIMARY KEY); INSERT INTO orgs VALUES (1), (2);
			CREATE TABLE docs (id integer PRIMARY KEY, org integer, title text, meta ` + typ + ` DEFAULT '{"w":0}');
			WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1500)
			INSERT INTO docs (id, org, title) SELECT i, 1 + i % 2, 't' || i FROM n;
			UPDATE docs SET meta = '{"w":5}' WHERE id IN (2, 3, 700, 1500)`)
		e := start(db)
		check(t, e.DeclareEntity(live.Entity{Name: "doc", From: "docs", Policy: isOwnOrg}), e.DeclareEntity(live.Entity{Name: "org", From: "orgs"}))
		const wide = "(meta->>'w')::int > 1"
		cases := []struct {
			def           query.Definition
			before, after string
		}{
			{query.Definition{Where: wide}, "2 700 1500", "700 1400 1500"},
			{query.Definition{Where: wide, Limit: 2}, "2 700", "700 1400"},
			{query.Definition{Where: "(meta->>'w')::int < 1", Limit: 2}, "4 6", "4 6"},
			{query.Definition{Where: "id > 2 AND (" + wide + " OR id = 8)", Order: "title DESC", Limit: 4}, "8 700 1500", "8 700 1500 1400"},
			{query.Definition{Where: wide, Visible: "org IN VISIBLE org", Limit: 2}, "2 700", "700 1400"},
			{query.Definition{Where: wide, Include: map[string]query.Include{"of": {One: "org", By: "org"}}, Limit: 2}, "2 700", "700 1400"},
		}
		var open []*live.Entry
		openAll := func() {
			for _, c := range cases {
				c.def.Entity = "doc"
				en, err := e.try(c.def, "")
				if err != nil {
					t.Fatal(err)
				}
				e.want(en, c.before)
				open = append(open, en)
			}
		}
		openAll()
		db.exec("UPDATE docs SET meta = '" + bad + "' WHERE id IN (1, 5, 1401)")
		openAll()
		db.exec(`DELETE FROM docs WHERE id = 2; UPDATE docs SET meta = '{"w":5}' WHERE id = 1400`)
		for i, en := range open {
			e.await(en, cases[i%len(cases)].after)
		}
		db.exec("UPDATE docs SET org = 1 WHERE id = 5")
		for _, en := range open {
			testenv.Eventually(t, "the user's own value ends the result", func() bool { return en.Err() != nil })
		}
	})
}

func TestValueThatAPolicyHidesExceedsNoScanLimit(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		typ, bad := "jsonb", `{"w":12.5}`
		tables := []string{"docs", "paths"}
		if db.Engine() == row.SQLite {
			typ, bad = "text", "no JSON"
			tables = tables[:1]
		}
		db.exec(`CREATE TABLE docs (id integer PRIMARY KEY, org integer, meta ` + typ + ` DEFAULT '{"w":0}');
			WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 700) INSERT INTO docs (id, org) SELECT i, 1 + i % 2 FROM n;
			UPDATE docs SET meta = '{"w":5}' WHERE id IN (2, 3, 350, 700); UPDATE docs SET meta = '` + bad + `' WHERE id = 1`)
		if db.Engine() == row.PostgreSQL {
			db.exec("CREATE TABLE paths (LIKE docs, path integer[], PRIMARY KEY (org, path)); INSERT INTO paths SELECT *, ARRAY[1, id] FROM docs")
		}
		e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, MaxRows: 10})}
		for _, table := range tables {
			check(t, e.DeclareEntity(live.Entity{Name: table, From: table, Policy: isOwnOrg}))
			for _, order := range []string{"id", "meta, id"} { // Only the database can sort jsonb.
				en, err := e.try(query.Definition{Entity: table, Where: "(meta->>'w')::int > 1", Order: order}, "")
				if err != nil {
					t.Fatalf("%s by %s: %v", table, order, err)
				}
				e.want(en, "2 350 700")
			}
		}
	})
}
