package scaffold

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
)

// Columns that say whether a membership is in effect.
var (
	endedName   = regexp.MustCompile(`^(is_)?(deleted|revoked|removed|left|banned|suspended|disabled|discarded|deactivated|pending)(_at)?$`)
	startedName = regexp.MustCompile(`^(is_)?(active|accepted|approved|confirmed|enabled)(_at)?$`)
	statusName  = regexp.MustCompile(`(^|_)(status|state|until)$|expir`)
)

// suggestion holds the rules that comments offer for a closed entity. Empty means none.
type suggestion struct {
	visible, write string
	readers        string // visible without the test of the trash
	question       string // the comment in place of an empty visible
	pending        bool   // visible is being computed
}

// suggestRules compiles each suggestion as if all others were accepted, so that they work together.
func (p *Plan) suggestRules() {
	for _, e := range p.Entities {
		p.suggestVisible(e)
	}
	for _, e := range p.Entities {
		if e.suggested.visible == "" {
			continue
		}
		if rule := p.writeRule(e); p.compiles(e, query.Definition{Visible: rule}) {
			e.suggested.write = rule
		}
	}
}

// suggestVisible returns "" for an entity whose suggestion is in progress, which breaks cycles.
func (p *Plan) suggestVisible(e *Entity) string {
	if e.suggested != nil {
		return e.suggested.visible
	}
	e.suggested = &suggestion{pending: true, question: e.trash.question(kept)}
	defer func() { e.suggested.pending = false }()
	if e.hasPolicies() {
		return ""
	}
	readers := p.readRule(e)
	if rule := e.trash.narrow(readers, kept); rule != "" && p.compiles(e, query.Definition{Visible: rule}) {
		e.suggested.readers = readers
		e.suggested.visible = rule
		p.catalog.Entities[e.Name] = query.Visibility{From: e.From, Visible: rule, Columns: e.shown}
	}
	return e.suggested.visible
}

func isActor(column string) string { return survey.Quote(column) + " = $actor.id" }

// readRule shows a row to those who see its parents, narrowed to its owner and members if it has
// any. It records those parents in e.scope.
func (p *Plan) readRule(e *Entity) string {
	t, s := e.Table, p.shapes[e.Table.Name]
	inherits := s.owner == "" && p.members[t.Name] == nil
	if e.scope = p.tenantKeys(t); inherits || p.teamReads(t) {
		p.addOwnedParents(e)
	}
	var all []string
	for _, k := range e.scope {
		parent := p.byTable[k.Name]
		if parent == nil || parent.suggested != nil && parent.suggested.pending {
			return "" // the tenant cannot be checked
		}
		p.suggestVisible(parent)
		all = append(all, p.nullOrVisible(t, k))
	}
	switch {
	case !inherits && !p.teamReads(t):
		readers := p.readers(t)
		rule := strings.Join(readers, " OR ")
		if rule == "" {
			return ""
		} else if len(readers) > 1 && all != nil {
			rule = "(" + rule + ")"
		}
		all = slices.Insert(all, 0, rule)
	case all == nil, slices.ContainsFunc(e.scope, func(k survey.ForeignKey) bool { return nullTests(t, k) == "" }):
	case inherits:
		all[0] = p.visibleTarget(e.scope[0])
	default: // a row without a parent is its author's
		k := e.scope[0]
		all[0] = fmt.Sprintf("(%s OR (%s) AND %s)", p.visibleTarget(k), strings.TrimSuffix(nullTests(t, k), " OR "), isActor(s.owner))
	}
	return strings.Join(all, " AND ")
}

// addOwnedParents extends e.scope to the other required parents that have a rule. If it is still
// empty, it takes the first optional one.
func (p *Plan) addOwnedParents(e *Entity) {
	for _, required := range []bool{true, false} {
		for _, k := range p.shapes[e.Table.Name].parents {
			if (nullTests(e.Table, k) == "") != required || e.inScope(k) || !required && len(e.scope) > 0 {
				continue
			}
			if parent := p.byTable[k.Name]; parent != nil && p.suggestVisible(parent) != "" {
				e.scope = append(e.scope, k)
			}
		}
	}
}

func (e *Entity) inScope(k survey.ForeignKey) bool {
	return slices.ContainsFunc(e.scope, func(s survey.ForeignKey) bool { return s.Name == k.Name && slices.Equal(s.Columns, k.Columns) })
}

// readers returns the tests for a row's owner, recipient and members.
func (p *Plan) readers(t *survey.Table) (rules []string) {
	s := p.shapes[t.Name]
	if s.owner != "" && !p.membersOnly(t) {
		rules = append(rules, isActor(s.owner))
	}
	if to := s.user(recipientName); to != "" && s.authored() {
		rules = append(rules, isActor(to))
	}
	return append(rules, p.memberRules(t, "$actor.id")...)
}

