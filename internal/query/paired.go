package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// An include whose where reads its parent has another condition for each parent. Binding that for
// each changed row and each parent would cost more than all else. So the condition is compiled once
// more for a pair: the related row, followed by the columns of its parent.

// paired returns [Upkeep.Paired].
func (n *Nested) paired() *Nested {
	where := n.pairedNode(n.Query.where)
	if where == nil {
		return nil
	}
	q := &Query{Table: n.Query.Table, where: where}
	q.addSource(q.Table)
	return &Nested{Name: n.Name, Query: q}
}

// pairedNode returns nil if the condition does more with its parent than compare a like column.
func (n *Nested) pairedNode(from *node) *node {
	to := *from
	to.kids = nil
	for _, kid := range from.kids {
		to.kids = append(to.kids, n.pairedNode(kid))
	}
	ofParent := func(a arg) bool { return strings.HasPrefix(a.param, parentPrefix) }
	switch {
	case slices.Contains(to.kids, nil):
		return nil
	case from.leaf() && !from.exact && from.folding == row.FoldsNothing:
		// [Bound.Match] takes it for true as well.
		return conjunction(nil)
	case slices.ContainsFunc(from.list, ofParent):
		return nil
	case !ofParent(from.arg):
		return &to
	case from.op < opEq || from.op > opDistinct || from.bare:
		return nil
	}
	own, parent := n.Query.Table, n.parent.Table
	column := parent.Column(strings.TrimPrefix(from.arg.param, parentPrefix))
	a, b := own.Columns[from.col].Type, parent.Columns[column].Type
	if !comparesAlike(a, b) || a.Kind == row.Enum && a.Name != b.Name {
		return nil
	}
	to.arg = arg{}
	to.col2 = len(own.Columns) + column
	return &to
}

// ImpliesFor reports whether the related rows of one parent are known to be among those of another
// with the same links. b binds [Upkeep.Paired] of an include that is [Upkeep.Derivable]. The two
// conditions have the same form, so it is enough that each comparison with the parent is at least
// as strict.
func (b *Bound) ImpliesFor(narrow, wide row.Row) bool {
	return b.where.stricterFor(len(b.Query.Table.Columns), narrow, wide)
}

// stricterFor compares a paired condition for two parents, whose columns begin at base.
func (b *bound) stricterFor(base int, narrow, wide row.Row) bool {
	if b.op <= opOr {
		return every(b.kids, func(kid *bound) bool { return kid.stricterFor(base, narrow, wide) })
	}
	if b.col2 < base {
		return true
	}
	x, y := narrow[b.col2-base], wide[b.col2-base]
	switch {
	case x == y:
		return true
	case x.IsNull() || y.IsNull():
		return x.IsNull() && b.op < opNotDistinct // No row passes a comparison with NULL.
	case b.op == opGt, b.op == opGe:
		return row.Compare(x, y, b.collate) >= 0
	case b.op == opLt, b.op == opLe:
		return row.Compare(x, y, b.collate) <= 0
	}
	return false
}
