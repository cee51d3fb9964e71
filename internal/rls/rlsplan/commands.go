package rlsplan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls"
)

// The plan of a command says which of an entity's readable rows a role may update without changing
// them, or delete. It has the form of a plan for reads: Readers are the roles that may run the
// command at all, and Condition is the translation of its policies. Such plans are made only on
// demand, because they add tables to the change feed and have findings of their own.

// CommandNeed asks which rows of an entity a role may update or delete. Its plan is [Copied] if no
// policies apply to the entity.
func CommandNeed(entity string, command survey.Command) Need {
	return Need{Name: fmt.Sprintf("%s%s of entity %q", Prefix, command, entity), Entity: entity, Command: command}
}

// FindingsOf returns the findings of an entity, with those of its commands that were planned.
func (s *Set) FindingsOf(entity string) []finding.Finding {
	all := slices.Clone(s.Plan(entity).Findings)
	for _, command := range []survey.Command{survey.Update, survey.Delete} {
		for _, f := range s.Plan(CommandNeed(entity, command).Name).Findings {
			if !slices.Contains(all, f) {
				all = append(all, f)
			}
		}
	}
	return all
}

func (pl *planner) planCommand(need Need) (*Plan, error) {
	i := slices.IndexFunc(pl.Entities, func(e Entity) bool { return e.Name == need.Entity })
	reads := pl.set.Plan(need.Entity)
	switch {
	case i < 0, reads.Kind == Copied:
		return &Plan{Reads: Reads{Kind: Copied}, Writes: AsTidewire}, nil
	case reads.Kind == Closed: // the entity has the finding
		return &Plan{Reads: Reads{Kind: Closed, Reason: reads.Reason}}, nil
	}
	t := pl.db.Find(pl.Entities[i].Table)
	p := &Plan{Entity: need.Entity, Reads: Reads{Kind: Evaluated, Reason: "PostgreSQL evaluates the read policies"}}
	for _, role := range bothRoles {
		if reads.Readers&role == 0 || !mayRun(t, need.Command, role) {
			continue
		}
		if err := pl.admit(p, t, need.Command, role); err != nil {
			return nil, err
		}
	}
	r := pl.describeCommand(p, need, t)
	if reads.Kind == Translated {
		reason, err := pl.translateCommand(p, t, need.Command, r)
		if err != nil {
			return nil, err
		}
		if p.Reason = reason; reason == "" {
			p.Kind = Translated
		}
	}
	if p.Kind == Evaluated {
		p.closeUnprobed(t)
	}
	if p.Readers == 0 {
		p.Reads = Reads{Kind: Closed, Reason: fmt.Sprintf("no client role may %s %s", need.Command, t.Name)}
		return p, nil
	}
	return p, pl.planRereads(p, r)
}

// policiesFor returns the policies that apply when one of some roles runs a command.
func policiesFor(t *survey.Table, command survey.Command, roles survey.Roles) []survey.Policy {
	return slices.DeleteFunc(slices.Clone(t.Policies), func(p survey.Policy) bool {
		return !t.RowSecurity || p.Roles&roles == 0 || p.Command != "ALL" && p.Command != string(command)
	})
}

