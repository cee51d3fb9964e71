package query

import (
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Sets holds the rows of the watches of one [Bound], and evaluates its subqueries over them. It is
// not safe for concurrent use.
type Sets struct {
	bound *Bound
	sets  []*set // by source; nil where the rows are unknown

	filter  *sourceFilter // of an aggregation, made on first use
	updates []update      // of rows that sets lacks
	at      time.Time     // the value of the clock; zero means the present time

	// ReadAt is when the read of the result began. It may be zero if no rule reads the clock.
	ReadAt time.Time
	// Evidence, if not nil, stands in for the tables whose rows the sets do not have.
	Evidence *Evidence
}

func (s *Sets) now() time.Time {
	if s.at.IsZero() {
		return time.Now()
	}
	return s.at
}

type set struct {
	rows  map[row.Value]row.Row   // by key
	index map[row.Value][]row.Row // for the source's lookup, built on first use
}

// NewSets returns sets whose rows are all unknown.
func (b *Bound) NewSets() *Sets { return &Sets{bound: b, sets: make([]*set, len(b.Query.sources))} }

// Load sets all rows of a watch, by key. It keeps the map and does not change it.
func (s *Sets) Load(w *Watch, rows map[row.Value]row.Row) {
	s.sets[w.source.index] = &set{rows: rows}
}

// update is two versions of a row of a source.
type update struct {
	source      *source
	old, latest row.Row
}

// LoadUpdate adds a row that has changed since the result was read, of a [Watch.Statement] whose
// rows are not loaded. It serves [Sets.RevokedSince].
func (s *Sets) LoadUpdate(w *Watch, old, latest row.Row) {
	s.updates = append(s.updates, update{w.source, old, latest})
}

// Query returns the query whose subqueries the sets serve.
func (s *Sets) Query() *Query { return s.bound.Query }

// Route returns a condition without subqueries that every row of the result meets.
func (s *Sets) Route() (*Bound, error) {
	if s.bound.Query.route == nil {
		return s.bound, nil
	}
	return s.Bind(s.bound.Query.route)
}

// Bind binds the query of a watch, as [Query.BindShared] does. Earlier watches that are not loaded
// do not narrow it.
func (s *Sets) Bind(w *Watch) (*Bound, error) {
	b, err := w.Query.Bind(s.bound.Input)
	if err != nil {
		return nil, err
	}
	b.guarded = s.bound.guarded
	s.fillLists(w, w.Query.where, b.where)
	b.where, _ = b.where.shared()
	return b, nil
}

// fillLists gives the leaves that compare with an earlier watch its values, if they are known.
func (s *Sets) fillLists(w *Watch, n *node, b *bound) {
	for i, kid := range n.kids {
		s.fillLists(w, kid, b.kids[i])
	}
	p, found := w.setOf(n)
	if !found {
		return
	}
	earlier := s.sets[s.bound.Query.watches[p.watch].source.index]
	if earlier == nil {
		return
	}
	list := make([]row.Value, 0, len(earlier.rows))
	for _, r := range earlier.rows {
		list = append(list, r[p.column])
	}
	b.op = opIn
	b.setList(list)
}

// maxSteps bounds the rows that one call of [Sets.Match] visits.
const maxSteps = 20_000

// Match says whether a row of the query's table matches. Unlike in SQL, Unknown means that only
// the database can tell. All columns in [Query.Filter] must be known.
func (s *Sets) Match(r row.Row) Truth { return s.match(s.bound.Query.sources[0], s.bound.where, r) }

// match evaluates a condition for a row of a source.
func (s *Sets) match(of *source, where *bound, r row.Row) Truth {
	e := evaluations.Get().(*evaluation)
	defer evaluations.Put(e)
	size := len(s.bound.Query.terms)
	*e = evaluation{Sets: s, steps: maxSteps, terms: slices.Grow(e.terms[:0], size)[:size]}
	copy(e.terms[of.base:], r)
	verdict := e.holds(where)
	clear(e.terms)
	e.Sets = nil
	return verdict
}

type evaluation struct {
	*Sets
	steps int
	terms row.Row // the current row of each source, side by side
}

var evaluations = sync.Pool{New: func() any { return new(evaluation) }}

// holds treats SQL's unknown as false, which negation normal form allows.
func (e *evaluation) holds(b *bound) Truth {
	switch {
	case b.op == opAnd:
		out := True
		for i := 0; i < len(b.kids) && out != False; i++ {
			out = min(out, e.holds(b.kids[i]))
		}
		return out
	case b.op == opOr:
		out := False
		for i := 0; i < len(b.kids) && out != True; i++ {
			out = max(out, e.holds(b.kids[i]))
		}
		return out
	case b.op == opExists:
		return e.exists(b, 0)
	case b.op == opNotExists:
		return True - e.exists(b, 0)
	case b.clock != nil:
		return truth(b.clock.holds(e.terms[b.col], e.now()) == True)
	case b.like != nil && b.like.byLocale:
		return b.containsInASCII(e.terms[b.col])
	case b.folding != row.FoldsNothing:
		if b.isUndecided(e.terms) {
			return Unknown
		}
	case !b.exact && b.op != opConst:
		return Unknown
	}
	return truth(b.eval(e.terms) == True)
}

// exists searches the sources of a subquery, from the i-th on, for a row that decides it.
func (e *evaluation) exists(b *bound, i int) Truth {
	sub := b.sub
	if i == len(sub.sources) {
		linked := True
		if sub.link != nil {
			linked = e.holds(sub.link)
			if b.op == opNotExists && linked == False && sub.link.eval(e.terms) == Unknown {
				linked = True // a NULL defeats NOT IN
			}
		}
		if linked == False {
			return False
		}
		return min(linked, e.holds(sub.where))
	}
	src := sub.sources[i]
	out := False
	// try reports whether the search goes on after a row.
	try := func(r row.Row) bool {
		e.steps--
		if e.steps < 0 {
			out = Unknown
			return false
		}
		copy(e.terms[src.base:], r)
		out = max(out, e.exists(b, i+1))
		return out != True
	}
	if set := e.sets[src.index]; set != nil {
		set.search(src, e.terms, try)
		return out
	}
	proof := e.Sets.Evidence
	if proof == nil || src.index >= len(proof.Sources) {
		return Unknown
	}
	if !proof.Sources[src.index].Complete {
		out = Unknown
	}
	every(proof.Sources[src.index].Rows, try)
	return out
}

// lookup says that a column of a source equals a term that has its value before the source is
// searched.
type lookup struct{ column, term int }

// planLookups finds a lookup for each source of IN or EXISTS.
func (q *Query) planLookups(n *node) {
	equalities := conjuncts(n.sub.where)
	if n.op == opExists && n.sub.link != nil {
		equalities = append(equalities, n.sub.link)
	}
	for _, f := range equalities {
		if !q.joins(f) {
			continue
		}
		first, second := min(f.col, f.col2), max(f.col, f.col2)
		if s := q.terms[second].source; slices.Contains(n.sub.sources, s) && first < s.base {
			s.lookup = &lookup{second - s.base, first}
		}
	}
}

func conjuncts(n *node) (out []*node) {
	if n.op != opAnd {
		return []*node{n}
	}
	for _, kid := range n.kids {
		out = append(out, conjuncts(kid)...)
	}
	return out
}

// maxScanned is the number of rows up to which a set has no index. Many results share the rows of
// such a set, but each would keep an index of its own.
const maxScanned = 128

// search calls try with the rows that fit the source's lookup, until it returns false.
func (s *set) search(of *source, terms row.Row, try func(row.Row) bool) {
	if of.lookup == nil {
		for _, r := range s.rows {
			if !try(r) {
				return
			}
		}
		return
	}
	column := of.lookup.column
	collation := of.table.Columns[column].Type.Collation
	v := row.Canonical(terms[of.lookup.term], collation)
	if len(s.rows) <= maxScanned {
		for _, r := range s.rows {
			if row.Canonical(r[column], collation) == v && !try(r) {
				return
			}
		}
		return
	}
	if s.index == nil {
		s.index = make(map[row.Value][]row.Row, len(s.rows))
		for _, r := range s.rows {
			key := row.Canonical(r[column], collation)
			s.index[key] = append(s.index[key], r)
		}
	}
	every(s.index[v], try)
}

// boundSubquery is a subquery with its values.
type boundSubquery struct {
	sources     []*source
	where, link *bound
}

func (in values) bindSubquery(sub *subquery) (b *boundSubquery, err error) {
	b = &boundSubquery{sources: sub.sources}
	if b.where, err = in.bind(sub.where); err == nil && sub.link != nil {
		b.link, err = in.bind(sub.link)
	}
	return b, err
}
