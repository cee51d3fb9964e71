package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Related is the groups of one result row, in the order of the query's includes. A group is nil
// where a link is NULL. It is immutable.
type Related []*Group

// Related returns the present groups of a row.
func (t *Tree) Related(r row.Row) Related { return t.related(r, t.lookup) }

func (t *Tree) related(r row.Row, find func(groupID) *Group) Related {
	groups := make(Related, len(t.query.Nested))
	for i, n := range t.query.Nested {
		if key, linked := parentKey(n, r); linked {
			groups[i] = find(groupID{n, key})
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
	// Unproved is like Lacking, where a proof has more rows than are kept.
	Unproved
)

// Filter returns the groups of a row of q without what the rules hide.
func (groups Related) Filter(q *query.Query, r row.Row, rules *Rules) (Related, Filtered) {
	left, outcome := groups, Whole
	for i, n := range shownIncludes(q) {
		g, filtered := groups[i], Whole
		switch {
		case g == nil:
		case !g.stale && folded(n) && n.CheckedByLinks:
			g, filtered = none, rules.decide(n, linkedRow(n, r), q, groups)
		default:
			g, filtered = g.filter(n, rules)
		}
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

// shownIncludes returns the includes of a query that are no proofs.
func shownIncludes(q *query.Query) []*nested {
	shown := q.Nested
	for len(shown) > 0 && proofOf(shown[len(shown)-1]) != nil {
		shown = shown[:len(shown)-1]
	}
	return shown
}

// linkedRow returns the values that all related rows of a parent have.
func linkedRow(n *nested, parent row.Row) row.Row {
	r := make(row.Row, len(n.Query.Table.Columns))
	for _, l := range n.Links {
		r[l.Child] = parent[l.Parent]
	}
	return r
}

func (g *Group) filter(n *nested, rules *Rules) (*Group, Filtered) {
	checked := rules.latest(n) != nil
	if g.stale || checked && folded(n) && !g.complete {
		return none, Lacking
	}
	if checked && n.CheckedByLinks && len(g.rows) > 0 {
		if verdict := rules.decide(n, g.rows[0].row, n.Query, g.rows[0].below); verdict != Whole {
			return none, verdict
		}
		checked = false
	}
	if !checked && len(shownIncludes(n.Query)) == 0 {
		return g, Whole
	}
	rows, outcome := g.allowedRows(n, rules, checked)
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
// hidden ones. Unless checked is true, only the includes of the rows are decided.
func (g *Group) allowedRows(n *nested, rules *Rules, checked bool) (rows []*member, outcome Filtered) {
	limit := n.Query.Definition.Limit
	taken := 0
	for i, m := range g.rows {
		if limit > 0 && taken == limit {
			return rows, outcome
		}
		m, allowed, filtered := m.filter(n, rules, checked)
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
		if outcome == Whole {
			rows = g.rows
		}
		return rows, max(outcome, Lacking)
	}
	return rows, outcome
}

func (m *member) filter(n *nested, rules *Rules, checked bool) (_ *member, allowed bool, outcome Filtered) {
	if checked {
		if verdict := rules.decide(n, m.row, n.Query, m.below); verdict != Whole {
			return m, false, verdict
		}
	}
	below, outcome := Related(m.below).Filter(n.Query, m.row, rules)
	if outcome != Whole {
		m = m.with(below)
	}
	return m, true, outcome
}
