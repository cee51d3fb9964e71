package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// The rule of an included entity usually reads the actor, which would give each actor a result of
// its own. Take
//
//	include: {author: {one: person, by: author_id}}
//	person:  visible: id IN (SELECT person_id FROM VISIBLE member)
//
// The shared query includes every author. The rule becomes a check: a query over person with
// nothing but that rule, by which each actor's viewer filters the authors in memory.

// checks returns a check for each include, by index, and nil for those whose rules stay in the
// shared query. The slice is nil if there is no check.
func (s splitter) checks() (checks []*Query) {
	if l := lenderOf(&s.catalog); l != nil {
		return l.checks()
	}
	// An order by an include would tell of the hidden rows, and no check follows the clock.
	clock := s.whole.Clock
	if len(s.whole.includeKeys) > 0 || s.whole.Definition.Every > 0 || clock != nil && clock.InIncludes {
		return nil
	}
	for _, n := range s.whole.allNested {
		check := s.checkOf(n)
		if check == nil {
			continue
		}
		if checks == nil {
			checks = make([]*Query, len(s.whole.allNested))
		}
		checks[n.Index] = check
	}
	return checks
}

// checkOf returns nil if memory cannot decide an include's rule, or if the rule is likely to hide
// so many rows that reading them all would cost more than sharing saves.
func (s splitter) checkOf(n *Nested) *Query {
	rule := splitter{whole: s.whole, catalog: s.catalog, def: Definition{
		Name: s.def.Name, Entity: n.Entity, Input: s.def.Input, Columns: []string{},
		EntityVisible: n.Query.Definition.EntityVisible,
	}}
	clauses := rule.clauses()
	if len(clauses) == 0 {
		return nil
	}
	check := rule.compile(rule.def, n.Query.Table, clauses, nil)
	if check == nil || check.Class == Rerun || len(check.Definition.excerpt.actorReads()) == 0 {
		return nil
	}
	// Rows that belong to a protected parent are mostly of the same tenant. Without a subquery, a
	// rule rather picks the actor's own rows, such as one vote among many.
	sameTenant := s.whole.Restricted && len(check.InnerTables()) > 0
	// A rule that looks at the parent would have each viewer keep all parents that it may see.
	readsParents := slices.Contains(check.InnerTables(), n.parent.Table)
	if !n.joinsByKey() && (!sameTenant || readsParents) {
		return nil
	}
	return check
}

// joinsByKey reports whether a parent has at most one related row.
func (n *Nested) joinsByKey() bool {
	return !slices.ContainsFunc(n.Query.Table.Key, func(column int) bool {
		return !slices.ContainsFunc(n.Links, func(l Link) bool { return l.Child == column })
	})
}

// checkFor returns the check that takes the place of an include's rule, or nil.
func (c *compiler) checkFor(n *Nested) *Query {
	if x := c.excerpt(); x != nil && x.checks != nil {
		return x.checks[n.Index]
	}
	return nil
}

// readChecked makes an include keep the columns that its check reads, and follow their changes.
func (n *Nested) readChecked(check *Query) {
	n.Checked = row.Mask{}
	n.CheckedByLinks = len(n.Comparable) == len(n.Links)
	for i, column := range n.Query.Table.Columns {
		if !check.Filter.Has(i) {
			continue
		}
		n.Checked = n.Checked.With(i)
		n.CheckedByLinks = n.CheckedByLinks && linksColumn(n.Links, i) && equalMeansSame(column.Type.Collation)
		n.Query.Reads = n.Query.Reads.With(i)
		n.Query.Filter = n.Query.Filter.With(i)
	}
}
