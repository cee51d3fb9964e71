package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/like"
)

// Bounds of the conditions in [Access].
const (
	maxConjunctions = 32
	maxKeyColumns   = 3
	maxKeys         = 64 // of one conjunction; the list of a watch or an include may be longer
)

// Access is a necessary condition of one conjunction of the predicate. Each row that matches meets
// at least one Access of its query. Every row meets the zero value, which stands for a scan.
// Columns are in ascending order, so that different queries with equal conditions can share an
// index.
type Access struct {
	// Columns are the columns that Keys are made of. If it is empty, there are no keys.
	Columns []int
	// Keys are the combinations of values that the row may have in Columns. The values are
	// those of [Foldings.Key]; NULL stands for IS NULL.
	Keys     [][]row.Value
	Foldings Foldings
	// Range is a range on one more column, in which the row's value must be as well.
	Range *Range
	// Whole means that the condition is the whole predicate: every row that meets it matches. The
	// query then has no other Access.
	Whole bool
}

// Foldings says how each column of an [Access] is folded. Conditions share an index only if these
// are equal too.
type Foldings [maxKeyColumns]row.Folding

// Key returns the value under which an index has a cell of the i-th column.
func (f Foldings) Key(i int, column *row.Column, v row.Value) row.Value {
	if f[i] != row.FoldsNothing {
		return f[i].Key(v)
	}
	return row.Canonical(v, column.Type.Collation)
}

// Range is the values of one column between two ends, in the order of [row.Compare] with the
// column's collation. It never contains NULL.
type Range struct {
	Column    int
	Collation row.Collation
	Lo, Hi    End
}

// End is one end of a range. If Set is false, the range is open-ended there.
type End struct {
	Value row.Value
	Set   bool
	Open  bool // the range does not contain the value itself
}

// Scan reports whether every row meets the condition.
func (a *Access) Scan() bool { return len(a.Columns) == 0 && a.Range == nil }

// Holds reports whether a row meets the condition. Indexes must agree with it.
func (a *Access) Holds(t *row.Table, r row.Row) bool {
	if a.Range != nil && !a.Range.Contains(r[a.Range.Column]) {
		return false
	}
	return len(a.Columns) == 0 || slices.ContainsFunc(a.Keys, func(key []row.Value) bool {
		for i, c := range a.Columns {
			if a.Foldings.Key(i, &t.Columns[c], r[c]) != key[i] {
				return false
			}
		}
		return true
	})
}

// Contains reports whether a value is in the range.
func (g *Range) Contains(v row.Value) bool {
	if v.IsNull() {
		return false
	}
	if g.Lo.Set {
		if c := row.Compare(v, g.Lo.Value, g.Collation); c < 0 || c == 0 && g.Lo.Open {
			return false
		}
	}
	if g.Hi.Set {
		if c := row.Compare(v, g.Hi.Value, g.Collation); c > 0 || c == 0 && g.Hi.Open {
			return false
		}
	}
	return true
}

// Access returns the conditions under which a row can match, one for each conjunction. If there are
// none, no row matches. Each call computes them, as they can be larger than the predicate.
func (b *Bound) Access() []Access {
	leaves := map[*node]*bound{}
	b.where.collectLeaves(b.Query.where, leaves)
	branches := b.Query.dnf
	if branches == nil {
		branches = boundedForm(b.Query.where, leaves)
	}
	return b.Query.buildAccess(branches, leaves)
}

// collectLeaves notes the bound form of each leaf of n, from which b was bound.
func (b *bound) collectLeaves(n *node, leaves map[*node]*bound) {
	if n.leaf() {
		leaves[n] = b
	}
	for i, kid := range n.kids {
		b.kids[i].collectLeaves(kid, leaves)
	}
}

// disjunctiveForm expands a predicate into conjunctions of leaves. It returns nil if there would be
// more than maxConjunctions.
func disjunctiveForm(n *node) [][]*node {
	switch n.op {
	case opAnd:
		out := [][]*node{nil}
		for _, kid := range n.kids {
			sub := disjunctiveForm(kid)
			if sub == nil || len(out)*len(sub) > maxConjunctions {
				return nil
			}
			out = product(out, sub)
		}
		return out
	case opOr:
		var out [][]*node
		for _, kid := range n.kids {
			sub := disjunctiveForm(kid)
			if sub == nil || len(out)+len(sub) > maxConjunctions {
				return nil
			}
			out = append(out, sub...)
		}
		return out
	}
	return [][]*node{{n}}
}

