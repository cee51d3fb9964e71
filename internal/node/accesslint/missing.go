package accesslint

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/write"
)

// MissingRules finds the declarations that break one of two defaults:
//
//   - A table that a query, an include, a row guard or a mutation reaches has a rule, unless the
//     guard of that declaration is public.
//   - A change to a row needs a write rule, since reading is no right to write. With only
//     "shared OR owner = $actor.id", anybody could otherwise delete a shared row.
//
// Subqueries and junction tables need no rule, since clients get none of their rows. The tables of
// a sql query are known only to the database, so the compiler checks them.
func MissingRules(cfg declared.All) []finding.Finding {
	r := &reach{actorProof: newActorProof(cfg)}
	for _, q := range cfg.Queries {
		r.query(q)
	}
	for _, m := range cfg.Mutations {
		r.mutation(m)
	}
	for _, g := range cfg.RowGuards {
		if NeedsRules(g.Guard) {
			r.requireVisible(g.Row.Entity, fmt.Sprintf("the row guard of %q would admit its users for", g.Pattern))
		}
	}
	for _, c := range cfg.Conditions() {
		r.requireWritables(c)
	}
	return r.found
}

// NeedsRules reports whether a declaration with a guard may reach only tables with a rule. The
// guard public states that its rows are open, and false admits nobody.
func NeedsRules(guard string) bool {
	return !slices.Contains([]string{"public", "false"}, strings.TrimSpace(guard))
}

// MayChange reports whether the rules of an entity say who may update or delete its rows. They do
// with a write rule, or if each row is shown only to the user whose id it has. update_check is not
// enough, because it lets users take over any row that they see.
func MayChange(e declared.Entity, operation write.Operation) bool {
	own := e.Update
	if operation == write.Delete {
		own = e.Delete
	}
	return isGiven(own) || isGiven(e.Write) || hasDatabaseRules(e) || len(ownerColumns(e.Visible)) > 0
}

// ownerColumns returns, in lower case, the column of each conjunct COLUMN = $actor.id.
func ownerColumns(conditions ...string) (columns []string) {
	for _, text := range conditions {
		for _, column := range equatedColumns(parse(text), actorID[1:]) {
			columns = append(columns, strings.ToLower(column))
		}
	}
	return columns
}

// reach collects the missing rules.
type reach struct {
	actorProof
	found []finding.Finding
}

// report adds a finding, unless its declaration already has one with that fix.
func (r *reach) report(d declaration, problem, fix string) {
	isSame := func(f finding.Finding) bool { return f.Kind == d.kind && f.Subject == d.name && f.Fix == fix }
	if !slices.ContainsFunc(r.found, isSame) {
		r.found = append(r.found, d.warn(CodeMissing, problem, fix))
	}
}

const addVisible = `add a condition such as visible: user_id = $actor.id, or visible: "TRUE" if all users may have these rows`

func (r *reach) query(q declared.Query) {
	if !NeedsRules(q.Guard) || q.SQL != "" {
		return
	}
	switch {
	case isGiven(q.Visible) || q.Policy != "":
	case q.Entity != "":
		r.requireVisible(q.Entity, fmt.Sprintf("query %q would show its users", q.Name))
	case q.From != "":
		r.report(declaration{"query", q.Name}, "it has no rule, so it would show its users every row of "+q.From, addVisible)
	}
	for _, include := range q.AllIncludes() {
		r.requireVisible(include.Entity(), fmt.Sprintf("the include %q of query %q could reach", strings.Join(include.Path, "."), q.Name))
	}
}

// requireVisible reports an entity that has no rule for reading. effect is the beginning of a
// sentence that ends in "every row".
func (r *reach) requireVisible(name, effect string) {
	e := r.cfg.EntityNamed(name)
	if e.Name != "" && !isGiven(e.Visible) && e.Policy == "" && !hasDatabaseRules(e) {
		r.report(declaration{"entity", name}, fmt.Sprintf("it has no rule, so %s every row of %s", effect, e.From), addVisible)
	}
}

