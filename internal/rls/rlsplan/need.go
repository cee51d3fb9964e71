package rlsplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// Need is something other than an entity for which a query needs a plan: a table that the query
// reads beside an entity with row security, the query's own statement, or a command on an entity.
type Need struct {
	// Name is the key in [Set.Plans], which no entity has.
	Name      string
	Table     row.Name
	Statement *sqlinfo.RoleStatement
	// Entity and Command are set by [CommandNeed].
	Entity  string
	Command survey.Command
}

// TableNeed asks for the policies of a table. Its plan is [Copied] if the table has no row-level
// security, or is a view, and then changes only with the grants.
func TableNeed(table row.Name) Need {
	return Need{Name: Prefix + "table " + table.String(), Table: table}
}

// StatementNeed asks for the plan of a query's statement, which is [Evaluated] or [Closed].
func StatementNeed(query string, s sqlinfo.RoleStatement) Need {
	return Need{Name: fmt.Sprintf("%squery %q", Prefix, query), Statement: &s}
}

// IsNeed reports whether a key of [Set.Plans] is that of a [Need].
func IsNeed(name string) bool { return strings.HasPrefix(name, Prefix) }

// Subject words a key of [Set.Plans] for people.
func Subject(name string) string {
	if subject, isNeed := strings.CutPrefix(name, Prefix); isNeed {
		return subject
	}
	return fmt.Sprintf("entity %q", name)
}

// ErrDistrusted means that a set cannot be extended, because the catalog has changed since.
var ErrDistrusted = errors.New("the policies have changed, and cannot be read")

// Extend returns a set that also has the plans of some needs. It does not read the catalog again.
// Calls for a set and for those derived from it must not overlap.
func (s *Set) Extend(ctx context.Context, needs []Need) (*Set, error) {
	if s.Outdated {
		return nil, ErrDistrusted
	}
	next, pl := *s, *s.planner
	next.Plans = maps.Clone(s.Plans)
	next.planner = &pl
	pl.ctx, pl.set = ctx, &next
	if err := pl.planNeeds(needs); err != nil {
		return nil, err
	}
	next.Allowed = maps.Clone(s.Allowed)
	for _, role := range slices.Sorted(maps.Keys(s.Allowed)) {
		allowed, err := s.Allowed[role].Extend(ctx, needs)
		if err != nil {
			return nil, err
		}
		next.Allowed[role] = allowed
		next.reportNeedsOf(allowed, needs)
	}
	return &next, nil
}

// Survey returns the catalog for which the set was made.
func (s *Set) Survey() *survey.Database { return s.planner.db }

func (pl *planner) planNeeds(needs []Need) error {
	for _, need := range needs {
		p, err := pl.planNeed(need)
		if err != nil {
			return err
		}
		pl.set.Plans[need.Name] = p
	}
	return nil
}

func (pl *planner) planNeed(need Need) (*Plan, error) {
	if need.Statement != nil {
		return pl.planStatement(need.Name, need.Statement)
	}
	if need.Command != "" {
		return pl.planCommand(need)
	}
	if t := pl.db.Find(need.Table); t == nil || !t.RowSecurity {
		grants, _ := pl.db.ReadGrantsOf(need.Table)
		return &Plan{Reads: Reads{Kind: Copied, grants: grants}, Writes: AsTidewire}, nil
	}
	return pl.plan(Entity{Name: need.Name, Table: need.Table})
}

// planStatement finds who may run a statement, and what its results depend on.
func (pl *planner) planStatement(name string, s *sqlinfo.RoleStatement) (*Plan, error) {
	if f, found := pl.unassumable[survey.SignedIn]; found {
		return &Plan{Reads: Reads{Kind: Closed, Reason: f.Message}, Findings: []finding.Finding{f}}, nil
	}
	r, depends := pl.reachOfStatement(name, s)
	pl.tie(name, depends, func(tr *tracer) { tr.statement(s) })
	for _, t := range r.policed {
		for _, role := range bothRoles {
			if t.Exempt&role != 0 {
				return closed(fmt.Sprintf("the role %s bypasses the policies of %s", pl.set.RoleName(role), t.Name),
					"name a role in postgres.row_security that is no superuser, has no BYPASSRLS and does not own the table"), nil
			}
		}
	}
	p := &Plan{Reads: Reads{Kind: Evaluated, Reason: "it says row_security", Depends: depends, Called: pl.calledTables(s)}}
	p.Token = pl.tokenUse(r).With(pl.tokenUse(pl.reachOf(s.Trial)))
	var denial string
	for _, role := range bothRoles {
		if pl.set.Assumable&role == 0 {
			continue
		}
		failure, err := pl.run(role, s.Trial)
		switch {
		case err != nil:
			return nil, err
		case failure == nil || failure.State != insufficientPrivilege:
			p.Readers |= role
		case denial == "":
			denial = fmt.Sprintf("the statement fails for the role %s: %s", pl.set.RoleName(role), failure.Message)
		}
	}
	if p.Readers&survey.SignedIn == 0 {
		p.report(CodeClosed, denial, "grant the role what the statement reads and calls")
	}
	if p.Readers == 0 {
		p.Reads = Reads{Kind: Closed, Reason: denial}
		return p, nil
	}
	r.clock = cmp.Or(s.Clock, r.clock)
	return p, pl.planRereads(p, r)
}

// reachOfStatement follows the policies and the functions of a statement. The dependencies leave
// out what the statement reads itself of the tables that the compiler watches.
func (pl *planner) reachOfStatement(name string, s *sqlinfo.RoleStatement) (*reach, []Dependency) {
	r := newReach(pl.db)
	var unknown []Dependency
	for _, table := range s.Watched {
		if t := pl.db.Find(table); t != nil {
			r.readPolicies(t, scope{})
		}
	}
	read := slices.Clone(s.Unwatched)
	for _, table := range pl.Observed[name] {
		read = append(read, sqlinfo.Relation{Name: table, Whole: true})
	}
	for _, rel := range read {
		t := pl.db.Find(rel.Name)
		if t == nil { // a table of an extension
			unknown = append(unknown, Dependency{Table: rel.Name})
			continue
		}
		r.whole[t] = r.whole[t] || rel.Whole
		for _, column := range rel.Columns {
			r.words[column] = true
		}
		r.table(t, scope{})
	}
	for _, f := range s.Functions {
		r.call(f.Schema, f.Table, scope{})
	}
	return r, append(r.dependencies(), unknown...)
}

// calledTables returns what the functions of a statement read themselves, without the keys.
func (pl *planner) calledTables(s *sqlinfo.RoleStatement) (called []Dependency) {
	r := newReach(pl.db)
	r.withoutPolicies = true
	for _, f := range s.Functions {
		r.call(f.Schema, f.Table, scope{})
	}
	for _, t := range r.tables {
		if t.Def == nil {
			continue
		}
		d := Dependency{Table: t.Name}
		for i, c := range t.Def.Columns {
			if (r.whole[t] || r.words[c.Name]) && !slices.Contains(t.Def.Key, i) {
				d.Columns = append(d.Columns, c.Name)
			}
		}
		called = append(called, d)
	}
	return called
}

// ShowsRows reports whether a client role has both a grant and a policy to read a table.
func ShowsRows(t *survey.Table) bool {
	return t.Def != nil && slices.ContainsFunc(t.Policies, func(p survey.Policy) bool {
		return p.Permissive && decidesReads(p) && p.Roles&keyReaders(t) != 0
	})
}
