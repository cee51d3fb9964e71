package query

import (
	"slices"
	"strings"
)

// The watches of a rule lead from the actor outward, and so reach all that the actor may see. For
//
//	message: channel_id IN (SELECT id FROM channel WHERE workspace_id IN
//	           (SELECT workspace_id FROM member WHERE person_id = $actor.id))
//
// they have the actor's memberships, and then every channel of those workspaces. To decide one
// message, its own channel is enough. So the tables of a rule are sorted: the actor's own rows keep
// their watches, and a table that an equality links to the decided row becomes a proof.
//
// A proof is sound for the same reason as a watch: its link is among the conditions without which
// no row of its table matters.

// proofPlan sorts the tables of a predicate.
type proofPlan struct {
	// own is the query with watches for only the tables that are no proofs.
	own    *Query
	proofs []*proofSource // each after its parent
	facts  map[*source][]*node
	// negated has the tables in an IN or EXISTS. It is true if fewer rows of one can make the
	// predicate true, and more cannot.
	negated map[*source]bool
}

// proofSource is a table whose rows are found from those of its parent.
type proofSource struct {
	*source
	parent *proofSource // nil for the decided row
	links  []Link
}

// planProofs returns nil if the predicate has no use for proofs, or cannot have them.
func (q *Query) planProofs() *proofPlan {
	own := *q
	own.watches = nil
	p := &proofPlan{own: &own, facts: map[*source][]*node{}, negated: map[*source]bool{}}
	collectFacts(q.where, nil, p.facts)
	p.locate(q.where, false)
	rest := slices.Clone(q.sources[1:])
	if q.Clock != nil || !every(rest, p.isStored) {
		return nil
	}
	for len(rest) > 0 {
		at := p.sortNext(rest)
		rest = slices.Delete(rest, at, at+1)
	}
	inRule := func(s *proofSource) bool { return s.inRule }
	if !slices.ContainsFunc(p.proofs, inRule) || slices.ContainsFunc(own.watches, q.narrowsBetter) {
		return nil
	}
	own.route, _ = own.watch(q.sources[0], implied(q.where, nil))
	return p
}

// locate notes which tables of a condition are negated.
func (p *proofPlan) locate(n *node, negated bool) {
	for _, kid := range n.kids {
		p.locate(kid, negated)
	}
	if n.sub == nil {
		return
	}
	negated = negated != (n.op == opNotExists)
	for _, s := range n.sub.sources {
		p.negated[s] = negated
		if n.op == opNotExists && p.own.linksWithoutNull(n.sub.link) {
			p.facts[s] = append(slices.Clip(p.facts[s]), n.sub.link)
		}
	}
	p.locate(n.sub.where, negated)
}

// linksWithoutNull reports whether only an equal row can defeat a NOT IN. The link may be nil.
func (q *Query) linksWithoutNull(link *node) bool {
	return link != nil && q.joins(link) && q.terms[link.col].NotNull && q.terms[link.col2].NotNull
}

// isStored reports whether a source is an ordinary table in an IN or EXISTS of the predicate.
func (p *proofPlan) isStored(s *source) bool {
	_, located := p.negated[s]
	return located && s.derived == nil && !s.evaluated && !s.unread && len(s.table.Key) > 0
}

// narrowsBetter reports whether a watch has lost the only table that narrowed it to a proof.
func (q *Query) narrowsBetter(w *Watch) bool {
	narrower := func(usual *Watch) bool { return usual.source == w.source && usual.Selective }
	return !w.Selective && slices.ContainsFunc(q.watches, narrower)
}

// sourceKind says how the rows of a table are best found. The first kind that applies is taken.
type sourceKind uint8

const (
	namesActor   sourceKind = iota // a column equals $actor.id
	boundedByOwn                   // the input or watched rows give its key, or its link
	refersToOwn                    // it refers to a row that names the actor, or a filter chooses it
	provedByKey                    // the link is its key
	provedByLink
	unlinked
)

// sortNext gives one of the tables a watch or a proof, and returns its position.
func (p *proofPlan) sortNext(rest []*source) (at int) {
	best := unlinked + 1
	var watch *Watch
	var proof *proofSource
	for i, s := range rest {
		w, _ := p.own.watch(s, p.facts[s])
		linked := p.link(s)
		if kind := p.kindOf(w, linked); kind < best {
			best, at = kind, i
			watch, proof = w, linked
		}
	}
	if best == provedByKey || best == provedByLink {
		p.proofs = append(p.proofs, proof)
	} else {
		p.own.watches = append(p.own.watches, watch)
	}
	return at
}

func (p *proofPlan) kindOf(w *Watch, proof *proofSource) sourceKind {
	isPinned := func(column int) bool { return pinned(w.Query.where, column, true) }
	linkPinned := func(l Link) bool { return isPinned(l.Child) }
	linked, inRule := len(proof.links) > 0, w.source.inRule
	switch {
	case w.namesActor():
		return namesActor
	case every(w.source.table.Key, isPinned), linked && every(proof.links, linkPinned):
		return boundedByOwn
	case proof.byKey():
		return provedByKey
	case p.own.refersToOwnRow(w), w.Selective && !inRule, p.choosesAllRows(w):
		return refersToOwn
	case linked && inRule:
		return provedByLink
	}
	return unlinked
}

