package writes_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/live/query"
)

// worldOfSharedKeys has a SQLite table whose indexes tell apart what its columns take for equal.
func worldOfSharedKeys(t *testing.T, visible string) *world {
	w := worldOfTwoOwners(t, onSQLite)
	w.exec(`CREATE TABLE stock (id text COLLATE NOCASE NOT NULL DEFAULT '', code text COLLATE RTRIM NOT NULL DEFAULT '',
			team int, n int, note text, PRIMARY KEY (id COLLATE BINARY), UNIQUE (code COLLATE BINARY));
		INSERT INTO stock VALUES ('a', 'x', 1, 0, 'ann-1'), ('A', 'x ', 2, 0, 'bob-2'), ('b', 'y', 1, 0, 'ann-3')`)
	check(w.node.Entity(tidewire.Entity{Name: "stock", From: "stock", Visible: visible, Writable: []string{"code", "n"}}))
	check(w.node.Query(tidewire.Query{Entity: "team", Guard: tidewire.Public, Definition: query.Definition{
		Name: "stocks", Include: map[string]query.Include{"stock": {Many: "stock", By: "team"}},
	}}))
	return w
}

func TestWritesRefuseASharedKey(t *testing.T) {
	t.Parallel()
	for _, visible := range []string{inOwnTeam, "team = 1"} {
		w := worldOfSharedKeys(t, visible)
		update := tidewire.Write{Entity: "stock", Update: object{"n": 1}}
		insert := tidewire.Write{Entity: "stock", Insert: object{"id": "$id", "team": 1}}
		for i, c := range []struct {
			write     tidewire.Write
			input     string
			isRefused bool
		}{
			{update, `{"id": "a"}`, true},
			{tidewire.Write{Entity: "stock", Upsert: object{"code": "$code", "n": 2}, On: []string{"code"}}, `{"code": "x"}`, true},
			{tidewire.Write{Entity: "stock", Delete: true}, `{"id": "a"}`, true},
			{insert, `{"id": "B"}`, true},
			{update, `{"id": "B"}`, false},
			{insert, `{"id": "c"}`, false},
		} {
			before := w.rows("SELECT * FROM stock")
			got := w.post("ann", w.declare(c.write), "", `{"input": `+c.input+"}")
			after := w.rows("SELECT * FROM stock")
			if slices.Equal(before, after) != c.isRefused || strings.Contains(got, "collation") != c.isRefused {
				t.Errorf("write %d under %s: got %s and the rows %v, want a refusal: %t", i, visible, got, after, c.isRefused)
			}
		}
	}
}

func TestResponsesTellIncludedRowsWithASharedKeyApart(t *testing.T) {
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
	t.Parallel()
	w := worldOfSharedKeys(t, "")
	w.exec(`CREATE TABLE remarks (id integer PRIMARY KEY, stock text, note text);
		INSERT INTO remarks VALUES (1, 'a', 'ann-1'), (2, 'A', 'bob-2')`)
	check(w.node.Entity(tidewire.Entity{Name: "remark", From: "remarks"}))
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
