package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/mutation"
)

// actorRole is the PostgreSQL identity under which one write runs.
type actorRole struct {
	sqlrole.Identity
	granted    []string // the columns that it may read; nil if it may not read the table
	unprepared bool
}

// secured reports whether the write's entity has row-level security.
func (w *Write) secured() bool {
	return w.entity.RowSecurity || w.entity.ImportedPolicies != "" && w.dialect().RowSecurity
}

// watcher returns the engine's plans of row-level security, or nil if the catalog is no engine's.
func (w *Write) watcher(ctx context.Context) *secure.Watcher {
	if w.policies.Load() == nil && w.catalog != nil {
		w.policies.Store(w.catalog(ctx).Source.Watcher)
	}
	return w.policies.Load()
}

// noteStatements lets the engine warn of the policies that [Definition.SQL] gets past.
func (w *Write) noteStatements() {
	if w.def.SQL == nil || w.def.Unfiltered || w.requirement != nil && !w.def.RowSecurity {
		return
	}
	if watcher := w.watcher(context.Background()); watcher != nil {
		watcher.NoteWrite(w.name, secure.Write{Statements: w.def.SQL, AsRole: w.def.RowSecurity})
	}
}

// policyPlans returns the present plans, or nil if no entity has row-level security.
func (w *Write) policyPlans(ctx context.Context) (*rlsplan.Set, error) {
	watcher := w.watcher(ctx)
	if watcher == nil {
		return nil, nil
	}
	set, err := watcher.Plans(ctx)
	if err != nil {
		return nil, query.Errorf("mutation", w.name, "%w", catalogError(ctx, err))
	}
	return set, nil
}

// withUpdatePlans returns the present plans together with those that WRITABLE needs in the rules
// of the write.
func (w *Write) withUpdatePlans(ctx context.Context, present *rlsplan.Set) (*rlsplan.Set, error) {
	if present == nil {
		return nil, nil
	}
	catalog := w.catalog(ctx)
	source := catalog.Source
	_, resultRule := w.resultRule()
	needs := source.UpdateNeeds(catalog.Catalog, w.entity.Visible, w.rule(), resultRule)
	if len(needs) == 0 {
		return present, nil
	}
	set, err := source.PlansWith(ctx, needs)
	if err != nil {
		return nil, query.Errorf("mutation", w.name, "%w", catalogError(ctx, err))
	}
	return set, nil
}

// statementOf describes a write that sets some columns, for the plans of row-level security.
func (w *Write) statementOf(p *plan, columns []int) rlsplan.Statement {
	s := rlsplan.Statement{Command: survey.Delete}
	if w.def.Insert != nil {
		s.Command = survey.Insert
	} else if w.def.Update != nil {
		s.Command = survey.Update
	}
	for _, set := range p.sets {
		name := p.table.Columns[set.column].Name
		if !set.hasInput() {
			s.ByServer = append(s.ByServer, name)
		}
		if !set.fromClient() || slices.Contains(columns, set.column) {
			s.Columns = append(s.Columns, name)
		}
	}
	return s
}

// roleFor returns the identity for a write of an entity that sets some columns. It is nil if the
// write runs as Tidewire.
func (w *Write) roleFor(p *plan, actor json.RawMessage, columns []int) (*actorRole, error) {
	if !w.secured() {
		return nil, nil
	}
	plan, role := p.policies.Plan(w.entity.Name), rlsplan.RoleOf(sqlrole.Anonymous(actor))
	switch mode, finding := p.policies.ModeOf(w.entity.Name, role, w.statementOf(p, columns)); mode {
	case rlsplan.AsTidewire:
		return nil, nil
	case rlsplan.AsActor:
		return &actorRole{Identity: p.policies.WriteIdentity(w.entity.Name, actor), granted: plan.Columns[role], unprepared: plan.Unprepared}, nil
	case rlsplan.Postponed:
		return nil, mutation.Unavailable(w.missingGrant(finding.Message, finding.Fix))
	}
	return nil, forbidden("the database does not let this user write such a record")
}

// missingGrant returns an error that wraps [rlsplan.MissingGrant].
func (w *Write) missingGrant(problem, fix string) error {
	return fmt.Errorf("mutation %q cannot run as the user: %w", w.name, &rlsplan.MissingGrant{Problem: problem, Fix: fix})
}

