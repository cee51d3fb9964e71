package rlsplan

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// Request is what [Make] plans.
type Request struct {
	Database feed.Database
	Catalog  sqlrole.Catalog
	Config   sqlrole.Config // as it was given
	Entities []Entity
	Needs    []Need
	// Observed has, by entity, the tables that reads have locked although no name led to them.
	Observed map[string][]row.Name
	// AssumePublished plans as if all tables were in the publication, which may not be set up yet.
	AssumePublished bool
	// Surveyed, if not nil, is called when the catalog has been read. Only that waits long for
	// locks.
	Surveyed func()

	chosen string // the allowed role that is planned, or empty
}

type planner struct {
	Request
	ctx context.Context
	db  *survey.Database
	set *Set

	unassumable map[survey.Roles]finding.Finding
	unusual     []*survey.Function // see tryAuthFunctions
	notUnset    []string           // see tryUnsetSettings
	trials      map[*survey.Table]trial
	passed      map[attempt]bool   // see tryTogether
	followed    map[row.Name]error // the outcome of adding a table to the feed
	translation *translation       // nil until one is needed
	operatorUse *TokenUse          // nil until it is needed
}

var bothRoles = []survey.Roles{survey.SignedIn, survey.Anonymous}

// Make reads the catalog and plans all entities. The error means that the database does not answer.
func Make(ctx context.Context, req Request) (*Set, error) {
	pl, err := newPlanner(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := pl.tryTogether(); err != nil {
		return nil, err
	}
	for _, e := range req.Entities {
		if pl.set.Plans[e.Name], err = pl.plan(e); err != nil {
			return nil, err
		}
	}
	pl.set.planner = pl
	if err := pl.planNeeds(req.Needs); err != nil {
		return nil, err
	}
	return pl.set, pl.planAllowedRoles()
}

func newPlanner(ctx context.Context, req Request) (*planner, error) {
	config := req.Config.WithDefaults()
	db, err := req.Catalog.Survey(ctx, config.Role, config.AnonymousRole)
	if err != nil {
		return nil, err
	}
	if req.Surveyed != nil && req.chosen == "" {
		req.Surveyed()
	}
	pl := &planner{Request: req, ctx: ctx, db: db, set: &Set{Config: config, Plans: map[string]*Plan{}}, trials: map[*survey.Table]trial{}}
	pl.followed = map[row.Name]error{}
	pl.set.FoldsCaller = foldsCaller(db)
	for _, t := range db.Tables {
		if t.RowSecurity {
			pl.set.Policed = append(pl.set.Policed, t.Name)
		}
	}
	pl.set.Chosen = req.chosen
	pl.compareRoles()
	if err := pl.tryRoles(); err != nil {
		return nil, err
	}
	if err := pl.tryUnsetSettings(); err != nil {
		return nil, err
	}
	return pl, pl.tryAuthFunctions()
}

func (pl *planner) plan(e Entity) (*Plan, error) {
	t := pl.db.Find(e.Table)
	switch {
	case t == nil:
		return closed("there is no table "+e.Table.String(), "correct the entity's from"), nil
	case t.Def == nil:
		return closed(t.Problem, "give the table a primary key, or name another one"), nil
	case e.Imported != "":
		return pl.planImported(e, t)
	}
	return pl.planPolicies(e, t)
}

func closed(reason, fix string) *Plan {
	p := &Plan{Writes: Rejected}
	p.close(reason, fix)
	return p
}

func (p *Plan) close(reason, fix string) {
	p.Reads = Reads{Kind: Closed, Reason: reason}
	p.report(CodeClosed, "no client can read it: "+reason, fix)
}

func (p *Plan) report(code, message, fix string) {
	p.Findings = append(p.Findings, finding.Finding{Code: code, Message: message, Fix: fix})
}

// planPolicies plans an entity to which the table's present policies apply.
func (pl *planner) planPolicies(e Entity, t *survey.Table) (*Plan, error) {
	if f, found := pl.unassumable[survey.SignedIn]; found {
		return &Plan{Reads: Reads{Kind: Closed, Reason: f.Message}, Writes: Rejected, Findings: []finding.Finding{f}}, nil
	}
	for _, role := range bothRoles {
		if name := pl.set.RoleName(role); t.RowSecurity && t.Exempt&role != 0 {
			return closed(fmt.Sprintf("the role %s bypasses the policies of %s", name, t.Name),
				"name a role in postgres.row_security that is no superuser, has no BYPASSRLS and does not own the table"), nil
		}
	}
	if problem, fix := e.Expects.Unmet(t); problem != "" {
		return closed(problem, fix), nil
	}
	p := &Plan{}
	pl.noteAnonymousRole(p, t)
	pl.reportSearchPath(p, t)
	tried, err := pl.try(t)
	if err != nil {
		return nil, err
	}
	p.Findings = append(p.Findings, tried.findings...)
	if tried.readers == 0 {
		p.Reads = Reads{Kind: Closed, Reason: cmp.Or(tried.reason, "no client role may read "+t.Name.String())}
		return p, nil
	}
	r := pl.describeReads(p, e, t, tried.readers)
	if pl.mustEvaluate(t) {
		p.Kind, p.Reason = Evaluated, "evaluate_policies is set"
		return p, pl.planRereads(p, r)
	}
	if p.Reason, err = pl.translate(p, t, r); err != nil {
		return nil, err
	}
	p.Kind = Translated
	if p.Reason != "" {
		p.Kind, p.Condition = Evaluated, pl.route(t, p.Readers)
	}
	return p, pl.planRereads(p, r)
}

// mustEvaluate reports whether an entity rules out the translation of a table's policies.
func (pl *planner) mustEvaluate(t *survey.Table) bool {
	return slices.ContainsFunc(pl.Entities, func(e Entity) bool { return e.Evaluate && e.Table == t.Name })
}

// noteAnonymousRole reports an anonymous role that was granted a table but cannot be assumed. Many
// databases have no such role, which is no problem.
func (pl *planner) noteAnonymousRole(p *Plan, t *survey.Table) {
	if f, found := pl.unassumable[survey.Anonymous]; found && grantees(t)&survey.Anonymous != 0 {
		p.Findings = append(p.Findings, f)
	}
}

// describeReads notes in a plan what the readers of a table may see, and what its policies read.
func (pl *planner) describeReads(p *Plan, e Entity, t *survey.Table, readers survey.Roles) *reach {
	p.Triggers = len(t.Triggers) > 0
	p.Readers, p.Columns = readers, map[survey.Roles][]string{}
	for _, role := range bothRoles {
		for _, c := range t.Def.Columns {
			if t.Columns[c.Name].Select&readers&role != 0 {
				p.Columns[role] = append(p.Columns[role], c.Name)
			}
		}
	}
	r := newReach(pl.db)
	r.readPolicies(t, scope{})
	p.Depends = pl.dependenciesOf(e.Name, r)
	p.Own = r.dependencyOn(t)
	pl.tie(e.Name, p.Depends, func(tr *tracer) { tr.readPolicies(t) })
	p.Token = pl.tokenUse(r)
	writes := pl.reachOfAllPolicies(t)
	p.readsRole = pl.tokenUse(writes).Role
	for _, c := range t.Def.Columns {
		writes.follow(c.Default, scope{})
	}
	p.Unprepared = r.immutable || r.dynamic != "" || writes.immutable
	return r
}

// dependenciesOf adds the tables that were observed for a plan to its reach, and returns all that
// it reads.
func (pl *planner) dependenciesOf(plan string, r *reach) []Dependency {
	var unknown []Dependency
	for _, name := range pl.Observed[plan] {
		observed := pl.db.Find(name)
		if observed == nil { // a table of an extension
			unknown = append(unknown, Dependency{Table: name})
			continue
		}
		r.whole[observed] = true
		r.table(observed, scope{})
	}
	return append(r.dependencies(), unknown...)
}

// reachOfAllPolicies follows the policies of a table for all commands.
func (pl *planner) reachOfAllPolicies(t *survey.Table) *reach {
	r := newReach(pl.db)
	r.allPolicies(t)
	return r
}

// keyReaders returns the roles that may read a table's key, which clients always get.
func keyReaders(t *survey.Table) survey.Roles {
	roles := survey.Everyone
	for _, k := range t.Def.Key {
		roles &= t.Columns[t.Def.Columns[k].Name].Select
	}
	return roles
}

// unconfiguredSetting returns a setting that is read but not configured as the translator assumes,
// or "".
func (pl *planner) unconfiguredSetting(r *reach) string {
	config := pl.set.Config
	hasClaims := config.Source(sqlrole.ClaimsSetting) == sqlrole.AllClaims
	readsClaims := slices.ContainsFunc(r.settings, func(s settingRead) bool { return s.name == sqlrole.ClaimsSetting && s.schema == "auth" })
	for _, s := range r.settings {
		switch {
		case s.name == "":
			return "with a computed name"
		case s.name == sqlrole.ClaimsSetting:
			if !hasClaims {
				return s.name
			}
		case s.schema == "auth" && isSingleClaim(s.name) && config.Source(s.name) == nil:
			// Supabase's functions try these older settings first.
			if !readsClaims {
				return s.name
			}
		case config.Source(s.name) == nil:
			return s.name
		}
	}
	return ""
}
