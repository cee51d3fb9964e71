package query

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Watch describes the rows of one table in a subquery that can affect a result: the memberships of
// the actor, then the projects of those. Leaving out all other rows does not change the result.
type Watch struct {
	// Query selects these rows, and has no subqueries. [Sets.Bind] gives it its parameters, among
	// which are the values in the rows of earlier watches.
	Query *Query
	// Selective means that an input or the actor narrows the rows.
	Selective bool
	// Guarded means that the result is computed from these rows, under an access rule. For
	// [Sets.RevokedSince], a row that leaves such a watch stays in its set, in its last version.
	Guarded bool
	// Statement means that only handwritten SQL reads these rows: no subquery or later watch needs
	// them in [Sets].
	Statement bool

	source *source
	sets   []setParam
	// collated has the columns that a collated join has equated to others. What is known of those
	// holds for them only by the collation.
	collated row.Mask
}

// setParam is a list parameter that holds one column of an earlier watch.
type setParam struct {
	name          string
	watch, column int
}

// Watches returns a watch for each table in a subquery, in the order in which they can be read.
func (q *Query) Watches() []*Watch { return q.watches }

// planWatches orders the tables of the subqueries, the most selective first.
func (q *Query) planWatches() {
	facts := map[*source][]*node{}
	collectFacts(q.where, nil, facts)
	for i := range q.terms {
		for _, part := range q.terms[i].sql {
			sub, ok := part.(*subquery)
			if !ok {
				continue
			}
			var known []*node
			if _, sorts := q.includeKeys[i]; sorts { // it matters only for rows that meet the predicate
				known = implied(q.where, nil)
			}
			collectFacts(&node{op: opExists, sub: sub}, known, facts)
		}
	}
	rest := slices.Clone(q.sources[1:])
	if own := q.sources[0]; (q.sortsByInclude() || q.testsRelated) && pinned(q.where, -1, false) {
		// The keys of the query's own rows narrow the related rows that an order or a filter reads.
		facts[own] = implied(q.where, nil)
		rest = append(rest, own)
	}
	for len(rest) > 0 {
		var best watchDraft
		for _, s := range rest {
			if draft := q.draftWatch(s, facts[s]); draft.score >= best.score {
				best = draft
			}
		}
		q.watches = append(q.watches, q.finishWatch(best))
		rest = slices.DeleteFunc(rest, func(s *source) bool { return s == best.source })
	}
	for i, w := range q.watches {
		w.Query.Narrows = q.narrowsLater(i)
		w.Statement = q.inStatement(w.source) && !q.narrowsLater(i)
		w.Query.Unprepared = w.Statement
	}
	q.route, _ = q.watch(q.sources[0], implied(q.where, nil))
}

// inStatement reports whether a source is a table of handwritten SQL. Such a table is registered
// as a subquery that selects nothing, and so is the source of an aggregate.
func (q *Query) inStatement(s *source) bool {
	if def := q.Definition; s.index == 1 && def.Derived() && def.SQL == "" {
		return false
	}
	for _, t := range q.terms {
		for _, part := range t.sql {
			if sub, ok := part.(*subquery); ok && sub.sources[0] == s {
				return sub.result < 0 && sub.aggregate == ""
			}
		}
	}
	return false
}

// narrowsLater reports whether the values of a watch are a parameter of another.
func (q *Query) narrowsLater(watch int) bool {
	for _, w := range q.watches {
		if slices.ContainsFunc(w.sets, func(p setParam) bool { return p.watch == watch }) {
			return true
		}
	}
	return false
}

// implied appends conditions that are true, for some rows of the subqueries, whenever n is.
func implied(n *node, out []*node) []*node {
	switch n.op {
	case opAnd:
		for _, kid := range n.kids {
			out = implied(kid, out)
		}
		return out
	case opExists:
		if n.sub.link != nil {
			out = implied(n.sub.link, out)
		}
		return implied(n.sub.where, out)
	}
	if slices.Contains(out, n) {
		return out
	}
	return append(slices.Clip(out), n)
}

