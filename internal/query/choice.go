package query

import (
	"slices"
)

// This file plans a list whose own rule has proofs: see [Choice]. The rule stays in the
// list's statement, so the plan only has to say which changes concern which lists.

// choice attaches the proofs to the query that has the list's includes.
func (p *proofPlan) choice(c *compiler, includes *Query) (_ *Choice, err error) {
	defer catch(&err)
	made := p.attach(c, proofSite{root: includes, parent: includes, rule: OwnRule})
	rows, facts := p.own.sources[0], implied(p.own.where, nil)
	common := p.own.commonTests(rows, facts)

	routing := *p.own
	routing.watches = slices.Clone(p.own.watches)
	grants := map[*proofSource]*Grant{}
	for _, s := range slices.Backward(p.proofs) { // Each table narrows the one that leads to it.
		byOwnRows, _ := p.own.watch(s.source, p.facts[s.source])
		grants[s] = &Grant{
			Negated:    p.negated[s.source],
			Referenced: c.owned(p.parentOf(s).table, reversed(s.links), s.table),
			Probe:      p.probe(s, common),
			Watch:      len(routing.watches),
			Selective:  byOwnRows.Selective,
			Narrowed:   byOwnRows.isNarrowed(),
		}
		made[s].Proof.Grant = grants[s]
		w, _ := routing.watch(s.source, p.facts[s.source])
		routing.watches = append(routing.watches, w)
	}
	routing.route, _ = routing.watch(rows, facts)

	anchors := p.anchors(&routing, grants)
	for s, grant := range grants {
		grant.Anchor = slices.Contains(anchors, s)
		grant.SameAnchors = s.parent == nil && every(anchors, s.determines)
	}
	filter := p.own.selection(rows, common)
	return &Choice{Own: p.own, Routing: &routing, Filter: filter, Narrowed: p.own.route.isNarrowed()}, nil
}

func (p *proofPlan) parentOf(s *proofSource) *source {
	if s.parent == nil {
		return p.own.sources[0]
	}
	return s.parent.source
}

func reversed(links []Link) (back []Link) {
	for _, l := range links {
		back = append(back, Link{Child: l.Parent, Parent: l.Child})
	}
	return back
}

// determines reports whether rows with the same link to s also have the same rows in another proof.
func (s *proofSource) determines(other *proofSource) bool {
	return every(other.top().links, func(l Link) bool { return linksColumn(reversed(s.links), l.Parent) })
}

// anchors returns the fewest proofs that find the lists of a new row as well as all of them do. It
// prefers those that the actor narrows. There are none if the row's own columns name its lists.
func (p *proofPlan) anchors(routing *Query, grants map[*proofSource]*Grant) []*proofSource {
	byColumns := p.own.route
	isPinned := func(column int) bool { return pinned(byColumns.Query.where, column, true) }
	if byColumns.namesActor() || every(p.own.Table.Key, isPinned) {
		return nil
	}
	candidates := slices.Clone(p.proofs)
	slices.SortStableFunc(candidates, func(a, b *proofSource) int {
		return bit(grants[a].Selective) - bit(grants[b].Selective)
	})
	anchors, most := candidates, routing.branchesThrough(candidates)
	for _, s := range candidates {
		fewer := slices.DeleteFunc(slices.Clone(anchors), func(other *proofSource) bool { return other == s })
		if routing.branchesThrough(fewer) == most {
			anchors = fewer
		}
	}
	return anchors
}

// branchesThrough counts the branches of the query's route that need a row of one of some proofs.
func (q *Query) branchesThrough(proofs []*proofSource) (branches int) {
	empty := map[*source]bool{}
	for _, s := range proofs {
		empty[s.source] = true
	}
	inEmptySet := func(w *Watch) func(*node) bool {
		return func(n *node) bool {
			set, found := w.setOf(n)
			return found && empty[q.watches[set.watch].source]
		}
	}
	for _, w := range q.watches {
		empty[w.source] = empty[w.source] || w.Query.where.requires(inEmptySet(w))
	}
	for _, branch := range q.route.Query.dnf {
		branches += bit(slices.ContainsFunc(branch, inEmptySet(q.route)))
	}
	return branches
}

// probe returns [Grant.Probe]. It follows the links back from a row of the proof's table. For
// a channel above reactions, its condition is
//
//	message_id IN (SELECT id FROM message WHERE channel_id = $parent.id)
func (p *proofPlan) probe(s *proofSource, common []*node) *Nested {
	list := p.own
	n := &Nested{Name: s.table.Identity().Table, Kind: "many", parent: &Query{Table: s.table}}
	var tests []*node
	for _, l := range s.links {
		term := p.parentOf(s).base + l.Parent
		tests = append(tests, equalsParent(term, list.terms[term].Type, s.table.Columns[l.Child]))
		n.Parent = append(n.Parent, l.Child)
	}
	for above := s.parent; above != nil; above = above.parent {
		var links []*node
		for _, l := range above.links {
			term := p.parentOf(above).base + l.Parent
			links = append(links, equality(term, above.base+l.Child, list.terms[term].Type))
		}
		sub := &subquery{
			sources: []*source{above.source}, where: conjunction(append(tests, links[1:]...)),
			link: links[0], result: links[0].col2,
		}
		tests = []*node{{op: opExists, col: -1, col2: -1, sub: sub}}
	}
	terms := slices.Clone(list.terms)
	for i := range terms {
		terms[i].sql = nil // The probe has no expression, and no input for the parameters of one.
	}
	order := list.order
	if list.sortsByTerm(order) { // Each search ranks the rows in its own way.
		order = totalOrder(list.Table, nil)
	}
	n.Query = &Query{
		Definition: Definition{Name: list.Definition.Name}, Table: list.Table, Reads: list.Reads, sparse: true,
		where: conjunction(append(tests, common...)), order: order, terms: terms, sources: list.sources,
	}
	n.Query.inUnions = true
	return n
}
