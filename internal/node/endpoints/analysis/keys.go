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
}

// test says that a column has one of some values. At most one test of a key has a list.
type test struct {
	column *row.Column
	values []value
}

func (t test) isList() bool { return len(t.values) > 1 || t.values[0].isArray }

// choice is a set of keys that covers all rows of a use that can affect the result.
type choice struct {
	keys []key
	// share estimates which part of the table the keys select. It only ranks the choices.
	share float64
}

const (
	maxJoins   = 3
	maxNesting = 4 // of the ORs whose branches get their own keys

	uniqueShare = 1e-6
	listLength  = 10 // is assumed for a list, so that statements of one form get the same keys
	joinCost    = 2  // lets a key without lookups win over a similar one with them
)

// keysOf returns the keys of a use that select the fewest rows.
func (a *analyzer) keysOf(u *use) []key {
	return a.choose(u, knowledge{a: a}.with(nil, u), 0, 0).keys
}

// knowledge is a set of facts that hold together.
type knowledge struct {
	a     *analyzer
	facts []*fact
}

// with returns the knowledge with further facts and the contexts of some uses. A fact about a use
// shows that it has a row, so its context is added too. When the steps run out, facts are left out.
func (k knowledge) with(facts []*fact, uses ...*use) knowledge {
	next := knowledge{a: k.a}
	seen := map[*fact]bool{}
	add := func(facts []*fact) {
		for _, f := range facts {
			if k.a.spend(1) && !seen[f] {
				seen[f] = true
				next.facts = append(next.facts, f)
				uses = append(uses, f.column.use, f.peer.use)
			}
		}
	}
	add(k.facts)
	add(facts)
	entered := map[*context]bool{}
	for i := 0; i < len(uses); i++ {
		if uses[i] == nil {
			continue
		}
		for c := uses[i].context; c != nil && !entered[c]; c = c.outer {
			entered[c] = true
			add(c.facts)
		}
	}
	return next
}

// choose compares the best single key with the keys for the branches of each OR. It tries only the
// facts from position first on, since the order in which two ORs are opened makes no difference.
func (a *analyzer) choose(u *use, known knowledge, first, nesting int) choice {
	if slices.ContainsFunc(known.facts, func(f *fact) bool { return f.kind == impossible }) {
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
			if all.share >= best.share || !a.spend(1) {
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
	var tested []column
	values := map[column][]value{}
	for _, c := range k.columnsOf(u) {
		equals := k.equalTo(c)
		if list := k.shortestList(equals); list != nil {
			tested = append(tested, c)
			values[c] = list
			continue
		}
		for _, peer := range equals {
			if peer.use != u && peer.profile().IsSearchable && !slices.Contains(behind, peer.use) {
				edges = append(edges, edge{c, peer})
			}
		}
	}
	best := ownKey(u, tested, values)
	if len(behind) == maxJoins || best.share <= uniqueShare*listLength {
		return best
	}
	for _, e := range edges {
		further := k.bestKey(e.to.use, append(slices.Clip(behind), u))
		share := further.share * rowsPerValue(e.to) * joinCost
		if share >= best.share {
			continue
		}
		joined := further.keys[0]
		step := Step{Table: u.table.Name, Out: []string{e.from.described().Name}}
		joined.path = append(Path{step}, joined.path...)
		joined.path[1].In = e.to.described().Name
		best = choice{keys: []key{joined}, share: share}
	}
	return best
}

// columnsOf returns the columns of a use that the facts mention and that a key can test.
func (k knowledge) columnsOf(u *use) (columns []column) {
	if !k.a.spend(len(k.facts)) {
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
	for i := 0; i < len(equals) && k.a.spend(len(k.facts)); i++ {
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

// ownKey returns the key without joins. It tests all columns that have one value, and the most
// selective one with a list. A whole primary key needs no other test, and so no old rows.
func ownKey(u *use, tested []column, values map[column][]value) choice {
	var singles, lists []column
	for _, c := range tested {
		if (test{values: values[c]}).isList() {
			lists = append(lists, c)
		} else {
			singles = append(singles, c)
		}
	}
	chosen, share := singles, 1.0
	primary := slices.DeleteFunc(slices.Clone(singles), func(c column) bool {
		return !slices.Contains(u.table.Key, c.index)
	})
	switch {
	case tested == nil:
		share = math.Inf(1)
	case len(primary) == len(u.table.Key):
		chosen, share = primary, uniqueShare
	case lists != nil:
		best := slices.MinFunc(lists, func(x, y column) int {
			return cmp.Compare(shareOf(x), shareOf(y))
		})
		chosen, share = append(chosen, best), min(listLength, 1/shareOf(best))
	}
	own := key{path: Path{{Table: u.table.Name}}}
	for _, c := range chosen {
		own.tests = append(own.tests, test{c.described(), values[c]})
		share *= shareOf(c)
	}
	return choice{keys: []key{own}, share: max(share, uniqueShare)}
}

// shareOf estimates which part of a table has one value in a column.
func shareOf(c column) float64 {
	if c.profile().IsUnique {
		return uniqueShare
	}
	return 1 / float64(max(1, c.profile().Distinct))
}

func rowsPerValue(c column) float64 { return max(1, float64(c.use.table.Sampled)*shareOf(c)) }
