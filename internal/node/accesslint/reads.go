package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// read is the use of a table by a subquery.
type read struct {
	reader     string   // the declaration that has the subquery
	name       string   // of the table, without its schema
	entity     bool     // name is an entity's
	columns    []string // a superset: all names that no other table qualifies
	negated    bool     // a row denies access
	onlyDenies bool     // no row can grant access, whatever negated says
	users      []string // the columns that it compares with $actor.id
	parent     bool     // the rows are found by their id: they are resources, not grants
}

func (r read) mentions(column string) bool { return hasName(r.columns, column) }

// readsOf finds the tables of a rule's subqueries. IN VISIBLE is not among them: it reads only a
// key. A table is listed twice if its rows may both grant and deny access.
func readsOf(cfg declared.All, rule string) []read {
	f := &readFinder{cfg: cfg, followed: map[string]bool{}}
	f.rule(rule, false)
	return f.found
}

// readFinder walks a syntax tree. The argument negated of its methods means that access is denied
// if the node holds.
type readFinder struct {
	cfg      declared.All
	followed map[string]bool // the rules that it has entered, which may call each other
	found    []read
	// onTest, if not nil, gets each test, and whether the rows that it finds deny access.
	onTest func(t syntax.Test, denies bool)
}

func (f *readFinder) rule(sql string, negated bool) {
	tree, _ := syntax.ParseCondition(sql) // The compiler reports an error.
	f.condition(tree, negated)
}

func (f *readFinder) condition(e syntax.Expr, negated bool) {
	switch e := syntax.Normalize(e, false).(type) {
	case syntax.Logical:
		for _, arg := range e.Args {
			f.condition(arg, negated)
		}
	case syntax.Test:
		f.test(e, negated)
	}
}

func (f *readFinder) test(t syntax.Test, negated bool) {
	holdsWithoutRows := t.Not != (t.Op == "null")
	denies := negated != holdsWithoutRows
	if f.onTest != nil {
		f.onTest(t, denies)
	}
	if denies {
		f.followNegated(t)
	}
	syntax.Inspect(t, func(node any) bool {
		s, isSubquery := node.(*syntax.Selection)
		if isSubquery && !s.ByKey {
			f.subquery(s, t, denies)
		}
		return !isSubquery
	})
}

func (f *readFinder) subquery(s *syntax.Selection, of syntax.Test, negated bool) {
	// To be safe, a subquery also counts as what its own test makes of it, whatever encloses that.
	// The value of a scalar one can always grant access.
	byOwnTest := of.Not && slices.Contains(of.Selects, s)
	for _, item := range s.From {
		r := readOf(s, of.Op, item)
		r.entity = item.Visible
		r.onlyDenies = negated && slices.Contains(of.Selects, s)
		if isActorID(of.Left) && s.Result != nil {
			r.users = append(r.users, strings.ToLower(s.Result.Text))
		}
		for _, denies := range slices.Compact([]bool{byOwnTest, negated}) {
			r.negated = denies
			f.found = append(f.found, r)
		}
		f.condition(item.On, negated)
	}
	if s.Result != nil {
		f.test(syntax.Test{Left: *s.Result}, negated)
	}
	f.condition(s.Where, negated)
}

// readOf describes what a subquery reads of one of its tables. op is the operator of its test.
func readOf(s *syntax.Selection, op string, item syntax.FromItem) read {
	r := read{name: strings.ToLower(item.Name.Text)}
	withoutOtherTables := rewriter{replaceOperand: func(o syntax.Operand) syntax.Operand {
		if o.Table != unqualified && o.Table != r.name && o.Table != aliasOf(item) {
			return syntax.Operand{Kind: syntax.IsNull, Pos: o.Pos}
		}
		return o
	}}
	s = withoutOtherTables.selection(s, op)
	r.columns = namesIn(s)
	for _, t := range syntax.All[syntax.Test](s) {
		if t.Op != "=" || !isActorID(t.Left) && !isActorID(t.Args[0]) {
			continue
		}
		for _, column := range columnsIn(t) {
			r.users = append(r.users, column.Text)
		}
	}
	mayBeUser := besideActorID(s)
	inner := syntax.All[*syntax.Selection](s)[1:]
	r.parent = slices.ContainsFunc(columnsIn(s), func(o syntax.Operand) bool {
		has := func(inner *syntax.Selection) bool { return slices.Contains(columnsIn(inner), o) }
		isOfInnerTable := o.Table == unqualified && slices.ContainsFunc(inner, has)
		return o.Text == "id" && !mayBeUser[o.Pos] && !isOfInnerTable
	})
	return r
}

// besideActorID returns the positions of the operands that stand next to $actor.id in a subquery.
// Such an id does not excuse a write, since it may be the user's own. To be safe, that also goes
// for the nearest operand of an adjacent test, as in user_id = $actor.id AND id > 0.
func besideActorID(s *syntax.Selection) map[int]bool {
	positions := map[int]bool{}
	note := func(operands ...syntax.Operand) {
		for i := 1; i < len(operands); i++ {
			if isActorID(operands[i-1]) {
				positions[operands[i].Pos] = true
			}
			if isActorID(operands[i]) {
				positions[operands[i-1].Pos] = true
			}
		}
	}
	noteAdjacent := func(conditions ...syntax.Expr) {
		for i := 1; i < len(conditions); i++ {
			before, _ := conditions[i-1].(syntax.Test)
			after, isTest := conditions[i].(syntax.Test)
			if isTest && !after.Not && len(before.Args) == 1 {
				note(before.Args[0], after.Left)
			}
		}
	}
	syntax.Inspect(s, func(node any) bool {
		switch n := node.(type) {
		case *syntax.Selection:
			noteAdjacent(n.From[len(n.From)-1].On, n.Where)
		case syntax.Logical:
			noteAdjacent(n.Args...)
		case syntax.Test:
			note(append([]syntax.Operand{n.Left}, n.Args...)...)
		case syntax.Operand:
			if n.Call != nil {
				note(n.Call.Args...)
			}
		}
		return true
	})
	return positions
}

// followNegated adds the reads of the rule or set that a negated test uses. Other uses add nothing
// to the reads that the linter has from the declaration itself.
func (f *readFinder) followNegated(t syntax.Test) {
	for _, rule := range f.cfg.Rules {
		if t.Left.Calls(strings.ToLower(rule.Name)) && !f.followed[rule.Name] {
			f.followed[rule.Name] = true
			f.rule(rule.Where, true)
		}
	}
	for _, set := range f.cfg.Sets {
		if t.Op != "set" || !strings.EqualFold(set.Name, t.Set) {
			continue
		}
		for _, r := range statementReads(statementOf(set.SQL)) {
			r.negated = !r.negated
			r.onlyDenies = r.negated
			f.found = append(f.found, r)
		}
	}
}

// calledRule returns the index of the rule that a test calls, or -1.
func calledRule(rules []declared.Rule, t syntax.Test) int {
	return slices.IndexFunc(rules, func(r declared.Rule) bool { return t.Op == "" && t.Left.Calls(strings.ToLower(r.Name)) })
}
