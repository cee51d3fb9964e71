package analysis

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file finds the columns that cannot affect a result. A statement may read a column if any of
// its tokens has that name, or if it takes whole rows of the table. A star in a subquery takes them
// only if the query around it does so too: this statement ignores all but id and title.
//
//	SELECT title FROM (SELECT * FROM tasks WHERE id = 1) AS t

// Columns has the columns of a table that a statement may read. The zero value has all.
//
// It consists of a 16-bit hash for each column that is left out. So it is short, and it has a
// column that a migration adds later.
type Columns string

// AllColumns leaves no column out.
const AllColumns Columns = ""

// Has reports whether an update of a column may affect the result.
func (c Columns) Has(name string) bool {
	hash := hashOfName(name)
	for ; len(c) >= len(hash); c = c[len(hash):] {
		if c[:len(hash)] == hash {
			return false
		}
	}
	return true
}

func hashOfName(name string) Columns {
	return Columns(binary.BigEndian.AppendUint16(nil, uint16(crc32.ChecksumIEEE([]byte(name)))))
}

// systemColumns are in no description of a table, and may change with any update.
var systemColumns = strings.Fields("ctid xmin xmax cmin cmax tableoid rowid oid _rowid _rowid_")

// longName is the length from which a name may be the result of PostgreSQL's truncation.
const longName = 60

// namedColumns returns the columns of a table that the parsed statement may read.
func (a *analyzer) namedColumns(t *Table) Columns {
	isNamed := func(name string) bool { return a.words[strings.ToLower(name)] }
	mayEscapeNames := isNamed("u") && isNamed("&") // PostgreSQL reads U&"\0061" as a.
	hidesNames := mayEscapeNames || isNamed("natural") || slices.ContainsFunc(systemColumns, isNamed)
	if hidesNames || a.takesAll || a.takesRows[t.Name] || a.Gaps != nil || t.HasPolicies {
		return AllColumns
	}
	var named, others []Columns
	for i, c := range t.Columns {
		switch {
		case !isNamed(c.Name) && len(c.Name) < longName:
			others = append(others, hashOfName(c.Name))
		case !isDelivered(t.Table, i): // Any other column may be the only sign of its change.
			return AllColumns
		default:
			named = append(named, hashOfName(c.Name))
		}
	}
	var columns Columns
	for _, hash := range others {
		if !slices.Contains(named, hash) {
			columns += hash
		}
	}
	return columns
}

// expandStars notes that all columns which a block returns are read. b may be nil.
func (a *analyzer) expandStars(b *block) {
	if b == nil || b.isExpanded {
		return
	}
	b.isExpanded = true
	for _, element := range b.list {
		if qualifier, isStar := starOf(element); isStar {
			a.takeRows(b.scope, qualifier)
		}
	}
}

// starOf recognizes * and t.* as an element of a SELECT list, also after words such as DISTINCT.
func starOf(element sqltext.Tokens) (qualifier string, isStar bool) {
	last := len(element) - 1
	if last >= 2 && element.Has(last-1, ".") {
		qualifier = element[last-2].Text
	}
	return qualifier, element.Has(last, "*")
}

// itemsNamed returns the items that a qualifier may stand for. Without one, those are all items of
// the innermost scope.
func (a *analyzer) itemsNamed(s *scope, qualifier string) (items []item) {
	if qualifier == "" && s != nil {
		return s.items
	}
	for ; s != nil && items == nil && !a.isSpent(); s = s.outer {
		a.spend(len(s.items))
		for _, it := range s.items {
			if a.isSameName(it.name.Table, qualifier) {
				items = append(items, it)
			}
		}
	}
	return items
}

// takeRows notes that the statement reads all columns of the items with a name.
func (a *analyzer) takeRows(s *scope, qualifier string) {
	for _, it := range a.itemsNamed(s, qualifier) {
		a.takeRowsOf(it)
	}
}

func (a *analyzer) takeRowsOf(it item) {
	if it.table != nil {
		a.takesRows[it.table.Name] = true
	}
	a.expandStars(it.block)
}

// noteName looks at a name in an expression, which may stand for a whole row: t or t.* does.
func (a *analyzer) noteName(ts sqltext.Tokens, i int, s *scope) {
	switch name := ts[i].Text; {
	case ts.Has(i+1, ".") && ts.Has(i+2, "*"):
		a.takeRows(s, name)
	case !a.dialect.TypedParams: // Only PostgreSQL has values that are rows.
	case ts.Has(i+1, "."), ts.Has(i-1, "as"):
	case i >= 2 && ts.Has(i-1, "."):
		a.noteField(a.itemsNamed(s, ts[i-2].Text), name)
	default:
		a.takeRows(s, name)
	}
}

// noteField looks at t.name. Unless t has such a column, PostgreSQL takes that for name(t).
func (a *analyzer) noteField(items []item, name string) {
	if a.haveColumn(items, name) || slices.Contains(systemColumns, name) {
		return
	}
	a.Calls[name] = true
	for _, it := range items {
		a.takeRowsOf(it)
		if it.table != nil {
			a.addGap(Gap{Function: name})
		}
	}
}

// haveColumn reports whether one of some items is known to have a column.
func (a *analyzer) haveColumn(items []item, name string) bool {
	return slices.ContainsFunc(items, func(it item) bool {
		if it.block == nil || a.isSpent() {
			return it.table != nil && it.table.Column(name) >= 0
		}
		a.spend(1 + len(it.block.list)/8)
		return slices.ContainsFunc(it.block.list, func(element sqltext.Tokens) bool {
			alias, _ := aliasOf(element)
			qualifier, isStar := starOf(element)
			return alias == name || isStar && a.haveColumn(a.itemsNamed(it.block.scope, qualifier), name)
		})
	})
}

// require notes an operand or an element of a SELECT list, if it can only be a column of one table.
func (a *analyzer) require(element sqltext.Tokens, s *scope) {
	expression, _ := element.Cut("as")
	parts, rest := expression.Dotted()
	isCertain := len(parts) > 1 || len(parts) == 1 && s.outer == nil && len(s.items) == 1
	if !isCertain || len(rest) > 0 {
		return
	}
	for _, it := range a.itemsNamed(s, tableName(parts).Schema) {
		name := parts[len(parts)-1]
		if it.table != nil && it.table.Column(name) >= 0 && !slices.Contains(a.required[it.table.Name], name) {
			a.required[it.table.Name] = append(a.required[it.table.Name], name)
		}
	}
}

// usesPositions reports whether an ORDER BY may refer to a column by its position.
func usesPositions(order sqltext.Tokens) bool {
	return order != nil && slices.ContainsFunc(order.Split(","), func(element sqltext.Tokens) bool {
		return len(element) == 0 || !element[0].IsName()
	})
}
