// Package accesslint finds declarations with which clients could widen their own access, or learn
// what an entity hides.
//
// It opens no database, and judges conditions by the names in them. It finds rules that are
// missing, and cannot prove that a rule is right. Mutations with call are not examined, and
// those with sql only for what they return and for whether anything checks their rows.
package accesslint

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
)

const actorID = "$actor.id"

var (
	openGuard   = regexp.MustCompile(`^\s*(public|authenticated|true|actor\.id\s*!=\s*(""|''))\s*$`)
	clientInput = regexp.MustCompile(`^\$\w+$`)
	authority   = regexp.MustCompile(`own(er|s)|admin|role|manage|moderat|staff|superuser|permission|creator|created_?by|author`)
	privilege   = regexp.MustCompile(`(?i)^(is_?)?(admin|superuser|staff|roles?|permissions)(_?id)?$`)
	peopleTable = regexp.MustCompile(`(user|profile|member|membership)s?$`)
)

type reference struct{ entity, column string }

type linter struct {
	entities map[string]config.Entity // by name in lower case
	rules    map[string]condition
	reads    map[string][]read    // by table
	parents  map[reference]string // the entities that includes refer to
}

// Check returns warnings in the order of the mutations.
func Check(cfg config.Config) (warnings []finding.Finding) {
	l := newLinter(cfg)
	for _, m := range plainWrites(cfg) {
		i := slices.IndexFunc(cfg.Entities, func(e config.Entity) bool { return e.Name == m.Entity })
		if i < 0 || cfg.Entities[i].RowSecurity || cfg.Entities[i].ImportedPolicies != "" || !openGuard.MatchString(m.Guard) {
			continue
		}
		e := cfg.Entities[i]
		w, whole := newWrite(m, e), newWrite(m, e)
		if e.UpdateCheck != "" { // either rule can require a privilege, but only this one limits the new values
			rule := cmp.Or(e.Update, e.Write, "TRUE")
			e.Update = e.UpdateCheck
			w = newWrite(m, e)
			e.Update = "(" + rule + ") AND (" + e.UpdateCheck + ")"
			whole = newWrite(m, e)
		}
		if problem := l.escalation(whole); problem != "" {
			warnings = append(warnings, mutationNamed(m.Name).warn(CodeEscalation, problem, fmt.Sprintf(
				"limit the %s rule of entity %q to owners or administrators, or restrict or remove what the mutation sets", w.operation, m.Entity)))
			continue
		}
		for _, column := range w.inputs {
			if parent := l.uncheckedParent(w, column); parent != "" && !slices.Contains(w.stored, column) {
				warnings = append(warnings, mutationNamed(m.Name).warn(CodeReference,
					fmt.Sprintf("clients can point %s at a row of %q that they cannot see", column, parent),
					fmt.Sprintf("require %q IN VISIBLE %s in the %s rule of entity %q; "+
						"if the reference is optional, require (%[1]q IS NULL OR %[1]q IN VISIBLE %[2]s)",
						column, parent, w.ruleKey(), m.Entity)))
			}
		}
	}
	return slices.Compact(warnings)
}

func tableOf(e config.Entity) string {
	return strings.ToLower(e.From[strings.Index(e.From, ".")+1:])
}

func newLinter(cfg config.Config) *linter {
	l := &linter{map[string]config.Entity{}, map[string]condition{}, map[string][]read{}, map[reference]string{}}
	for _, e := range cfg.Entities {
		l.entities[strings.ToLower(e.Name)] = e
	}
	for _, r := range cfg.Rules {
		l.rules[strings.ToLower(r.Name)] = conditionOf(r.Where)
		l.noteReads("rule", r.Name, readsOf(cfg, r.Where))
	}
	for _, s := range cfg.Sets {
		statement := statementOf(s.SQL)
		l.rules[strings.ToLower(s.Name)] = statement
		if slices.ContainsFunc(statement, isActor) {
			l.noteReads("set", s.Name, statement.reads())
		}
	}
	for _, e := range cfg.Entities {
		for _, sql := range rulesOf(e) {
			l.noteReads("entity", e.Name, readsOf(cfg, sql))
		}
	}
	for _, q := range cfg.Queries {
		l.noteReads("query", q.Name, readsOf(cfg, q.Visible))
		l.noteParents(q.Entity, q.Include)
	}
	return l
}

func (l *linter) noteReads(kind, name string, reads []read) {
	for _, r := range reads {
		r.reader = fmt.Sprintf("%s %q", kind, name)
		if r.entity {
			r.name = tableOf(l.entities[r.name])
		}
		l.reads[r.name] = append(l.reads[r.name], r)
	}
}

func (l *linter) noteParents(entity string, includes map[string]config.Include) {
	for _, include := range includes {
		if column, _ := include.By.(string); include.One != "" {
			l.parents[reference{entity, column}] = include.One
		} else {
			l.parents[reference{cmp.Or(include.Many, include.Count), column}] = entity
		}
		l.noteParents(cmp.Or(include.One, include.Many), include.Include)
	}
}

// write is a mutation with the conditions that apply to it.
type write struct {
	entity    config.Entity
	operation string
	inputs    []string // columns that the client sets
	stored    []string // those of the inputs that come from the row of an earlier step
	claims    []string // columns set from a claim other than the id, or from a fresh key
	condition condition
}