// choosesAllRows reports whether the rows of a watch are those that a list without a limit shows,
// because the input chooses them in its where. Breadcrumbs are an example:
//
//	id IN (SELECT ancestor FROM VISIBLE ancestry WHERE page = $id)
//
// As a proof, that table would have all the descendants of each shown page.
func (p *proofPlan) choosesAllRows(w *Watch) bool {
	byInput := func(n *node) bool {
		ofInput := n.arg.param != "" && !strings.HasPrefix(n.arg.param, actorPrefix)
		return isPin(n) && ofInput && p.own.terms[n.col].source == w.source
	}
	chooses := func(n *node) bool {
		return n.op == opExists && n.sub.sources[0] == w.source && !n.sub.presumed && n.sub.where.requires(byInput)
	}
	isList := p.own.emptyTotals == nil && p.own.groupBy == nil
	return isList && p.own.Definition.Limit == 0 && p.own.where.requires(chooses)
}

// namesActor reports whether each row of a watch has the actor's id. Other claims do not count,
// because one such as $actor.org names a whole tenant.
func (w *Watch) namesActor() bool { return w.Query.where.requires(equalsActorID) }

func equalsActorID(n *node) bool { return n.op == opEq && n.arg.param == actorPrefix+"id" }

// refersToOwnRow reports whether each row of a watch has the key of a row that names the actor, as
// a membership has that of the account.
func (q *Query) refersToOwnRow(w *Watch) bool {
	return w.Query.where.requires(func(n *node) bool {
		set, found := w.setOf(n)
		if !found {
			return false
		}
		earlier := q.watches[set.watch]
		return earlier.namesActor() && isKey(earlier.source.table, set.column)
	})
}

// setOf returns the values of an earlier watch with which a leaf compares its column.
func (w *Watch) setOf(leaf *node) (set setParam, found bool) {
	at := slices.IndexFunc(w.sets, func(p setParam) bool { return p.name == leaf.arg.param })
	if at < 0 {
		return set, false
	}
	return w.sets[at], true
}

// requires reports whether a condition can hold only if one of some leaves does.
func (n *node) requires(among func(leaf *node) bool) bool {
	required := func(kid *node) bool { return kid.requires(among) }
	switch n.op {
	case opAnd:
		return slices.ContainsFunc(n.kids, required)
	case opOr:
		return every(n.kids, required)
	}
	return among(n)
}

// link returns a table as a proof below the decided row or an earlier proof. It has no links if no
// equality leads to either.
func (p *proofPlan) link(s *source) *proofSource {
	equal := p.own.equalTerms(s, p.facts[s])
	best := &proofSource{source: s, links: linksTo(s, p.own.sources[0], equal)}
	for _, parent := range p.proofs {
		other := &proofSource{source: s, parent: parent, links: linksTo(s, parent.source, equal)}
		if !best.byKey() && (other.byKey() || len(other.links) > len(best.links)) {
			best = other
		}
	}
	return best
}

// equalTerms maps terms to the columns of a source that the facts make them equal to.
func (q *Query) equalTerms(s *source, facts []*node) map[int]int {
	equal := map[int]int{}
	for i := range s.table.Columns {
		equal[s.base+i] = i
	}
	for before := 0; before < len(equal); {
		before = len(equal)
		for _, f := range facts {
			left, hasLeft := equal[f.col]
			right, hasRight := equal[f.col2]
			switch {
			case !q.joins(f) || hasLeft == hasRight:
			case hasLeft:
				equal[f.col2] = left
			default:
				equal[f.col] = right
			}
		}
	}
	return equal
}

func linksTo(s, parent *source, equal map[int]int) (links []Link) {
	for i, column := range parent.table.Columns {
		own, found := equal[parent.base+i]
		if found && !linksColumn(links, own) && comparesAlike(s.table.Columns[own].Type, column.Type) {
			links = append(links, Link{Child: own, Parent: i})
		}
	}
	return links
}

func linksColumn(links []Link, child int) bool {
	return slices.ContainsFunc(links, func(l Link) bool { return l.Child == child })
}

// byKey reports whether a parent has at most one row in the proof.
func (s *proofSource) byKey() bool {
	return every(s.table.Key, func(column int) bool { return linksColumn(s.links, column) })
}

// isWide reports whether a proof is linked to another by the key of neither, as conversations are
// to a membership by their organization.
func (p *proofPlan) isWide(s *proofSource) bool {
	parent := p.parentOf(s).table
	toKey := func(l Link) bool { return isKey(parent, l.Parent) }
	return s.parent != nil && !s.byKey() && !slices.ContainsFunc(s.links, toKey)
}

// top returns the proof through which the decided row leads to this one.
func (s *proofSource) top() *proofSource {
	for s.parent != nil {
		s = s.parent
	}
	return s
}
