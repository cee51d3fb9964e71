package relations_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

// textCase has the rows of a query, and the JSON of its $p or $actor.p.
type textCase struct{ p, ids string }

// wantOfAll opens queries while some rows arrive, so that memory decides where it can. It then
// opens them again, so that the database decides.
func wantOfAll(e *engine, db *database, rows string, want map[*query.Definition]textCase) {
	e.t.Helper()
	openAll := func() map[*query.Definition]*live.Entry {
		entries := map[*query.Definition]*live.Entry{}
		for def, c := range want {
			declared := *def
			declared.Name = fmt.Sprint("q", len(e.Queries()))
			check(e.t, e.DeclareOver(def.Entity, declared, nil))
			input, claims := "", `{"id":"bob"}`
			if strings.Contains(def.Where, "$p") {
				input = `{"p":` + c.p + "}"
			} else if c.p != "" {
				claims = `{"p":` + c.p + "}"
			}
			entries[def] = must(e.Acquire(e.t.Context(), declared.Name, []byte(input), []byte(claims)))
		}
		return entries
	}
	maintained := openAll()
	db.exec(rows)
	for def, read := range openAll() {
		e.settle(maintained[def])
		if kept, ids := idsOf(maintained[def]), want[def].ids; kept != ids || idsOf(read) != ids {
			e.t.Errorf("where %q, visible %q: %q when maintained, and %q when read, want %q",
				def.Where, def.Visible, kept, idsOf(read), ids)
		}
	}
}

func TestMySQLTextFollowsItsCollationUnlessAMatchGrantsAccess(t *testing.T) {
	db := openMySQL(t, thingsDDL)
	e := start(db)
	check(t, e.DeclareEntity(live.Entity{Name: "thing", From: "things"}))
	const all, others = "1 2 3 4", "(SELECT other FROM things t WHERE other IS NOT NULL)"
	const count = "(SELECT count(*) FROM things t WHERE t.other = things.name)"
	want := map[*query.Definition]textCase{}
	for _, c := range []struct{ condition, p, asWhere, asRule string }{
		{"name = $p", `"bob"`, all, "1"},
		{"name = $p", `"bob "`, all, "4"},
		{"name = $p", `"BÓB"`, all, ""},
		{"name = $p", `"😀"`, "", ""},
		{"name = $p", `"7"`, "", ""},
		{"name = $actor.id", "", "1", "1"},
		{"name <> $actor.id", "", "5", "5"},
		{"name <> 'bob'", "", "5", "5"},
		{"name = other", "", "1 2 3", "1"},
		{"name IN ('Bob', 'bób')", "", all, "2 3"},
		{"name NOT IN ('Bob', 'x')", "", "5", "5"},
		{"name = ANY ($p)", `["bob", "Bob", "x"]`, all, "1 2"},
		{"name IS NOT DISTINCT FROM other", "", "1 2 3 6", "1 6"},
		{"name IS DISTINCT FROM 'bob'", "", "5 6", "5 6"},
		{"name IN " + others, "", all, "1"},
		{"name NOT IN " + others, "", "5", "5"},
		{"EXISTS (SELECT 1 FROM things t WHERE t.other = things.name)", "", all, "1"},
		{"NOT EXISTS (SELECT 1 FROM things t WHERE t.other = things.name)", "", "5 6", "5 6"},
		{"NOT EXISTS (SELECT 1 FROM things t WHERE t.id = 1 AND t.other <> things.name)", "", "1 2 3 4 6", "1 6"},
		{count + " > 0", "", all, "1"},
		{count + " = 0", "", "5 6", "5 6"},
		{"id = 1 AND $p IN " + others, `"Bob"`, "1", ""},
		{"lower(name) = lower($p)", `"BOB"`, all, "1 2"},
		{"name || '!' = 'Bob!'", "", "1 2 3", "2"},
		{"name LIKE 'bo_%'", "", all, "1 4"},
		{"name LIKE 'b_b'", "", "1 2 3", "1 3"},
		{"name NOT LIKE 'b%'", "", "5", "5"},
		{"name ILIKE 'BOB'", "", "1 2 3", "1 2"},
		{"contains(name, $p)", `"OB"`, all, "1 2 4"},
		{"NOT contains(name, $p)", `"ÓB"`, "5", "5"},
		{"contains(other, $p)", `"\\%"`, "5", "5"},
	} {
		rule := strings.ReplaceAll(c.condition, "$p", "$actor.p")
		want[&query.Definition{Entity: "thing", Where: c.condition}] = textCase{c.p, c.asWhere}
		want[&query.Definition{Entity: "thing", Visible: rule}] = textCase{c.p, c.asRule}
	}
	wantOfAll(e, db, thingsRows, want)
}

