package relations_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestCursorsFollowTheOrderOfTheDatabase(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		r, collation, bytes := testenv.Rand(t), `"en-x-icu"`, `"C"`
		if db.Engine() == row.SQLite {
			collation, bytes = "NOCASE", "BINARY"
		}
		if db.Engine() == row.MySQL {
			collation, bytes = "utf8mb4_unicode_ci", "BINARY"
		}
		const create = "CREATE TABLE t (id integer PRIMARY KEY, a integer, s text COLLATE %s, f real)"
		db.exec(fmt.Sprintf(create, collation))
		for i := range 30 {
			db.exec(fmt.Sprintf("INSERT INTO t VALUES (%d, %s, %s, %s)", i, pick(r, "NULL", "1", "2"), pick(r, "NULL", "'a'", "'A'", "'B'"), pick(r, "NULL", "0.1", "0.7")))
		}
		table, reference := db.table("t"), db
		if db.Engine() == row.MySQL { // It cannot run the oracle's order.
			reference = openSQLite(t)
			reference.exec(fmt.Sprintf(create, "NOCASE") + "; " + strings.Join(db.insertsOf(table), "; "))
		}
		for range 100 {
			var keys []string
			for _, i := range r.Perm(3)[:1+r.IntN(3)] {
				keys = append(keys, []string{"a", pick(r, "s", "s COLLATE "+bytes), "f"}[i]+pick(r, "", " DESC")+pick(r, "", " NULLS FIRST", " NULLS LAST"))
			}
			def := query.Definition{Name: "q", Order: strings.Join(keys, ", "), Page: query.Page{Size: 50}}
			order := def.Order + ", id"
			if db.Engine() == row.MySQL && strings.Contains(keys[len(keys)-1], " DESC") {
				order += " DESC"
			}
			all, reverse, at := reference.rows(table, query.Statement{SQL: "SELECT * FROM t ORDER BY " + order}), pick(r, true, false), r.IntN(30)
			if reverse {
				slices.Reverse(all)
			}
			q := must(query.Compile(def, table))
			window, input, err := q.Window(fmt.Appendf(nil, `{"from":%s,"reverse":%v}`, q.Projection.AppendJSON(nil, all[at]), reverse))
			b := bind(must(query.Compile(def.In(must(window, err)), table)), string(input), "")
			if got := db.rows(table, b.SQL(query.Read{})); ids(got) != ids(all[at:]) {
				t.Fatalf("%s from %s: got %s, want %s", def.Order, input, ids(got), ids(all[at:]))
			}
			for i, r := range all {
				routed := b.Match(r) == query.True && slices.ContainsFunc(b.Access(), func(a query.Access) bool { return a.Holds(table, r) })
				if routed != (i >= at) && (!routed || b.Query.Class != query.Rerun) {
					t.Fatalf("%s from %s: row %v matches: %v", def.Order, input, r, routed)
				}
			}
		}
	})
}
