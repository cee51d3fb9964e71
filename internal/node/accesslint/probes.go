package accesslint

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// maxExpandedTokens bounds the inlining of rules, which may call each other in a cycle.
const maxExpandedTokens = 20_000

var (
	plainName = regexp.MustCompile(`^([a-z_]\w*|".*")$`)
	keywords  = strings.Fields(`all and any array as asc between by case cast collate current_date current_time current_timestamp
		desc distinct else end escape exists false from ilike in interval is join like not null on or select set then true
		union visible when where`)
)

// isSearching reports whether a token is an operator or a function with which a client finds a
// value in few steps, without guessing it.
func isSearching(token string) bool {
	return slices.Contains([]string{"<", "<=", ">", ">=", "like", "ilike"}, token) || syntax.FunctionNamed(token).Searches
}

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
		return e.Policy == "" && (len(conditionOf(e.Visible)) == 0 || slices.Equal(conditionOf(e.Visible), condition{"true"}))
	})
}

func sourceOf(e declared.Entity) source {
	return source{table: tableOf(e), alias: tableOf(e), entities: []declared.Entity{e}}
}

func isInput(t string) bool { return clientInput.MatchString(t) && t != "$now" }

// isColumn reports whether the token at i can be the name of a column.
func (c condition) isColumn(i int) bool {
	return plainName.MatchString(c[i]) && !slices.Contains(keywords, c[i]) &&
		c.at(i+1) != "(" && c.at(i+1) != "." && !slices.Contains([]string{"::", ":", "as", "visible", "set", "collate"}, c.at(i-1))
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
	p.condition(p.inline(conditionOf(q.Where)), [][]source{{sourceOf(own)}}, false)
	p.condition(p.inline(conditionOf(q.Visible)), [][]source{{sourceOf(own)}}, false)
	p.includes(q.Include)
	where := tokenize(q.Where, sqltext.Condition) // The normal spelling has no casts.
	if own.Policy+q.Policy != "" && (slices.Contains(where, "::") || slices.Contains(where, "cast")) {
		p.report("a row that the policy hides can make the cast in where fail, because the database runs first; "+
			"the query then scans all other rows, up to the limit of a policy",
			"move the policy's condition to visible", false)
	}
	statement := statementOf(q.SQL)
	if !q.Unfiltered || !slices.ContainsFunc(statement, isInput) {
		return
	}
	for i, t := range statement { // only a name with its schema gets around the entity
		s := source{table: unquote(t), entities: entitiesOver(p.cfg, unquote(t)), unfiltered: true}
		if statement.at(i-1) == "." && s.hidesRows() {
			p.report("an input can probe all rows of "+s.table+", which unfiltered: true reads around its entity",
				"name the table without its schema, and remove unfiltered", false)
		}
	}
}

func (p *prober) includes(all map[string]declared.Include) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		related := p.cfg.EntityNamed(all[name].Entity())
		p.condition(p.inline(conditionOf(all[name].Where)), [][]source{{sourceOf(related)}}, false)
		p.includes(all[name].Include)
	}
}

// inline replaces each call of a rule that gets an input by the rule's condition.
func (p *prober) inline(c condition) condition {
	for i, steps := 0, 0; i < len(c) && len(c)+steps < maxExpandedTokens; i++ {
		r := slices.IndexFunc(p.cfg.Rules, func(r declared.Rule) bool { return strings.EqualFold(r.Name, c[i]) })
		if r < 0 || c.at(i+1) != "(" {
			continue
		}
		end := c.end(i + 2)
		if end == len(c) || !slices.ContainsFunc(c[i+2:end], isInput) {
			continue
		}
		rule, args := p.cfg.Rules[r], c[i+2:end].split(",")
		var body condition
		for _, t := range conditionOf(rule.Where) {
			n := slices.IndexFunc(rule.Args, func(name string) bool { return strings.EqualFold("$"+name, t) })
			if n >= 0 && n < len(args) {
				body = append(body, args[n]...)
			} else {
				body = append(body, t)
			}
		}
		c = slices.Concat(c[:i], condition{"("}, body, c[end:])
		steps++
	}
	return c
}

// condition examines each test. scopes has the tables of each level, the innermost last. alone
// means that the condition is all that selects the rows of the innermost ones.
func (p *prober) condition(c condition, scopes [][]source, alone bool) {
	for _, operator := range []string{"or", "and"} {
		if parts := c.split(operator); len(parts) > 1 {
			for _, part := range parts {
				p.condition(part, scopes, alone && operator == "or")
			}
			return
		}
	}
	switch {
	case c.at(0) == "not":
		p.condition(c[1:], scopes, alone)
	case c.at(0) == "(" && c.at(1) != "select" && c.end(1) == len(c)-1:
		p.condition(c[1:len(c)-1], scopes, alone)
	default:
		p.test(c, scopes, alone)
	}
}