func TestMySQLKeysAndHiddenColumnsAreExact(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE users (id text PRIMARY KEY);
		CREATE TABLE bans (id text PRIMARY KEY);
		CREATE TABLE docs (id text PRIMARY KEY, owner text REFERENCES users, code text, tag text COLLATE utf8mb4_bin)`)
	e := start(db)
	const unbanned = "NOT EXISTS (SELECT 1 FROM bans WHERE bans.id = $actor.id)"
	check(t,
		e.DeclareEntity(live.Entity{Name: "doc", From: "docs", Columns: []string{"owner", "tag"}}),
		e.DeclareEntity(live.Entity{Name: "own", From: "docs", Visible: "owner = $actor.id"}),
		e.DeclareEntity(live.Entity{Name: "allowed", From: "docs", Visible: unbanned}),
		e.DeclareRule(query.Rule{Name: "tagged", Args: []string{"tag"}, Where: "$tag = 'x'"}))
	want := map[*query.Definition]textCase{}
	for where, ids := range map[string]string{
		"id = 'A'":      "",
		"id <> 'A'":     "a b",
		"id LIKE 'A%'":  "a",
		"owner = 'bob'": "a",
		"code = 'k'":    "a",
		"code <> 'k'":   "",
		"tag = 'x'":     "a b",
		"tag = 'X'":     "",
		"tagged(tag)":   "a",
		unbanned:        "",

		"contains(tag, 'X')":                                 "a b",
		"owner IN (SELECT id FROM bans)":                     "",
		"owner NOT IN (SELECT id FROM bans)":                 "",
		"id NOT IN VISIBLE own":                              "b",
		"id NOT IN VISIBLE allowed":                          "a b",
		"(SELECT count(*) FROM VISIBLE own) = 1":             "a b",
		"(SELECT count(*) FROM bans WHERE id = $actor.id)<1": "",
	} {
		want[&query.Definition{Entity: "doc", Where: where}] = textCase{ids: ids}
	}
	wantOfAll(e, db, `INSERT INTO users VALUES ('bob'); INSERT INTO bans VALUES ('BOB');
		INSERT INTO docs VALUES ('a', 'bob', 'k', 'x'), ('b', 'Bob', 'K', 'x ')`, want)
}

// The ban names the member in another spelling, and is two joins away from the actor.
func TestMySQLABanInAnotherSpellingRevokes(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE users (id integer PRIMARY KEY, email text);
		CREATE TABLE bans (email text PRIMARY KEY); CREATE TABLE posts (id integer PRIMARY KEY);
		INSERT INTO users VALUES (1, 'bob@example.com'); INSERT INTO posts VALUES (1)`)
	e := start(db)
	const rule = "NOT EXISTS (SELECT 1 FROM bans b JOIN users u ON u.email = b.email WHERE u.id = $actor.id)"
	posts := must(e.try(query.Definition{From: "posts", Visible: rule}, ""))
	before := e.Stats().Selects
	db.exec("INSERT INTO bans VALUES ('ann@example.com')")
	e.want(posts, "1")
	if statements := e.Stats().Selects - before; statements > 0 {
		t.Errorf("the ban of another user took %d statements, want none", statements)
	}
	for _, email := range []string{"Bob@example.com", "bób@example.com", "bob@example.com "} {
		db.exec("INSERT INTO bans VALUES ('" + email + "')")
		e.want(posts, "")
		db.exec("DELETE FROM bans WHERE email = 'bob@example.com'")
		e.want(posts, "1")
	}
	e.holdReads() // The same spelling needs no read.
	db.exec("INSERT INTO bans VALUES ('bob@example.com')")
	e.await(posts, "")
}

