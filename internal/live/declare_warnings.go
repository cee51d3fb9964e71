package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// RowSecurityWarning is a finding that belongs to no [RowSecurityPlan]. Most say that a declaration
// reads or writes a table past its policies. Those keep an engine from starting, but do not stop
// one that runs.
type RowSecurityWarning struct {
	// Kind is entity, query or mutation, and Name the name of that declaration.
	Kind, Name string
	RowSecurityFinding
}

// RowSecurityWarnings returns the warnings of the last check. It does not ask the database. A
// running engine checks its declarations at the start, after [Engine.Redeclare], and when the plans
// of row security change. [Engine.RefreshRowSecurity] checks them too.
func (e *Engine) RowSecurityWarnings() []RowSecurityWarning {
	return e.declared.rowSecurityWarnings()
}

func (d *declarations) rowSecurityWarnings() []RowSecurityWarning {
	d.warnings.mu.Lock()
	defer d.warnings.mu.Unlock()
	return slices.Clone(d.warnings.last)
}

// warnings keeps the outcome of the last check.
type warnings struct {
	wake chan struct{}

	mu   sync.Mutex // guards below
	last []RowSecurityWarning
}

func (w *warnings) rouse() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// warningsRetry is how long a check waits after the database has not answered.
const warningsRetry = 30 * time.Second

// Verify returns an error if a declaration gets past policies, or has times in an unknown zone.
// Such an error is an [ErrRefused], and any other means that the database has not answered.
func (e *Engine) Verify(ctx context.Context) error { return e.declared.verify(ctx) }

func (d *declarations) verify(ctx context.Context) error {
	if err := d.check(ctx); err != nil {
		return err
	}
	var refused []error
	for _, w := range d.rowSecurityWarnings() {
		if w.Code == rlsplan.CodeBypassed {
			refused = append(refused, fmt.Errorf("%w: %s %q: %s: %s", ErrRefused, w.Kind, w.Name, w.Message, w.Fix))
		}
	}
	return errors.Join(refused...)
}

// refuseAtStart is [Engine.Verify], but waits for the database. It returns nil when ctx ends.
func (d *declarations) refuseAtStart(ctx context.Context, failures *slog.Logger) error {
	delay := backoff.Backoff{Max: 5 * time.Second}
	for attempt := 1; ; attempt++ {
		err := d.verify(ctx)
		if err == nil || errors.Is(err, ErrRefused) {
			return err
		}
		if ctx.Err() == nil {
			failures.Warn("reading the database's policies failed; retrying", "error", err)
		}
		if !backoff.Sleep(ctx, delay.Delay(attempt)) {
			return nil
		}
	}
}

// runWarnings checks the declarations again whenever they or the policies may have changed.
func (d *declarations) runWarnings(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-retry:
		case <-d.warnings.wake:
		case <-ctx.Done():
			return
		}
		retry = nil
		if err := d.check(ctx); err != nil { // the outage is reported elsewhere
			retry = time.After(warningsRetry)
		}
	}
}

// check replaces the warnings, and logs the new ones.
func (d *declarations) check(ctx context.Context) error {
	db, err := d.policies.Survey(ctx)
	if err != nil {
		return err
	}
	var found []RowSecurityWarning
	if db != nil {
		found = d.newDeclarationCheck(ctx, db).run()
	}
	d.warnings.mu.Lock()
	before := d.warnings.last
	d.warnings.last = found
	d.warnings.mu.Unlock()
	for _, w := range found {
		if !slices.Contains(before, w) {
			d.log.Warn("row-level security needs attention", w.Kind, w.Name, "reason", w.Message, "fix", w.Fix)
		}
	}
	return nil
}