func newWrite(m config.Mutation, e config.Entity) write {
	w := write{entity: e, operation: "delete"}
	values, rule, visible := m.Update, e.Delete, e.Visible
	if len(m.Insert) > 0 {
		if w.operation, values, rule = "insert", m.Insert, e.Insert; rule != "" {
			visible = ""
		}
	} else if m.Update != nil {
		w.operation, rule = "update", e.Update
	}
	w.condition = slices.Concat(conditionOf(visible), condition{"and"}, conditionOf(cmp.Or(rule, e.Write)), condition{"and"})
	if m.Require != "" {
		w.condition = slices.Concat(condition{"("}, requiredOfColumns(m.Require, values), condition{")", "and"}, w.condition)
	}
	for _, token := range celrules.Outline(e.Policy) {
		w.condition = append(w.condition, strings.ToLower(token))
	}
	for _, column := range slices.Sorted(maps.Keys(values)) {
		if value, _ := values[column].(string); clientInput.MatchString(value) && value != "$now" {
			w.inputs = append(w.inputs, column)
			if value == storedValue {
				w.stored = append(w.stored, column)
			}
		} else if isClaim(value) || value == freshKey {
			w.claims = append(w.claims, column)
		}
	}
	return w
}

// ruleKey returns the key of the entity's rule that judges the new values.
func (w write) ruleKey() string {
	switch e := w.entity; {
	case w.operation == "update" && e.UpdateCheck != "":
		return "update_check"
	case w.operation == "update" && e.Update != "", w.operation == "insert" && e.Insert != "":
		return w.operation
	}
	return "write"
}

// requiredOfColumns returns the require of a mutation with each input replaced by the column that
// it sets.
func requiredOfColumns(require string, values map[string]any) condition {
	c := conditionOf(require)
	for i, t := range c {
		for _, column := range slices.Sorted(maps.Keys(values)) {
			if value, _ := values[column].(string); isInput(t) && strings.EqualFold(value, t) {
				c[i] = strings.ToLower(column)
			}
		}
	}
	return c
}

func isActor(t string) bool { return strings.HasPrefix(t, "$actor.") }

func isClaim(t string) bool { return isActor(t) && t != actorID }

// expand appends the text of each rule and set that a test uses, once.
func (l *linter) expand(test condition) condition {
	all, seen := slices.Clone(test), map[string]bool{}
	for i := 0; i < len(all); i++ {
		if name := all[i]; !seen[name] && (all.at(i+1) == "(" || all.at(i-1) == "set") {
			all, seen[name] = append(all, l.rules[name]...), true
		}
	}
	return all
}

// privileged reports whether a test asks the token or another row for ownership or a role.
func (l *linter) privileged(test condition) bool {
	all := l.expand(test)
	return (slices.Contains(all, "select") || slices.ContainsFunc(all, isClaim)) && slices.ContainsFunc(all, authority.MatchString)
}

// administers reports whether a test is privileged, or is an IN WRITABLE of an entity that only
// owners or some roles may update. entered has the entities on the way, so that a cycle ends.
func (l *linter) administers(test condition, entered []string) bool {
	name := unquote(test.at(len(test) - 2))
	if test.at(len(test)-1) != forUpdate || test.at(0) == "not" || slices.Contains(entered, name) {
		return l.privileged(test)
	}
	e := l.entities[name]
	return conditionOf(cmp.Or(e.Update, e.Write)).requires(func(inner condition) bool {
		ownsRow := slices.Contains(inner, actorID) && slices.ContainsFunc(inner, authority.MatchString)
		return ownsRow || l.administers(inner, append(entered, name))
	})
}

// personal reports whether a test depends on the actor.
func (l *linter) personal(test condition) bool {
	return slices.ContainsFunc(l.expand(test), func(t string) bool { return t == "visible" || isActor(t) })
}

// free reports whether an ordinary client can give a column any value.
func (l *linter) free(w write, column string) bool {
	return !w.condition.requires(func(test condition) bool { return test.mentions(column) || l.privileged(test) })
}

// escalation describes how a write changes who has access, or returns "".
func (l *linter) escalation(w write) string {
	if w.condition.requires(func(test condition) bool { return l.administers(test, nil) }) {
		return ""
	}
	table := tableOf(w.entity)
	holdsRoles := peopleTable.MatchString(table)
	for _, r := range l.reads[table] {
		if r.parent && (w.operation == "insert" || w.condition.requires(l.personal)) {
			continue // users may create a resource, and share one that is theirs
		}
		holdsRoles = true
		if action := l.unrestricted(w, r); action != "" {
			return fmt.Sprintf("clients can %s %s, which %s reads to decide access", action, w.entity.From, r.reader)
		}
	}
	for _, column := range w.inputs {
		if holdsRoles && privilege.MatchString(column) && l.free(w, column) {
			return fmt.Sprintf("clients can set any %s in %s, and so promote themselves", column, w.entity.From)
		}
	}
	return ""
}

// unrestricted returns what a write lets any client do to the rows of a subquery, or "".
func (l *linter) unrestricted(w write, r read) string {
	for _, column := range w.inputs {
		if r.columns.mentions(column) && l.free(w, column) {
			return "set any " + column + " in"
		}
	}
	switch {
	case w.operation == "delete" && (r.negated || !w.condition.requires(l.personal)):
		return "delete from"
	case w.operation == "insert" && !r.negated && !r.columns.mentions("id") && !slices.ContainsFunc(slices.Concat(w.inputs, w.claims), r.columns.mentions):
		return "add themselves to"
	}
	return ""
}

// uncheckedParent returns the entity that a column refers to, if some of its rows are private and
// no rule tests the column.
func (l *linter) uncheckedParent(w write, column string) string {
	name := l.parents[reference{w.entity.Name, column}]
	if stem := snake.IDStem(column); name == "" && !strings.EqualFold(stem, w.entity.Name) {
		name = stem
	}
	parent := l.entities[strings.ToLower(name)]
	visible := conditionOf(parent.Visible)
	if (l.personal(visible) || slices.Equal(visible, condition{"false"})) && l.free(w, column) {
		return parent.Name
	}
	return ""
}