// boundedForm is disjunctiveForm for a predicate that is too large for it, and one input. It leaves
// out what that input decides, such as $state IS NULL. An OR that would still exceed the bound
// stays whole in its conjunctions, so that the tests beside it remain their key.
func boundedForm(n *node, leaves map[*node]*bound) (out [][]*node) {
	switch n.op {
	case opAnd:
		out = [][]*node{nil}
		for _, kid := range slices.Backward(n.kids) { // The access rules come last, and narrow most.
			sub := boundedForm(kid, leaves)
			if len(out)*len(sub) > maxConjunctions {
				sub = [][]*node{conjuncts(kid)}
			}
			out = product(sub, out)
		}
		return out
	case opOr:
		for _, kid := range n.kids {
			out = append(out, boundedForm(kid, leaves)...)
		}
		if slices.ContainsFunc(out, func(conj []*node) bool { return len(conj) == 0 }) {
			return [][]*node{nil}
		}
		if len(out) > maxConjunctions {
			return [][]*node{{n}}
		}
		return out
	}
	switch b := leaves[n]; {
	case b.op != opConst:
		return [][]*node{{n}}
	case b.known == True:
		return [][]*node{nil}
	}
	return nil
}

// product returns the conjunctions of the AND of two disjunctive forms.
func product(left, right [][]*node) (out [][]*node) {
	for _, a := range left {
		for _, b := range right {
			out = append(out, slices.Concat(a, b))
		}
	}
	return out
}

func (q *Query) buildAccess(branches [][]*node, leaves map[*node]*bound) []Access {
	out := []Access{}
	for _, conj := range branches {
		a, possible := q.conjunctionAccess(conj, leaves)
		if !possible {
			continue
		}
		if a.Scan() { // a scan covers all others
			return []Access{a}
		}
		out = append(out, a)
	}
	if len(out) > 1 {
		for i := range out {
			out[i].Whole = false
		}
	}
	return out
}

// choice is the values that one column may have.
type choice struct {
	column  int
	values  []row.Value
	folding row.Folding
}

// conjunctionAccess chooses the condition for a conjunction: equal values if there are any, and a
// range. possible is false when the conjunction can never be true.
func (q *Query) conjunctionAccess(conj []*node, leaves map[*node]*bound) (a Access, possible bool) {
	var choices []choice
	ranges := map[int]*Range{}
	within := map[int]int{} // by column: how many leaves its range fully expresses
	tests := 0
	for _, n := range conj {
		b := leaves[n]
		if b == nil { // an OR that [boundedForm] has left whole
			tests++
			continue
		}
		if b.op == opConst {
			if b.known != True {
				return a, false
			}
			continue
		}
		tests++
		keys := b.keys
		if b.folding != row.FoldsNothing {
			keys = b.foldedKeys
		} else if !b.exact {
			continue
		}
		if !b.exact || b.bare && q.Table.Columns[b.col].Type.Collation != row.C {
			tests++ // keys follow the collation of the column, so they may find more rows
		}
		if values, ok := keys(); ok {
			if len(values) == 0 {
				return a, false
			}
			if (len(values) <= maxKeys || q.sparse) && !slices.ContainsFunc(choices, func(c choice) bool { return c.column == b.col }) {
				choices = append(choices, choice{b.col, values, b.folding})
				continue
			}
		}
		if g := b.narrow(q.Table); g != nil {
			if ranges[b.col] == nil {
				ranges[b.col] = &Range{Column: b.col, Collation: g.Collation}
			}
			ranges[b.col].intersect(g)
			if b.op >= opLt && b.op <= opGe { // other leaves are narrower than their range
				within[b.col]++
			}
		}
	}
	if len(choices) > 0 {
		a = q.keyAccess(choices)
	}
	for _, n := range conj { // in the order of the text, so that the choice does not depend on a map
		if g := ranges[n.col]; n.leaf() && g != nil && !slices.Contains(a.Columns, n.col) && (a.Range == nil || !(a.Range.Lo.Set && a.Range.Hi.Set) && g.Lo.Set && g.Hi.Set) {
			a.Range = g
		}
	}
	said := len(a.Columns)
	if a.Range != nil {
		said += within[a.Range.Column]
	}
	a.Whole = said == tests
	return a, true
}

