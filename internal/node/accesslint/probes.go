package accesslint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// maxInlinedOperands bounds the inlining of rules, which may call each other in a cycle.
const maxInlinedOperands = 20_000

// source is a table that a condition can name.
type source struct {
	table, alias string
	entities     []declared.Entity // what any of them shows is not hidden
	unfiltered   bool              // a subquery reads the rows that the entities hide too
}

// secrecy says how sure the configuration is that clients cannot read a column.
type secrecy int

const (
	shown    secrecy = iota
	unlisted         // missing from columns; it is shown all the same if it is part of the key
	hidden           // in hide
)

func (s source) secrecyOf(column string) secrecy {
	if len(s.entities) == 0 {
		return shown
	}
	level := hidden
	for _, e := range s.entities {
		switch {
		case hasName(e.Hide, column):
		case len(e.Columns) > 0 && !hasName(e.Columns, column) && column != "id":
			level = unlisted
		default:
			return shown
		}
	}
	return level
}

func (s source) hidesRows() bool {
	return s.unfiltered && len(s.entities) > 0 && !slices.ContainsFunc(s.entities, func(e declared.Entity) bool {
		return e.Policy == "" && !restricts(e.Visible)
	})
}

func sourceOf(e declared.Entity) source {
	return source{table: tableOf(e), alias: tableOf(e), entities: []declared.Entity{e}}
}

func isInput(t string) bool { return clientInput.MatchString(t) && t != "$now" }

// comparison is what a test has outside its subqueries.
type comparison struct {
	columns    []syntax.Operand
	subqueries []*syntax.Selection
	input      string // the first one, with its $; empty if there is none
	searches   bool   // a client can find a value in few steps, without guessing it
	isExists   bool
}

// comparisonOf describes a test or an operand.
func comparisonOf(root any) (c comparison) {
	syntax.Inspect(root, func(node any) bool {
		switch n := node.(type) {
		case *syntax.Selection:
			c.subqueries = append(c.subqueries, n)
			return false
		case syntax.Test:
			c.searches = slices.Contains([]string{"<", "<=", ">", ">=", "like", "ilike"}, n.Op)
			c.isExists = n.Op == "exists"
		case syntax.Operand:
			switch {
			case isColumn(n):
				c.columns = append(c.columns, n)
			case n.Function().Searches:
				c.searches = true
			case n.Kind == syntax.IsParam && isInput("$"+n.Text):
				c.input = cmp.Or(c.input, "$"+n.Text)
			}
		}
		return true
	})
	return c
}

// prober finds the tests of one declaration in which an input meets data that clients cannot read.
type prober struct {
	cfg     declared.All
	subject declaration
	open    bool // any client may run it
	found   []finding.Finding
}

func (p *prober) report(problem, fix string, leak bool) {
	probe := p.subject.warn(CodeProbe, problem, fix)
	i := slices.IndexFunc(p.found, func(f finding.Finding) bool { return f.Message == probe.Message })
	if i < 0 {
		i = len(p.found)
		p.found = append(p.found, probe)
	}
	if leak && p.open {
		p.found[i].Code = CodeLeak
	}
}

func (p *prober) query(q declared.Query) {
	own := p.cfg.EntityNamed(q.Entity)
	p.examine(q.Where, own)
	p.examine(q.Visible, own)
	p.includes(q.Include)
	isCast := func(o syntax.Operand) bool { return o.Calls("::") }
	if own.Policy+q.Policy != "" && slices.ContainsFunc(syntax.All[syntax.Operand](parse(q.Where)), isCast) {
		p.report("a row that the policy hides can make the cast in where fail, because the database runs first; "+
			"the query then scans all other rows, up to the limit of a policy",
			"move the policy's condition to visible", false)
	}
	if !q.Unfiltered || len(inputsOf(q.SQL)) == 0 {
		return
	}
	statement := statementOf(q.SQL)
	for i, t := range statement { // only a name with its schema gets around the entity
		s := source{table: t.Text, entities: entitiesOver(p.cfg, t.Text), unfiltered: true}
		if statement.At(i-1).Is(".") && s.hidesRows() {
			p.report("an input can probe all rows of "+s.table+", which unfiltered: true reads around its entity",
				"name the table without its schema, and remove unfiltered", false)
		}
	}
}

func (p *prober) includes(all map[string]declared.Include) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		p.examine(all[name].Where, p.cfg.EntityNamed(all[name].Entity()))
		p.includes(all[name].Include)
	}
}

// examine finds the probes in a condition over the rows of an entity.
func (p *prober) examine(text string, e declared.Entity) {
	in := &inliner{rules: p.cfg.Rules}
	p.condition(in.condition(parse(text)), [][]source{{sourceOf(e)}}, false)
}

// inliner replaces each call of a rule that gets an input by the rule's condition.
type inliner struct {
	rules    []declared.Rule
	operands int // counts those that it has inlined
}

func (in *inliner) condition(e syntax.Expr) syntax.Expr {
	return rewriter{replaceTest: in.test}.condition(e)
}

func (in *inliner) test(t syntax.Test) syntax.Expr {
	called := calledRule(in.rules, t)
	if called < 0 || !slices.ContainsFunc(paramsIn(t), isInput) || in.operands > maxInlinedOperands {
		return t
	}
	rule := in.rules[called]
	args := map[string]syntax.Operand{}
	for i := range min(len(rule.Args), len(t.Left.Call.Args)) {
		args[strings.ToLower(rule.Args[i])] = t.Left.Call.Args[i]
	}
	body := substituting(args).condition(parse(rule.Where))
	in.operands += len(syntax.All[syntax.Operand](body))
	body = in.condition(body)
	if t.Not { // The body stays as it is written, so a test in its OR still counts as alone.
		return syntax.Logical{Op: "not", Args: []syntax.Expr{body}}
	}
	return body
}

