package query

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// An admission asks whether a declared query shows a record to an actor, with any input. An input
// that equals one shown column is pinned: that column stands for it everywhere. So
//
//	org = $org AND hasRole($org, 'hr') AND hired > $since
//
// becomes hasRole(org, 'hr'). For the other inputs, see [compiler.relax].

// admission is the state of the compiler for a [AdmissionRequest].
type admission struct {
	*AdmissionRequest
	Admission
	pins  map[string]int // the column of each pinned input
	lists map[string]int // the column that is looked up in each list
	// alternatives are the inputs within an OR, for which other values than the row's may select
	// it.
	alternatives []string
	declared     []param                   // see [compiler.inputsWithIncludes]
	constrained  []string                  // see [compiler.constrainedInputs]
	known        map[int]*node             // see [compiler.whereKnown]
	affixes      map[string][]string       // the literals that || joins to each input
	extractors   map[string]*regexp.Regexp // see [candidates.Input]
	rules        *node                     // the access rules of the query and its entity
	joins        [][2]int                  // see [Query.joinedTerms]
}

// junctionParent qualifies a column of the parent within the subquery of a junction.
const junctionParent = "_junction_parent"

// beginAdmission rewrites the definition, if the catalog asks for an admission.
func (c *compiler) beginAdmission() (err error) {
	request := c.catalog.Admission
	if request == nil {
		return nil
	}
	defer catch(&err)
	c.admission = &admission{
		AdmissionRequest: request, pins: map[string]int{}, lists: map[string]int{},
		known: map[int]*node{}, affixes: map[string][]string{}, extractors: map[string]*regexp.Regexp{},
	}
	def := &c.q.Definition
	c.admission.declared = c.inputsWithIncludes()
	where, _ := parseWhere("where", def.Where) // Compiling it reports the error.
	c.findPins(where, true)
	c.unpinPatterns(where)
	if request.Searches {
		maps.DeleteFunc(c.admission.pins, func(name string, _ int) bool { return request.GuardReads(name) })
	}
	c.admission.TakesKeys = request.ForList && !request.Searches && len(request.Path) == 0 && hasPlainKey(c.q.Table)
	record, err := c.pathCondition(c.q.Table, def.Include, request.Path)
	def.Where = Both(def.Where+"\n", record) // It may end in a comment.
	def.Include = nil
	return err
}

func hasPlainKey(t *row.Table) bool {
	return len(t.Key) > 0 && !slices.ContainsFunc(t.Key, func(column int) bool {
		return !slices.Contains([]row.Kind{row.Int, row.Text, row.UUID}, t.Columns[column].Type.Kind)
	})
}

// findPins notes the inputs that equal a column. Those that equal several get -1. Within an
// OR, where the equality is not necessary, it pins only the guard's inputs, to spare them a search.
func (c *compiler) findPins(e syntax.Expr, necessary bool) {
	if l, ok := e.(syntax.Logical); ok && l.Op != "not" {
		for _, operand := range l.Args {
			c.findPins(operand, necessary && l.Op == "and")
		}
		c.noteAlternatives(l)
	}
	t, _ := e.(syntax.Test)
	c.noteList(t)
	if t.Op != "=" || t.Not || t.List || len(t.Args) != 1 {
		return
	}
	column, input := t.Left, t.Args[0]
	if column.Kind == syntax.IsParam {
		column, input = input, column
	}
	if !isPlainColumn(column) || input.Kind != syntax.IsParam || !isClientInput(input.Text) || input.IsNow() {
		return
	}
	if !necessary && !c.admission.GuardReads(input.Text) {
		return
	}
	i := findColumn(c.q.Table, column)
	if earlier, pinned := c.admission.pins[input.Text]; i < 0 || pinned && earlier != i || !c.canStandFor(i, input.Text) {
		i = -1
	}
	c.admission.pins[input.Text] = i
}

// canStandFor reports whether a client can send each value of a column as an input.
func (c *compiler) canStandFor(column int, input string) bool {
	return !c.isHidden(column) && c.takesEveryValue(input, c.typ(column))
}

func (c *compiler) noteAlternatives(l syntax.Logical) {
	for _, o := range syntax.All[syntax.Operand](l) {
		if l.Op == "or" && o.Kind == syntax.IsParam {
			c.admission.alternatives = append(c.admission.alternatives, o.Text)
		}
	}
}

