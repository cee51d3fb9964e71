package relations_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

// twins declares a random query again as sql, and in one of four more forms. It opens them, and
// returns their oracles.
func (w *world) twins(e *engine, def query.Definition, i int) map[*live.Entry]string {
	var all []string
	for _, name := range w.names {
		all = append(all, "all "+name)
	}
	// PostgreSQL cannot infer a parameter's type on the left of IN.
	plain := func(sql string) string {
		return strings.ReplaceAll(sql, "$actor.id", "CAST($actor.id AS "+w.tables[def.From].Columns[0].Type.Name+")")
	}
	from := " FROM " + def.From + " WHERE " + w.plainSQL(def.From, def.Where, inWhere)
	out, order := map[*live.Entry]string{}, w.orderBy("n DESC", "id", "u")
	open := func(twin query.Definition, oracle string) {
		en, err := e.try(twin, "")
		check(e.t, err)
		out[en] = strings.ReplaceAll(oracle, "$actor.id", "'1'")
		out[e.open(en.Query().Definition.Name, "", 0)] = strings.ReplaceAll(oracle, "$actor.id", "'0'")
	}
	sql := "SELECT *" + from + order + strings.Repeat(fmt.Sprint(" LIMIT ", def.Limit), min(def.Limit, 1))
	kinds := 4
	if w.tables[def.From].Engine == row.MySQL { // It has only the totals.
		kinds = 2
	} else {
		open(query.Definition{SQL: plain(sql), Key: []string{"id", "u"}, Entities: all}, sql)
	}
	totals := query.Definition{Entity: "all " + def.From, Where: def.Where, Values: map[string]string{"c": "count(*)", "hi": "max(b)", "lo": "min(n)", "s": "sum(n)"}}
	values := "count(*) AS c, max(b), min(n), sum(n)"
	if w.loose { // Only the database knows the largest text.
		totals.Values["hi"] = "count(b)"
		values = strings.Replace(values, "max(b)", "count(b)", 1)
	}
	switch entity := w.names[i%3]; i % kinds {
	case 0:
		totals.Group, totals.Order, totals.Limit = []string{"a"}, "c DESC", 3
		name := "a"
		if w.loose {
			name = "min(" + w.exactly("a") + ")"
		}
		open(totals, "SELECT "+name+", "+values+from+" GROUP BY a"+w.orderBy("c DESC", name)+" LIMIT 3")
	case 1:
		open(totals, "SELECT "+values+from)
	case 2:
		in := "b " + strings.Repeat("NOT ", i/4%2) + "IN "
		check(e.t, e.DeclareSet(query.Set{Name: def.Name, SQL: plain("SELECT a" + from), Unfiltered: true}))
		open(query.Definition{Entity: "all " + entity, Where: in + "SET " + def.Name, Order: "n DESC"}, "SELECT * FROM "+entity+" WHERE "+in+"(SELECT a"+from+")"+order)
	default:
		open(query.Definition{SQL: "SELECT * FROM " + entity + order, Entities: []string{entity}}, "SELECT * FROM "+entity+" self WHERE "+w.plain[entity]+order)
	}
	return out
}

func compareTwins(t *testing.T, db *database, e *engine, twins map[*live.Entry]string) {
	t.Helper()
	e.settle(slices.Collect(maps.Keys(twins))...)
	for en, sql := range twins {
		q, want := en.Query(), []map[string]string{}
		for _, r := range db.rows(q.Table, query.Statement{SQL: sql}) {
			cells := map[string]string{}
			for i, c := range q.Table.Columns {
				cells[c.Name] = strings.Replace(r[i].String(), "NULL", "<nil>", 1)
			}
			want = append(want, cells)
		}
		if d := cmp.Diff(fmt.Sprint(want), fmt.Sprint(rowsOf[any](en))); d != "" {
			t.Fatalf("%s\n%s", sql, d)
		}
	}
}

// compareExplanations checks the verdict on some rows of the table against the database's.
func compareExplanations(t *testing.T, db *database, e *engine, w *world, en *live.Entry, actor int) {
	t.Helper()
	table, def := en.Query().Table, en.Query().Definition
	def.Limit = 0
	matching := db.rows(table, w.oracle(def, actor))
	for _, r := range db.rows(table, query.Statement{SQL: "SELECT * FROM " + def.From + " LIMIT 3"}) {
		x, err := e.Explain(t.Context(), en, table.AppendKey(nil, r))
		matches := slices.ContainsFunc(matching, func(o row.Row) bool { return slices.Equal(o, r) })
		if err != nil || matches == (x.Reason == live.Predicate) || x.Reason == live.Underway || x.Steps[0].Holds != matches {
			t.Fatalf("%s: row %v matches: %v, explained as %+v, %v", def.Where, r, matches, x, err)
		}
	}
}
