package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// timeless reports whether memory decides a condition exactly, and at any time alike.
func timeless(where *node) bool {
	return where.everyLeaf(func(n *node) bool { return n.exact && n.clock == nil && n.sub == nil })
}

// Implies reports whether all rows of b are known to be among those of wide. Both queries are over
// one table, and [Facts.Timeless].
func (b *Bound) Implies(wide *Bound) bool { return b.where.implies(wide.where) }

// implies reports whether every row that meets b also meets other. Both are exact conditions over
// one table. It compares their structure, so false only means that it found no proof. For example,
// person = 1 AND team = 2 AND active implies team IN (2, 3) AND active.
func (b *bound) implies(other *bound) bool {
	impliesOther := func(kid *bound) bool { return kid.implies(other) }
	switch {
	case other.op == opConst && other.known == True:
		return true
	case b.op == opConst:
		return b.known != True
	case other.op == opAnd:
		return every(other.kids, b.implies)
	case b.op == opOr:
		return every(b.kids, impliesOther)
	case b.op == opAnd && slices.ContainsFunc(b.kids, impliesOther):
		return true
	case other.op == opOr:
		return slices.ContainsFunc(other.kids, b.implies)
	case b.op == opAnd, other.op == opConst:
		return false
	}
	return b.leafImplies(other)
}

func every[T any](all []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(all, func(v T) bool { return !holds(v) })
}

func (b *bound) leafImplies(other *bound) bool {
	if b.col != other.col || b.col2 != other.col2 || b.collate != other.collate || b.bare != other.bare {
		return false
	}
	allows := func(v row.Value) bool {
		return other.op == opEq && other.value == v || other.op == opIn && other.evalList(v) == True
	}
	switch {
	case b.op == opEq && b.col2 < 0:
		return allows(b.value)
	case b.op == opIn:
		return every(b.list, allows)
	case b.op != other.op, b.op == opInstant:
		return false
	case b.comparesWithValue(opGt, opGe) && !other.value.IsNull():
		return row.Compare(b.value, other.value, b.collate) >= 0
	case b.comparesWithValue(opLt, opLe) && !other.value.IsNull():
		return row.Compare(b.value, other.value, b.collate) <= 0
	case b.op == opLike, b.op == opNotLike: // A pattern also depends on its escape and its case.
		return false
	}
	return b.value == other.value && b.null == other.null && slices.Equal(b.list, other.list)
}

// comparesWithValue reports whether a leaf has one of some operators, and a value on its other
// side.
func (b *bound) comparesWithValue(ops ...op) bool {
	return slices.Contains(ops, b.op) && b.col2 < 0 && !b.value.IsNull()
}
