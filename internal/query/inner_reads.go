package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Effect says how the rows that a subquery finds bear on the predicate.
type Effect uint8

const (
	// Grants means that only the loss of a row can make the predicate false, as with EXISTS.
	Grants Effect = iota
	// Denies means that only a further row can, as with NOT EXISTS.
	Denies
	// Either means that both can, as with count(*).
	Either
)

// negated returns the effect of rows under one more NOT EXISTS. Two negations do not cancel out,
// because no lock keeps the rows between them from appearing.
func (e Effect) negated() Effect {
	if e == Grants {
		return Denies
	}
	return Either
}

// InnerRead is the use of a stored table by a subquery or a set.
type InnerRead struct {
	Table   *row.Table
	Columns row.Mask
	Effect  Effect
	// Locked means that [Read.Lock] locks the rows that it finds.
	Locked bool
	// ByKey means that it follows a reference to a primary key from the query's own row, directly
	// or through other such reads. OwnRow means that it finds that very row.
	ByKey, OwnRow bool
}

// Protected reports whether [Read.Lock] keeps these rows from making the predicate false.
func (r InnerRead) Protected() bool { return r.Locked && r.Effect == Grants }

// InnerReads describes what the predicate reads beside the query's own row.
func (q *Query) InnerReads() (reads []InnerRead) {
	found := &effects{q: q, of: map[*source]InnerRead{}}
	found.add(q.where, Grants)
	facts := map[*source][]*node{}
	collectFacts(q.where, nil, facts)
	for term := range q.terms {
		for _, scalar := range q.scalarsOf(term) {
			collectFacts(&node{op: opExists, sub: scalar}, nil, facts)
		}
	}
	own := q.sources[0]
	referred := []*source{own}
	for _, s := range q.sources[1:] {
		if s.derived != nil || s.unread {
			continue
		}
		read, isInSubquery := found.of[s]
		if !isInSubquery {
			read.Effect = found.ofSets
		}
		read.Table = s.table
		read.Columns = s.reads
		read.ByKey = equatesKey(s, facts[s], func(_, term int) bool {
			return slices.Contains(referred, q.terms[term].source)
		})
		read.OwnRow = s.table.Identity() == own.table.Identity() &&
			equatesKey(s, facts[s], func(column, term int) bool { return term == column })
		if read.ByKey {
			referred = append(referred, s)
		}
		reads = append(reads, read)
	}
	return reads
}

// equatesKey reports whether each column of a source's key equals a term that fits it.
func equatesKey(s *source, facts []*node, fits func(column, term int) bool) bool {
	for _, column := range s.table.Key {
		key := s.base + column
		equates := func(f *node) bool {
			return f.op == opEq && f.col >= 0 && f.col2 >= 0 &&
				(f.col == key && fits(column, f.col2) || f.col2 == key && fits(column, f.col))
		}
		if !slices.ContainsFunc(facts, equates) {
			return false
		}
	}
	return len(s.table.Key) > 0
}

// effects collects the effect of each table of a subquery.
type effects struct {
	q  *Query
	of map[*source]InnerRead
	// ofSets stands for the tables of all sets, whose statements only the database parses.
	ofSets Effect
}

// add takes a node, a subquery, a term, or another part of an expression.
func (e *effects) add(part any, effect Effect) {
	switch part := part.(type) {
	case *node:
		e.addNode(part, effect)
	case *subquery:
		e.addSubquery(part, effect)
	case int:
		e.addTerm(part, effect)
	}
}

func (e *effects) addNode(n *node, effect Effect) {
	if n == nil {
		return
	}
	for _, kid := range n.kids {
		e.addNode(kid, effect)
	}
	if n.op == opNotExists || n.op == opIsNull {
		effect = effect.negated()
	}
	if n.sub != nil {
		e.addSubquery(n.sub, effect)
	} else if n.leaf() {
		e.addTerm(n.col, effect)
		e.addTerm(n.col2, effect)
	}
}

func (e *effects) addTerm(term int, effect Effect) {
	if term < 0 {
		return
	}
	parts := e.q.terms[term].sql
	if len(parts) > 1 { // A function such as coalesce may give a value for a missing row.
		effect = Either
	}
	for _, part := range parts {
		e.add(part, effect)
	}
}

func (e *effects) addSubquery(sub *subquery, effect Effect) {
	if sub.aggregate != "" || sub.first != nil {
		effect = Either
	}
	isSet := sub.sources[0].derived != nil
	if isSet && effect != Grants {
		e.ofSets = Either
	}
	for _, s := range sub.sources {
		read := InnerRead{Effect: effect, Locked: !isSet && sub.aggregate == ""}
		if earlier, found := e.of[s]; found && earlier.Effect != effect {
			read.Effect = Either
		}
		e.of[s] = read
	}
	e.addNode(sub.where, effect)
	e.addNode(sub.link, effect)
}
