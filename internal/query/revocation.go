package query

import (
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// accessRule is the part of a predicate that says which rows of a source the actor may see.
type accessRule struct {
	source *source
	where  *node
}

// Revocation finds the aggregates that include rows to which the actor has lost access. It looks at
// access rules alone, so a deleted row, or one that leaves the query's filter, is not revoked.
// Where too few rows are in memory to decide, it errs towards revoking. It is not safe for
// concurrent use.
type Revocation struct {
	q           *Query
	before, now *Sets
	rules       []boundRule

	// Of a derived query: the keys of the groups with a revoked row, or all of them.
	groups map[row.Value]bool
	all    bool
}

type boundRule struct {
	source   *source
	where    *bound
	reads    row.Mask // of the source
	narrowed bool     // it may allow fewer rows than before
}

// RevokedSince compares the sets with earlier ones of the same result.
func (s *Sets) RevokedSince(before *Sets) *Revocation {
	q, owner := s.Query(), s.bound
	if q.Definition.Derived() {
		owner = &Bound{Query: q.sources[0].derived.owner}
	}
	v := &Revocation{q: q, before: &Sets{bound: owner, sets: before.sets}, now: &Sets{bound: owner, sets: s.sets}, groups: map[row.Value]bool{}}
	v.before.at = before.ReadAt
	v.now.Evidence = s.Evidence
	in, invalid := s.bound.Input.values()
	for _, a := range owner.Query.accessRules {
		where, err := in.bind(a.where)
		if cmp.Or(invalid, err) != nil {
			v.all = true
			break
		}
		// The sets do not show whether a proof has changed.
		rule := boundRule{source: a.source, where: where, narrowed: s.Evidence != nil}
		v.inspect(&rule, where, false)
		if v.rules = append(v.rules, rule); q.Definition.Derived() {
			v.findGroups(rule)
			v.all = v.all || slices.ContainsFunc(s.updates, func(u update) bool { return v.hidesUpdated(rule, u) })
		}
	}
	return v
}

// inspect sets reads and narrowed from a part of a rule. Under a negation, a new row narrows it.
func (v *Revocation) inspect(rule *boundRule, b *bound, negated bool) {
	if b == nil {
		return
	}
	for _, kid := range b.kids {
		v.inspect(rule, kid, negated)
	}
	for _, term := range []int{b.col, b.col2} {
		if b.op > opOr && term >= 0 && v.now.Query().terms[term].source == rule.source {
			rule.reads = rule.reads.With(term - rule.source.base)
		}
	}
	rule.narrowed = rule.narrowed || b.clock != nil && b.op != opInstant && v.clockNarrows(b.clock)
	if b.sub == nil {
		return
	}
	negated = negated != (b.op == opNotExists)
	for _, src := range b.sub.sources {
		from, to := v.before.sets[src.index], v.now.sets[src.index]
		if negated {
			from, to = to, from
		}
		rule.narrowed = rule.narrowed || to != nil && !to.contains(from, src.reads)
	}
	v.inspect(rule, b.sub.link, negated)
	v.inspect(rule, b.sub.where, negated)
}

// contains reports whether s is known to have all rows of other, with equal values in columns.
func (s *set) contains(other *set, columns row.Mask) bool {
	if other == nil {
		return false
	}
	for key, r := range other.rows {
		if own := s.rows[key]; own == nil || columns.Differs(r, own) {
			return false
		}
	}
	return true
}

// findGroups notes the groups of the revoked rows that are in memory.
func (v *Revocation) findGroups(rule boundRule) {
	before, now := v.before.sets[rule.source.index], v.now.sets[rule.source.index]
	if before == nil {
		return
	}
	columns := v.now.Query().groupBy
	keyer := row.Table{Key: columns, Columns: rule.source.table.Columns}
	keyed := columns != nil && !slices.ContainsFunc(columns, func(c int) bool { return keyer.Columns[c].Type.Equatable() != nil })
	keyed = keyed && !slices.ContainsFunc(v.q.Table.Columns[:len(columns)], folds)
	for key, r := range before.rows {
		latest := r
		if now != nil {
			latest = now.rows[key]
		}
		if !v.all && v.hides(rule, r, latest) {
			v.groups[keyer.KeyOf(r)], v.all = true, !keyed
		}
	}
}

// folds reports whether the rows of a group may spell a column of its name in other ways.
func folds(group row.Column) bool { return group.Type.Folding != row.FoldsNothing }

// hidesUpdated reports whether an update may have taken a row from the actor. An old version that
// is known only in part counts as visible.
func (v *Revocation) hidesUpdated(rule boundRule, u update) bool {
	switch {
	case u.source != rule.source:
		return false
	case u.old.Complete(rule.reads):
		return v.hides(rule, u.old, u.latest)
	}
	return u.latest.Complete(rule.reads) && v.now.match(rule.source, rule.where, u.latest) != True
}

func (v *Revocation) hides(rule boundRule, old, latest row.Row) bool {
	if latest == nil || !latest.Complete(rule.reads) {
		latest = old
	}
	if !rule.narrowed && !rule.reads.Differs(old, latest) {
		return false
	}
	return v.now.match(rule.source, rule.where, latest) != True && v.before.match(rule.source, rule.where, old) != False
}

// mayHide reports whether a rule may have revoked a row of which only some values are known.
func (v *Revocation) mayHide(rule boundRule, known []Link, values row.Row) bool {
	if !rule.narrowed {
		return false
	}
	r := slices.Repeat(row.Row{row.AbsentValue()}, len(rule.source.table.Columns))
	for _, l := range known {
		r[l.Child] = values[l.Parent]
	}
	return !r.Complete(rule.reads) || v.now.match(rule.source, rule.where, r) != True
}

// Row reports whether a row of the query's table is revoked. latest is its new version, or nil.
func (v *Revocation) Row(old, latest row.Row) bool {
	return v.all || slices.ContainsFunc(v.rules, func(rule boundRule) bool { return v.hides(rule, old, latest) })
}

// Related reports whether any row that an include links to a parent may be revoked.
func (v *Revocation) Related(links []Link, parent row.Row) bool {
	return v.all || slices.ContainsFunc(v.rules, func(rule boundRule) bool { return v.mayHide(rule, links, parent) })
}

// Result reports whether a result row of a derived query may be computed from a revoked row. If so,
// it returns what to show instead: the totals of no rows, or nil for a group or a row of SQL.
func (v *Revocation) Result(r row.Row) (instead row.Row, revoked bool) {
	owner := v.now.Query()
	var known []Link
	for i, c := range owner.groupBy {
		if !folds(v.q.Table.Columns[i]) {
			known = append(known, Link{Child: c, Parent: i})
		}
	}
	hasRevokedRow := len(v.groups) > 0 && v.groups[v.q.Table.KeyOf(r)]
	return owner.emptyTotals, v.all || hasRevokedRow || slices.ContainsFunc(v.rules, func(rule boundRule) bool {
		return v.before.sets[rule.source.index] == nil && v.mayHide(rule, known, r)
	})
}

// RuleInput is a table of which access rules read some columns.
type RuleInput struct {
	Table   *row.Table
	Columns row.Mask
	// Grants means that the deletion of a row may take away the access to others, and Denies that
	// an insertion may.
	Grants, Denies bool
	// Included means that the rules are those of an include.
	Included bool
	// Subject means that the columns are those of the row that the query selects or aggregates.
	Subject bool
}

// RuleInputs returns what the access rules in the query's own statement read.
func (q *Query) RuleInputs() []RuleInput {
	switch {
	case q.Definition.SQL != "":
		return q.ruleInputsFor(-1)
	case q.Definition.Derived():
		return q.ruleInputsFor(1)
	}
	return q.ruleInputsFor(0)
}

// ruleInputsFor takes the index of the source whose rows the query selects or aggregates.
func (q *Query) ruleInputsFor(subject int) (all []RuleInput) {
	for _, s := range q.sources {
		if s.derived != nil && s.derived.owner != nil && s.derived.owner != q && s.index == 0 {
			all = append(all, s.derived.owner.ruleInputsFor(subject)...)
		}
		if s.inRuleSet {
			input := RuleInput{Table: s.table, Grants: true, Denies: true}
			for i := range s.table.Columns {
				input.Columns = input.Columns.With(i)
			}
			all = append(all, input)
		}
		if s.inRule || len(s.ruled) > 0 {
			all = append(all, RuleInput{
				Table: s.table, Columns: s.ruled, Grants: s.inRule, Denies: s.inRule && s.negated,
				Subject: s.index == subject && !s.inRule,
			})
		}
	}
	return all
}

// Allows reports whether the access rules are known to hold for a row of the query's table, which
// need not meet the query's other conditions. The sets have only the inner rows that matter for
// rows which do, so for any other row they cannot decide a negation.
func (s *Sets) Allows(r row.Row) bool {
	q := s.Query()
	if slices.ContainsFunc(q.sources, func(src *source) bool { return src.inRule && src.negated }) {
		return s.Match(r) == True
	}
	in, err := s.bound.Input.values()
	if err != nil {
		return false
	}
	for _, rule := range q.accessRules {
		where, err := in.bind(rule.where)
		if err != nil || rule.source != q.sources[0] || s.match(rule.source, where, r) != True {
			return false
		}
	}
	return true
}
