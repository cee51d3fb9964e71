package advise

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// missing returns the indexes that a lookup lacks: one that yields its order, and one that finds
// its rows, unless the first does.
func missing(l sqlinfo.Lookup, have [][]row.OrderKey) (out [][]row.OrderKey) {
	by := slices.Concat(l.Equal, l.Among)
	if !slices.ContainsFunc(l.Table.Key, func(c int) bool { return !slices.Contains(by, c) }) {
		return nil // by primary key
	}
	l.Order = slices.DeleteFunc(slices.Clone(l.Order), func(k row.OrderKey) bool { return constant(l, k) })
	if len(l.Order) > 0 && !slices.ContainsFunc(have, func(index []row.OrderKey) bool { return sorts(l, index) }) {
		out = append(out, append(keysOf(l.Equal), l.Order...))
	}
	if len(l.Equal) > 0 {
		by = l.Equal
	}
	if len(by) > 0 && !slices.ContainsFunc(slices.Concat(have, out), func(index []row.OrderKey) bool { return finds(l, index) }) {
		out = append(out, keysOf(by))
	}
	return out
}

func keysOf(columns []int) (keys []row.OrderKey) {
	for _, c := range columns {
		keys = append(keys, row.OrderKey{Column: c})
	}
	return keys
}

func constant(l sqlinfo.Lookup, k row.OrderKey) bool {
	return slices.Contains(l.Equal, k.Column) || slices.Contains(l.Fixed, k.Column)
}

// recollated reports whether a key has another collation than its column.
func recollated(t *row.Table, k row.OrderKey) bool {
	return k.Bytes && t.Columns[k.Column].Type.Collation != row.C
}

// finds reports whether an index narrows the rows by a parameter.
func finds(l sqlinfo.Lookup, index []row.OrderKey) bool {
	i := slices.IndexFunc(index, func(k row.OrderKey) bool { return !slices.Contains(l.Fixed, k.Column) })
	return i >= 0 && slices.Contains(slices.Concat(l.Equal, l.Among), index[i].Column) && !recollated(l.Table, index[i])
}

// sorts reports whether an index yields the first key of the order, in either direction. Both
// databases sort ties incrementally.
func sorts(l sqlinfo.Lookup, index []row.OrderKey) bool {
	i := slices.IndexFunc(index, func(k row.OrderKey) bool { return !constant(l, k) })
	if i < 0 || len(l.Equal) > 0 && !finds(l, index) {
		return false
	}
	have, want := index[i], l.Order[0]
	nulls := !sqldialect.Of(l.Table.Engine).IndexesOrderNulls || (have.Desc == want.Desc) == (have.NullsFirst == want.NullsFirst)
	return have.Column == want.Column && recollated(l.Table, have) == recollated(l.Table, want) && nulls
}

func keyList(t *row.Table, keys []row.OrderKey) string {
	var all []string
	for _, k := range keys {
		text := sqltext.Quote(t.Columns[k.Column].Name)
		if k.Bytes {
			text += sqldialect.Of(t.Engine).InBytes
		}
		if k.Desc {
			text += " DESC"
		}
		if sqldialect.Of(t.Engine).IndexesOrderNulls && k.NullsFirst != k.Desc {
			text += map[bool]string{true: " NULLS FIRST", false: " NULLS LAST"}[k.NullsFirst]
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func createIndex(t *row.Table, keys []row.OrderKey, partitioned bool) string {
	list := keyList(t, keys)
	name := t.Table + "_" + strings.NewReplacer(`"`, "", ",", "", " ", "_").Replace(strings.ToLower(list)) + "_idx"
	d := sqldialect.Of(t.Engine)
	create := "CREATE INDEX "
	if !d.OneWriter && !partitioned { // A partitioned table cannot be indexed concurrently.
		create += "CONCURRENTLY "
	}
	return create + d.IndexOn(t.Name, name) + " (" + list + ")"
}