// memberRules returns a test for each way in which a user can be a member of a row.
func (p *Plan) memberRules(t *survey.Table, user string) (rules []string) {
	members := p.members[t.Name]
	for _, m := range members {
		// Beside a membership table, a user's organization_id is only the one that is selected.
		if m.table.Def == nil || p.shapes[m.table.Name].person && len(members) > 1 {
			continue
		}
		if rule := p.memberRule(m, user); rule != "" {
			rules = append(rules, rule)
		}
	}
	return rules
}

// memberRule returns "" if the membership has a status whose values only the application knows.
func (p *Plan) memberRule(m membership, user string) string {
	where := survey.Quote(m.user) + " = " + user
	if groups := p.groupRules(m, user); groups != nil {
		where = "(" + where + " OR " + strings.Join(groups, " OR ") + ")"
	}
	for _, c := range m.table.Def.Columns {
		name, set, unset := snake.Case(c.Name), " IS TRUE", " IS NOT TRUE"
		if strings.HasSuffix(name, "_at") {
			set, unset = " IS NOT NULL", " IS NULL"
		}
		switch {
		case endedName.MatchString(name):
			where += " AND " + survey.Quote(c.Name) + unset
		case startedName.MatchString(name):
			where += " AND " + survey.Quote(c.Name) + set
		case statusName.MatchString(name) && !p.shapes[m.table.Name].person:
			return ""
		}
	}
	from := p.tableSQL(m.table)
	return fmt.Sprintf("%s IN (SELECT %s FROM %s WHERE %s)", survey.Quote(m.group.Targets[0]), survey.Quote(m.group.Columns[0]), from, where)
}

// groupRules returns the tests for a membership that names a group in place of a user. Groups
// within groups are not followed.
func (p *Plan) groupRules(m membership, user string) (rules []string) {
	if nullTests(m.table, survey.ForeignKey{Columns: []string{m.user}}) == "" || isGroup(m.group) || p.shapes[m.table.Name].person {
		return nil
	}
	for _, k := range p.shapes[m.table.Name].parents {
		if !isGroup(k) || len(k.Columns) != 1 || nullTests(m.table, k) == "" {
			continue
		}
		for _, inGroup := range p.members[k.Name] {
			if inGroup.table.Def == nil || inGroup.table == m.table || !slices.Equal(inGroup.group.Targets, k.Targets) {
				continue
			}
			inGroup.group.Targets = k.Columns // The rule is about this column, and not the group's key.
			if rule := p.memberRule(inGroup, user); rule != "" {
				rules = append(rules, survey.Quote(m.user)+" IS NULL AND "+rule)
			}
		}
	}
	return rules
}

var groupTable = regexp.MustCompile(`(^|_)(group|team)$`)

func isGroup(k survey.ForeignKey) bool { return groupTable.MatchString(singular(snake.Case(k.Table))) }

// writeRule checks the references that clients can set. It repeats the test of the owner, so
// that showing a row to more users does not let them change it.
func (p *Plan) writeRule(e *Entity) string {
	s := p.shapes[e.Table.Name]
	var all []string
	if s.owner != "" && !p.teamWrites(e.Table) {
		all = append(all, isActor(s.owner))
	}
	for _, k := range s.keys {
		byServer := len(k.Columns) == 1 && (s.attributes(k.Columns[0]) || e.trash.sets(k.Columns[0]))
		if s.person || p.byTable[k.Name] == nil || slices.Equal(k.Columns, []string{s.owner}) || byServer {
			continue // clients cannot set it
		}
		all = append(all, p.referenceRule(e, k))
	}
	// Reference rules find rows by their key. This tells tidewire check that clients may choose it.
	for _, i := range e.Table.Def.Key {
		c := e.Table.Def.Columns[i]
		if all != nil && len(s.keys) > 0 && !strings.EqualFold(c.Name, "id") && c.Default == "" && c.Name != s.owner && !refers(s.keys, c.Name) {
			all = append(all, survey.Quote(c.Name)+" IS NOT NULL")
		}
	}
	return strings.Join(all, " AND ")
}

// nullTests returns "column IS NULL OR " for each optional column of a key.
func nullTests(t *survey.Table, k survey.ForeignKey) (text string) {
	for _, name := range k.Columns {
		if i := t.Def.Column(name); i >= 0 && !t.Def.Columns[i].NotNull && !slices.Contains(t.Def.Key, i) {
			text += survey.Quote(name) + " IS NULL OR "
		}
	}
	return text
}

func (p *Plan) visibleTarget(k survey.ForeignKey) string {
	target := p.byTable[k.Name]
	if target.isKey(k.Targets) {
		return survey.Quote(k.Columns[0]) + " IN VISIBLE " + target.Name
	}
	var equal []string
	for i, column := range k.Targets {
		equal = append(equal, "target."+survey.Quote(column)+" = outer."+survey.Quote(k.Columns[i]))
	}
	return "EXISTS (SELECT 1 FROM VISIBLE " + target.Name + " target WHERE " + strings.Join(equal, " AND ") + ")"
}
