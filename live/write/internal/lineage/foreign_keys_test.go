package lineage_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// identifiesRow says whether the first column of a view is the key of the row behind its second.
var identifiesRow = map[string]bool{
	"SELECT x.b, y.b FROM t x JOIN t y ON y.a = x.b":                                true,
	"SELECT x.b, y.b FROM t x LEFT JOIN t y ON (y.a, y.b) == (x.b, 1)":              true,
	"SELECT x.a, y.b FROM t x JOIN t y USING (a)":                                   true,
	"SELECT x.b, y.b FROM t x, t y WHERE y.b BETWEEN 1 AND 2 AND y.a = x.b":         true,
	"SELECT c, (SELECT b FROM t WHERE a = c) FROM (SELECT b AS c FROM t)":           true,
	"SELECT c, (SELECT b AS c FROM t WHERE a = c) FROM (SELECT b AS c FROM t)":      false,
	"SELECT x.b, y.b FROM t x, t y WHERE y.b BETWEEN 1 AND y.a = x.b":               false,
	"SELECT x.b, y.b FROM t x, t y WHERE y.a = x.b AND 1 OR 1":                      false,
	"SELECT x.b, y.b FROM t x, t y WHERE (SELECT 1 UNION SELECT 1 AND y.a = x.b)":   false,
	"SELECT x.b, y.b FROM t x RIGHT JOIN t y ON y.a = x.b":                          false,
	"SELECT x.b, y.b FROM t x JOIN t y ON y.a = x.b = 0":                            false,
	"SELECT x.b, y.b FROM t x JOIN t y ON y.a >= x.b AND y.a != x.b":                false,
	"SELECT x.b, y.b FROM t x FULL JOIN t y ON y.a = x.b":                           false,
	"SELECT x.b, y.b FROM t x JOIN t y ON y.a = x.b COLLATE NOCASE":                 false,
	"SELECT x.b, y.b FROM t x JOIN t y ON y.a = x.b GROUP BY ROLLUP (y.b, x.b)":     false,
	"SELECT x.b, coalesce(y.b, 0) FROM t x LEFT JOIN t y ON y.a = x.b":              false,
	"SELECT x.b, json_group_array(y.b) FROM t x JOIN t y ON y.a = x.b GROUP BY x.b": false,
}

// selectFromView reads the column b of a view over the table t (a PRIMARY KEY, b).
func selectFromView(definition string, dialect sqltext.Dialect) (*lineage.Statement, []lineage.Read) {
	var columns []sqltx.Column
	for _, name := range []string{"a", "b"} {
		columns = append(columns, sqltx.Column{Column: row.Column{Name: name, Type: row.Type{Kind: row.Int}}, Table: columnA.Table, Origin: name})
	}
	relations := map[string]lineage.Relation{"t": {Columns: columns, Key: []string{"a"}}}
	if !strings.Contains(definition, "joined") { // No database lets a view read itself.
		relations["joined"] = lineage.Relation{Columns: columns, Definition: definition}
	}
	withView := *catalog
	withView.Relation = func(name string) lineage.Relation { return relations[name] }
	s := lineage.Parse("SELECT b FROM joined", dialect, &withView)
	return s, s.Reads(twoJSON[:1])[0]
}

func TestForeignKeysOfViews(t *testing.T) {
	for definition, want := range identifiesRow {
		s, reads := selectFromView(definition, sqltext.SQLite)
		texts := slices.Collect(s.WithKeys(reads[0].Keys([]row.Column{columnA.Column}), isVolatile))
		if got := texts != nil; got != want {
			t.Errorf("%s: a key is added = %t, want %t: %s", definition, got, want, texts)
		}
	}
}

func FuzzViewDefinition(f *testing.F) {
	for definition := range identifiesRow {
		f.Add(definition)
	}
	f.Fuzz(func(t *testing.T, definition string) {
		for _, dialect := range []sqltext.Dialect{sqltext.PostgreSQL, sqltext.SQLite} {
			s, reads := selectFromView(definition, dialect)
			for _, r := range reads {
				checkAddedKey(t, s, r)
			}
		}
	})
}