// collectFacts finds, for each source below n, the conditions without which none of its rows
// matters. The link of NOT IN is not among them, because a NULL matters without being equal.
func collectFacts(n *node, known []*node, facts map[*source][]*node) {
	if n.op == opAnd || n.op == opExists {
		known = implied(n, known)
	}
	for _, kid := range n.kids {
		collectFacts(kid, slices.DeleteFunc(slices.Clone(known), func(f *node) bool { return f == n }), facts)
	}
	if n.sub != nil {
		known = implied(n.sub.where, known)
		for _, s := range n.sub.sources {
			facts[s] = known
		}
		collectFacts(n.sub.where, known, facts)
	}
}

// watch plans the watch of a source, after those that are planned already. A higher score means
// fewer rows.
func (q *Query) watch(s *source, facts []*node) (w *Watch, score int) {
	draft := q.draftWatch(s, facts)
	return q.finishWatch(draft), draft.score
}

// watchDraft is a watch without its query, which is enough to compare it with others.
type watchDraft struct {
	*Watch
	where *node
	score int
}

func (q *Query) draftWatch(s *source, facts []*node) watchDraft {
	w := &Watch{source: s, Guarded: s.index > 0 && slices.ContainsFunc(q.accessRules, func(a accessRule) bool { return a.source == s })}
	own := make(map[int]int, len(s.table.Columns))
	for i := range s.table.Columns {
		own[s.base+i] = i
	}
	restricted := q.restrict(w, facts, own)
	where := restricted.withoutTautologies()
	w.Selective = pinned(restricted, -1, false) || s.derived != nil
	return watchDraft{w, where, bit(pinsKey(where, s.table)) + bit(pinned(where, -1, true)) + bit(w.Selective)}
}

func (q *Query) finishWatch(draft watchDraft) *Watch {
	s, where := draft.source, draft.where
	if where == unrestricted {
		where = conjunction(nil)
	}
	inner := &Query{Definition: Definition{Name: q.Definition.Name}, Table: s.table, where: where, dnf: disjunctiveForm(where), Filter: columnsOf(where, nil), Reads: s.reads, sparse: true}
	inner.addSource(s.table).derived = s.derived
	inner.Negated = s.negated
	for _, k := range s.table.Key {
		inner.Reads = inner.Reads.With(k)
	}
	inner.Timeless = timeless(where) && s.derived == nil
	draft.Query = inner
	return draft.Watch
}

// isKeyed reports whether parameters name the primary keys of the query's rows.
func (q *Query) isKeyed() bool { return pinsKey(q.where, q.Table) }

func pinsKey(where *node, t *row.Table) bool {
	return !slices.ContainsFunc(t.Key, func(k int) bool { return !pinned(where, k, true) })
}

// isNarrowed reports whether an input or the actor narrows each branch of the watch's condition.
func (w *Watch) isNarrowed() bool { return pinned(w.Query.where, -1, true) }

// withoutTautologies returns a condition without the parts that always hold. A branch of a rule
// becomes TRUE in the watch of each table that it says nothing about.
func (n *node) withoutTautologies() *node {
	if n.leaf() {
		return n
	}
	var kids []*node
	for _, kid := range n.kids {
		kid = kid.withoutTautologies()
		holds := kid.op == opConst && kid.arg.value == row.BoolValue(true)
		switch {
		case holds && n.op == opOr:
			return kid
		case !holds:
			kids = append(kids, kid)
		}
	}
	if n.op == opAnd {
		return conjunction(kids)
	}
	return &node{op: opOr, kids: kids}
}

// columnsOf adds the columns that a condition without subqueries tests to a mask.
func columnsOf(n *node, mask row.Mask) row.Mask {
	for _, kid := range n.kids {
		mask = columnsOf(kid, mask)
	}
	for _, column := range []int{n.col, n.col2} {
		if n.leaf() && column >= 0 {
			mask = mask.With(column)
		}
	}
	return mask
}

// pinned reports whether a column (any, for -1) equals a parameter in all branches, or in some.
func pinned(n *node, col int, all bool) bool {
	switch {
	case n.leaf():
		return (n.op == opEq || n.op == opIn) && n.arg.param != "" && (col < 0 || n.col == col)
	case n.op == opOr && all:
		return !slices.ContainsFunc(n.kids, func(k *node) bool { return !pinned(k, col, all) })
	}
	return slices.ContainsFunc(n.kids, func(k *node) bool { return pinned(k, col, all) })
}

