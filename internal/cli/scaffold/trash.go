package scaffold

import (
	"regexp"
	"slices"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

var deleterName = regexp.MustCompile(`^deleted_by(_user)?(_id)?$`)

// trash describes how a table marks rows as deleted. The zero value means that it does not.
type trash struct {
	at  string // the column with the time
	now string // the spelling of $now for that column
	by  string // the column with the user, or ""
}

// findTrash recognizes an optional deleted_at. Policies decide for themselves what a deletion is.
func (p *Plan) findTrash(e *Entity) (found trash) {
	for _, c := range e.Table.Def.Columns {
		switch name := snake.Case(c.Name); {
		case c.NotNull || c.Computed || c.Unreadable:
		case name == "deleted_at":
			found.at = c.Name
			found.now = p.now(e.Table, c)
		case deleterName.MatchString(name) && slices.Contains(p.shapes[e.Table.Name].users, c.Name):
			found.by = c.Name
		}
	}
	if found.now == "" || e.hasPolicies() {
		return trash{}
	}
	return found
}

// sets reports whether only deleting and restoring a row change a column.
func (t trash) sets(column string) bool { return column == t.at || column == t.by }

// The tests of deleted_at.
const (
	kept      = " IS NULL"
	discarded = " IS NOT NULL"
)

// narrow returns a rule that also requires one of those tests. An empty rule stays empty.
func (t trash) narrow(rule, test string) string {
	if t.at == "" || rule == "" {
		return rule
	}
	tree, _ := syntax.ParseCondition(rule) // A suggestion that does not compile is dropped.
	if joined, _ := tree.(syntax.Logical); joined.Op == "or" && !joined.Parenthesized {
		rule = "(" + rule + ")"
	}
	return rule + " AND " + survey.Quote(t.at) + test
}

// question returns the comment for a visible that has no suggestion.
func (t trash) question(test string) string {
	if t.at == "" {
		return "who may see these rows?"
	}
	return "who may see these rows? Also require " + Printable(survey.Quote(t.at)) + test
}

// proposeTrash turns an entity's delete into an update, and adds a second entity that lists the
// deleted rows and restores them.
func (p *Plan) proposeTrash(e *Entity) {
	i := slices.IndexFunc(e.mutations, func(m mutation) bool { return m.operation == "delete" })
	if e.trash.at == "" || i < 0 {
		return
	}
	discard := mutation{name: e.mutations[i].name, operation: "update", mayHide: e.trash.at}
	restore := mutation{name: p.names.take(camel("restore_" + e.Name)), operation: "update", mayHide: e.trash.at}
	for _, set := range []struct{ column, value string }{{e.trash.at, e.trash.now}, {e.trash.by, "$actor.id"}} {
		if set.column != "" {
			discard.values.set(set.column, set.value)
			restore.values = append(restore.values, scalar(set.column)+": null")
		}
	}
	e.mutations[i] = discard
	list := e.Queries[0]
	list.Name = p.names.take(camel("deleted_" + e.list))
	list.Include = nil
	e.deleted = &Entity{
		Name: p.entityNames.take(camel("deleted_" + e.Name)), From: e.From, Table: e.Table, Hide: e.Hide, shown: e.shown,
		Queries: []query.Definition{list}, mutations: []mutation{restore},
		Notes: []string{"the trash of " + e.Name + "; to let a sql query read this table, name one of the two in its entities"},
		suggested: &suggestion{
			visible: e.trash.narrow(e.suggested.readers, discarded), write: e.suggested.write, question: e.trash.question(discarded),
		},
	}
}

// withTrashes returns all entities to declare, each followed by that of its deleted rows.
func (p *Plan) withTrashes() (all []*Entity) {
	for _, e := range p.Entities {
		all = append(all, e)
		if e.deleted != nil {
			all = append(all, e.deleted)
		}
	}
	return all
}