// keyAccess makes keys from the columns with the fewest values.
func (q *Query) keyAccess(choices []choice) Access {
	slices.SortStableFunc(choices, func(x, y choice) int {
		if c := len(x.values) - len(y.values); c != 0 {
			return c
		}
		return bit(x.values[0].IsNull()) - bit(y.values[0].IsNull()) // NULL is less selective than a value
	})
	product := 1
	n := 0
	for n < len(choices) && n < maxKeyColumns && (n == 0 || product*len(choices[n].values) <= maxKeys) {
		product *= len(choices[n].values)
		n++
	}
	choices = choices[:n]
	slices.SortFunc(choices, func(x, y choice) int { return x.column - y.column })
	a := Access{Keys: [][]row.Value{nil}}
	for i, c := range choices {
		a.Foldings[i] = c.folding
		a.Columns = append(a.Columns, c.column)
		collation := q.Table.Columns[c.column].Type.Collation
		next := make([][]row.Value, 0, len(a.Keys)*len(c.values))
		for _, key := range a.Keys {
			for _, v := range c.values {
				next = append(next, append(slices.Clip(key), row.Canonical(v, collation)))
			}
		}
		a.Keys = next
	}
	return a
}

// keys returns the values that a leaf of equality allows.
func (b *bound) keys() ([]row.Value, bool) {
	if b.col2 >= 0 {
		return nil, false
	}
	switch b.op {
	case opEq, opNotDistinct:
		return []row.Value{b.value}, true
	case opIsNull:
		return []row.Value{{}}, true
	case opIn:
		return b.list, true
	case opTrue, opFalse:
		if b.boolean {
			return []row.Value{row.BoolValue(b.op == opTrue)}, true
		}
	}
	return nil, false
}

// narrow returns the range that a leaf allows, or nil.
func (b *bound) narrow(t *row.Table) *Range {
	if b.col2 >= 0 || !b.exact {
		return nil
	}
	g := &Range{Column: b.col, Collation: t.Columns[b.col].Type.Collation}
	if b.collate != g.Collation { // a cursor that compares bytes
		return nil
	}
	switch b.op {
	case opLt, opLe:
		g.Hi = End{b.value, true, b.op == opLt}
	case opGt, opGe:
		g.Lo = End{b.value, true, b.op == opGt}
	case opIn:
		if len(b.list) == 0 {
			return nil
		}
		g.Lo, g.Hi = End{b.list[0], true, false}, End{b.list[len(b.list)-1], true, false}
	case opLike:
		if b.like == nil {
			return nil
		}
		return narrowToPrefix(g, b.like.Pattern)
	default:
		return nil
	}
	return g
}

// narrowToPrefix makes a range of the prefix that every match has. It returns nil if the order of
// the column does not keep such texts together.
func narrowToPrefix(g *Range, p *like.Pattern) *Range {
	prefix := p.Prefix
	if g.Collation == row.RTrim {
		return nil
	}
	if p.Fold && g.Collation != row.NoCase {
		for i := range len(prefix) {
			if prefix[i] >= 'a' && prefix[i] <= 'z' {
				prefix = prefix[:i]
				break
			}
		}
	}
	if prefix == "" {
		return nil
	}
	g.Lo = End{row.TextValue(prefix), true, false}
	next := []byte(prefix)
	for len(next) > 0 && next[len(next)-1] >= 0xfe {
		next = next[:len(next)-1]
	}
	if len(next) > 0 {
		next[len(next)-1]++
		g.Hi = End{row.TextValue(string(next)), true, true}
	}
	return g
}

func (g *Range) intersect(o *Range) {
	if o.Lo.Set {
		c := 1
		if g.Lo.Set {
			c = row.Compare(o.Lo.Value, g.Lo.Value, g.Collation)
		}
		if c > 0 || c == 0 && o.Lo.Open {
			g.Lo = o.Lo
		}
	}
	if o.Hi.Set {
		c := -1
		if g.Hi.Set {
			c = row.Compare(o.Hi.Value, g.Hi.Value, g.Collation)
		}
		if c < 0 || c == 0 && o.Hi.Open {
			g.Hi = o.Hi
		}
	}
}
