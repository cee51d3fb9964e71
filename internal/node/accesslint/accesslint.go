// Package accesslint finds declarations that lack a rule, or with which clients could widen their
// own access or learn what an entity hides. Package verdict decides which findings refuse.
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
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

const actorID = "$actor.id"

var (
	openGuard   = regexp.MustCompile(`^\s*(public|authenticated|true|actor\.id\s*!=\s*(""|''))\s*$`)
	clientInput = regexp.MustCompile(`^\$\w+$`)
	authority   = regexp.MustCompile(`own(er|s)|admin|role|manage|moderat|staff|superuser|permission|creator|created_?by|author`)
	privilege   = regexp.MustCompile(`(?i)^(is_?)?(admin|superuser|staff|roles?|permissions)(_?id)?$`)
	peopleTable = regexp.MustCompile(`(user|profile|member|membership)s?$`)
	bannedUser  = regexp.MustCompile(
		`(\b|_|user)(bans?|suspensions?|(banned|suspended)_?users?)\.user_?id$|\.(banned|blocked|suspended)(_?user)?(_?id)?$`)
)

type reference struct{ entity, column string }

type linter struct {
	actorProof
	entities map[string]declared.Entity // by name in lower case
	rules    map[string]syntax.Expr     // what each named rule grants, by name in lower case
	sets     map[string]sqltext.Tokens  // the statement of each set, by name in lower case
	reads    map[string][]read          // by table
	parents  map[reference]string       // the entities that includes refer to
	// keys is nil without a database.
	keys *keyWalk
}

// Check finds the mutations with which clients could give themselves access, and the unchecked
// references that show without a database.
func Check(cfg declared.All) (warnings []finding.Finding) {
	l := newLinter(cfg)
	for _, m := range l.openWrites() {
		if problem, fix := l.escalation(m); problem != "" {
			warnings = append(warnings, mutationNamed(m.Name).warn(CodeEscalation, problem, fix))
			continue
		}
		for _, r := range l.uncheckedReferences(m, l.parentByName) {
			warnings = append(warnings, r.Finding())
		}
	}
	return slices.Compact(warnings)
}

// openWrites returns the writes that ordinary users may run, under rules that the linter can read.
func (l *linter) openWrites() []declared.Mutation {
	namesRole := func(t syntax.Test) bool { return mentionsActor(t) && namesAuthority(t) }
	return slices.DeleteFunc(plainWrites(l.cfg), func(m declared.Mutation) bool {
		e, guard := l.cfg.EntityNamed(m.Entity), strings.TrimSpace(m.Guard)
		isTrusted := guard == declared.ByApp || guard == "false" || requires(treeOfOutline(outlineOf(l.cfg, guard)), namesRole)
		return e.Name == "" || hasDatabaseRules(e) || isTrusted
	})
}

// writeOf returns a write with the conditions that can admit a user, its policy among them.
func (l *linter) writeOf(m declared.Mutation, e declared.Entity) ruledWrite {
	w := newWrite(m, e, l.grantsOf)
	w.condition.Args = append(w.condition.Args, treeOfOutline(outlineOf(l.cfg, e.Policy)))
	w.isPersonal = l.trusts(e) || slices.ContainsFunc(w.rules, func(rule string) bool { return l.condition(rule) })
	return w
}

func tableOf(e declared.Entity) string {
	return strings.ToLower(e.From[strings.Index(e.From, ".")+1:])
}

