package relations_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// This is [TestEachFrameIsAStateThatItsActorMaySee] for [workspace.sharesKeys].
func TestEachFrameIsAStateWithASharedKey(t *testing.T) {
	testenv.Rare(t)
	runTrials(t, []string{"sqlite"}, func(tr *trial, seed uint64, rounds int) {
		tr.workspace = &workspace{Rand: testenv.NewRand(seed, 4), engine: row.SQLite, shareable: seed%3 != 0, sharesKeys: true}
		tr.generate()
		tr.prepare(tr.randomQueries)
		tr.run(rounds)
	})
}

// openSharedKeys has a table whose primary key tells apart what its column takes for equal.
func openSharedKeys(t *testing.T) (*database, *engine) {
	t.Parallel()
	db := openSQLite(t)
	db.exec(`CREATE TABLE stock (id text COLLATE NOCASE NOT NULL, note text, PRIMARY KEY (id COLLATE BINARY));
		INSERT INTO stock VALUES ('a', 'lower'), ('A', 'upper'), ('B', 'upper')`)
	e := start(db)
	check(t, e.DeclareEntity(live.Entity{Name: "stock", From: "stock"}))
	return db, e
}

func TestListsFollowRowsWithASharedKey(t *testing.T) {
	db, e := openSharedKeys(t)
	check(t, e.DeclareOver("stock", query.Definition{Name: "all"}, nil))
	all := e.open("all", "", 1)
	e.want(all, "A a B")
	for key, want := range map[string]int{`"A"`: 0, `"a"`: 1, `"b"`: -1} {
		if got := must(e.Explain(t.Context(), all, []byte(key))).Index; got != want {
			t.Errorf("%s is explained as row %d, want %d", key, got, want)
		}
	}
	for _, step := range [][2]string{
		{"DELETE FROM stock WHERE note = 'lower'", "A B"},
		{"INSERT INTO stock VALUES ('b', 'lower')", "A B b"},
		{"UPDATE stock SET id = 'a' WHERE id = 'A'", "a B b"},
		{"REPLACE INTO stock VALUES ('B', 'new')", "a B b"},
	} {
		db.exec(step[0])
		e.want(all, step[1])
	}
}

func TestListsFollowAMigrationToASharedKey(t *testing.T) {
	testenv.Rare(t)
	db, e := openSharedKeys(t)
	const recreate = "DROP TABLE stock; CREATE TABLE stock (id text COLLATE NOCASE NOT NULL, note text, PRIMARY KEY (id COLLATE %s));"
	db.exec(fmt.Sprintf(recreate, "NOCASE"))
	check(t, e.DeclareOver("stock", query.Definition{Name: "all"}, nil))
	all := e.open("all", "", 1)
	db.exec(fmt.Sprintf(recreate, "BINARY") + "INSERT INTO stock VALUES ('a', '')")
	e.await(all, "a")
	db.exec("INSERT INTO stock VALUES ('A', '')")
	e.want(all, "A a")
}

func TestCursorsTellRowsWithASharedKeyApart(t *testing.T) {
	testenv.Rare(t)
	_, e := openSharedKeys(t)
	for order, ids := range map[string]string{"id": "A a B", "id DESC": "B A a", "id COLLATE BINARY": "A B a", "note": "a A B"} {
		name := strings.ReplaceAll(order, " ", "")
		check(t, e.DeclareOver("stock", query.Definition{Name: name, Order: order, Page: query.Page{Size: 5}}, nil))
		want := strings.Fields(ids)
		notes := map[string]string{"a": "lower", "A": "upper", "B": "upper"}
		for _, reverse := range []bool{false, true} {
			for i, id := range want {
				input := fmt.Sprintf(`{"from": {"id": %q, "note": %q}, "reverse": %t}`, id, notes[id], reverse)
				e.want(e.open(name, input, 1), strings.Join(want[i:], " "))
			}
			slices.Reverse(want)
		}
	}
}

func TestTheLongestOrderHasACursorWithASharedKey(t *testing.T) {
	testenv.Rare(t)
	db, e := openSharedKeys(t)
	columns := strings.Fields("c d e f g h i")
	from := `"id": "a"`
	for _, name := range columns {
		db.exec("ALTER TABLE stock ADD " + name + " int")
		from += fmt.Sprintf(", %q: null", name)
	}
	check(t, e.DeclareOver("stock", query.Definition{Name: "long", Order: strings.Join(columns, ", "), Page: query.Page{Size: 5}}, nil))
	e.want(e.open("long", `{"from": {`+from+"}}", 1), "a B")
}

func TestSearchTellsRowsWithASharedKeyApart(t *testing.T) {
	testenv.Rare(t)
	db, e := openSharedKeys(t)
	db.exec("CREATE VIRTUAL TABLE stock_fts USING fts5(id UNINDEXED, note); INSERT INTO stock_fts SELECT * FROM stock")
	check(t, e.DeclareOver("stock", query.Definition{Name: "find", Where: "search(note, $q)"}, nil))
	e.want(e.open("find", `{"q": "lower"}`, 1), "a")
	e.want(e.open("find", `{"q": "upper"}`, 1), "A B")
}