// declarationCheck compiles the declarations against a survey of the catalog, so that it adds no
// table to the change feed.
type declarationCheck struct {
	declared  *declarations
	db        *survey.Database
	set       *rlsplan.Set // nil if nothing has row security
	catalog   query.Catalog
	entities  []Entity
	templates []*template
	found     []RowSecurityWarning
	// fromDatabase describes a table and adds it to the feed.
	fromDatabase func(row.Name) (*row.Table, error)
}

func (d *declarations) newDeclarationCheck(ctx context.Context, db *survey.Database) *declarationCheck {
	c := &declarationCheck{declared: d, db: db, set: d.policies.Last(), catalog: d.catalog(ctx)}
	c.fromDatabase = c.catalog.Table
	c.catalog.Table = db.Describe
	c.catalog.ForeignKeys = func(name row.Name) (keys []sqlinfo.ForeignKey, _ error) {
		t := db.Find(name)
		if t == nil {
			return nil, nil
		}
		for _, fk := range t.ForeignKeys {
			keys = append(keys, sqlinfo.ForeignKey{Columns: fk.Columns, Target: fk.Name, Targets: fk.Targets})
		}
		return keys, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c.entities = slices.Collect(maps.Values(d.entities.byName))
	c.templates = slices.Collect(maps.Values(d.templates))
	return c
}

func (c *declarationCheck) run() []RowSecurityWarning {
	for _, entity := range c.entities {
		if !entity.Unfiltered && entity.ImportedPolicies == "" && !entity.isClosed() {
			c.attempt("entity", entity.Name, func() { c.checkEntity(entity) })
		}
	}
	for _, tp := range c.templates {
		c.attempt("query", tp.def.Name, func() { c.checkQuery(tp) })
	}
	for name, w := range c.declared.policies.Writes() {
		c.attempt("mutation", name, func() { c.checkWrite(name, w) })
	}
	slices.SortFunc(c.found, func(a, b RowSecurityWarning) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Message, b.Message))
	})
	return slices.Compact(c.found)
}

// attempt checks one declaration, and reports it as unchecked if the check panics.
func (c *declarationCheck) attempt(kind, name string, check func()) {
	for _, f := range finding.Attempt("row security", check) {
		c.found = append(c.found, RowSecurityWarning{kind, name, RowSecurityFinding{f.Code, f.Message, f.Fix}})
	}
}

// reportBypass reports a table if it has policies. Many applications enable row-level security
// without any, only to shut out another API. That counts only beside Tidewire's row security.
func (c *declarationCheck) reportBypass(kind, name string, table row.Name, how, fix string) {
	t := c.db.Find(table)
	if t == nil || !t.RowSecurity {
		return
	}
	forOthers := func(p survey.Policy) bool { return p.To != c.db.User }
	if c.set != nil || slices.ContainsFunc(t.Policies, forOthers) {
		message := fmt.Sprintf("%s %s past its policies", how, t.Name)
		c.found = append(c.found, RowSecurityWarning{kind, name, RowSecurityFinding{rlsplan.CodeBypassed, message, fix}})
	}
}

func (c *declarationCheck) checkWrite(name string, w secure.Write) {
	if w.AsRole {
		c.checkOwnerRights("mutation", name, w.Statements)
		return
	}
	for _, t := range rlsplan.TablesOf(c.db, w.Statements) {
		c.reportBypass("mutation", name, t.Name, "it writes or reads",
			"set row_security: true on the mutation, or unfiltered: true if its own conditions are enough")
	}
}

// checkOwnerRights reports what statements get past although they run under the role.
func (c *declarationCheck) checkOwnerRights(kind, name string, statements []string) {
	for _, access := range rlsplan.OwnerAccesses(c.db, statements) {
		c.reportBypass(kind, name, access.Table.Name, access.Through+" has its owner's rights, and takes it to",
			"row_security does not change that: "+access.Fix+", or set unfiltered: true on the "+kind+" if every user may have those rights")
	}
}

