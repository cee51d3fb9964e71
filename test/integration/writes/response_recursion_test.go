package writes_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

// walkParts visits the parts in order, and passes two values on from step to step.
const walkParts = `(WITH RECURSIVE r (id, a, b) AS (SELECT id, %s FROM parts p WHERE id = 1
	UNION ALL SELECT p.id, %s FROM r JOIN parts p ON p.id = r.id + 1) SELECT a FROM r WHERE id = 5)`

func partsOfAlternatingOwners(t *testing.T) *world {
	w := partsOnPostgres(t, 13)
	w.exec(`INSERT INTO parts (id, code, team, note) VALUES
		(1, '', 1, 'ann-1'), (2, '', 2, 'bob-2'), (3, '', 1, 'ann-3'), (4, '', 2, 'bob-4'), (5, '', 1, 'ann-5')`)
	return w
}

func TestResponsesJudgeEachObjectThatARecursionCollects(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	const object = "jsonb_build_object('id', p.id, 'note', p.note)"
	for _, c := range []struct{ first, next, want string }{
		{"'[]'::jsonb", "a || " + object, "ann-3 ann-5"},
		{"jsonb_build_array(" + object + ")", "a || " + object, "ann-1 ann-3 ann-5"},
		{"jsonb_build_array(p)", "a || jsonb_build_array(p)", "ann-1 ann-3 ann-5"},
	} {
		value := fmt.Sprintf(walkParts, c.first+", 0", c.next+", 0")
		name := w.declare(tidewire.Write{SQL: []string{renameAnn + value + " AS j"}})
		if got := w.post("ann", name, "", "{}"); !slices.Equal(notesIn(got), strings.Fields(c.want)) {
			t.Errorf("%s: got %s, want the notes %s", value, got, c.want)
		}
	}
}

// The steps try to put the key of one row beside the note of another.
func TestResponsesOfRandomRecursionsHaveNoForeignNote(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	g := grammar{
		"first": {"'[]'::jsonb", "'{}'::jsonb", "<object>", "jsonb_build_array(<object>)"},
		"object": {
			"to_jsonb(p)", "jsonb_build_object('id', p.id, 'note', p.note)", "jsonb_build_object('id', p.id)",
			"jsonb_build_object('note', p.note)", "jsonb_build_object('id', p.id, 'parent', jsonb_build_object('note', p.note))",
		},
		"leaf": {"a", "b", "<first>"},
		"rows": {
			"<leaf>", "(a || <object>)", "(<rows> || <rows>)", "(<rows> - 'id')", "(<rows> - 'note')",
			"coalesce(<rows> -> 0, '{}')", "coalesce(<rows> -> 'parent', '{}')", "jsonb_build_array(<rows>)",
			"jsonb_build_object('id', p.id, 'note', p.note, 'parent', <rows>)", "(SELECT jsonb_agg(x) FROM (SELECT <rows> AS x) s)",
			"CASE WHEN p.id % 2 = 0 THEN <rows> ELSE <rows> END",
		},
	}
	answered := 0
	for seed := range testenv.Size(60, 120) {
		value := g.expand(rand.New(rand.NewPCG(uint64(seed), 0)), fmt.Sprintf(walkParts, "<first>, <first>", "<rows>, <rows>"), 2+seed%2)
		answered += w.compareNotes(renameAnn+"jsonb_build_object('o', "+value+") AS j", notesIn(w.textOf(value)))
	}
	w.wantSomeAnswered(answered)
}

func TestResponsesJudgeColumnsThatARecursionPassesOnWithTheirKey(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	const repeated = `WITH RECURSIVE r (i, id, note) AS (SELECT 1, id, note FROM parts WHERE id < 3
		UNION ALL SELECT i + 1, id, note FROM r WHERE i < 3) SELECT * FROM r`
	w.exec("CREATE VIEW repeated AS " + repeated)
	for _, from := range []string{"repeated", "(" + repeated + ") s"} {
		name := w.declare(tidewire.Write{SQL: []string{afterRenaming + "SELECT * FROM " + from}})
		if got := w.post("ann", name, "", "{}"); !slices.Equal(notesIn(got), strings.Fields("ann-1 ann-1 ann-1")) {
			t.Errorf("%s: got %s, want her note of each step", from, got)
		}
	}
}

// The steps move keys and notes between columns, so that they come from different generations.
func TestResponsesOfRandomRecursionsKeepKeysWithTheirColumns(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	g := grammar{
		"first":  {"id, note", "id, note", "0, ''", "NULL::integer, note", "id, ''"},
		"key":    {"p.id", "k", "l", "NULL::integer", "coalesce(k, 1)", "(o ->> 'k')::integer"},
		"note":   {"p.note", "a", "b", "o ->> 'n'", "coalesce(a, '')", "(SELECT b)", "o::text"},
		"pair":   {"p.id, p.note", "k, a", "l, b", "<key>, <note>", "<key>, <note>"},
		"object": {"o", "jsonb_build_object('k', <key>, 'n', <note>)"},
		"list":   {"*", "k, a", "l, a", "b", "o", "to_jsonb(r)", "jsonb_agg(r)"},
	}
	const walk = `SELECT * FROM (WITH RECURSIVE r (i, k, a, l, b, o) AS (SELECT 1, <first>, <first>, '{}'::jsonb FROM parts WHERE id < 3
		UNION ALL SELECT i + 1, <pair>, <pair>, <object> FROM r JOIN parts p ON p.id = i + 1) SELECT <list> FROM r) s`
	answered := 0
	for seed := range testenv.Size(60, 120) {
		answered += w.compareNotes(afterRenaming+g.expand(rand.New(rand.NewPCG(uint64(seed), 0)), walk, 0), nil)
	}
	w.wantSomeAnswered(answered)
}
