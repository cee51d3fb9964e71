package scaffold

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// maxTenantDepth bounds the search for a row's tenant. Conditions nest no deeper.
const maxTenantDepth = 8

// referenceRule limits the values that clients may give a foreign key.
func (p *Plan) referenceRule(e *Entity, k survey.ForeignKey) string {
	t, rule := e.Table, p.visibleTarget(k)
	if column := k.Columns[0]; p.users[k.Name] && slices.Contains(p.shapes[t.Name].users, column) {
		rule = isActor(column) // nobody may fill in approved_by for somebody else
		if assigneeName.MatchString(snake.Case(column)) || recipientName.MatchString(snake.Case(column)) {
			if colleague := p.hasMember(t, survey.Quote(t.Table)+"."+survey.Quote(column), 0); colleague != "" {
				rule += " OR " + colleague
			} else {
				rule = p.visibleTarget(k)
			}
		}
	}
	if !e.inScope(k) {
		return "(" + nullTests(t, k) + rule + " OR " + p.unchanged(t, k) + ")"
	}
	if rule == e.suggested.readers {
		return rule
	}
	return p.nullOrVisible(t, k)
}

// hasMember returns the condition that a user is a member of the nearest group above a row, or "".
func (p *Plan) hasMember(t *survey.Table, user string, depth int) string {
	if p.members[t.Name] != nil {
		rules := p.memberRules(t, user)
		if s := p.shapes[t.Name]; s.owner != "" && !s.authored() {
			rules = append(rules, survey.Quote(s.owner)+" = "+user)
		}
		return strings.Join(rules, " OR ")
	}
	keys := p.tenantKeys(t)
	i := slices.IndexFunc(keys, func(k survey.ForeignKey) bool { return len(k.Columns) == 1 })
	if i < 0 || depth == maxTenantDepth {
		return ""
	}
	parent := p.db.Find(keys[i].Name)
	rule := p.hasMember(parent, user, depth+1)
	if rule == "" {
		return ""
	}
	return fmt.Sprintf("%s IN (SELECT %s FROM %s WHERE %s)", survey.Quote(keys[i].Columns[0]), survey.Quote(keys[i].Targets[0]), p.tableSQL(parent), rule)
}

// unchanged returns the condition that a reference keeps its stored value, so that a row stays
// writable after its assignee has left. Subqueries of write rules see the state before the write.
func (p *Plan) unchanged(t *survey.Table, k survey.ForeignKey) string {
	var equal []string
	for i, c := range t.Def.Columns {
		if slices.Contains(t.Def.Key, i) || slices.Contains(k.Columns, c.Name) {
			equal = append(equal, fmt.Sprintf("stored.%s = outer.%[1]s", survey.Quote(c.Name)))
		}
	}
	return "EXISTS (SELECT 1 FROM " + p.tableSQL(t) + " stored WHERE " + strings.Join(equal, " AND ") + ")"
}

func (p *Plan) nullOrVisible(t *survey.Table, k survey.ForeignKey) string {
	if tests := nullTests(t, k); tests != "" {
		return "(" + tests + p.visibleTarget(k) + ")"
	}
	return p.visibleTarget(k)
}

func (p *Plan) tableSQL(t *survey.Table) string {
	if row.ParseName(p.db.Engine, t.Table) == t.Name {
		return survey.Quote(t.Table)
	}
	return t.SQL()
}
