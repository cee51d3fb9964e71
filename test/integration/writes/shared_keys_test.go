package writes_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// worldOfSharedKeys has a SQLite table whose indexes tell apart what its columns take for equal.
func worldOfSharedKeys(t *testing.T, visible string) *world {
	w := worldOfTwoOwners(t, onSQLite)
	w.exec(`CREATE TABLE stock (id text COLLATE NOCASE NOT NULL DEFAULT '', code text COLLATE RTRIM NOT NULL DEFAULT '',
			team int, n int, note text, PRIMARY KEY (id COLLATE BINARY), UNIQUE (code COLLATE BINARY));
		INSERT INTO stock VALUES ('a', 'x', 1, 0, 'ann-1'), ('A', 'x ', 2, 0, 'bob-2'), ('b', 'y', 1, 0, 'ann-3')`)
	serveStock(w, visible, "code", "n")
	return w
}

// serveStock shows the table stock only as an include of teams.
func serveStock(w *world, visible string, writable ...string) {
	check(w.node.Entity(tidewire.Entity{Name: "stock", From: "stock", Visible: visible, Writable: writable}))
	check(w.node.Query(tidewire.Query{Entity: "team", Guard: tidewire.Public, Definition: query.Definition{
		Name: "stocks", Include: map[string]query.Include{"stock": {Many: "stock", By: "team"}},
	}}))
}

func TestWritesChangeOneRowWithASharedKey(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, visible := range []string{inOwnTeam, "team = 1"} {
		w := worldOfSharedKeys(t, visible)
		update := tidewire.Write{Update: object{"n": "$n"}}
		upsert := tidewire.Write{Upsert: object{"id": "$id", "n": "$n"}}
		insertInto := func(team int) tidewire.Write {
			return tidewire.Write{Insert: object{"id": "$id", "team": team, "n": 0}}
		}
		for i, c := range []struct {
			write               tidewire.Write
			input, answer, rows string
		}{
			{update, `{"id": "a", "n": 1}`, `"id":"a"`, "A0 a1 b0"},
			{update, `{"id": "A", "n": 2}`, "RECORD_GONE", "A0 a1 b0"},
			{update, `{"id": "B", "n": 2}`, "RECORD_GONE", "A0 a1 b0"},
			{update, `{"id": "b", "n": 1}`, `"id":"b"`, "A0 a1 b1"},
			{upsert, `{"id": "a", "n": 2}`, `"id":"a"`, "A0 a2 b1"},
			{upsert, `{"id": "A", "n": 3}`, "WRITE_FORBIDDEN", "A0 a2 b1"},
			{upsert, `{"id": "b", "n": 2}`, `"id":"b"`, "A0 a2 b2"},
			{tidewire.Write{Increment: object{"n": 1}}, `{"id": "a"}`, `"id":"a"`, "A0 a3 b2"},
			{tidewire.Write{Increment: object{"n": 1}, Where: "n >= 0"}, `{}`, `"count":2`, "A0 a4 b3"},
			{tidewire.Write{Update: object{"team": 2}}, `{"id": "b"}`, "WRITE_FORBIDDEN", "A0 a4 b3"},
			{tidewire.Write{Upsert: object{"code": "$code", "n": 9}, On: []string{"code"}}, `{"code": "x"}`, "collation", "A0 a4 b3"},
			{insertInto(2), `{"id": "B"}`, "WRITE_FORBIDDEN", "A0 a4 b3"},
			{insertInto(1), `{"id": "B"}`, `"id":"B"`, "A0 B0 a4 b3"},
			{tidewire.Write{Update: object{"team": 2}}, `{"id": "B"}`, "WRITE_FORBIDDEN", "A0 B0 a4 b3"},
			{tidewire.Write{Delete: true}, `{"id": "A"}`, "RECORD_GONE", "A0 B0 a4 b3"},
			{tidewire.Write{Delete: true}, `{"id": "a"}`, `"id":"a"`, "A0 B0 b3"},
			{tidewire.Write{Delete: true}, `{"id": "b"}`, `"id":"b"`, "A0 B0"},
			{tidewire.Write{Delete: true}, `{"id": "b"}`, "RECORD_GONE", "A0 B0"},
			{tidewire.Write{Upsert: object{"id": "$id", "code": "z", "team": 1, "n": 5}}, `{"id": "b"}`, `"id":"b"`, "A0 B0 b5"},
		} {
			c.write.Entity = "stock"
			got := w.post("ann", w.declare(c.write), "", `{"input": `+c.input+"}")
			rows := strings.ReplaceAll(strings.Join(w.rows("SELECT id || n FROM stock ORDER BY 1"), " "), "'", "")
			if rows != c.rows || !strings.Contains(got, c.answer) || strings.Contains(got, "bob-2") {
				t.Errorf("write %d under %s: got %s and the rows %s, want %s and %s", i, visible, got, rows, c.answer, c.rows)
			}
		}
	}
}

