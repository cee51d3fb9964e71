package nest

import (
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/query"
)

// Access is the inner rows of a result's includes at one moment, for [Tree.Revoke].
type Access struct {
	sets     map[groupID]*query.Sets
	revoking *sync.Mutex
}

// Access returns the present inner rows of the includes that have access rules. The rows of the
// result's own table that have the keys in undeleted count as if they had not been deleted.
func (l *Lease) Access(undeleted []row.Value) *Access {
	a := &Access{sets: map[groupID]*query.Sets{}, revoking: &l.store.revoking}
	byScope, seen := map[*scope]*query.Sets{}, map[*cell]bool{}
	var visit func(c *cell)
	visit = func(c *cell) {
		if seen[c] {
			return
		}
		seen[c] = true
		if c.scope != nil && c.nested().Query.Restricted {
			if byScope[c.scope] == nil {
				byScope[c.scope] = c.scope.tracker.SetsWith(l.query.Table, undeleted)
			}
			a.sets[c.id()] = byScope[c.scope]
		}
		for _, m := range c.group.rows {
			for _, lower := range m.below {
				if lower != nil {
					visit(lower.cell)
				}
			}
		}
	}
	for c := range l.cells {
		visit(c)
	}
	return a
}

// Revoke stages, ahead of a read, the groups of rows without what the actor may no longer see.
// changed has the latest versions of included rows. A total that only the database can correct
// becomes that of no rows.
func (t *Tree) Revoke(rows []row.Row, access *Access, changed map[RowID]row.Row) {
	access.revoking.Lock()
	defer access.revoking.Unlock()
	v := revoker{rules: &t.Rules, access: access, changed: changed, revocations: map[[2]*query.Sets]*query.Revocation{}}
	for _, n := range shownIncludes(t.query) {
		var groups []*Group
		for _, r := range rows {
			if key, linked := parentKey(n, r); linked {
				groups = append(groups, t.lookup(groupID{n, key}))
			}
		}
		for _, g := range v.revoke(n, groups) {
			t.stage(g)
		}
	}
}

type revoker struct {
	rules       *Rules
	access      *Access
	changed     map[RowID]row.Row
	revocations map[[2]*query.Sets]*query.Revocation // by the sets before and now
}

// revoke returns replacements for those of an include's groups that lose something.
func (v *revoker) revoke(n *nested, groups []*Group) map[*Group]*Group {
	replaced, seen := map[*Group]*Group{}, map[*Group]bool{}
	groups = slices.DeleteFunc(groups, func(g *Group) bool {
		skip := g == nil || seen[g]
		seen[g] = true
		return skip
	})
	edit := func(g *Group) *Group {
		if replaced[g] == nil {
			next := *g
			next.rows = slices.Clone(g.rows)
			replaced[g] = &next
		}
		return replaced[g]
	}
	for _, g := range groups {
		if rows, total, lost := v.remainder(n, g, groups); lost {
			next := edit(g)
			next.rows, next.total = rows, total
		}
	}
	present := func(g *Group) *Group {
		if next := replaced[g]; next != nil {
			return next
		}
		return g
	}
	for position, lower := range shownIncludes(n.Query) {
		var below []*Group
		for _, g := range groups {
			for _, m := range present(g).rows {
				below = append(below, m.below[position])
			}
		}
		lost := v.revoke(lower, below)
		for _, g := range groups {
			for i, m := range present(g).rows {
				if next := lost[m.below[position]]; next != nil {
					groups := slices.Clone(m.below)
					groups[position] = next
					edit(g).rows[i] = m.with(groups)
				}
			}
		}
	}
	return replaced
}

// remainder returns what is left of a group's own rows. siblings are the groups of all parents that
// the result has for the include.
func (v *revoker) remainder(n *nested, g *Group, siblings []*Group) (rows []*member, total row.Value, lost bool) {
	var denied func(m *member) bool
	switch {
	case n.Inherited:
		denied = func(m *member) bool { return movedAway(n, m.row, v.latest(n, m), siblings) }
	case n.Checked != nil:
		denied = func(m *member) bool {
			latest := v.latest(n, m)
			return latest != nil && n.Checked.Differs(m.row, latest) && !v.rules.allowsUpdate(n, m, latest)
		}
	case !n.Query.Restricted || g.scope == nil:
		return nil, total, false
	default:
		revocation, now := v.revocation(g)
		if folded(n) && !g.complete {
			return nil, none.total, revocation.Related(n.Links, g.cell.parent)
		}
		denied = func(m *member) bool { return Denied(revocation, now, m.row, v.latest(n, m)) }
		if n.Kind == "sum" { // a sum must not keep a row that is only likely to be revoked
			denied = func(m *member) bool { return revocation.Row(m.row, v.latest(n, m)) }
		}
	}
	rows = slices.DeleteFunc(slices.Clone(g.rows), denied)
	lost = len(rows) < len(g.rows)
	switch n.Kind {
	case "sum":
		return nil, none.total, lost
	case "count":
		return rows, row.IntValue(int64(len(rows))), lost
	}
	return rows, total, lost
}

func (v *revoker) revocation(g *Group) (_ *query.Revocation, now *query.Sets) {
	before := g.scope.loaded
	now = v.access.sets[g.id()]
	if now == nil {
		now = before
	}
	pair := [2]*query.Sets{before, now}
	if v.revocations[pair] == nil {
		v.revocations[pair] = now.RevokedSince(before)
	}
	return v.revocations[pair], now
}

// latest returns the last known version of a row, or nil if it is deleted.
func (v *revoker) latest(n *nested, m *member) row.Row {
	now, changed := v.changed[RowID{n, m.key}]
	return Latest(n.Query, m.row, now, changed)
}

// Latest returns the version of a shown row by which its access is decided: now if the row has
// changed and enough of now is known. That is nil after a delete.
func Latest(q *query.Query, shown, now row.Row, changed bool) row.Row {
	now = depend.Filled(q, now, shown)
	if changed && now.Complete(q.Filter) {
		return now
	}
	return shown
}

// movedAway reports whether a row now belongs to a parent that the result does not show. A row
// whose rule is the visibility of its parent may be hidden then.
func movedAway(n *nested, shown, latest row.Row, siblings []*Group) bool {
	if latest == nil || !slices.ContainsFunc(n.Links, func(l query.Link) bool { return shown[l.Child] != latest[l.Child] }) {
		return false
	}
	return !slices.ContainsFunc(siblings, func(g *Group) bool {
		return !slices.ContainsFunc(n.Links, func(l query.Link) bool { return g.cell.parent[l.Parent] != latest[l.Child] })
	})
}

// Denied reports whether a shown row has to leave ahead of a read: an access rule may have revoked
// it, and it is certain not to be in the result. A row that was only deleted, unlinked or filtered
// out stays, so that its transaction shows whole. latest is its new version, or nil.
func Denied(revocation *query.Revocation, sets *query.Sets, shown, latest row.Row) bool {
	if !revocation.Row(shown, latest) {
		return false
	}
	return latest == nil || sets.Match(latest) == query.False
}