func (r *reach) mutation(m declared.Mutation) {
	switch {
	case strings.TrimSpace(m.Guard) == "false", m.Call != "":
	case len(m.SQL) > 0:
		if NeedsRules(m.Guard) && !isGiven(m.Require) && !m.RowSecurity && !m.Unfiltered {
			r.report(mutationNamed(m.Name),
				"it has no rule, and those of entities do not apply to sql, so its users could write any row",
				"add a condition such as require: $id IN WRITABLE ENTITY, or unfiltered: true if its guard and its statements check enough")
		}
	case len(m.Steps) > 0:
		for _, step := range m.Steps {
			r.step(m, step)
		}
	default:
		r.step(m, declared.Step{
			Entity: m.Entity, Insert: m.Insert, Upsert: m.Upsert, On: m.On, Update: m.Update,
			Increment: m.Increment, Decrement: m.Decrement, Delete: m.Delete, Where: m.Where,
		})
	}
}

func (r *reach) step(m declared.Mutation, step declared.Step) {
	if NeedsRules(m.Guard) {
		r.requireVisible(step.Entity, fmt.Sprintf("mutation %q would let its users write", m.Name))
	}
	e := r.cfg.EntityNamed(step.Entity)
	verb, operation := "change", write.Update
	if step.Delete {
		verb, operation = "delete", write.Delete
	}
	isSameForAll := e.Policy == "" && (showsNoRow(e) || !r.mentionedIn(e.Visible))
	switch {
	case e.Name == "", step.Insert != nil, MayChange(e, operation), onlyCounts(step), findsOwnRows(step):
	case !NeedsRules(m.Guard) && isSameForAll: // The guard says that anybody may write.
	default:
		r.lacksWriteRule(e, fmt.Sprintf("mutation %q would let users %s the rows of others", m.Name, verb))
	}
}

// requireWritables checks the entities that a condition names with IN WRITABLE, which tests their
// rule for updates.
func (r *reach) requireWritables(c declared.Condition) {
	for _, item := range syntax.All[syntax.FromItem](parse(c.SQL)) {
		if !item.Writable {
			continue
		}
		if e := r.cfg.EntityNamed(item.Name.Text); e.Name != "" && !MayChange(e, write.Update) {
			r.lacksWriteRule(e, fmt.Sprintf("the IN WRITABLE of %s %q would admit users for the rows of others", c.Kind, c.Name))
		}
	}
}

func (r *reach) lacksWriteRule(e declared.Entity, effect string) {
	r.report(declaration{"entity", e.Name}, "it has no write rule, so "+effect,
		`add a condition such as write: owner_id = $actor.id, or write: "TRUE" if users may change every row that they see`)
}

// onlyCounts reports whether a step does nothing but add constant amounts, as a view counter does.
func onlyCounts(step declared.Step) bool {
	if step.Delete || step.Upsert != nil || len(step.Update) > 0 {
		return false
	}
	amounts := slices.Concat(slices.Collect(maps.Values(step.Increment)), slices.Collect(maps.Values(step.Decrement)))
	return !slices.ContainsFunc(amounts, func(amount any) bool {
		_, isParameter := amount.(string)
		return isParameter
	})
}

// findsOwnRows reports whether a step finds its rows by $actor.id, in its where or in its key.
func findsOwnRows(step declared.Step) bool {
	key := slices.Collect(maps.Values(step.Key))
	for _, column := range step.On {
		key = append(key, step.Upsert[column])
	}
	if len(step.On) == 0 { // The primary key is unknown here, but a column of this name is part of it.
		key = append(key, step.Upsert["id"])
	}
	return slices.Contains(key, any(actorID)) || len(ownerColumns(step.Where)) > 0
}

// hasDatabaseRules reports whether PostgreSQL's policies decide about an entity's reads and writes.
func hasDatabaseRules(e declared.Entity) bool { return e.RowSecurity || e.ImportedPolicies != "" }

func isGiven(condition string) bool { return strings.TrimSpace(condition) != "" }
