package nest

import (
	"bytes"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Related is the groups of one result row, in the order of the query's includes. A group is nil
// where a link is NULL. It is immutable.
type Related []*Group

// Related returns the present groups of a row.
func (t *Tree) Related(r row.Row) Related {
	groups := make(Related, len(t.query.Nested))
	for i, n := range t.query.Nested {
		if key, linked := parentKey(n, r); linked {
			groups[i] = t.lookup(groupID{n, key})
		}
	}
	return groups
}

// Has reports whether the present groups of a row are the given ones.
func (t *Tree) Has(r row.Row, groups Related) bool {
	for i, n := range t.query.Nested {
		var g *Group
		if key, linked := parentKey(n, r); linked {
			g = t.lookup(groupID{n, key})
		}
		if g != groups[i] {
			return false
		}
	}
	return true
}

// Render returns a result row as JSON, with these groups. If they take more than most bytes, so
// does the object, but it may lack some of them.
func (groups Related) Render(q *query.Query, r row.Row, most int) []byte {
	buffer := renderBuffers.Get().(*renderBuffer)
	defer renderBuffers.Put(buffer)
	w := renderer{out: buffer[:0], most: most}
	w.object(q, r, groups)
	return bytes.Clone(w.out) // without spare capacity, as results keep it
}

// renderBuffer holds a row while it is rendered. A larger row outgrows it, and leaves it unchanged.
type renderBuffer [4096]byte

var renderBuffers = sync.Pool{New: func() any { return new(renderBuffer) }}

// Rules decides for one actor about related rows that were read without their access rules.
type Rules interface {
	// Checks reports whether the rows of an include have to be decided.
	Checks(n *query.Nested) bool
	// Allows decides one row of such an include.
	Allows(n *query.Nested, r row.Row) query.Truth
}

// Filtered says what is left of some groups. A later value takes the place of an earlier one.
type Filtered uint8

const (
	// Whole means that nothing is hidden.
	Whole Filtered = iota
	// Reduced means that rows are hidden, and that the rest is what the database would return.
	Reduced
	// Lacking means that only the database can tell what the actor sees: a rule is undecided, the
	// spare rows have run out, or a total stands in place of its rows. What is left shows too
	// little, and never too much.
	Lacking
)

// Filter returns the groups of a row of q without what the rules hide.
func (groups Related) Filter(q *query.Query, rules Rules) (Related, Filtered) {
	left, outcome := groups, Whole
	for i, n := range q.Nested {
		g, filtered := groups[i].filter(n, rules)
		if filtered == Whole {
			continue
		}
		if outcome == Whole {
			left = slices.Clone(groups)
		}
		left[i] = g
		outcome = max(outcome, filtered)
	}
	return left, outcome
}

func (g *Group) filter(n *nested, rules Rules) (*Group, Filtered) {
	if g == nil {
		return nil, Whole
	}
	checked := rules.Checks(n)
	if g.stale || checked && folded(n) && !g.complete {
		return none, Lacking
	}
	if !checked && len(n.Query.Nested) == 0 {
		return g, Whole
	}
	rows, outcome := g.allowedRows(n, rules)
	if outcome == Whole {
		return g, Whole
	}
	next := &Group{cell: g.cell, rows: rows, complete: true, ready: true}
	if !folded(n) {
		return next, outcome
	}
	total, exact := totalOf(n, rows)
	if !exact {
		return none, Lacking
	}
	next.total = total
	return next, outcome
}

// allowedRows returns the rows that a group shows under the rules. Spare rows take the place of
// hidden ones.
func (g *Group) allowedRows(n *nested, rules Rules) (rows []member, outcome Filtered) {
	limit := n.Query.Definition.Limit
	taken := 0
	for i, m := range g.rows {
		if limit > 0 && taken == limit {
			return rows, outcome
		}
		m, allowed, filtered := m.filter(n, rules)
		if filtered != Whole && outcome == Whole {
			rows = slices.Clone(g.rows[:i]) // Up to here, no copy was needed.
		}
		outcome = max(outcome, filtered)
		if allowed {
			taken++
		}
		if allowed && outcome != Whole {
			rows = append(rows, m)
		}
	}
	if taken < limit && !g.complete {
		return rows, Lacking
	}
	return rows, outcome
}

func (m member) filter(n *nested, rules Rules) (_ member, allowed bool, outcome Filtered) {
	verdict := query.True
	if rules.Checks(n) {
		verdict = rules.Allows(n, m.row)
	}
	switch verdict {
	case query.False:
		return m, false, Reduced
	case query.Unknown:
		return m, false, Lacking
	}
	m.below, outcome = Related(m.below).Filter(n.Query, rules)
	return m, true, outcome
}
