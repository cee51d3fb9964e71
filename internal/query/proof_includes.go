package query

import (
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// This file turns the proofs of a rule into hidden includes. The store of includes then shares,
// versions, fetches and audits their rows like any others.

// proofSite is where the proofs of one rule are attached.
type proofSite struct {
	root   *Query
	parent *Query // the query of the rows that get the includes
	rule   int    // see [Proof.For]
	// through is nil if those rows are the decided ones. Otherwise they are their parents, and it
	// has the links between the two.
	through []Link
}

// attach adds a hidden include for each proof, and returns them.
func (p *proofPlan) attach(c *compiler, site proofSite) map[*proofSource]*Nested {
	made := map[*proofSource]*Nested{}
	for _, s := range p.proofs {
		parent, links := site.parent, slices.Clone(s.links)
		if s.parent != nil {
			parent = made[s.parent].Query
		} else if site.through != nil {
			for i, l := range links {
				at := slices.IndexFunc(site.through, func(up Link) bool { return up.Child == l.Parent })
				links[i].Parent = site.through[at].Parent
			}
		}
		n := p.include(s.source, parent, links)
		n.Query.Definition.Limit = cmp.Or(c.catalog.ProofRows, MaxProofRows)
		n.Index = len(site.root.allNested)
		n.Proof = &Proof{For: site.rule, Source: s.index, Wide: p.isWide(s)}
		n.Owned = c.owned(s.table, links, parent.Table)
		site.root.allNested = append(site.root.allNested, n)
		parent.Nested = append(parent.Nested, n)
		made[s] = n
	}
	site.root.HasProofs = true
	return made
}

// include returns an include of the rows of a source that links lead to.
func (p *proofPlan) include(s *source, parent *Query, links []Link) *Nested {
	n := &Nested{Name: s.table.Identity().Table, Kind: "many", Links: links, Exact: true, parent: parent}
	common := p.own.commonTests(s, p.facts[s])
	tests := slices.Clone(common)
	for _, l := range links {
		tests = append(tests, equalsParent(l.Child, s.table.Columns[l.Child].Type, parent.Table.Columns[l.Parent]))
		n.Parent = append(n.Parent, l.Parent)
		n.Comparable = append(n.Comparable, l)
	}
	n.Parent = distinct(n.Parent)
	n.Query = p.own.selection(s, tests)
	n.Decided = true
	n.ParentColumns = make([]row.Column, len(parent.Table.Columns))
	n.Unjoined = &Nested{Name: n.Name, parent: parent, all: p.own.selection(s, common)}
	return n
}

// commonTests returns the conditions on a source that hold for every actor and input.
func (q *Query) commonTests(s *source, facts []*node) []*node {
	hasParam := func(a arg) bool { return a.param != "" }
	isCommon := func(n *node) bool {
		return n.col >= 0 && !hasParam(n.arg) && !slices.ContainsFunc(n.list, hasParam)
	}
	w, _ := q.watch(s, facts)
	return slices.DeleteFunc(conjuncts(w.Query.where), func(n *node) bool {
		return !timeless(n) || !n.everyLeaf(isCommon)
	})
}

// selection returns a query of the rows of a source that pass some tests, in the order of its key.
func (q *Query) selection(s *source, tests []*node) *Query {
	where := conjunction(tests)
	rows := &Query{
		Definition: Definition{Name: q.Definition.Name}, Table: s.table, sparse: true,
		where: where, dnf: disjunctiveForm(where), Filter: columnsOf(where, nil), Reads: s.reads,
	}
	rows.addSource(s.table)
	rows.Negated = s.negated
	for _, k := range s.table.Key {
		rows.Reads = rows.Reads.With(k)
	}
	rows.order = totalOrder(s.table, nil)
	rows.Order, _ = row.NewOrder(s.table, rows.order...) // Without one, the database sorts.
	return rows
}

// equality returns the test that two terms of one type are equal.
func equality(left, right int, t row.Type) *node {
	return &node{op: opEq, col: left, col2: right, exact: true, collate: t.Collation, dynamic: isDynamic(t)}
}

// equalsParent returns the test that a term equals a column of an include's parent.
func equalsParent(term int, t row.Type, column row.Column) *node {
	n := equality(term, -1, t)
	n.arg = arg{param: parentPrefix + column.Name, typ: asStored(wide(t))}
	return n
}

// proveChecks gives a query that was compiled without the lifted rules their proofs. It returns the
// checks with watches for only the actor's own rows.
func (s splitter) proveChecks(q *Query) (own []*Query, err error) {
	defer catch(&err)
	if l := lenderOf(&s.catalog); l != nil && l.without(s.lifted) != nil {
		return l.without(s.lifted).borrowProofs(q), nil
	}
	own = slices.Clone(s.lifted)
	for i, check := range s.lifted {
		if check == nil {
			continue
		}
		p := check.planProofs()
		if p == nil {
			continue
		}
		n := q.allNested[i]
		site := proofSite{root: q, parent: n.Query, rule: i}
		if n.CheckedByLinks && (n.Kind == "count" || n.Kind == "sum") {
			// A total may stand in place of its rows, so its parent gets the one proof of them all.
			site.parent = n.parent
			site.through = n.Links
		}
		p.attach(&compiler{catalog: s.catalog}, site)
		own[i] = p.own
	}
	return own, nil
}

// prove returns the result of [Query.Prove].
func (s splitter) prove() *Proved {
	whole := s.whole
	if whole.Definition.Every > 0 || len(whole.InnerTables()) == 0 || len(whole.ActorParams()) == 0 {
		return nil
	}
	if s.def.Derived() {
		return s.proveTotals()
	}
	s.lifted = s.privateChecks()
	var chosen *proofPlan
	if !whole.sortsByInclude() {
		chosen = whole.planProofs()
	}
	if s.lifted == nil && chosen == nil {
		return nil
	}
	includes := s.compile(s.def, s.table, s.clauses(), nil)
	if includes == nil {
		return nil
	}
	proved := &Proved{Includes: includes}
	var err error
	proved.Checks, err = s.proveChecks(includes)
	if err == nil && chosen != nil {
		proved.Choice, err = chosen.choice(&compiler{catalog: s.catalog}, includes)
	}
	if err != nil { // The foreign keys are unknown, and the query is compiled again once they are.
		return nil
	}
	return proved
}

// proveTotals is [splitter.prove] for the rows that a query with group or values counts.
func (s splitter) proveTotals() *Proved {
	a := s.whole.Aggregation()
	if a == nil {
		return nil
	}
	// The proofs are attached to a copy of their own, as those of a list are.
	rows, includes := s.filter(s.clauses()...), s.filter(s.clauses()...)
	if rows == nil || includes == nil {
		return nil
	}
	for _, q := range []*Query{rows, includes} {
		for _, column := range columnsWhere(q.Table, a.source.reads.Has) {
			q.Reads = q.Reads.With(column)
		}
	}
	totals := s.whole.sources[0].derived.owner
	rows.groupBy = totals.groupBy // [Revocation.Result] needs these two.
	rows.emptyTotals = totals.emptyTotals
	p := rows.planProofs()
	if p == nil {
		return nil
	}
	choice, err := p.choice(&compiler{catalog: s.catalog}, includes)
	if err != nil {
		return nil
	}
	return &Proved{Includes: includes, Choice: choice, Counts: true}
}

// privateChecks returns the checks that pay in a result which actors do not share. The parents of
// an include may narrow the watches of its rule, but not those of a check. So a rule stays in its
// include unless its check keeps only the actor's own rows.
func (s splitter) privateChecks() (paying []*Query) {
	if l := lenderOf(&s.catalog); l != nil {
		return l.privateChecks()
	}
	checks := s.checks()
	for i, check := range checks {
		if check == nil || len(check.watches) == 0 {
			continue
		}
		own := check
		if p := check.planProofs(); p != nil {
			own = p.own
		}
		if len(own.wideWatches()) > 0 {
			continue
		}
		if paying == nil {
			paying = make([]*Query, len(checks))
		}
		paying[i] = check
	}
	return paying
}