// unpinPatterns keeps the inputs that are also patterns, for which no column can stand.
func (c *compiler) unpinPatterns(where syntax.Expr) {
	for _, t := range syntax.All[syntax.Test](where) {
		if t.Op != "like" && t.Op != "ilike" && !t.Left.Function().TakesPattern {
			continue
		}
		for _, o := range syntax.All[syntax.Operand](t) {
			if o.Kind == syntax.IsParam {
				delete(c.admission.pins, o.Text)
			}
		}
	}
}

func isClientInput(name string) bool {
	return !strings.HasPrefix(name, actorPrefix) && !strings.HasPrefix(name, KeyParam)
}

// pathCondition returns the condition that a row of a table is the record, or includes it.
func (c *compiler) pathCondition(t *row.Table, includes map[string]Include, path []string) (string, error) {
	name := func(of *row.Table, column int) string { return sqltext.Quote(of.Columns[column].Name) }
	var parts []string
	if len(path) == 0 && c.admission.TakesKeys {
		for i, column := range t.Key {
			parts = append(parts, fmt.Sprintf("%s IN $%s%d", name(t, column), KeysParam, i))
		}
		return strings.Join(parts, " AND "), nil
	}
	if len(path) == 0 {
		for i, column := range t.Key {
			parts = append(parts, fmt.Sprintf("%s = $%s%d", name(t, column), KeyParam, i))
		}
		return strings.Join(parts, " AND "), nil
	}
	inc := includes[path[0]]
	n := &Nested{Through: inc.Through != "", parent: &Query{Table: t}}
	n.Kind, n.Entity, _ = inc.Target()
	child := c.table(c.catalog.Entities[n.Entity].From, false, 0)
	if err := c.relate(n, inc, child); err != nil {
		return "", err
	}
	for _, l := range n.Links {
		parts = append(parts, c.equalJoin(tableColumn{child, l.Child}, tableColumn{t, l.Parent}, name(child, l.Child), "outer."+name(t, l.Parent)))
	}
	if m := throughSyntax.FindStringSubmatch(inc.Through); m != nil {
		l := n.junctionLink
		toParent := c.equalJoin(n.junctionParent, tableColumn{t, l.Parent}, "j."+m[2], junctionParent+"."+name(t, l.Parent))
		toRelated := c.equalJoin(n.junctionRelated, tableColumn{child, l.Child}, "j."+m[3], "outer."+name(child, l.Child))
		parts = append(parts, fmt.Sprintf("EXISTS (SELECT 1 FROM %s j WHERE %s AND %s)", m[1], toParent, toRelated))
	}
	rest, err := c.pathCondition(child, inc.Include, path[1:])
	where := Both(inc.Where+"\n", strings.Join(append(parts, rest), " AND "))
	return fmt.Sprintf("EXISTS (SELECT 1 FROM VISIBLE %s %s WHERE %s)", sqltext.Quote(n.Entity), sqltext.Quote(child.Identity().Table), where), err
}

// admitted resolves the operands that have another meaning in an admission, and leaves the others.
func (c *compiler) admitted(o syntax.Operand) syntax.Operand {
	if c.admission == nil || o.Resolved || c.scope.args != nil {
		return o
	}
	c.noteAffixes(o)
	switch column, pinned := c.admission.pins[o.Text]; {
	case o.Kind == syntax.IsParam && pinned && column >= 0:
		return syntax.Operand{Kind: syntax.IsColumn, Text: o.Text, Pos: o.Pos, Resolved: true, Term: column}
	case o.Table == "parent" && len(c.admission.Path) > 0:
		o.Table = "outer"
	case o.Table == junctionParent:
		c.scope.sources[0].onPath = true
		parent := c.scope.outer.outer.sources[0]
		o.Term = parent.base + findColumn(parent.table, o)
		o.Resolved = true
	}
	return o
}

