package nest

import (
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// This file decides the rows of a result whose own rule has proofs: see [query.Choice].

// Chooses reports whether the result's own rule has proofs. The tree may be nil.
func (t *Tree) Chooses() bool { return t != nil && slices.ContainsFunc(t.query.Nested, provesOwnRule) }

// ownProofs returns the groups that decide a row of q. find returns nil for one that is unknown.
func ownProofs(q *query.Query, r row.Row, find func(groupID) *Group) Related {
	groups := make(Related, len(q.Nested))
	for i, n := range q.Nested {
		if !provesOwnRule(n) {
			continue
		}
		if key, linked := parentKey(n, r); linked {
			groups[i] = cmp.Or(find(groupID{n, key}), unknown)
		}
	}
	return groups
}

// Match is [query.Sets.Match] with the proofs of a row. overflow means that one of them has more
// rows than are kept, so a change of the verdict could go unnoticed.
func (t *Tree) Match(sets *query.Sets, r row.Row) (verdict query.Truth, overflow bool) {
	e := newEvidence()
	defer e.free()
	e.gather(t.query, ownProofs(t.query, r, t.lookup), query.OwnRule, nil)
	return e.match(sets, r), e.overflow
}

// ProofChanged reports whether a staged group changes what decides a row.
func (t *Tree) ProofChanged(r row.Row) bool {
	before := ownProofs(t.query, r, t.settled)
	return !slices.EqualFunc(before, ownProofs(t.query, r, t.lookup), sameProof)
}

// Denial returns [Denied] for the result's own rows, by the inner rows before and now. It uses the
// present proofs of the tree's rules, and a proof that is unknown allows nothing. The tree may be
// nil.
func (t *Tree) Denial(before, now *query.Sets) func(shown, latest row.Row) bool {
	if !t.Chooses() {
		revocation := now.RevokedSince(before)
		return func(shown, latest row.Row) bool { return Denied(revocation, now, shown, latest) }
	}
	e := &evidence{}
	now.Evidence = &e.Evidence
	revocation := now.RevokedSince(before)
	find := func(id groupID) *Group { return cmp.Or(t.Rules.Present[id], t.lookup(id)) }
	return func(shown, latest row.Row) bool {
		decided := latest
		if latest == nil {
			decided = shown
		}
		e.gather(t.query, ownProofs(t.query, decided, find), query.OwnRule, nil)
		if e.unread || e.overflow {
			return revocation.Row(shown, latest)
		}
		return Denied(revocation, now, shown, latest)
	}
}

// Coverage says how much the store has of the proofs of a row.
type Coverage uint8

// The kinds of coverage.
const (
	Covered  Coverage = iota
	Unread            // a fetch would complete them
	Overflow          // they have more rows than are kept
)

// Prove calls use with the present proofs of a row of q, if the store has all their rows. The
// evidence is valid during the call.
func (s *Store) Prove(q *query.Query, r row.Row, use func(*query.Evidence)) Coverage {
	e := newEvidence()
	defer e.free()
	find := func(id groupID) *Group {
		c := s.proofCell(id)
		if c == nil {
			return nil
		}
		s.idle.refresh(c, s.round)
		return c.group
	}
	e.gather(q, ownProofs(q, r, find), query.OwnRule, nil)
	switch {
	case e.overflow:
		return Overflow
	case e.unread:
		return Unread
	}
	use(&e.Evidence)
	return Covered
}

// HoldProofs makes a lease of [Store.NewPin] hold the proofs of some rows of q. It returns those
// that need a [Fetch], and is called between transactions.
func (l *Lease) HoldProofs(q *query.Query, rows []row.Row) (unready []*Group) {
	proofs := slices.DeleteFunc(slices.Clone(q.Nested), func(n *nested) bool { return !provesOwnRule(n) })
	in, _ := inputsOf(noInput, proofs) // Proofs read nothing of an input, so none can be missing.
	for _, r := range rows {
		for _, n := range proofs {
			if c := l.store.cellOf(n, 0, in, r, false); c != nil {
				l.add(c)
			}
		}
	}
	l.store.endStep() // Only new cells were edited, so no other lease is touched.
	for c := range l.cells {
		if !c.group.ready {
			unready = append(unready, c.group)
		}
	}
	return unready
}

// HeldRow returns the present version of a related row, or nil if no cell has it.
func (s *Store) HeldRow(n *query.Nested, key row.Value) row.Row {
	inc := s.includes[n]
	if inc == nil {
		return nil
	}
	holder := firstInUse(inc.holdersOf(key))
	if holder == nil {
		return nil
	}
	return holder.group.rows[holder.indexOf(key)].row
}
