package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// linker compiles conditions as far as that needs no database. It follows their syntax trees into
// the rules, entities and sets that they use, and gives the query the attributes of the actor that
// it finds there. Like the compiler, it reports errors by panicking.
type linker struct {
	q       *Query
	catalog Catalog
	linked  map[string]bool // the declarations that were visited, which also ends cycles
}

func (l *linker) link() (err error) {
	defer catch(&err)
	def := l.q.Definition
	l.condition("where", def.Where)
	l.condition("visible", def.Visible)
	l.condition("entity", def.EntityVisible)
	return nil
}

// first reports whether a declaration is met for the first time.
func (l *linker) first(label string) bool {
	visited := l.linked[label]
	l.linked[label] = true
	return !visited
}

func (l *linker) require(declared bool, label string) {
	if !declared {
		panic(&SyntaxError{"visible", 1, fmt.Sprintf("%s is not declared", label)})
	}
}

func (l *linker) condition(label, text string) {
	if strings.TrimSpace(text) == "" || !l.first(label) {
		return
	}
	tree, err := parseWhere(label, text)
	if err != nil {
		panic(err)
	}
	l.expr(tree)
}

func (l *linker) expr(e syntax.Expr) {
	switch e := e.(type) {
	case syntax.Logical:
		for _, arg := range e.Args {
			l.expr(arg)
		}
	case syntax.Test:
		l.operand(e.Left)
		for _, arg := range e.Args {
			l.operand(arg)
		}
		for _, s := range e.Selects {
			l.selection(s)
		}
		if e.Op == "set" {
			l.set(e.Set)
		}
	}
}

func (l *linker) operand(o syntax.Operand) {
	if o.Kind == syntax.IsParam {
		l.param(o.Text)
	}
	if o.Call == nil {
		return
	}
	for _, arg := range o.Call.Args {
		l.operand(arg)
	}
	if o.Call.Scalar != nil {
		l.selection(o.Call.Scalar)
	}
	name := o.Call.Name
	if syntax.IsOperator(name) || o.Function().Reserved || slices.Contains([]string{"::", "array", "select"}, name) {
		return
	}
	rule, declared := l.catalog.Rules[name]
	l.require(declared || o.Function().Name != "", "rule "+name)
	l.condition("rule "+name, rule.Where)
}

func (l *linker) param(name string) {
	if strings.HasPrefix(name, actorPrefix) {
		l.q.params = append(l.q.params, param{name: name})
	}
}

func (l *linker) selection(s *syntax.Selection) {
	if s.Result != nil {
		l.operand(*s.Result)
	}
	for _, item := range s.From {
		if item.Visible {
			l.entity(item.Name.Text)
		}
		if item.Writable {
			l.writable(item.Name.Text)
		}
		l.expr(item.On)
	}
	l.expr(s.Where)
}

func (l *linker) entity(name string) {
	entity, declared := l.catalog.Entities[name]
	l.require(declared, "entity "+name)
	l.condition("entity "+name, entity.Visible)
}

func (l *linker) writable(name string) {
	if note := l.catalog.Updates; note != nil {
		_, _ = note(name) // policies are not linked
	}
	for _, rule := range l.catalog.Entities[name].updateRules(name) {
		l.condition(rule.label, rule.condition)
	}
}

func (l *linker) set(name string) {
	set, declared := l.catalog.Sets[name]
	l.require(declared, "set "+name)
	if !l.first("set " + name) {
		return
	}
	text, err := lexStatement(set.SQL, l.q.Table.Engine)
	if err != nil {
		panic(err)
	}
	for _, t := range text {
		if t.Kind == sqltext.Param {
			l.param(t.Text)
		}
	}
	if set.Unfiltered {
		return
	}
	// Only the database knows which tables are behind a statement's views, so any entity may apply.
	for entity := range l.catalog.Entities {
		l.entity(entity)
	}
}