// finishAdmission takes the inputs out of the compiled conditions, of which where is the first.
func (c *compiler) finishAdmission(parts []*node) (err error) {
	a, q := c.admission, c.q
	if a == nil {
		return nil
	}
	defer catch(&err)
	c.addInputsOfIncludes()
	own := 1 + bit(strings.TrimSpace(q.Definition.Visible) != "")
	c.dropFixedFilters(parts[0], conjunction(parts[own:]))
	a.rules = conjunction(parts[1:])
	a.joins = q.joinedTerms(parts[0])
	a.constrained = c.constrainedInputs(parts[0], c.hasOutcome)
	if a.Searches {
		a.Search = c.planSearch(parts[0])
	} else {
		c.planGuardInput(parts)
	}
	c.directSubqueries(parts[0])
	c.relax(parts[0])
	for i := range q.params {
		p := &q.params[i]
		p.used = true
		p.spec.Optional = true
		p.stored = p.stored || strings.HasPrefix(p.name, KeyParam)
	}
	c.describeAdmission(conjunction(parts[:own]))
	a.Lookups = c.lookupsFromRecord(parts[0])
	q.sparse = !c.catalog.WholeRows
	q.Admission = &a.Admission
	return nil
}

// describeAdmission notes what the query's own conditions tell without a statement.
func (c *compiler) describeAdmission(own *node) {
	a, q := c.admission, c.q
	a.HoldsGiven = func(hasValue func(column string) bool) bool {
		return holdsIf(own, func(test *node) bool {
			return test.op == opNotNull && !q.hasExpression(test) && q.isFilled(test.col, hasValue) || q.holdsIfAbsent(test)
		})
	}
	a.Always = a.HoldsGiven(func(string) bool { return false })
	a.Never = !mayHold(own)
	a.OnlyInputs = func() bool {
		return holdsIf(own, func(test *node) bool {
			if test.ofInput || c.isOnlyLimited(test, own) {
				return true
			}
			isLeftToGuard := a.GuardLacksInput && q.operandsOf(test).inputs != nil && c.readsOnlyShownColumns(test)
			return a.Always || isLeftToGuard
		})
	}
	hasSubquery := !own.everyLeaf(func(n *node) bool { return n.sub == nil })
	a.Personal = a.Personal || hasSubquery || q.operandsOf(own).actor || c.isNarrowedByAbsence(own)
}

// isFilled reports whether a term over the query's own row is certain not to be NULL.
func (q *Query) isFilled(term int, hasValue func(column string) bool) bool {
	t := q.terms[term]
	if t.source == nil && (t.Name == "lower()" || t.Name == "upper()") {
		operand, isTerm := t.sql[len(t.sql)-2].(int) // The last part closes the call.
		return isTerm && q.isFilled(operand, hasValue)
	}
	return t.NotNull || slices.Contains(q.Table.Key, term) || hasValue(t.Name)
}

// planGuardInput notes which of the inputs that the guard reads are given by the row.
func (c *compiler) planGuardInput(parts []*node) {
	a := c.admission
	a.GuardInput = map[string]int{}
	for name, column := range a.pins {
		if column >= 0 && a.GuardReads(name) {
			a.GuardInput[name] = column
		}
	}
	a.NeedsSearch = a.constrained != nil || slices.ContainsFunc(a.alternatives, func(name string) bool {
		_, isPinned := a.GuardInput[name]
		return isPinned
	})
	for _, p := range c.q.params {
		if _, isPinned := a.GuardInput[p.name]; isPinned || !isClientInput(p.name) || !a.GuardReads(p.name) {
			continue
		}
		isRequired := !p.spec.Optional && p.spec.Default == nil
		isGiven := isRequired && c.giveList(p.name, parts)
		a.GuardLacksInput = a.GuardLacksInput || isRequired && !isGiven
		a.NeedsSearch = a.NeedsSearch || !isGiven || slices.Contains(a.alternatives, p.name)
	}
}

func mayHold(n *node) bool {
	return holdsIf(n, func(test *node) bool { return test.op != opExists || mayHold(test.sub.where) })
}

// holdsIf reports whether a condition holds for any key, provided that some of its tests do.
func holdsIf(n *node, isGiven func(test *node) bool) bool {
	switch n.op {
	case opAnd:
		return !slices.ContainsFunc(n.kids, func(kid *node) bool { return !holdsIf(kid, isGiven) })
	case opOr:
		return slices.ContainsFunc(n.kids, func(kid *node) bool { return holdsIf(kid, isGiven) })
	case opConst:
		return n.arg.value == row.BoolValue(true)
	}
	return testsKey(n) || isGiven(n)
}