// verifyRole returns an error if some input of a signed-in user would have to wait for a grant.
func (w *Write) verifyRole(p *plan) error {
	if !w.secured() {
		return nil
	}
	// An insert uses the most defaults without its inputs, and an update fires the most triggers
	// with all of them.
	var columns []int
	if w.def.Update != nil {
		for _, set := range p.sets {
			columns = append(columns, set.column)
		}
	}
	if mode, finding := p.policies.ModeOf(w.entity.Name, survey.SignedIn, w.statementOf(p, columns)); mode == rlsplan.Postponed {
		return w.missingGrant(finding.Message, finding.Fix)
	}
	return nil
}

// mayRead reports whether the role may select a column.
func (a *actorRole) mayRead(c row.Column) bool { return slices.Contains(a.granted, c.Name) }

// around returns statements between a switch to the role and a switch back.
func (a *actorRole) around(statements ...sqltx.Statement) []sqltx.Statement {
	all := []sqltx.Statement{a.Assume()}
	for _, s := range statements {
		s.Unprepared = s.Unprepared || a.unprepared
		all = append(all, s)
	}
	return append(all, command(sqlrole.ResetRole))
}

// execAsRole runs statements as Tidewire, then others under the role, then others as Tidewire, all
// in one round trip. The results are those of the given statements, up to the first error.
func (r *run) execAsRole(ctx context.Context, before, inside, after []sqltx.Statement) ([]sqltx.Result, error) {
	results, err := r.exec(ctx, slices.Concat(before, r.role.around(inside...), after)...)
	assume, reset := len(before), len(before)+len(inside)+1
	if failed := len(results); err != nil && failed > assume && failed < reset {
		err = sqlrole.Error{Err: err}
	}
	return withoutSwitches(results, assume, reset), err
}

func withoutSwitches(results []sqltx.Result, assume, reset int) (own []sqltx.Result) {
	for i, result := range results {
		if i != assume && i != reset {
			own = append(own, result)
		}
	}
	return own
}

// selectAsRole returns the statement that selects what the role may read of a record.
func (r *run) selectAsRole(record row.Row) sqltx.Statement {
	list := slices.Repeat([]string{"NULL"}, len(r.table.Columns))
	for _, i := range r.seen.Columns {
		if c := r.table.Columns[i]; r.role.mayRead(c) {
			list[i] = sqltext.Quote(c.Name)
		}
	}
	s := &builder{t: r.table}
	s.text("SELECT ", strings.Join(list, ", "), " FROM ", s.table())
	s.where(r.key, record)
	return sqltx.Statement{Select: s.query()}
}

// denied reports whether PostgreSQL has rejected a statement by a policy or a missing privilege.
func denied(err error) bool { return sqltx.IsDenied(err) }

// refreshPatience bounds the check of the catalog after a denial, which holds a connection.
const refreshPatience = time.Second

// deniedForOutdatedPlan reports whether a write was denied, and the catalog has changed since it
// was planned. Its response may then have named a column that the role has just lost.
func (r *run) deniedForOutdatedPlan(ctx context.Context, err error) bool {
	// The usual denial, by a policy, does not depend on the plan, so it is spared the check.
	if r.role == nil || !denied(err) || strings.Contains(err.Error(), "row-level security policy") {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, refreshPatience)
	defer cancel()
	watcher := r.w.watcher(ctx)
	if watcher.Refresh(ctx) != nil {
		return false
	}
	present, err := watcher.Plans(ctx)
	return err == nil && present.As(r.policies.Chosen) != r.policies
}

// switchRole makes the statements of [Definition.SQL] run under the role of the actor.
func (w *Write) switchRole(ctx context.Context, tx Tx, in input) error {
	switcher, ok := tx.(sqlrole.Switcher)
	watcher := w.watcher(ctx)
	if !ok || watcher == nil {
		return query.Errorf("mutation", w.name, "the transaction cannot switch to the role of the actor")
	}
	if err := watcher.Check(); err != nil {
		return query.Errorf("mutation", w.name, "row security: %w", err)
	}
	identity, err := w.sqlIdentity(ctx, in.actor)
	if err != nil {
		return err
	}
	switcher.RunAs(identity)
	return nil
}

// unassumable explains a failure to switch the role. A database needs no role for anonymous actors,
// so its absence is a verdict on them. Anything else waits for an operator.
func (w *Write) unassumable(err error, actor json.RawMessage) error {
	failure, ok := errors.AsType[*sqlrole.Unassumable](err)
	switch {
	case !ok:
		return err
	case failure.Missing && sqlrole.Anonymous(actor):
		return forbidden("the server cannot write as this user: " + failure.Fix())
	}
	return mutation.Unavailable(w.missingGrant(failure.Error(), failure.Fix()))
}
