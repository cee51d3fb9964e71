package analysis

import (
	"cmp"
	"math"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// key selects the rows of a table from which a path leads to a row that passes some tests. The last
// step of the path has no columns yet. Without tests, the key selects the whole table.
type key struct {
	path  Path
	tests []test
	// unindexed is a column whose index would give tests to a key without any. It may be zero.
	unindexed column
	// These are as in [Watch].
	isTooFar, skipsInserts bool
}

// test says that a column has one of some values.
type test struct {
	column
	values []value
}

func (t test) isList() bool { return len(t.values) > 1 || t.values[0].isArray }

func (t test) isBoolean() bool { return familyOf(t.described().Type) == booleans }

// isSelective reports whether the test alone is likely to tell tenants apart.
func (t test) isSelective() bool { return shareOf(t.column) <= selectiveShare }

// share estimates which part of its table passes the test.
func (t test) share() float64 {
	if t.isList() {
		return min(1, listLength*shareOf(t.column))
	}
	return shareOf(t.column)
}

// choice is a set of keys that covers all rows of a use that can affect the result.
type choice struct {
	keys []key
	// share estimates which part of the table the keys select. It only ranks the choices.
	share float64
}

// MaxJoins bounds the joins of a path.
const MaxJoins = 6

const (
	maxNesting = 4 // of the ORs whose branches get their own keys

	uniqueShare    = 1e-6
	selectiveShare = 0.05
	// flagShare is the least for a key of only booleans. It cannot tell tenants apart, so all
	// others win.
	flagShare  = 1e30
	listLength = 10 // is assumed for a list, so that statements of one form get the same keys
	joinCost   = 2  // lets a key without lookups win over a similar one with them
)

// keysOf returns the keys of a use that select the fewest rows.
func (a *analyzer) keysOf(u *use) []key {
	if a.isSpent() {
		return ownKey(u, nil).keys
	}
	known := knowledge{a: a}.with(u.context.all())
	best := a.choose(u, known, 0, 0)
	if len(best.keys) != 1 || best.share < flagShare {
		return best.keys
	}
	whole := best.keys[0]
	whole.path, whole.tests = WholeTable(u.table.Name), nil
	whole.skipsInserts = known.isParent(u)
	// A key of only booleans would signal inserts, and hide the advice that gives a better one.
	if whole.skipsInserts || whole.isTooFar || whole.unindexed.use != nil {
		return []key{whole}
	}
	return best.keys
}

// knowledge is a set of facts that hold together.
type knowledge struct {
	a     *analyzer
	facts []*fact
}

// with returns the knowledge with further facts. A fact about a use shows that the use has a row,
// so the facts of its context hold too. When the steps run out, facts are left out.
func (k knowledge) with(facts []*fact) knowledge {
	next := knowledge{a: k.a}
	seen, entered := map[*fact]bool{}, map[*use]bool{nil: true}
	pending := slices.Concat(k.facts, facts)
	k.a.spend(len(pending))
	for len(pending) > 0 && !k.a.isSpent() {
		f := pending[0]
		pending = pending[1:]
		if seen[f] {
			continue
		}
		seen[f] = true
		next.facts = append(next.facts, f)
		for _, u := range []*use{f.column.use, f.peer.use} {
			if !entered[u] {
				entered[u] = true
				implied := u.context.all()
				k.a.spend(len(implied))
				pending = append(pending, implied...)
			}
		}
	}
	return next
}

// choose compares the best single key with the keys for the branches of each OR. It tries only the
// facts from position first on, since the order in which two ORs are opened makes no difference.
func (a *analyzer) choose(u *use, known knowledge, first, nesting int) choice {
	if isImpossible(known.facts) {
		return choice{}
	}
	best := known.bestKey(u, nil)
	for i := first; i < len(known.facts) && nesting < maxNesting; i++ {
		or := known.facts[i]
		if or.kind != either || best.share <= uniqueShare*listLength {
			continue
		}
		var all choice
		for _, branch := range or.branches {
			if all.share >= best.share || a.isSpent() {
				all.share = math.Inf(1)
				break
			}
			one := a.choose(u, known.with(branch), i+1, nesting+1)
			all.keys = append(all.keys, one.keys...)
			all.share += one.share
		}
		if all.share < best.share {
			best = all
		}
	}
	return best
}

// bestKey returns the best key of a use: tests of its own columns, or a join to a use with a key.
// behind has the uses that the path has passed.
func (k knowledge) bestKey(u *use, behind []*use) choice {
	type edge struct{ from, to column }
	var edges []edge
	var tests []test
	for _, c := range k.columnsOf(u) {
		equals := k.equalTo(c)
		if list := k.shortestList(equals); list != nil {
			tests = append(tests, test{c, list})
			continue
		}
		// A use that the path has passed reaches these columns with fewer joins.
		if slices.ContainsFunc(equals, func(peer column) bool { return slices.Contains(behind, peer.use) }) {
			continue
		}
		for _, peer := range equals {
			if peer.use != u {
				edges = append(edges, edge{c, peer})
			}
		}
	}
	best := ownKey(u, tests)
	isAtEnd := len(behind) >= MaxJoins // Further joins only show that a key is too far.
	if isAtEnd && best.share < flagShare || best.share <= uniqueShare*listLength {
		return best
	}
	for _, e := range edges {
		further := k.bestKey(e.to.use, append(slices.Clip(behind), u))
		share := further.share * rowsPerValue(e.to) * joinCost
		joined := further.keys[0]
		switch isUseful := further.share < flagShare; {
		case isAtEnd:
			joined.isTooFar = joined.isTooFar || isUseful
			joined.unindexed = column{}
			share = math.Inf(1)
		case !e.to.profile().IsSearchable:
			if isUseful {
				joined.unindexed = e.to
			}
			share = math.Inf(1)
		}
		own := &best.keys[0]
		own.unindexed = cmp.Or(own.unindexed, joined.unindexed)
		own.isTooFar = own.isTooFar || joined.isTooFar
		if share >= best.share {
			continue
		}
		joined.unindexed, joined.isTooFar = own.unindexed, own.isTooFar
		step := Step{Table: u.table.Name, Out: []string{e.from.described().Name}}
		joined.path = append(Path{step}, joined.path...)
		joined.path[1].In = e.to.described().Name
		best = choice{keys: []key{joined}, share: share}
	}
	return best
}

// columnsOf returns the columns of a use that the facts mention and that a key can test.
func (k knowledge) columnsOf(u *use) (columns []column) {
	k.a.spend(len(k.facts))
	if k.a.isSpent() {
		return nil
	}
	for _, f := range k.facts {
		for _, c := range []column{f.column, f.peer} {
			if c.use == u && CanTest(u.table.Table, c.index) && !slices.Contains(columns, c) {
				columns = append(columns, c)
			}
		}
	}
	slices.SortFunc(columns, func(x, y column) int { return x.index - y.index })
	return columns
}

// equalTo returns a column with all columns that have its value.
func (k knowledge) equalTo(c column) []column {
	equals := []column{c}
	for i := 0; i < len(equals) && !k.a.isSpent(); i++ {
		k.a.spend(len(k.facts))
		for _, f := range k.facts {
			if f.kind != joined || f.column != equals[i] && f.peer != equals[i] {
				continue
			}
			for _, other := range []column{f.column, f.peer} {
				if !slices.Contains(equals, other) && canJoin(c, other) {
					equals = append(equals, other)
				}
			}
		}
	}
	return equals
}

// shortestList returns the fewest values among which those of some equal columns must be, or nil.
func (k knowledge) shortestList(equals []column) (shortest []value) {
	for _, f := range k.facts {
		isShorter := shortest == nil || len(f.values) < len(shortest)
		if f.kind == listed && isShorter && slices.Contains(equals, f.column) {
			shortest = f.values
		}
	}
	return shortest
}

// ownKey returns the key without joins, from the possible tests of a use's own columns.
func ownKey(u *use, possible []test) choice {
	own := key{path: Path{{Table: u.table.Name}}}
	if possible == nil {
		return choice{keys: []key{own}, share: math.Inf(1)}
	}
	// The whole primary key needs no other test, and so no old rows.
	own.tests = filter(possible, func(t test) bool {
		return !t.isList() && slices.Contains(u.table.Key, t.index)
	})
	if len(own.tests) == len(u.table.Key) {
		return choice{keys: []key{own}, share: uniqueShare}
	}
	// Neither does a part of it, or a list of keys, so a boolean is not worth the old rows.
	values := filter(possible, func(t test) bool { return !t.isBoolean() })
	needsOldRows := func(t test) bool { return !slices.Contains(u.table.Key, t.index) }
	if values != nil && !slices.ContainsFunc(values, needsOldRows) {
		possible = values
	}
	// A row with an accent in such a text would match every key, whatever its other columns.
	mayMatchAll := func(t test) bool {
		return t.isSelective() && t.described().Type.Folding == row.FoldsCase
	}
	others := filter(possible, func(t test) bool { return !mayMatchAll(t) })
	if slices.ContainsFunc(others, test.isSelective) {
		possible = others
	}
	// Lists would multiply, so only the best is kept, as the last test.
	own.tests = filter(possible, func(t test) bool { return !t.isList() })
	if lists := filter(possible, test.isList); lists != nil {
		best := slices.MinFunc(lists, func(x, y test) int { return cmp.Compare(x.share(), y.share()) })
		own.tests = append(own.tests, best)
	}
	share := 1.0
	for _, t := range own.tests {
		share *= t.share()
	}
	if values == nil {
		share = flagShare * (1 + share)
	}
	return choice{keys: []key{own}, share: max(share, uniqueShare)}
}

func filter(tests []test, keep func(test) bool) (kept []test) {
	for _, t := range tests {
		if keep(t) {
			kept = append(kept, t)
		}
	}
	return kept
}

// shareOf estimates which part of a table has one value in a column.
func shareOf(c column) float64 {
	if c.profile().IsUnique {
		return uniqueShare
	}
	return 1 / float64(max(1, c.profile().Distinct))
}

func rowsPerValue(c column) float64 { return max(1, float64(c.use.table.Sampled)*shareOf(c)) }
