package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/mutation"
)

// rolePlan is a write compiled for a role that a claim may choose, or why it cannot be.
type rolePlan struct {
	plan *plan
	err  error
}

// noteEntity notes an entity that the write uses, if it has row-level security.
func (p *plan) noteEntity(name string) {
	if p.policies.Plans[name] != nil && !slices.Contains(p.secured, name) {
		p.secured = append(p.secured, name)
	}
}

// compileAllowedRoles compiles a write once more for each allowed role, because its rules may read
// entities whose policies differ by role. A failure concerns only the actors with that role.
func (w *Write) compileAllowedRoles(ctx context.Context, described *dbschema.Description, p *plan) {
	if !p.policies.Governs(p.secured) {
		return
	}
	p.allowed = map[string]rolePlan{}
	for role, policies := range p.policies.Allowed {
		own, err := w.compile(ctx, described, p.table, policies)
		if err == nil {
			own.schema = p.schema
		}
		p.allowed[role] = rolePlan{own, err}
	}
}

// planFor returns the plan for the role of an actor.
func (w *Write) planFor(p *plan, actor json.RawMessage) (*plan, error) {
	if !p.policies.Governs(p.secured) {
		return p, nil
	}
	policies, err := p.policies.For(actor)
	if err != nil {
		return nil, forbidden(err.Error())
	}
	if policies.Chosen == "" {
		return p, nil
	}
	own := p.allowed[policies.Chosen]
	if own.err != nil {
		w.plan.CompareAndSwap(p, nil) // the cause may pass
		return nil, mutation.Unavailable(fmt.Errorf("mutation %q for the role %s: %w", w.name, policies.Chosen, own.err))
	}
	return own.plan, nil
}

// requirePlans reads the roles for the statements of [Definition.SQL], before a transaction begins.
func (w *Write) requirePlans(ctx context.Context) error {
	if !w.def.RowSecurity {
		return nil
	}
	watcher := w.watcher(ctx)
	if watcher == nil || watcher.Check() != nil { // switchRole reports these
		return nil
	}
	watcher.Require()
	_, err := w.policyPlans(ctx)
	return err
}

// sqlIdentity returns the identity under which the statements of [Definition.SQL] run.
func (w *Write) sqlIdentity(ctx context.Context, actor json.RawMessage) (sqlrole.Identity, error) {
	w.watcher(ctx).Require()
	all, err := w.policyPlans(ctx)
	if err != nil {
		return sqlrole.Identity{}, err
	}
	if all == nil { // a reload has just replaced the watcher
		return sqlrole.Identity{}, mutation.ErrAgain
	}
	policies, err := all.For(actor)
	if refused, ok := errors.AsType[*sqlrole.RefusedRole](err); ok {
		return sqlrole.Identity{}, forbidden(refused.Error())
	}
	return policies.WriteIdentity("", actor), nil
}