// No foreign key is declared, so a reference matches every spelling.
func TestIncludesFindAllRowsWithASharedKey(t *testing.T) {
	testenv.Rare(t)
	db, e := openSharedKeys(t)
	db.exec(`CREATE TABLE shops (id integer PRIMARY KEY);
		CREATE TABLE offers (id integer PRIMARY KEY, shop integer, stock text COLLATE NOCASE);
		INSERT INTO shops VALUES (1), (2); INSERT INTO offers VALUES (1, 1, 'a'), (2, 1, 'B')`)
	through := query.Include{Many: "stock", Through: "offers (shop, stock)"}
	check(t, e.DeclareEntity(live.Entity{Name: "shop", From: "shops"}), e.DeclareEntity(live.Entity{Name: "offer", From: "offers"}),
		e.DeclareOver("shop", query.Definition{Name: "shops", Include: map[string]query.Include{"related": through}}, nil),
		e.DeclareOver("stock", query.Definition{Name: "stock", Include: map[string]query.Include{"related": {Many: "offer", By: "stock"}}}, nil))
	shops, stock := e.open("shops", "", 1), e.open("stock", "", 1)
	type parent struct{ Related []struct{ ID any } }
	for _, step := range []struct {
		sql   string
		entry *live.Entry
		want  string
	}{
		{"INSERT INTO offers VALUES (3, 2, 'a')", shops, "[{[{A} {a} {B}]} {[{A} {a}]}]"},
		{"DELETE FROM offers WHERE id = 1", shops, "[{[{B}]} {[{A} {a}]}]"},
		{"INSERT INTO stock VALUES ('b', '')", stock, "[{[{3}]} {[{3}]} {[{2}]} {[{2}]}]"},
	} {
		db.exec(step.sql)
		e.settle(step.entry)
		if got := fmt.Sprint(rowsOf[parent](step.entry)); got != step.want {
			t.Errorf("after %s: got %s, want %s", step.sql, got, step.want)
		}
	}
}

func TestEntitiesTellRowsWithASharedKeyApart(t *testing.T) {
	testenv.Rare(t)
	db, e := openSharedKeys(t)
	check(t, e.DeclareEntity(live.Entity{Name: "lower", From: "stock", Visible: "note = 'lower'"}),
		e.DeclareEntity(live.Entity{Name: "editable", From: "stock", Write: "note = 'lower'"}))
	cases := []struct{ where, input, before, after string }{
		{"id IN VISIBLE lower", "", "a", "A"},
		{"id NOT IN VISIBLE lower", "", "A B", "a B"},
		{"id = $id AND id IN WRITABLE editable", `{"id": "a"}`, "a", "A"},
		{"$id IN WRITABLE editable", `{"id": "A"}`, "", "A a B"},
		{"$id NOT IN VISIBLE lower", `{"id": "A"}`, "", ""},
		{"id IN (SELECT id FROM stock WHERE note = 'lower')", "", "A a", "A a"},
	}
	var entries []*live.Entry
	for i, c := range cases {
		name := fmt.Sprint("q", i)
		check(t, e.DeclareOver("stock", query.Definition{Name: name, Where: c.where}, nil))
		entries = append(entries, e.open(name, c.input, 1))
		e.want(entries[i], c.before)
	}
	db.exec("UPDATE stock SET note = iif(note = 'lower', 'upper', 'lower') WHERE id = 'a'")
	for i, c := range cases {
		e.want(entries[i], c.after)
	}
}

func TestAnIncludeWithASharedKeyKeepsItsRule(t *testing.T) {
	testenv.Rare(t)
	_, e := openSharedKeys(t)
	includes := map[string]query.Include{"details": {Count: "detail", By: "id"}}
	check(t, e.DeclareEntity(live.Entity{Name: "lower", From: "stock", Visible: "note = 'lower'"}),
		e.DeclareEntity(live.Entity{Name: "detail", From: "stock", Visible: "id IN VISIBLE lower"}),
		e.DeclareOver("lower", query.Definition{Name: "q", Include: includes}, nil))
	if got := fmt.Sprint(rowsOf[struct{ Details int }](e.open("q", "", 1))); got != "[{1}]" {
		t.Errorf("got the counts %s, want one row with one detail", got)
	}
}

func TestClientsGetTheUsualOrderOfASharedKey(t *testing.T) {
	testenv.Rare(t)
	db, _ := openSharedKeys(t)
	q := must(query.Compile(query.Definition{Name: "q"}, db.table("stock")))
	if got := q.Ordering().Keys; !slices.Equal(got, []query.OrderingKey{{Column: "id", Nulls: "first"}}) {
		t.Errorf("got %v, want the key once, as files of generated types have it", got)
	}
}
