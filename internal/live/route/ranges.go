package route

import (
	"math/rand/v2"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// rangeIndex is the ranges on one column. It is a treap, ordered by the lower end; each node knows
// the highest upper end below it.
type rangeIndex[T any] struct {
	column    int
	collation row.Collation
	root      *rangeNode[T]
	next      *rangeIndex[T] // on another column
}

type rangeNode[T any] struct {
	ends        // copied into the node, because a walk spends most of its time waiting for memory
	maxHi       query.End
	left, right *rangeNode[T]
	postings    list[T]
	ranges      *rangeIndex[T]
	priority    uint32
}

type ends struct{ lo, hi query.End }

func (b *bucket[T]) rangesOn(g *query.Range) *rangeIndex[T] {
	for r := b.ranges; r != nil; r = r.next {
		if r.column == g.Column {
			return r
		}
	}
	b.ranges = &rangeIndex[T]{column: g.Column, collation: g.Collation, next: b.ranges}
	return b.ranges
}

// trim returns the list without empty indexes.
func (r *rangeIndex[T]) trim() *rangeIndex[T] {
	if r == nil {
		return nil
	}
	if r.next = r.next.trim(); r.root == nil {
		return r.next
	}
	return r
}

// stab calls f for the entries whose range holds a value.
func (x *rangeIndex[T]) stab(n *rangeNode[T], v *row.Value, is Verdict, f func(*T, Verdict)) {
	for n != nil && !v.IsNull() && x.reaches(&n.maxHi, v) {
		x.stab(n.left, v, is, f)
		if n.lo.Set {
			if c := row.Compare(*v, n.lo.Value, x.collation); c < 0 || c == 0 && n.lo.Open {
				return // all ranges to the right begin behind the value too
			}
		}
		if x.reaches(&n.hi, v) {
			n.postings.name(is, f)
		}
		n = n.right
	}
}

// reaches reports whether a value is below an upper end.
func (x *rangeIndex[T]) reaches(hi *query.End, v *row.Value) bool {
	if !hi.Set {
		return true
	}
	c := row.Compare(*v, hi.Value, x.collation)
	return c < 0 || c == 0 && !hi.Open
}

func (x *rangeIndex[T]) compareHi(a, b *query.End) int {
	if !a.Set || !b.Set {
		return bit(!a.Set) - bit(!b.Set)
	}
	if c := row.Compare(a.Value, b.Value, x.collation); c != 0 {
		return c
	}
	return bit(b.Open) - bit(a.Open)
}

// compare orders ranges by their lower end, then by their upper end.
func (x *rangeIndex[T]) compare(a, b *ends) int {
	switch {
	case a.lo.Set != b.lo.Set:
		return bit(a.lo.Set) - bit(b.lo.Set)
	case a.lo.Set:
		if c := row.Compare(a.lo.Value, b.lo.Value, x.collation); c != 0 {
			return c
		}
		if a.lo.Open != b.lo.Open {
			return bit(a.lo.Open) - bit(b.lo.Open)
		}
	}
	return x.compareHi(&a.hi, &b.hi)
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// lift computes maxHi of a node from its children.
func (x *rangeIndex[T]) lift(n *rangeNode[T]) {
	n.maxHi = n.hi
	for _, kid := range [...]*rangeNode[T]{n.left, n.right} {
		if kid != nil && x.compareHi(&kid.maxHi, &n.maxHi) > 0 {
			n.maxHi = kid.maxHi
		}
	}
}

// insert returns the node of a range, and makes it if there is none.
func (x *rangeIndex[T]) insert(g ends) (node *rangeNode[T]) {
	x.root, node = x.insertAt(x.root, &g)
	return node
}

func (x *rangeIndex[T]) insertAt(n *rangeNode[T], g *ends) (root, node *rangeNode[T]) {
	if n == nil {
		n = &rangeNode[T]{ends: *g, maxHi: g.hi, ranges: x, priority: rand.Uint32()}
		return n, n
	}
	switch c := x.compare(g, &n.ends); {
	case c == 0:
		return n, n
	case c < 0:
		n.left, node = x.insertAt(n.left, g)
		if l := n.left; l.priority > n.priority {
			n.left, l.right = l.right, n
			x.lift(n)
			n = l
		}
	default:
		n.right, node = x.insertAt(n.right, g)
		if r := n.right; r.priority > n.priority {
			n.right, r.left = r.left, n
			x.lift(n)
			n = r
		}
	}
	x.lift(n)
	return n, node
}

func (x *rangeIndex[T]) remove(node *rangeNode[T]) { x.root = x.removeAt(x.root, node) }

func (x *rangeIndex[T]) removeAt(n, node *rangeNode[T]) *rangeNode[T] {
	if n == node {
		return x.join(n.left, n.right)
	}
	if x.compare(&node.ends, &n.ends) < 0 {
		n.left = x.removeAt(n.left, node)
	} else {
		n.right = x.removeAt(n.right, node)
	}
	x.lift(n)
	return n
}

func (x *rangeIndex[T]) join(a, b *rangeNode[T]) *rangeNode[T] {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority > b.priority:
		a.right = x.join(a.right, b)
		x.lift(a)
		return a
	}
	b.left = x.join(a, b.left)
	x.lift(b)
	return b
}