func (c *declarationCheck) checkEntity(entity Entity) {
	own := row.ParseName(row.PostgreSQL, entity.From)
	if !entity.RowSecurity {
		c.reportBypass("entity", entity.Name, own, "it reads and writes",
			"set row_security: true on the entity, or unfiltered: true if its own rules are enough")
	}
	if t := c.db.Find(own); t != nil {
		if problem, fix := entity.expectation().Unmet(t); problem != "" {
			c.found = append(c.found, RowSecurityWarning{"entity", entity.Name, RowSecurityFinding{rlsplan.CodeBypassed, problem, fix}})
		}
	}
	table, err := c.db.Describe(own)
	if err != nil {
		return
	}
	catalog := c.catalog
	catalog.Limit = func(read query.TableRead) query.PolicyLimit {
		if read.Entity == "" {
			c.reportBypass("entity", entity.Name, read.Table, "its rules read",
				"select FROM VISIBLE an entity with row_security over that table, or set unfiltered: true on this entity if the rules must see all rows")
		}
		return query.PolicyLimit{}
	}
	for _, rule := range []string{entity.Visible, entity.Write, entity.Insert, entity.Update, entity.UpdateCheck, entity.Delete} {
		if strings.TrimSpace(rule) != "" {
			// Any interval allows $now. A rule that does not compile is rejected where it is used.
			_, _ = query.CompileWith(query.Definition{Name: entity.Name, Where: rule, Every: time.Hour}, table, catalog)
		}
	}
}

func (c *declarationCheck) checkQuery(tp *template) {
	name := tp.def.Name
	if tp.def.RowSecurity {
		c.reportPlan(name, rlsplan.StatementNeed(name, sqlinfo.RoleStatement{}))
		if !tp.def.Unfiltered {
			c.checkOwnerRights("query", name, []string{tp.def.SQL})
			c.checkStatementRules(tp.def)
		}
		return
	}
	table, err := c.describeForQuery(tp.table)
	if tp.def.Derived() {
		table, err = &row.Table{Name: tp.table, Engine: row.PostgreSQL}, nil
	}
	if err != nil || tp.def.Unfiltered {
		return
	}
	catalog := c.catalog
	catalog.Table = c.describeForQuery
	f := c.declared.footprintOf(tp, table, catalog)
	for _, need := range f.needs {
		c.reportPlan(name, need)
	}
	if f.filtered && tp.def.SQL != "" {
		c.checkStatementRules(tp.def)
	}
	c.checkGrants(name, tp.def.Entity, f.accesses)
	c.checkAnonymousGrants(tp.def, table, catalog, f)
	for _, read := range f.reads {
		switch {
		case read.Entity != "": // an entity has a warning of its own
		case f.limits(read): // Its policies and grants apply.
		case read.DenyList:
			c.reportBypass("query", name, read.Table, "a negation in its visible reads",
				"select FROM VISIBLE an entity with row_security over that table, or set unfiltered: true on the query if hidden rows must count")
		case tp.def.SQL != "":
			c.reportBypass("query", name, read.Table, "it reads",
				"set row_security: true on the query, or unfiltered: true if every subscriber may read that")
		default:
			c.reportBypass("query", name, read.Table, "it reads",
				"declare an entity with row_security over that table, or set unfiltered: true on the query if every subscriber may read that")
		}
	}
}

// checkStatementRules reports the tables of a sql query under row-level security that have neither
// that nor an entity with a rule.
func (c *declarationCheck) checkStatementRules(def query.Definition) {
	if !def.NeedsRules {
		return
	}
	for _, t := range rlsplan.TablesOf(c.db, []string{def.SQL}) {
		isCovered := func(e Entity) bool {
			return row.ParseName(row.PostgreSQL, e.From) == t.Name && (e.hasRule() || e.RowSecurity)
		}
		if t.View != "" || t.RowSecurity || slices.ContainsFunc(c.entities, isCovered) {
			continue
		}
		c.found = append(c.found, RowSecurityWarning{"query", def.Name, RowSecurityFinding{
			Code:    rlsplan.CodeBypassed,
			Message: fmt.Sprintf("its sql reads %s, which has neither row-level security nor a rule, so it could show its users any row of that table", t.Name),
			Fix:     fmt.Sprintf(`run ALTER TABLE %s ENABLE ROW LEVEL SECURITY, or give the table an entity with a visible condition or visible: "TRUE"`, t.SQL()),
		}})
	}
}

