package query

import (
	"slices"
	"sync"
)

// A filter or a sort changes no include. So the forms of a declared query take its compiled
// includes and compile none. That is most of the work, and the engine keeps related rows once for
// each compiled include: a new form then finds them in memory, and a change is applied to them
// once.

// includeLender has the includes of a declared query for its forms. It may be used concurrently.
type includeLender struct {
	whole *Query
	// checks and privateChecks are the two sets of rules that a [splitter] lifts out of includes.
	checks, privateChecks func() []*Query
	// lifted has the includes without those rules, in the same order.
	lifted [2]func() *liftedIncludes
}

// liftedIncludes are includes that leave some rules to checks, together with the proofs of these.
type liftedIncludes struct {
	of        *Query
	ownChecks []*Query // see [splitter.proveChecks]
}

// newIncludeLender returns nil unless the splitter is that of a declared query with forms and
// includes. Includes that read the clock or a withheld table also change their query, and so stay
// with it.
func newIncludeLender(s splitter) *includeLender {
	def, whole := &s.def, s.whole
	isDeclared := def.window == Window{} && def.excerpt == nil
	if !isDeclared || len(def.Filter)+len(def.Sort) == 0 || len(def.Include) == 0 {
		return nil
	}
	if whole.Clock != nil && whole.Clock.InIncludes || whole.ClockLiteral != "" || len(whole.Missed) > 0 {
		return nil
	}
	l := &includeLender{whole: s.whole, checks: sync.OnceValue(s.checks), privateChecks: sync.OnceValue(s.privateChecks)}
	for i, checks := range [...]func() []*Query{l.checks, l.privateChecks} {
		l.lifted[i] = sync.OnceValue(func() *liftedIncludes { return s.lift(checks()) })
	}
	return l
}

// lift returns nil if the query does not compile with the checks.
func (s splitter) lift(checks []*Query) *liftedIncludes {
	s.lifted = checks
	q := s.compile(s.def, s.table, s.clauses(), nil)
	if q == nil {
		return nil
	}
	own, err := s.proveChecks(q)
	if err != nil {
		return nil
	}
	return &liftedIncludes{q, own}
}

// lenderOf returns nil unless a catalog is that of a form which can take its includes.
func lenderOf(catalog *Catalog) *includeLender {
	if catalog.Declared != nil {
		return catalog.Declared.lender
	}
	return nil
}

// without returns the includes that leave their rules to some checks of the lender, or nil.
func (l *includeLender) without(checks []*Query) *liftedIncludes {
	switch {
	case checks == nil:
		return &liftedIncludes{of: l.whole}
	case slices.Equal(checks, l.checks()):
		return l.lifted[0]()
	}
	return l.lifted[1]()
}

// borrowIncludes gives a form the includes of its declared query, and reports whether it could.
// Their proofs follow in [splitter.proveChecks].
func (c *compiler) borrowIncludes() bool {
	l, q := lenderOf(&c.catalog), c.q
	if l == nil || c.nested != nil || len(q.Definition.Include) == 0 {
		return false
	}
	var checks []*Query
	if x := c.excerpt(); x != nil {
		checks = x.checks
	}
	lent := l.without(checks)
	if lent == nil {
		return false
	}
	q.Nested = slices.Clone(lent.of.Nested[:len(l.whole.Nested)])
	q.allNested = slices.Clone(lent.of.allNested[:len(l.whole.allNested)])
	for _, n := range q.Nested {
		for _, column := range n.Parent {
			q.Reads = q.Reads.With(column)
		}
		for _, name := range n.Params {
			c.noteRead(name)
		}
	}
	return true
}

// borrowProofs is [splitter.proveChecks] for a query that has borrowed its includes.
func (lent *liftedIncludes) borrowProofs(q *Query) (ownChecks []*Query) {
	q.Nested = slices.Clone(lent.of.Nested)
	q.allNested = slices.Clone(lent.of.allNested)
	q.HasProofs = lent.of.HasProofs
	return lent.ownChecks
}