func newLinter(cfg declared.All) *linter {
	l := &linter{
		actorProof: newActorProof(cfg),
		entities:   map[string]declared.Entity{},
		rules:      map[string]syntax.Expr{},
		sets:       map[string]sqltext.Tokens{},
		reads:      map[string][]read{},
		parents:    map[reference]string{},
	}
	for _, e := range cfg.Entities {
		l.entities[strings.ToLower(e.Name)] = e
	}
	uses := usesOf(cfg)
	// asUsed marks the reads of a rule or a set that is only tested under a negation.
	asUsed := func(kind, name string, reads []read) []read {
		name = strings.ToLower(name)
		if uses[use{kind, name, true}] && !uses[use{kind, name, false}] {
			for i := range reads {
				reads[i].onlyDenies = !reads[i].onlyDenies
			}
		}
		return reads
	}
	for _, r := range cfg.Rules {
		l.rules[strings.ToLower(r.Name)] = l.grantsOf(r.Where)
		l.noteReads("rule", r.Name, asUsed("rule", r.Name, readsOf(cfg, r.Where)))
	}
	for _, s := range cfg.Sets {
		statement := statementOf(s.SQL)
		l.sets[strings.ToLower(s.Name)] = statement
		if slices.ContainsFunc(statement, isActorToken) {
			l.noteReads("set", s.Name, asUsed("set", s.Name, statementReads(statement)))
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

func (l *linter) noteParents(entity string, includes map[string]declared.Include) {
	for _, include := range includes {
		if column, _ := include.By.(string); include.One != "" {
			l.parents[reference{entity, column}] = include.One
		} else {
			l.parents[reference{cmp.Or(include.Many, include.Count), column}] = entity
		}
		l.noteParents(cmp.Or(include.One, include.Many), include.Include)
	}
}

// ruledWrite is a mutation with the conditions that apply to it.
type ruledWrite struct {
	entity    declared.Entity
	operation string
	inputs    []string       // columns that the client sets
	stored    []string       // those of the inputs that come from the row of an earlier step
	claims    []string       // columns set from a claim other than the id, or from a fresh key
	condition syntax.Logical // the AND of the conditions, in normal form
	rules     []string       // the text of each condition, and of the where
	// isPersonal means that one of the rules tests the user.
	isPersonal bool
}

// newWrite describes a write. treeOf returns the normal form of each of its conditions.
func newWrite(m declared.Mutation, e declared.Entity, treeOf func(rule string) syntax.Expr) ruledWrite {
	w := ruledWrite{entity: e, operation: "delete"}
	values, rule, visible := m.Update, e.Delete, e.Visible
	if len(m.Insert) > 0 {
		if w.operation, values, rule = "insert", m.Insert, e.Insert; rule != "" {
			visible = ""
		}
	} else if m.Update != nil {
		w.operation, rule = "update", e.Update
	}
	rule = cmp.Or(rule, e.Write)
	w.rules = []string{visible, rule, m.Require, m.Where}
	required := requiredOfColumns(treeOf(m.Require), values)
	w.condition = syntax.Logical{Op: "and", Args: []syntax.Expr{required, treeOf(visible), treeOf(rule)}}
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
func (w ruledWrite) ruleKey() string {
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
func requiredOfColumns(require syntax.Expr, values map[string]any) syntax.Expr {
	columns := map[string]syntax.Operand{}
	for _, column := range slices.Sorted(maps.Keys(values)) {
		value, _ := values[column].(string)
		if input := strings.ToLower(value); isInput(input) {
			columns[input[1:]] = syntax.Operand{Kind: syntax.IsColumn, Text: strings.ToLower(column)}
		}
	}
	return substituting(columns).condition(require)
}

func isActor(t string) bool { return strings.HasPrefix(t, "$actor.") }

func isClaim(t string) bool { return isActor(t) && t != actorID }

// withCalledRules returns the AND of a test and of each named rule that it reaches, once.
func (l *linter) withCalledRules(t syntax.Test) syntax.Logical {
	whole := syntax.Logical{Op: "and", Args: []syntax.Expr{t}}
	seen := map[string]bool{}
	for i := 0; i < len(whole.Args); i++ {
		for _, o := range syntax.All[syntax.Operand](whole.Args[i]) {
			if o.Call != nil && !seen[o.Call.Name] {
				seen[o.Call.Name] = true
				whole.Args = append(whole.Args, l.rules[o.Call.Name])
			}
		}
	}
	return whole
}

// privileged reports whether a test asks the token or another row for ownership or a role.
func (l *linter) privileged(t syntax.Test) bool {
	whole := l.withCalledRules(t)
	isSubquery := func(s *syntax.Selection) bool { return !s.ByKey }
	asks := slices.ContainsFunc(paramsIn(whole), isClaim) || slices.ContainsFunc(syntax.All[*syntax.Selection](whole), isSubquery)
	isNamed := namesAuthority(whole)
	for _, inner := range syntax.All[syntax.Test](whole) {
		for _, token := range l.sets[inner.Set] {
			asks = asks || token.Is("select") || isClaim(paramOf(token))
			isNamed = isNamed || authority.MatchString(token.Text)
		}
	}
	return asks && isNamed
}

// administers reports whether a test is privileged, or is an IN WRITABLE of an entity that only
// owners or some roles may update. entered has the entities on the way, so that a cycle ends.
func (l *linter) administers(t syntax.Test, entered []string) bool {
	if t.Not || len(t.Selects) == 0 {
		return l.privileged(t)
	}
	from := t.Selects[0].From[0]
	if !from.Writable || slices.Contains(entered, from.Name.Text) {
		return l.privileged(t)
	}
	e := l.cfg.EntityNamed(from.Name.Text)
	return requires(l.grantsOf(cmp.Or(e.Update, e.Write)), func(inner syntax.Test) bool {
		ownsRow := slices.Contains(paramsIn(inner), actorID) && namesAuthority(inner)
		return ownsRow || l.administers(inner, append(entered, from.Name.Text))
	})
}

// free reports whether an ordinary client can give a column any value.
func (l *linter) free(w ruledWrite, column string) bool {
	return !requires(w.condition, func(t syntax.Test) bool { return hasName(namesIn(t), column) || l.privileged(t) })
}

// escalation describes how a mutation changes who has access. problem is empty if it does not.
func (l *linter) escalation(m declared.Mutation) (problem, fix string) {
	e := l.cfg.EntityNamed(m.Entity)
	if e.UpdateCheck != "" { // Either rule can require a privilege.
		e.Update = "(" + cmp.Or(e.Update, e.Write, "TRUE") + "\n) AND (" + e.UpdateCheck + "\n)"
	}
	w := l.writeOf(m, e)
	const format = "limit the %s rule of entity %q to owners or administrators, as in team_id IN WRITABLE team, " +
		"or restrict or remove what the mutation sets"
	return l.changedAccess(w), fmt.Sprintf(format, w.operation, e.Name)
}

func (l *linter) changedAccess(w ruledWrite) string {
	if requires(w.condition, func(t syntax.Test) bool { return l.administers(t, nil) }) {
		return ""
	}
	table := tableOf(w.entity)
	holdsRoles := peopleTable.MatchString(table)
	for _, r := range l.reads[table] {
		if r.parent && (w.operation == "insert" || w.isPersonal) {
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
func (l *linter) unrestricted(w ruledWrite, r read) string {
	if r.onlyDenies && (w.operation == "insert" || w.concernsOthers(r) || l.undoesOwnInsert(w)) {
		return "" // Users may block others, and lift their own blocks.
	}
	for _, column := range w.inputs {
		if r.mentions(column) && l.free(w, column) {
			return "set any " + column + " in"
		}
	}
	switch {
	case w.operation == "delete" && (r.negated || !w.isPersonal):
		return "delete from"
	case w.operation == "insert" && !r.negated && !r.mentions("id") && !slices.ContainsFunc(slices.Concat(w.inputs, w.claims), r.mentions):
		return "add themselves to"
	}
	return ""
}

// concernsOthers reports whether a write reaches only rows that have its user in another column
// than a subquery looks for, as with blocker_id in the write and blocked_id in the subquery.
func (w ruledWrite) concernsOthers(r read) bool {
	isOther := func(column string) bool { return !slices.Contains(r.users, column) }
	return len(r.users) > 0 && slices.ContainsFunc(ownerColumns(w.rules...), isOther)
}

// undoesOwnInsert reports whether a write deletes only rows that its user has made. An insert must
// name its user as their maker, as with blocker_id, and the delete must test every such column.
func (l *linter) undoesOwnInsert(w ruledWrite) bool {
	owners := ownerColumns(w.rules...)
	return w.operation == "delete" && slices.ContainsFunc(l.openWrites(), func(m declared.Mutation) bool {
		var makers []string
		for column, value := range m.Insert {
			if value == any(actorID) {
				makers = append(makers, strings.ToLower(column))
			}
		}
		isTested := func(column string) bool { return slices.Contains(owners, column) }
		namesMaker := func(column string) bool { return l.namesMaker(tableOf(w.entity), column) }
		return m.Entity == w.entity.Name && all(makers, isTested) && slices.ContainsFunc(makers, namesMaker)
	})
}

// namesMaker reports whether a column has the user who made a row, as far as the declarations show.
// That is not so if a mutation stores other users there. The backend may do that too, in a column
// that is named for the subject of a ban.
func (l *linter) namesMaker(table, column string) bool {
	for _, m := range plainWrites(l.cfg) {
		for _, values := range []map[string]any{m.Insert, m.Update} {
			for name, value := range values {
				isSame := strings.EqualFold(name, column) && tableOf(l.cfg.EntityNamed(m.Entity)) == table
				if isSame && value != any(actorID) {
					return false
				}
			}
		}
	}
	return !bannedUser.MatchString(table + "." + column)
}