// describeForQuery also describes the tables of extensions, which the survey leaves out. One that
// has a plan is in the feed already, because a query over it has been compiled.
func (c *declarationCheck) describeForQuery(name row.Name) (*row.Table, error) {
	if c.db.Find(name) == nil && c.set.Has(rlsplan.TableNeed(name).Name) {
		return c.fromDatabase(name)
	}
	return c.db.Describe(name)
}

// checkGrants reports the roles that lack a grant for a query.
func (c *declarationCheck) checkGrants(name, entity string, accesses []sqlinfo.Access) {
	if c.set == nil {
		return
	}
	for _, f := range c.set.GrantFindings(entity, accesses) {
		c.found = append(c.found, RowSecurityWarning{"query", name, RowSecurityFinding{f.Code, f.Message, f.Fix}})
	}
}

// checkAnonymousGrants reports a public query whose result lacks rows for anonymous users. Many
// applications keep them out by granting them nothing, so they must be readers of some entity.
func (c *declarationCheck) checkAnonymousGrants(def query.Definition, table *row.Table, catalog query.Catalog, f *footprint) {
	if c.set == nil || !def.GuardIsPublic {
		return
	}
	isReadable := func(entity string) bool { return c.set.Plan(entity).Readers&survey.Anonymous != 0 }
	withheld := c.set.Withheld(survey.Anonymous, f.accesses)
	if withheld == nil || !slices.ContainsFunc(f.entities, isReadable) {
		return
	}
	catalog.Limit = func(query.TableRead) query.PolicyLimit { return query.PolicyLimit{} }
	secure.View{Set: c.set, Roles: survey.Anonymous}.Withhold(&def, &catalog, withheld)
	q, err := query.CompileWith(def, table, catalog)
	if err != nil { // It is reported where the query is compiled for clients.
		return
	}
	own, _ := ownRead(def)
	missed := slices.DeleteFunc(slices.Clone(f.accesses), func(a sqlinfo.Access) bool {
		return a.Relation != own.Table && !slices.Contains(q.Missed, a.Relation)
	})
	if ungranted := c.set.Ungranted(survey.Anonymous, def.Entity, missed); ungranted != nil {
		found := ungranted.AnonymousFinding()
		c.found = append(c.found, RowSecurityWarning{"query", def.Name, RowSecurityFinding{found.Code, found.Message, found.Fix}})
	}
}

// reportPlan gives a query the findings of a plan that it needs.
func (c *declarationCheck) reportPlan(name string, need rlsplan.Need) {
	if c.set == nil || c.set.Plans[need.Name] == nil { // the query has not been compiled yet
		return
	}
	p := c.set.Plans[need.Name]
	for _, f := range p.Findings {
		if need.Statement == nil {
			f.Message = "it reads " + need.Table.String() + ", and " + f.Message
		}
		c.found = append(c.found, RowSecurityWarning{"query", name, RowSecurityFinding{f.Code, f.Message, f.Fix}})
	}
	if t := c.db.Find(need.Table); t != nil && t.RowSecurity && len(p.Findings) == 0 && !rlsplan.ShowsRows(t) {
		c.found = append(c.found, RowSecurityWarning{"query", name, RowSecurityFinding{
			Code:    rlsplan.CodeClosed,
			Message: fmt.Sprintf("it sees no row of %s, because no policy and grant let a client role read that table", t.Name),
			Fix:     "add a policy, or set unfiltered: true on the query if every subscriber may read that",
		}})
	}
}
