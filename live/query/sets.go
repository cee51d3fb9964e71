package query

import (
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/row"
)

// Sets holds the rows of the watches of one [Bound], and evaluates its subqueries over them. It is
// not safe for concurrent use.
type Sets struct {
	bound *Bound
	sets  []*set  // by source; nil where the rows are unknown
	terms row.Row // the current row of each source, side by side

	filter  *sourceFilter // of an aggregation, made on first use
	updates []update      // of rows that sets lacks
	at      time.Time     // the value of the clock; zero means the present time

	//lint:ignore U1000 plans.Of reaches it through a promoted method.
	setsPlan
}

type setsPlan = plans.Attachment[plans.Sets]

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

// Bind binds the query of a watch. Earlier watches that are not loaded do not narrow it.
func (s *Sets) Bind(w *Watch) (*Bound, error) {
	if len(w.sets) == 0 {
		return s.bindLike(w, s.bound.Input)
	}
	in, err := s.bound.Input.values()
	if err != nil {
		return nil, err
	}
	for _, p := range w.sets {
		in[p.name] = s.list(s.bound.Query.watches[p.watch].source, p.column)
	}
	text, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	return s.bindLike(w, Input{Text: string(text)})
}

// bindLike binds a watch, guarded if the result is.
func (s *Sets) bindLike(w *Watch, in Input) (*Bound, error) {
	b, err := w.Query.Bind(in)
	return b.guardedIf(s.bound.guarded), err
}

// list returns the values of a column as JSON. It is nil if they are unknown, or if JSON cannot
// carry one of them exactly.
func (s *Sets) list(of *source, column int) json.RawMessage {
	if s.sets[of.index] == nil {
		return nil
	}
	typ := wide(of.table.Columns[column].Type)
	distinct := map[string]bool{}
	for _, r := range s.sets[of.index].rows {
		raw := row.AppendJSON(nil, typ, r[column])
		if v, err := values(nil).value(arg{typ: typ}, raw); err != nil || v != r[column] {
			return nil
		}
		distinct[string(raw)] = true
	}
	out := []byte{'['}
	for i, text := range slices.Sorted(maps.Keys(distinct)) {
		out = append(append(out, ","[:min(i, 1)]...), text...)
	}
	return append(out, ']')
}

// maxSteps bounds the rows that one call of [Sets.Match] visits.
const maxSteps = 20_000

// Match says whether a row of the query's table matches. Unlike in SQL, Unknown means that only
// the database can tell. All columns in [Query.Filter] must be known.
func (s *Sets) Match(r row.Row) Truth { return s.match(s.bound.Query.sources[0], s.bound.where, r) }

// match evaluates a condition for a row of a source.
func (s *Sets) match(of *source, where *bound, r row.Row) Truth {
	if s.terms == nil {
		s.terms = make(row.Row, len(s.bound.Query.terms))
	}
	copy(s.terms[of.base:], r)
	return (&evaluation{s, maxSteps}).holds(where)
}

type evaluation struct {
	*Sets
	steps int
}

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
	set := e.sets[src.index]
	if set == nil {
		return Unknown
	}
	rows := maps.Values(set.rows)
	if src.lookup != nil {
		rows = set.find(src, e.terms[src.lookup.term])
	}
	out := False
	for r := range rows {
		if e.steps--; e.steps < 0 {
			return Unknown
		}
		copy(e.terms[src.base:], r)
		if out = max(out, e.exists(b, i+1)); out == True {
			break
		}
	}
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

// find returns the rows that have a value in the column of the source's lookup.
func (s *set) find(of *source, v row.Value) iter.Seq[row.Row] {
	column := of.lookup.column
	collation := of.table.Columns[column].Type.Collation
	v = row.Canonical(v, collation)
	if len(s.rows) <= maxScanned {
		return func(yield func(row.Row) bool) {
			for _, r := range s.rows {
				if row.Canonical(r[column], collation) == v && !yield(r) {
					return
				}
			}
		}
	}
	if s.index == nil {
		s.index = make(map[row.Value][]row.Row, len(s.rows))
		for _, r := range s.rows {
			key := row.Canonical(r[column], collation)
			s.index[key] = append(s.index[key], r)
		}
	}
	return slices.Values(s.index[v])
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
