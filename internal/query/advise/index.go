package advise

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// missing returns the indexes that a lookup lacks: one that yields its order, and one that finds
// its rows, unless the first does. With ties, the first has to order those too.
func missing(l sqlinfo.Lookup, have [][]row.OrderKey, ties bool) (out [][]row.OrderKey) {
	by := slices.Concat(l.Equal, l.Among)
	if !slices.ContainsFunc(l.Table.Key, func(c int) bool { return !slices.Contains(by, c) }) {
		return nil // by primary key
	}
	l.Order = slices.DeleteFunc(slices.Clone(l.Order), func(k row.OrderKey) bool { return constant(l, k) })
	if i := slices.IndexFunc(l.Order, func(k row.OrderKey) bool { return !isIndexable(l.Table, k) }); i >= 0 {
		l.Order = l.Order[:i]
	}
	ties = ties || sqldialect.Of(l.Table.Engine).NoIncrementalSort
	if len(l.Order) > 0 && !slices.ContainsFunc(have, func(index []row.OrderKey) bool { return sorts(l, index, ties) }) {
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

// isIndexable reports whether the database can have an index that yields the order of a key.
func isIndexable(t *row.Table, k row.OrderKey) bool {
	d, c := sqldialect.Of(t.Engine), t.Columns[k.Column]
	sortsBytes := d.LooseText && k.Bytes
	movesNulls := d.NoNullsClause && !c.NotNull && k.NullsFirst == k.Desc
	return !sortsBytes && !movesNulls && d.IndexPrefix(c.Type) == ""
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

// sorts reports whether an index yields the first key of the order, forwards or backwards. The
// database then reads and sorts all rows that tie in it. With ties, it has to yield every key.
func sorts(l sqlinfo.Lookup, index []row.OrderKey, ties bool) bool {
	wanted := l.Order[:1]
	if ties {
		wanted = l.Order
	}
	keys := slices.DeleteFunc(slices.Clone(index), func(k row.OrderKey) bool { return constant(l, k) })
	if len(keys) < len(wanted) || len(l.Equal) > 0 && !finds(l, index) {
		return false
	}
	forwards := keys[0].Desc == wanted[0].Desc
	return slices.EqualFunc(keys[:len(wanted)], wanted, func(have, want row.OrderKey) bool {
		nulls := !sqldialect.Of(l.Table.Engine).IndexesOrderNulls || forwards == (have.NullsFirst == want.NullsFirst)
		return have.Column == want.Column && forwards == (have.Desc == want.Desc) && nulls &&
			recollated(l.Table, have) == recollated(l.Table, want)
	})
}

// hasLongTies reports whether a client's sort may make a page of a large table read far more rows
// than it shows. Without statistics, any column may.
func hasLongTies(l sqlinfo.Lookup, p *sqlinfo.Profile) bool {
	if !l.Chosen || len(l.Order) == 0 || p.Rows < largeTable {
		return false
	}
	ties, known := p.Commonest[l.Table.Columns[l.Order[0].Column].Name]
	return !known || ties > maxTies
}

// lacksTrigrams reports whether contains would have to scan a column of a large table.
func lacksTrigrams(t *row.Table, column int, p *sqlinfo.Profile) bool {
	typ := t.Columns[column].Type
	takesTrigrams := sqldialect.Of(t.Engine).Trigrams && typ.Kind == row.Text && typ.Name != "character"
	return takesTrigrams && p.Rows >= largeTable && !slices.Contains(p.Trigrams, column)
}

func keyList(t *row.Table, keys []row.OrderKey) string {
	var all []string
	for _, k := range keys {
		text := sqltext.Quote(t.Columns[k.Column].Name) + sqldialect.Of(t.Engine).IndexPrefix(t.Columns[k.Column].Type)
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

// CreateIndex returns the statement for an index of a list of keys. method is empty for a B-tree.
func CreateIndex(t *row.Table, method, list string, partitioned bool) string {
	d := sqldialect.Of(t.Engine)
	create := "CREATE INDEX "
	if d.ConcurrentIndexes && !partitioned { // A partitioned table cannot be indexed concurrently.
		create += "CONCURRENTLY "
	}
	return d.ForUsers(create + d.IndexOn(t.Name, indexName(t, list)) + method + " (" + list + ")")
}

// maxName is the most characters that every database accepts in a name.
const maxName = 64

// indexName names an index after its table and its keys. A long name ends in a checksum.
func indexName(t *row.Table, list string) string {
	keys := strings.NewReplacer(`"`, "", ",", "", "(", "_", ")", "", " ", "_").Replace(strings.ToLower(list))
	name := t.Table + "_" + keys + "_idx"
	if utf8.RuneCountInString(name) <= maxName {
		return name
	}
	return fmt.Sprintf("%.*s_%08x", maxName-9, name, crc32.ChecksumIEEE([]byte(name)))
}
