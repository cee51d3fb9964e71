package write

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

func FuzzReturning(f *testing.F) {
	f.Add("UPDATE s.t x SET a = CASE WHEN x.a THEN $a END, b = $b::int FROM t AS y WHERE y.id = 1 RETURNING a, y.*")
	f.Add("INSERT INTO t (a) VALUES ($a) ON CONFLICT DO UPDATE SET a = excluded.a RETURNING CAST(a AS int)")
	table := &row.Table{Name: row.Name{Table: "t"}, Columns: []row.Column{{Name: "a"}}}
	f.Fuzz(func(t *testing.T, sql string) {
		s, err := parse(sql, row.PostgreSQL)
		if err != nil {
			return
		}
		head := beforeReturnedItems(significant(sql, sqltext.PostgreSQL))
		c := s.withAliases([]sqltx.Column{{Table: table.Name, Origin: "a"}})[0]
		if _, found := prefixFor("id", c, head, row.PostgreSQL); found && head == nil {
			t.Error("a key would be added to a statement without a RETURNING list")
		}
		isKnown := s.assigns.isPredictable(c) || s.assigns.storedParam(c, table) != ""
		if isKnown && c.Indirect {
			t.Error("the column of a subquery counts as known")
		}
	})
}