// joins reports whether a leaf equates two columns whose values compare alike.
func (q *Query) joins(n *node) bool {
	if n.op != opEq || n.col2 < 0 || !n.exact || n.bare || n.asKey {
		return false
	}
	a, b := q.terms[n.col].Type, q.terms[n.col2].Type
	return a.Kind == b.Kind && a.Collation == b.Collation && a.Affinity == b.Affinity && a.Kind != row.Float && a.Kind != row.JSON
}

// restrict returns what the facts say about the rows of a watch. known maps terms to the columns
// of its table that they equal.
func (q *Query) restrict(w *Watch, facts []*node, known map[int]int) *node {
	var parts []*node
	for grown := true; grown; {
		grown = false
		for _, f := range facts {
			a, left := known[f.col]
			b, right := known[f.col2]
			other, col := f.col2, a
			if right {
				other, col = f.col, b
			}
			isCollated := left != right && f.op == opEq && f.col2 >= 0 && w.collatesLike(col, q, f)
			if left == right || !q.joins(f) && !isCollated {
				continue
			}
			if isCollated {
				w.collated = w.collated.With(col)
			}
			known[other], grown = col, true
			defer delete(known, other)
			if n := q.inSet(w, col, other); n != nil {
				parts = append(parts, n)
			}
		}
	}
	for _, f := range facts {
		if f.op == opOr {
			either := &node{op: opOr}
			for _, kid := range f.kids {
				either.kids = append(either.kids, q.restrict(w, implied(kid, nil), known))
			}
			parts = append(parts, either)
		} else if n := q.localLeaf(w, f, known); n != nil {
			parts = append(parts, n)
		}
	}
	if parts == nil {
		return unrestricted
	}
	return conjunction(parts)
}

// collatesLike reports whether a leaf follows the collation that a column of the watch has.
func (w *Watch) collatesLike(column int, q *Query, n *node) bool {
	name := w.source.table.Columns[column].Type.CollationName
	has := func(term int) bool { return term < 0 || q.terms[term].Type.CollationName == name }
	return n.folding != row.FoldsNothing && has(n.col) && has(n.col2)
}

// adopt returns a leaf that was taken from a joined column, in the form that holds for the watch.
func (w *Watch) adopt(n *node) *node {
	if w.collated.Has(n.col) {
		n.collateAs(w.source.table.Columns[n.col].Type.Folding)
	}
	return n
}

// unrestricted is the constant TRUE, which most branches of a rule are for most tables. It is
// shared, so no finished watch has it.
var unrestricted = conjunction(nil)

// localLeaf rewrites a leaf for the table of a watch. It returns nil if that is not possible.
func (q *Query) localLeaf(w *Watch, f *node, known map[int]int) *node {
	if f.sub != nil {
		return nil
	}
	columns := [2]int{f.col, f.col2}
	for i, col := range columns {
		if col < 0 {
			continue
		}
		local, ok := known[col]
		transfers := (f.op == opEq || f.op == opIn) && f.col2 < 0 && !f.bare && !f.asKey &&
			(f.exact || w.collatesLike(local, q, f))
		if !ok || q.terms[col].source != w.source && !transfers {
			return nil
		}
		columns[i] = local
	}
	n := *f // Most facts are about other tables, and are not copied.
	n.col = columns[0]
	n.col2 = columns[1]
	n.guard = nil // it names the terms of the outer query
	n.role = ""   // a watch is not read under the role
	n.reading = oneReading
	if f.col >= 0 && q.terms[f.col].source != w.source {
		return w.adopt(&n)
	}
	return &n
}

// inSet returns the condition that a column has a value of a term, if that term's table is read
// earlier.
func (q *Query) inSet(w *Watch, col, other int) *node {
	t := q.terms[other]
	i := slices.IndexFunc(q.watches, func(earlier *Watch) bool { return earlier.source == t.source })
	if i < 0 {
		return nil
	}
	p := setParam{fmt.Sprint("set.", other), i, other - t.source.base}
	if !slices.Contains(w.sets, p) {
		w.sets = append(w.sets, p)
	}
	return w.adopt(&node{
		op: opIn, col: col, col2: -1, byList: true, optional: true, exact: true, arg: arg{param: p.name, typ: wide(t.Type)},
		collate: t.Type.Collation, dynamic: isDynamic(t.Type),
	})
}
