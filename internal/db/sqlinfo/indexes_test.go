package sqlinfo_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// unique returns a unique index. Each column is a name, or a name and a collation as in "a/nocase".
func unique(columns ...string) sqlinfo.Index {
	x := sqlinfo.Index{Unique: true}
	for _, c := range columns {
		name, collation, _ := strings.Cut(c, "/")
		x.Columns = append(x.Columns, sqlinfo.IndexColumn{Name: name, Collation: collation})
	}
	return x
}

func TestWhichIndexesAreKeys(t *testing.T) {
	t.Parallel()
	table := &row.Table{Columns: []row.Column{{Name: "a"}, {Name: "b"}, {Name: "c"}}}
	both := unique("b", "a").Columns
	for name, c := range map[string]struct {
		index                 sqlinfo.Index
		exact, loose, upserts bool
	}{
		"both columns":      {unique("b", "a"), true, false, true},
		"one of them":       {unique("a"), true, true, false},
		"a further column":  {unique("a", "b", "c"), false, false, false},
		"an expression":     {unique("a", "b", ""), false, false, false},
		"the collation":     {unique("a", "b/nocase"), true, true, true},
		"another collation": {unique("a", "b/rtrim"), true, false, true},
		"not unique":        {sqlinfo.Index{Columns: both}, false, false, false},
		"partial":           {sqlinfo.Index{Columns: both, Unique: true, Partial: true}, false, false, true},
		"invalid":           {sqlinfo.Index{Columns: both, Unique: true, Invalid: true}, false, false, false},
		"deferrable":        {sqlinfo.Index{Columns: both, Unique: true, Deferrable: true}, true, false, false},
	} {
		if got := c.index.IsUniqueUnder([]string{"a", "b"}, nil); got != c.exact {
			t.Errorf("%s: IsUniqueUnder exact comparisons = %v", name, got)
		}
		if got := c.index.IsUniqueUnder([]string{"a", "b"}, map[string]row.Collation{"b": row.NoCase}); got != c.loose {
			t.Errorf("%s: IsUniqueUnder NOCASE = %v", name, got)
		}
		if got := c.index.IsUpsertKey(table, []int{0, 1}); got != c.upserts {
			t.Errorf("%s: IsUpsertKey = %v", name, got)
		}
	}
}

func TestFindsOneRowUnder(t *testing.T) {
	t.Parallel()
	type keys = []sqlinfo.Index
	loose := map[string]row.Collation{"a": row.NoCase, "b": row.NoCase}
	for name, c := range map[string]struct {
		keys keys
		want bool
	}{
		"no keys":             {nil, false},
		"an exact key":        {keys{unique("a", "b")}, false},
		"a loose key":         {keys{unique("a", "b"), unique("b/nocase", "a/nocase")}, true},
		"a loose part":        {keys{unique("a", "b"), unique("a/nocase")}, true},
		"one key for each":    {keys{unique("a/nocase", "b"), unique("a", "b/nocase")}, false},
		"an unrelated key":    {keys{unique("a/nocase", "b/nocase"), unique("c")}, true},
		"a second, exact key": {keys{unique("a/nocase", "b/nocase"), unique("b", "c")}, false},
	} {
		key := sqlinfo.ForeignKey{Targets: []string{"a", "b"}, TargetKeys: c.keys}
		if got := key.FindsOneRowUnder(loose); got != c.want {
			t.Errorf("%s: FindsOneRowUnder = %v, want %v", name, got, c.want)
		}
	}
}
