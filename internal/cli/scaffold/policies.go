package scaffold

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// Serving says how a table with row-level security will be read.
type Serving string

// The first two are for entities with row_security, and the next two for copied rules.
const (
	Translated Serving = "translated"
	Evaluated  Serving = "evaluated"
	Imported   Serving = "imported"
	Partial    Serving = "partial" // a policy was left out
	Closed     Serving = "closed"
)

// importPolicies translates the policies of the entities. Without copying, the translation only
// says which operations and columns clients have.
func (p *Plan) importPolicies(entities map[row.Name]string, o Options) {
	failing := map[row.Name]string{}
	var policed []*survey.Table
	for _, e := range p.Entities {
		if lacksPolicies(e.Table) { // It gets rules of its own, which no copied policy may inherit.
			delete(entities, e.Table.Name)
		} else if e.Table.RowSecurity {
			policed = append(policed, e.Table)
		}
		for _, f := range o.Plans.Plan(e.Table.String()).Findings {
			if f.Code == rlsplan.CodeClosed {
				failing[e.Table.Name] = f.Message
			}
		}
	}
	advice := adviseFlags(p.db, policed, o.RowSecurity)
	p.Advice = advice.String()
	tables, rules := rls.Import(p.db, entities, rls.Options{Settings: o.RowSecurity.Settings, Clock: !p.copies, Failing: failing})
	if p.copies {
		p.rules = rules
	}
	for _, e := range p.Entities {
		if e.policies = tables[e.Table.Name]; e.policies == nil {
			continue
		}
		planned := o.Plans.Plan(e.Table.String())
		if p.copies {
			e.serveCopy(planned)
		} else {
			e.servePlan(planned, advice)
		}
	}
}

// servePlan reports the plan that the server would choose.
func (e *Entity) servePlan(planned *rlsplan.Plan, advice flagAdvice) {
	e.Serving, e.Cause = Serving(planned.Kind), planned.Reason
	failure := slices.IndexFunc(planned.Findings, func(f finding.Finding) bool { return f.Code == rlsplan.CodeClosed })
	onlyAnonymous := planned.Readers == survey.Anonymous
	if failure >= 0 && onlyAnonymous { // The policies fail for signed-in users.
		e.Serving, e.Cause = Closed, planned.Findings[failure].Message
	}
	cause := e.Cause
	for _, f := range planned.Findings {
		switch {
		case f.Message == cause && f.Code == rlsplan.CodeRole && advice.otherRole:
			e.Cause = "its policies are not for the default role; fix: " + advice.String()
		case f.Message == cause:
			e.Cause += "; fix: " + f.Fix
		case e.Serving != Closed:
			e.Notes = append(e.Notes, f.Message)
		}
	}
}

// serveCopy reports how much of the read policies was copied.
func (e *Entity) serveCopy(planned *rlsplan.Plan) {
	in := e.policies
	e.Serving, e.Cause = Imported, in.Select.Problem
	switch {
	case in.Select.Condition == rls.Closed:
		e.Serving, e.Cause = Closed, cmp.Or(e.Cause, "no client role may read it")
	case in.Select.Problem != "":
		e.Serving = Partial
		if planned.Readers == survey.SignedIn { // the policy that was left out may be what denies the others
			in.Select.Condition = "$actor.id IS NOT NULL AND (" + in.Select.Condition + ")"
		}
	}
}

// allowedWrites returns what clients may write, for choosing mutations. An operation whose policies
// were not translated counts as allowed: PostgreSQL decides it, or the user completes its rule.
func (e *Entity) allowedWrites() *rls.Table {
	access := *e.policies
	for _, a := range []*rls.Access{&access.Insert, &access.Update, &access.Delete} {
		switch {
		case a.Roles == 0, a != &access.Insert && access.Select.Roles == 0:
			a.Condition = rls.Closed
		case a.Problem != "":
			a.Condition = "TRUE"
		}
	}
	return &access
}

func (e *Entity) hasPolicies() bool { return e.policies != nil }

// writePostgres writes the key postgres for such a database.
func (p *Plan) writePostgres(w *writer) {
	switch p.db.Engine {
	case row.PostgreSQL:
	case row.SQLite, row.MySQL:
		return
	default:
		panic(sqldialect.Unknown(p.db.Engine))
	}
	var security mapping
	security.set("role", p.security.Role)
	security.set("anonymous_role", p.security.AnonymousRole)
	if p.security.Settings != nil {
		security = append(security, "settings: "+settingYAML(p.security.Settings))
	}
	w.line("postgres:")
	if security != nil && p.followsPolicies() {
		w.line("  row_security: %s", security)
	}
	if p.UTC() {
		w.line("  timestamps: utc # as %s stores them", p.Framework)
	} else if zone := p.UnknownZone(); zone != "" {
		w.line("  timestamps: local # timestamp columns hold the time in %s; write utc if your application stores UTC", zone)
	}
	w.line("  connections: %d # for the reads and writes of each node", connbudget.Default)
}

func settingYAML(source any) string {
	fields, ok := source.(map[string]any)
	if !ok {
		path, _ := source.(string)
		return Literal(path)
	}
	var m mapping
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		m = append(m, scalar(name)+": "+settingYAML(fields[name]))
	}
	return m.String()
}

// writePolicies writes the rules of an entity whose table has row-level security.
func (p *Plan) writePolicies(w *writer, e *Entity) {
	if !p.copies {
		comment := ""
		if e.Cause != "" {
			comment = " # " + string(e.Serving) + ": " + Printable(e.Cause)
		}
		w.line("    row_security: true%s", comment)
		return
	}
	in, complete := e.policies, true
	w.line("    imported_policies: %q # tidewire doctor reports when they change", rls.Fingerprint(p.db, e.Table))
	for i, a := range []rls.Access{in.Select, in.Insert, in.Update, in.Delete} {
		key := [...]string{"visible", "insert", "update", "delete"}[i]
		if a.Problem != "" {
			complete = false
			w.line("    # Not imported into %s: %s", key, Printable(a.Problem))
		}
		w.line("    %s: %s", key, wrapped(a.Condition))
		if a.Check != "" {
			w.line("    update_check: %s", wrapped(a.Check))
		}
	}
	for _, policy := range e.Table.Policies {
		if !complete {
			w.line("    #   %s", Printable(policy.String()))
		}
	}
}

const lineWidth = 100

// wrapped is [condition] for the value of an entity's or a rule's key. It folds a long text before
// AND and OR. YAML reads each of these line breaks as the space that it replaces.
func wrapped(text string) string {
	if len(text) <= lineWidth || Printable(text) != text {
		return condition(text)
	}
	out, width := ">-", lineWidth
	for phrase := range strings.SplitSeq(strings.NewReplacer(" AND ", "\nAND ", " OR ", "\nOR ").Replace(text), "\n") {
		if width += len(phrase) + 1; width > lineWidth {
			out += "\n     "
			width = len(phrase)
		}
		out += " " + phrase
	}
	return out
}
