package nest

import (
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Rules decide for one actor about related rows that were read without their access rules. The zero
// value hides nothing. Rules are not safe for concurrent use.
//
// A row is decided by the proofs of its own version. The store's may be newer, and a later grant
// must not show a row that was deleted before it. So Later and Present only ever hide.
type Rules struct {
	// Exact has the actor's inner rows for each include, by index, and nil for one without a check.
	// They are at the same commit as the groups.
	Exact []*query.Sets
	// Later is nil, or has the same at the feed's position. They may lack rows that give access.
	Later []*query.Sets
	// Present has the proofs that have changed since the groups.
	Present Present
	// Lenient keeps the rows that Later and Present cannot decide.
	Lenient bool
}

// Any reports whether there is a check.
func (rules *Rules) Any() bool { return rules.Exact != nil || rules.Later != nil }

// latest returns the newest inner rows of an include, or nil if it has no check.
func (rules *Rules) latest(n *nested) *query.Sets {
	if rules.Later != nil {
		return rules.Later[n.Index]
	}
	return rules.Exact[n.Index]
}

// decide returns Whole for a row of an include that the actor may see, and Reduced for a hidden
// one. The groups, which belong to a row of holder, have its proofs.
func (rules *Rules) decide(n *nested, r row.Row, holder *query.Query, groups Related) Filtered {
	e := newEvidence()
	defer e.free()
	if rules.Later != nil || len(rules.Present) > 0 {
		e.gather(holder, groups, n.Index, rules.Present)
		verdict := e.match(rules.latest(n), r)
		if verdict == query.False || verdict == query.Unknown && !rules.Lenient {
			return Reduced
		}
	}
	if rules.Exact == nil {
		return Whole
	}
	e.gather(holder, groups, n.Index, nil)
	switch verdict := e.match(rules.Exact[n.Index], r); {
	case verdict == query.True:
		return Whole
	case verdict == query.False:
		return Reduced
	case e.overflow:
		return Unproved
	}
	return Lacking
}

// allowsUpdate reports whether the actor may certainly see a later version of a related row. That
// is unknown if the version leads to other proofs, and in a shared result, which has no actor.
func (rules *Rules) allowsUpdate(n *nested, m *member, latest row.Row) bool {
	if rules.Later == nil || rules.Later[n.Index] == nil || n.CheckedByLinks {
		return false
	}
	differs := func(column int) bool { return m.row[column] != latest[column] }
	for _, lower := range n.Query.Nested {
		if proofOf(lower) != nil && slices.ContainsFunc(lower.Parent, differs) {
			return false
		}
	}
	return rules.decide(n, latest, n.Query, m.below) == Whole
}

func proofOf(n *nested) *query.Proof { return n.Proof }

// provesOwnRule reports whether an include is a proof for the rule of the result's own rows.
func provesOwnRule(n *nested) bool { return proofOf(n) != nil && proofOf(n).For == query.OwnRule }

// evidence collects the rows of the proofs of one row.
type evidence struct {
	query.Evidence
	unread   bool // a proof is stale
	overflow bool // a proof has more rows than are kept
}

var evidences = sync.Pool{New: func() any { return new(evidence) }}

func newEvidence() *evidence { return evidences.Get().(*evidence) }

func (e *evidence) free() {
	e.reset()
	evidences.Put(e)
}

func (e *evidence) reset() {
	for i, source := range e.Sources {
		clear(source.Rows)
		e.Sources[i] = query.ProofRows{Rows: source.Rows[:0]}
	}
	e.unread = false
	e.overflow = false
}

// gather replaces the evidence by the proofs for one rule among the groups of a row of q.
func (e *evidence) gather(q *query.Query, groups Related, rule int, present Present) {
	e.reset()
	for i, n := range q.Nested {
		if proof := proofOf(n); proof != nil && proof.For == rule {
			e.setComplete(n, true)
			e.add(n, present.of(groups[i]))
		}
	}
}

// setComplete says whether all rows are known of a proof, and of those that it leads to.
func (e *evidence) setComplete(n *nested, complete bool) {
	source := proofOf(n).Source
	for len(e.Sources) <= source {
		e.Sources = append(e.Sources, query.ProofRows{})
	}
	e.Sources[source].Complete = complete
	for _, lower := range n.Query.Nested {
		e.setComplete(lower, complete)
	}
}

func (e *evidence) add(n *nested, g *Group) {
	if g == nil {
		return
	}
	if g.stale || !g.complete { // The missing rows are unknown, which is not the same as absent.
		e.setComplete(n, false)
		e.unread = e.unread || g.stale
		e.overflow = e.overflow || !g.complete
	}
	source := &e.Sources[proofOf(n).Source]
	for _, m := range g.rows {
		source.Rows = append(source.Rows, m.row)
		for i, lower := range n.Query.Nested {
			e.add(lower, m.below[i])
		}
	}
}

func (e *evidence) match(sets *query.Sets, r row.Row) query.Truth {
	sets.Evidence = &e.Evidence
	verdict := sets.Match(r)
	sets.Evidence = nil
	return verdict
}