// condition examines each test. scopes has the tables of each level, the innermost last. alone
// means that the condition is all that selects the rows of the innermost ones.
func (p *prober) condition(e syntax.Expr, scopes [][]source, alone bool) {
	switch e := e.(type) {
	case syntax.Logical:
		for _, arg := range e.Args {
			p.condition(arg, scopes, alone && e.Op != "and")
		}
	case syntax.Test:
		p.comparison(comparisonOf(e), scopes, alone)
	}
}

// comparison examines the subqueries and the columns of a comparison.
func (p *prober) comparison(c comparison, scopes [][]source, alone bool) {
	for _, s := range c.subqueries {
		p.subquery(s, c, scopes)
	}
	if c.input == "" {
		return
	}
	for _, column := range c.columns {
		s, level := resolve(column, scopes)
		switch {
		case level != shown:
			p.report(fmt.Sprintf("clients can probe the hidden column %s.%s with %s", s.table, column.Text, c.input),
				"compare the input only with columns that the entity shows", c.searches && level == hidden)
		case s.hidesRows():
			p.report(fmt.Sprintf("clients can probe all rows of %s with %s, also those that entity %q hides", s.table, c.input, s.entities[0].Name),
				"select FROM VISIBLE "+s.entities[0].Name, c.searches && alone)
		}
	}
}

// resolve returns the table of a column. Without a qualifier that is a table which lists the column
// as hidden, or else one of the innermost level.
func resolve(column syntax.Operand, scopes [][]source) (source, secrecy) {
	isQualified := column.Table != unqualified
	for _, level := range slices.Backward(scopes) {
		for _, s := range level {
			if isQualified && s.alias == column.Table || !isQualified && s.secrecyOf(column.Text) == hidden {
				return s, s.secrecyOf(column.Text)
			}
		}
	}
	if isQualified {
		return source{}, shown
	}
	innermost := scopes[len(scopes)-1]
	if len(innermost) == 1 {
		return innermost[0], innermost[0].secrecyOf(column.Text)
	}
	return innermost[max(0, slices.IndexFunc(innermost, source.hidesRows))], shown
}

// subquery examines a SELECT. outer is the comparison that its result is part of.
func (p *prober) subquery(s *syntax.Selection, outer comparison, scopes [][]source) {
	var conditions []syntax.Expr
	for _, item := range s.From {
		conditions = append(conditions, item.On)
	}
	conditions = append(conditions, s.Where)
	conditions = slices.DeleteFunc(conditions, func(e syntax.Expr) bool { return e == nil })
	// A subquery that requires the actor's id or claims is an access check of its own.
	isChecked := requires(syntax.Logical{Op: "and", Args: conditions}, p.checksActor)
	var sources []source
	for _, item := range s.From {
		from := source{table: item.Name.Text, entities: entitiesOver(p.cfg, item.Name.Text), unfiltered: !isChecked}
		if item.Visible {
			from = sourceOf(p.cfg.EntityNamed(item.Name.Text))
		}
		from.alias = item.Alias.Text
		sources = append(sources, from)
	}
	scopes = append(slices.Clip(scopes), sources)
	for _, e := range conditions {
		p.condition(e, scopes, len(conditions) == 1 && outer.isExists)
	}
	if outer.input != "" && s.Result != nil {
		result := comparisonOf(*s.Result)
		result.input = cmp.Or(result.input, outer.input)
		result.searches = result.searches || outer.searches
		p.comparison(result, scopes, len(conditions) == 0)
	}
}

// checksActor reports whether a test names the user, itself or through a rule or an entity, and is
// no block list.
func (p *prober) checksActor(t syntax.Test) bool {
	if t.Not || t.Op == "<>" {
		return false
	}
	isFiltered := func(item syntax.FromItem) bool { return item.Visible }
	callsCheck := func(inner syntax.Test) bool {
		called := calledRule(p.cfg.Rules, inner)
		return called >= 0 && mentionsActor(normalForm(p.cfg.Rules[called].Where))
	}
	return mentionsActor(t) || slices.ContainsFunc(syntax.All[syntax.FromItem](t), isFiltered) ||
		slices.ContainsFunc(syntax.All[syntax.Test](t), callsCheck)
}

// probingWrite finds write rules that compare a column that the client sets with a hidden one: the
// response then tells which way the comparison went.
func probingWrite(cfg declared.All, m declared.Mutation) []finding.Finding {
	e := cfg.EntityNamed(m.Entity)
	e.Columns = nil
	w := newWrite(m, e, normalForm)
	if w.operation != "update" { // an insert has no stored values to probe
		return nil
	}
	columnsAsInputs := rewriter{replaceOperand: func(o syntax.Operand) syntax.Operand {
		if isColumn(o) && hasName(w.inputs, o.Text) {
			return syntax.Operand{Kind: syntax.IsParam, Text: o.Text}
		}
		return o
	}}
	p := &prober{cfg: cfg, subject: mutationNamed(m.Name)}
	for _, t := range outermostTests(columnsAsInputs.condition(w.condition)) {
		c := comparisonOf(t)
		c.subqueries = nil // Their columns may belong to other tables.
		p.comparison(c, [][]source{{sourceOf(e)}}, false)
	}
	return p.found
}