func TestResponsesTellIncludedRowsWithASharedKeyApart(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfSharedKeys(t, inOwnTeam)
	name := w.declare(tidewire.Write{SQL: []string{"UPDATE stock SET n = 1 RETURNING id, note"}})
	for user, want := range map[string]string{"ann": "[ann-1 ann-3]", "bob": "[bob-2]"} {
		if got := w.post(user, name, "", "{}"); fmt.Sprint(notesIn(got)) != want {
			t.Errorf("%s got %s, want the notes %s", user, got, want)
		}
	}
}

func TestResponsesTellParentsWithASharedKeyApart(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfSharedKeys(t, "TRUE")
	w.exec(`CREATE TABLE remarks (id integer PRIMARY KEY, stock text, note text);
		INSERT INTO remarks VALUES (1, 'a', 'ann-1'), (2, 'A', 'bob-2')`)
	check(w.node.Entity(tidewire.Entity{Name: "remark", From: "remarks", Visible: "TRUE"}))
	onlyFirstTeam := func(_ context.Context, a tidewire.Access) error {
		if !strings.Contains(string(a.Input), "1") {
			return errors.New("another team")
		}
		return nil
	}
	check(w.node.Query(tidewire.Query{Entity: "stock", Guard: onlyFirstTeam, Definition: query.Definition{
		Name: "remarks", Where: "team = $team", Include: map[string]query.Include{"remarks": {Many: "remark", By: "stock"}},
	}}))
	name := w.declare(tidewire.Write{SQL: []string{"UPDATE remarks SET stock = stock RETURNING id, note"}})
	if got := w.post("ann", name, "", "{}"); fmt.Sprint(notesIn(got)) != "[ann-1]" {
		t.Errorf("got %s, want only her note", got)
	}
}

func TestResponsesTellListedRowsWithASharedKeyApart(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfSharedKeys(t, inOwnTeam)
	check(w.node.Query(tidewire.Query{Entity: "stock", Guard: tidewire.Public, Definition: query.Definition{Name: "list"}}))
	for where, want := range map[string]string{"TRUE": "[ann-1 ann-3]", "team = 2": "[]", "note = 'ann-1'": "[ann-1]"} {
		name := w.declare(tidewire.Write{SQL: []string{"UPDATE stock SET n = 1 WHERE " + where + " RETURNING id, note"}})
		if got := w.post("ann", name, "", "{}"); fmt.Sprint(notesIn(got)) != want {
			t.Errorf("where %s: got %s, want the notes %s", where, got, want)
		}
	}
}

func TestCanTellsRowsWithASharedKeyApart(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfSharedKeys(t, inOwnTeam)
	for id, want := range map[string]bool{"a": true, "A": false, "b": true, "B": false} {
		if got := w.can("ann", "read", "stock", id); got != want {
			t.Errorf("ann can read %s: got %t, want %t", id, got, want)
		}
	}
}

func TestResponsesFollowARespelledKeyThatIsNotASharedKey(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	w.exec("CREATE TABLE stock (id text COLLATE NOCASE NOT NULL PRIMARY KEY, team int, note text)")
	serveStock(w, "")
	name := w.declare(tidewire.Write{SQL: []string{
		"INSERT INTO stock VALUES ('B', 1, 'ann-1') RETURNING id, note", "UPDATE stock SET id = lower(id)",
	}})
	if got := w.post("ann", name, "", "{}"); fmt.Sprint(notesIn(got)) != "[ann-1]" {
		t.Errorf("got %s, want her note", got)
	}
}

func TestResponsesOmitAValueCopiedFromASharedKey(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, where := range []string{"note = 'ann-1'", "team = 1"} {
		w := worldOfSharedKeys(t, inOwnTeam)
		name := w.declare(tidewire.Write{SQL: []string{
			"UPDATE stock SET team = 3, note = (SELECT note FROM stock WHERE team = 2) WHERE " + where + " RETURNING id, note",
		}})
		if got := w.post("ann", name, "", "{}"); !strings.Contains(got, `"id":"a"`) || len(notesIn(got)) > 0 {
			t.Errorf("where %s: got %s, want her keys without a note", where, got)
		}
	}
}