func TestMySQLDecidesOrdinaryTextsInMemory(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE members (id integer PRIMARY KEY);
		CREATE TABLE tasks (id integer PRIMARY KEY, team integer, status text);
		INSERT INTO members VALUES (1); INSERT INTO tasks VALUES (1, 1, 'Open'), (2, 1, 'Open')`)
	e := start(db)
	const rule, open = "team IN (SELECT id FROM members WHERE id = $actor.id)", `{"status":"Open"}`
	count := map[string]string{"n": "count(*)"}
	plain := must(e.try(query.Definition{From: "tasks", Where: "status = $status"}, open))
	ruled := must(e.try(query.Definition{From: "tasks", Where: "status = $status", Visible: rule}, open))
	groups := must(e.try(query.Definition{From: "tasks", Group: []string{"status"}, Values: count}, ""))
	for _, step := range []struct {
		sql, ids, groups string
		reads            bool
	}{
		{"UPDATE tasks SET status = 'Done' WHERE id = 1", "2", "[{Done 1} {Open 1}]", false},
		{"INSERT INTO tasks VALUES (3, 1, 'Open'), (4, 1, 'Opened')", "2 3", "[{Done 1} {Open 2} {Opened 1}]", false},
		{"DELETE FROM tasks WHERE id IN (2, 4)", "3", "[{Done 1} {Open 1}]", false},
		{"INSERT INTO tasks VALUES (5, 1, 'open ')", "3 5", "[{Done 1} {Open 2}]", true},
		{"UPDATE tasks SET status = 'ópen' WHERE id = 1", "1 3 5", "[{Open 3}]", true},
		{"DELETE FROM tasks WHERE id = 3", "1 5", "[{open  2}]", true},
		{"UPDATE tasks SET status = 'O' || char(1 USING utf8mb4) || 'pen' WHERE id = 5", "1 5", "[{O\x01pen 2}]", true},
	} {
		before := e.Stats().Selects
		db.exec(step.sql)
		e.want(plain, step.ids)
		e.want(ruled, step.ids)
		e.settle(groups)
		got := fmt.Sprint(rowsOf[struct {
			Status string
			N      int
		}](groups))
		if statements := e.Stats().Selects - before; got != step.groups || statements > 0 && !step.reads {
			t.Errorf("%s: got the groups %q by %d statements, want %q", step.sql, got, statements, step.groups)
		}
	}
}

func TestMySQLRoutesAChangeByItsFoldedText(t *testing.T) {
	db := openMySQL(t, "CREATE TABLE tasks (id integer PRIMARY KEY, tag text)")
	e := start(db)
	check(t, e.Declare(query.Definition{Name: "tagged", From: "tasks", Where: "tag = $tag"}))
	var lists []*live.Entry
	for i := range 20 {
		lists = append(lists, e.open("tagged", fmt.Sprintf(`{"tag":"Tag%d"}`, i), 1))
	}
	db.exec("INSERT INTO tasks VALUES (1, 'TAG7')")
	e.want(lists[7], "1")
	if candidates := e.Stats().Candidates; candidates != 1 {
		t.Errorf("the change was matched with %d lists, want 1", candidates)
	}
}

// A client that does not know loose leaves the test to the server, and so keeps the row.
func TestMySQLTellsClientsOfCollatedTests(t *testing.T) {
	db := openMySQL(t, thingsDDL)
	def := query.Definition{Name: "things", Where: "name = $name", Visible: "other = $actor.id"}
	tests := must(query.Compile(def, db.table("things"))).Predicate().Where.Args
	if name, other := tests[0], tests[1]; name.Exact == nil || !name.Loose || other.Exact != nil || other.Loose {
		t.Errorf("got the tests %+v and %+v, want a loose and an exact one", name, other)
	}
}

// The second marker could take its rows from the first, if memory knew that they match.
func TestMySQLIncludesOfANewParentHaveOtherSpellings(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE markers (id integer PRIMARY KEY, room integer, seen integer);
		CREATE TABLE posts (id integer PRIMARY KEY, room integer, kind text);
		INSERT INTO markers VALUES (1, 1, 0); INSERT INTO posts VALUES (1, 1, 'text'), (2, 1, 'Text')`)
	e := start(db)
	check(t, e.DeclareEntity(live.Entity{Name: "post", From: "posts"}))
	unread := query.Include{
		Count: "post", On: map[string]string{"room": "room"}, Where: "kind = 'text' AND id > parent.seen",
	}
	def := query.Definition{From: "markers", Include: map[string]query.Include{"unread": unread}}
	markers := must(e.try(def, ""))
	db.exec("INSERT INTO markers VALUES (2, 1, 1)")
	e.settle(markers)
	if got := fmt.Sprint(rowsOf[struct{ Unread int }](markers)); got != "[{2} {1}]" {
		t.Errorf("got the counts %s, want 2 and 1", got)
	}
}