// test examines a comparison and its subqueries.
func (p *prober) test(c condition, scopes [][]source, alone bool) {
	var outer condition
	var subqueries []condition
	for i := 0; i < len(c); i++ {
		if c[i] == "(" && c.at(i+1) == "select" {
			end := c.end(i + 1)
			subqueries = append(subqueries, c[i+1:end].split("union")...)
			i = end
			continue
		}
		outer = append(outer, c[i])
	}
	for _, sub := range subqueries {
		p.subquery(sub, outer, scopes)
	}
	input := slices.IndexFunc(outer, isInput)
	if input < 0 {
		return
	}
	searches := slices.ContainsFunc(outer, isSearching)
	for i := range outer {
		if !outer.isColumn(i) {
			continue
		}
		column := unquote(outer[i])
		s, level := resolve(outer, i, scopes)
		switch {
		case level != shown:
			p.report(fmt.Sprintf("clients can probe the hidden column %s.%s with %s", s.table, column, outer[input]),
				"compare the input only with columns that the entity shows", searches && level == hidden)
		case s.hidesRows():
			p.report(fmt.Sprintf("clients can probe all rows of %s with %s, also those that entity %q hides", s.table, outer[input], s.entities[0].Name),
				"select FROM VISIBLE "+s.entities[0].Name, searches && alone)
		}
	}
}

// resolve returns the table of the column at i. Without a qualifier that is a table which lists the
// column as hidden, or else one of the innermost level.
func resolve(c condition, i int, scopes [][]source) (source, secrecy) {
	column := unquote(c[i])
	for _, level := range slices.Backward(scopes) {
		for _, s := range level {
			if c.at(i-1) == "." && s.alias == unquote(c.at(i-2)) || c.at(i-1) != "." && s.secrecyOf(column) == hidden {
				return s, s.secrecyOf(column)
			}
		}
	}
	innermost := scopes[len(scopes)-1]
	if c.at(i-1) == "." || len(innermost) == 0 {
		return source{}, shown
	}
	if len(innermost) == 1 {
		return innermost[0], innermost[0].secrecyOf(column)
	}
	return innermost[max(0, slices.IndexFunc(innermost, source.hidesRows))], shown
}

// subquery examines a SELECT. outer is the test that its result is part of.
func (p *prober) subquery(sub, outer condition, scopes [][]source) {
	clauses := sub.split("where")
	head := clauses[0].split("from")
	if len(head) < 2 {
		return
	}
	var sources []source
	var conditions []condition
	for _, joined := range head[1].split("join") {
		parts := joined.split("on")
		for _, item := range parts[0].split(",") {
			sources = append(sources, p.fromItem(item))
		}
		conditions = append(conditions, parts[1:]...)
	}
	conditions = append(conditions, clauses[1:]...)
	// A subquery that requires the actor's id or claims is an access check of its own.
	if slices.ContainsFunc(conditions, func(c condition) bool { return c.requires(p.checksActor) }) {
		for i := range sources {
			sources[i].unfiltered = false
		}
	}
	scopes = append(slices.Clip(scopes), sources)
	for _, c := range conditions {
		p.condition(c, scopes, len(conditions) == 1 && slices.Contains(outer, "exists"))
	}
	if slices.ContainsFunc(outer, isInput) {
		comparison := slices.DeleteFunc(slices.Clone(outer), func(t string) bool { return !isInput(t) && !isSearching(t) })
		p.test(slices.Concat(head[0], condition{","}, comparison), scopes, len(conditions) == 0)
	}
}

func (p *prober) checksActor(test condition) bool {
	isBlock := test.at(0) == "not" || len(test.split("<>")) > 1
	return !isBlock && slices.ContainsFunc(test, func(t string) bool {
		return isActor(t) || t == "visible" || slices.ContainsFunc(p.cfg.Rules, func(r declared.Rule) bool {
			return strings.EqualFold(r.Name, t) && slices.ContainsFunc(conditionOf(r.Where), isActor)
		})
	})
}

// fromItem reads [VISIBLE] [schema.]name [[AS] alias].
func (p *prober) fromItem(item condition) (s source) {
	i := 0
	if item.at(0) == "visible" {
		i = 1
		s = sourceOf(p.cfg.EntityNamed(unquote(item.at(i))))
	} else {
		if item.at(1) == "." {
			i = 2
		}
		s = source{table: unquote(item.at(i)), entities: entitiesOver(p.cfg, unquote(item.at(i))), unfiltered: true}
	}
	s.alias = unquote(item.at(i))
	if item.at(i+1) == "as" {
		i++
	}
	if alias := item.at(i + 1); alias != "" && alias != "inner" {
		s.alias = unquote(alias)
	}
	return s
}

// probingWrite finds write rules that compare a column that the client sets with a hidden one: the
// response then tells which way the comparison went.
func probingWrite(cfg declared.All, m declared.Mutation) []finding.Finding {
	e := cfg.EntityNamed(m.Entity)
	e.Columns = nil
	w := newWrite(m, e, conditionOf)
	if w.operation != "update" { // an insert has no stored values to probe
		return nil
	}
	var rule condition
	for i := 0; i < len(w.condition); i++ {
		t := w.condition[i]
		switch {
		case t == "(" && w.condition.at(i+1) == "select":
			i = w.condition.end(i + 1)
		case hasName(w.inputs, unquote(t)):
			rule = append(rule, "$"+unquote(t))
		default:
			rule = append(rule, t)
		}
	}
	p := &prober{cfg: cfg, subject: mutationNamed(m.Name)}
	p.condition(rule, [][]source{{sourceOf(e)}}, false)
	return p.found
}