// expressionsOf returns the expressions of a policy that a command has to pass.
func expressionsOf(p survey.Policy, command survey.Command) []string {
	all := []string{p.Using}
	if command == survey.Update && p.Check != p.Using {
		all = append(all, p.Check)
	}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

// mayRun reports whether a role has the privilege for a command, and a policy that allows some
// rows.
func mayRun(t *survey.Table, command survey.Command, role survey.Roles) bool {
	granted := t.Delete
	if command == survey.Update {
		granted = 0
		for _, c := range t.Columns {
			granted |= c.Update
		}
	}
	allows := func(p survey.Policy) bool { return p.Permissive && p.Using != "" }
	return granted&role != 0 && (!t.RowSecurity || slices.ContainsFunc(policiesFor(t, command, role), allows))
}

// admit adds a role to a plan, unless the policies fail for every row and actor.
func (pl *planner) admit(p *Plan, t *survey.Table, command survey.Command, role survey.Roles) error {
	problem, err := pl.tryCommand(t, command, role)
	switch {
	case err != nil:
		return err
	case problem == "":
		p.Readers |= role
		return pl.planProbe(p, t, command, role)
	case role == survey.SignedIn:
		p.report(CodeClosed, fmt.Sprintf("the role %s may %s no row, because %s", pl.set.RoleName(role), command, problem),
			"correct the policy, or the function or the grant that it needs")
	}
	return nil
}

// tryCommand returns why a command always fails for a role, or "".
func (pl *planner) tryCommand(t *survey.Table, command survey.Command, role survey.Roles) (problem string, _ error) {
	failure, err := pl.run(role, explainSQL(t, command))
	if err != nil {
		return "", err
	}
	if isMistake(failure) {
		return "its policies fail: " + failure.Message, nil
	}
	for _, policy := range policiesFor(t, command, role) {
		for _, text := range expressionsOf(policy, command) {
			if !strings.Contains(text, "(") {
				continue
			}
			failure, err := pl.tryPolicy(role, t, survey.Policy{Using: text})
			if err != nil {
				return "", err
			}
			if failure != nil {
				return fmt.Sprintf("policy %q fails: %s", policy.Name, failure.Message), nil
			}
		}
	}
	return "", nil
}

// describeCommand notes in a plan what the policies of its command read.
func (pl *planner) describeCommand(p *Plan, need Need, t *survey.Table) *reach {
	var texts []string
	for _, policy := range policiesFor(t, need.Command, p.Readers) {
		texts = append(texts, expressionsOf(policy, need.Command)...)
	}
	r := newReach(pl.db)
	for _, text := range texts {
		r.follow(text, scope{})
	}
	p.Depends = pl.dependenciesOf(need.Name, r)
	pl.tie(need.Name, p.Depends, func(tr *tracer) {
		for _, text := range texts {
			tr.expression(t, text)
		}
	})
	p.Token = pl.tokenUse(r)
	p.Unprepared = r.immutable || r.dynamic != ""
	return r
}

// translateCommand sets the condition of a plan, or returns why PostgreSQL has to evaluate the
// policies.
func (pl *planner) translateCommand(p *Plan, t *survey.Table, command survey.Command, r *reach) (reason string, err error) {
	if !t.RowSecurity {
		p.Condition = "TRUE"
		return "", nil
	}
	if reason, err := pl.obstacle(t, r); reason != "" || err != nil {
		return reason, err
	}
	options := pl.translatorOptions()
	options.Clock = true
	access, rules := rls.ImportCommand(pl.db, pl.translation.names, t, command, options)
	p.reportWarnings(access)
	if access.Problem != "" {
		return pl.translation.readable(access.Problem), nil
	}
	condition := access.Condition
	if access.Check != "" {
		condition = "(" + condition + ") AND (" + access.Check + ")"
	}
	// Another translation may have given the same name to another rule.
	prefix := Prefix + strings.ToLower(string(command)) + pl.translation.names[t.Name] + "__"
	all := map[string]query.Rule{}
	maps.Copy(all, pl.set.Rules)
	for _, rule := range rules {
		rule.Name, rule.Where = prefix+rule.Name, prefixCalls(prefix, rule.Where, rules)
		all[rule.Name] = rule
	}
	pl.set.Rules = all
	return pl.adopt(p, t, r, prefixCalls(prefix, condition, rules), access.Casts), nil
}

// checkOf returns what WITH CHECK requires of an unchanged row that has passed USING, or "". Most
// policies have one expression for both.
func checkOf(policies []survey.Policy) string {
	var permissive, required []string
	implied := true
	for _, p := range policies {
		check := cmp.Or(p.Check, p.Using)
		adds := check != p.Using && check != "true"
		switch {
		case check == "":
		case p.Permissive:
			permissive = append(permissive, "("+check+")")
			implied = implied && (!adds || p.Using == "")
		case adds:
			required = append(required, "("+check+")")
		}
	}
	if !implied {
		required = append(required, "("+strings.Join(permissive, " OR ")+")")
	}
	return strings.Join(required, " AND ")
}

// TriggersReadingCaller names the triggers that an update of a column fires and whose effect may
// depend on who writes. It returns "" if there are none.
func TriggersReadingCaller(db *survey.Database, config sqlrole.Config, t *survey.Table, column string) string {
	pl := &planner{db: db, set: &Set{Config: config.WithDefaults()}}
	update := Statement{Command: survey.Update, Columns: []string{column}}
	return namesOf(slices.DeleteFunc(pl.callerReaders(t), func(c callerReader) bool { return !c.isUsedBy(update) }))
}

// UpdatesFewerRows reports whether the policies or grants of a table may keep a signed-in user from
// updating a row that the user can read. It compares the texts of policies.
func UpdatesFewerRows(t *survey.Table) bool {
	if !mayRun(t, survey.Update, survey.SignedIn) {
		return true
	}
	reads := policiesFor(t, "SELECT", survey.SignedIn)
	updates := policiesFor(t, survey.Update, survey.SignedIn)
	follows := func(update, read survey.Policy) bool {
		return !slices.ContainsFunc(expressionsOf(update, survey.Update), func(text string) bool { return text != "true" && text != read.Using })
	}
	uncovered := func(read survey.Policy) bool {
		covers := func(update survey.Policy) bool {
			return update.Permissive && update.Using != "" && follows(update, read)
		}
		return read.Permissive && read.Using != "" && !slices.ContainsFunc(updates, covers)
	}
	restricts := func(update survey.Policy) bool {
		repeats := func(read survey.Policy) bool { return !read.Permissive && follows(update, read) }
		return !update.Permissive && !slices.ContainsFunc(reads, repeats)
	}
	return slices.ContainsFunc(reads, uncovered) || slices.ContainsFunc(updates, restricts)
}
