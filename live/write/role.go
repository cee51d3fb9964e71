package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/internal/secure"
	"github.com/tidewire/tidewire/live/row"
)

// actorRole is the PostgreSQL identity under which one write runs.
type actorRole struct {
	sqlrole.Identity
	granted    []string // the columns that it may read; nil if it may not read the table
	unprepared bool
}

// secured reports whether the write's entity has row-level security.
func (w *Write) secured() bool {
	return w.entity.RowSecurity || w.entity.ImportedPolicies != "" && w.db.Engine() == row.PostgreSQL
}

// watcher returns the engine's plans of row-level security, or nil if the catalog is no engine's.
func (w *Write) watcher(ctx context.Context) *secure.Watcher {
	if w.policies.Load() == nil && w.catalog != nil {
		if source, ok := secure.Of(w.catalog(ctx)); ok {
			w.policies.Store(source.Watcher)
		}
	}
	return w.policies.Load()
}

// policyPlans returns the present plans, or nil if no entity has row-level security.
func (w *Write) policyPlans(ctx context.Context) (*rlsplan.Set, error) {
	watcher := w.watcher(ctx)
	if watcher == nil {
		return nil, nil
	}
	set, err := watcher.Plans(ctx)
	if err != nil {
		return nil, fmt.Errorf("mutation %q: %w", w.name, catalogError(ctx, err))
	}
	return set, nil
}

// roleFor returns the identity for a write of an entity. It is nil if the write runs as Tidewire.
func (w *Write) roleFor(p *plan, actor json.RawMessage) (*actorRole, error) {
	if !w.secured() {
		return nil, nil
	}
	plan, role := p.policies.Plan(w.entity.Name), rlsplan.RoleOf(sqlrole.Anonymous(actor))
	switch {
	case plan.Writes == rlsplan.AsTidewire:
		return nil, nil
	case plan.Writes == rlsplan.AsActor && p.policies.Assumable&role != 0:
		return &actorRole{Identity: p.policies.Config.Identity(actor), granted: plan.Columns[role], unprepared: plan.Unprepared}, nil
	case plan.Writes == rlsplan.AsActor && plan.AnonymousAsTidewire:
		return nil, nil
	}
	for _, f := range plan.Findings {
		if f.Code == rlsplan.CodeRole {
			return nil, forbidden("the server cannot write as this user: " + f.Fix)
		}
	}
	return nil, forbidden("the database does not let this user write such a record")
}

// mayRead reports whether the role may select a column.
func (a *actorRole) mayRead(c row.Column) bool { return slices.Contains(a.granted, c.Name) }

// around returns statements between a switch to the role and a switch back.
func (a *actorRole) around(statements ...sqltx.Statement) []sqltx.Statement {
	all := []sqltx.Statement{a.Assume()}
	for _, s := range statements {
		s.Unprepared = a.unprepared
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
	s.where(r.table, record)
	return sqltx.Statement{Select: s.query()}
}

// denied reports whether PostgreSQL has rejected a statement by a policy or a missing privilege.
func denied(err error) bool {
	var raised interface{ SQLState() string }
	return errors.As(err, &raised) && raised.SQLState() == "42501"
}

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
	return err == nil && present != r.policies
}

// switchRole makes the statements of [Definition.SQL] run under the role of the actor.
func (w *Write) switchRole(ctx context.Context, tx Tx, in input) error {
	switcher, ok := tx.(sqlrole.Switcher)
	watcher := w.watcher(ctx)
	if !ok || watcher == nil {
		return fmt.Errorf("mutation %q: the transaction cannot switch to the role of the actor", w.name)
	}
	if err := watcher.Check(); err != nil {
		return fmt.Errorf("mutation %q: row security: %w", w.name, err)
	}
	switcher.RunAs(watcher.Config().WithDefaults().Identity(in.actor))
	return nil
}

// unassumable turns a failure to switch the role into a rejection that names the fix.
func unassumable(err error) error {
	if failure, ok := errors.AsType[*sqlrole.Unassumable](err); ok {
		return forbidden("the server cannot write as this user: " + failure.Fix())
	}
	return err
}
