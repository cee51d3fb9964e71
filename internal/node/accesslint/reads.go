package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// read is the use of a table by a subquery.
type read struct {
	reader     string    // the declaration that has the subquery
	name       string    // of the table, without its schema
	entity     bool      // name is an entity's
	columns    condition // a superset: all tokens that no other table qualifies
	negated    bool      // a row denies access
	onlyDenies bool      // no row can grant access, whatever negated says
	users      []string  // the columns that it compares with $actor.id
	parent     bool      // the rows are found by their id: they are resources, not grants
}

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
	tokens := spellSelection(s, of.Op)
	for _, item := range s.From {
		r := tokens.readOf(strings.ToLower(item.Name.Text), spellName(item.Alias.Text))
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
		for _, r := range statementOf(set.SQL).reads() {
			r.negated = !r.negated
			r.onlyDenies = r.negated
			f.found = append(f.found, r)
		}
	}
}

// reads finds the tables of a set's statement. That is SQL which only the database parses, so it
// has no syntax tree.
func (c condition) reads() (found []read) {
	for start, t := range c {
		if t != "select" {
			continue
		}
		sub, inFrom := c[start:c.end(start)], false
		for i := 0; i < len(sub); i++ {
			switch t := sub[i]; {
			case t == "(":
				i = sub.end(i + 1)
			case t == "where":
				inFrom = false
			case t == "from" && sub.at(i-1) != "distinct", t == "join", t == "," && inFrom:
				r := sub.readAt(i + 1)
				r.negated = c.negates(start)
				r.onlyDenies = r.negated
				found, inFrom = append(found, r), true
			}
		}
	}
	return found
}

// negates reports whether the subquery whose SELECT is at i follows NOT IN, NOT EXISTS or <> ALL,
// with any parentheses between them.
func (c condition) negates(i int) bool {
	before := slices.DeleteFunc(slices.Clone(c[:i]), func(t string) bool { return t == "(" })
	operator, keyword := before.at(len(before)-2), before.at(len(before)-1)
	return operator == "not" || keyword == "all" && (operator == "<>" || operator == "!=")
}

// readAt describes the item of a statement's FROM that begins at i.
func (c condition) readAt(i int) read {
	if c.at(i+1) == "." {
		i += 2
	}
	alias := c.at(i + 1)
	if alias == "as" {
		alias = c.at(i + 2)
	}
	return c.readOf(unquote(c.at(i)), alias)
}

// readOf describes what a subquery reads of one of its tables.
func (c condition) readOf(name, alias string) read {
	r := read{name: name}
	for j, t := range c {
		first := j
		if c.at(j-1) == "." {
			first -= 2
			if unquote(c.at(first)) != name && c.at(first) != alias {
				continue
			}
		}
		r.columns = append(r.columns, t)
		if c.at(j+1) == "=" && c.at(j+2) == actorID || c.at(first-1) == "=" && c.at(first-2) == actorID {
			r.users = append(r.users, unquote(t))
		}
		r.parent = r.parent || unquote(t) == "id" && c.at(j+2) != actorID && c.at(first-2) != actorID
	}
	return r
}

// calledRule returns the index of the rule that a test calls, or -1.
func calledRule(rules []declared.Rule, t syntax.Test) int {
	return slices.IndexFunc(rules, func(r declared.Rule) bool { return t.Op == "" && t.Left.Calls(strings.ToLower(r.Name)) })
}
