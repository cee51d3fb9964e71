package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/wire"
)

// blockedMutations finds the valid mutations that the present row-level security lets only fail.
func (x *examination) blockedMutations(ctx context.Context) {
	secured := func(e declared.Entity) bool { return e.RowSecurity || e.ImportedPolicies != "" }
	if !sqldialect.Of(x.db.Engine()).RowSecurity || !slices.ContainsFunc(x.cfg.Entities, secured) {
		return
	}
	ctx = server.DescribeForCompilers(ctx, x.db, x.cfg)
	lackingRole := sync.OnceValue(x.entitiesLackingRole) // A write has to plan the policies first.
	for _, m := range x.declared.Mutations {
		draft, err := x.node.Draft(m.Name, x.node.Catalog)
		if err != nil { // A reload has removed it.
			continue
		}
		if draft.Require != nil {
			if err := draft.Require.Verify(ctx); err != nil {
				x.blocked(m.Name, cmp.Or(causeOfUnavailable(err), err))
				continue
			}
		}
		if draft.Write == nil || len(m.SQL) > 0 {
			continue
		}
		err = draft.Write.Prepare(ctx)
		if cause := causeOfUnavailable(err); cause != nil {
			x.blocked(m.Name, cause)
			continue
		} else if err != nil {
			x.failDatabase(err)
			return
		}
		// Verify asks the database, which is slow for hundreds of mutations.
		if slices.ContainsFunc(draft.Entities, func(e string) bool { return lackingRole()[e] }) {
			if missing, ok := errors.AsType[*rlsplan.MissingGrant](draft.Write.Verify(ctx)); ok {
				x.blocked(m.Name, missing)
				continue
			}
		}
		if columns := strings.Join(draft.Write.HiddenByPolicy(ctx), ", "); columns != "" {
			x.failing = append(x.failing, m.Name)
			x.warn("MUTATION_BLOCKED", m.Name,
				fmt.Sprintf("mutation %q always fails because PostgreSQL's SELECT policy rejects its new value of %s", m.Name, columns),
				fmt.Sprintf("move the test of %s from the policy to the entity's visible, and list it in may_hide", columns))
		}
	}
}

// blocked reports why a mutation can only fail, or the grant that it has to wait for.
func (x *examination) blocked(name string, why error) {
	x.failing = append(x.failing, name)
	if missing, ok := errors.AsType[*rlsplan.MissingGrant](why); ok {
		x.fail("MUTATION_BLOCKED", name, fmt.Sprintf("mutation %q needs the client role: %s", name, missing.Problem), missing.Fix)
		return
	}
	x.warn("MUTATION_BLOCKED", name, fmt.Sprintf("mutation %q always fails %v", name, why),
		"move the condition into a policy, or make the policies that it reads translatable")
}

// causeOfUnavailable returns what is behind an error that clients would be told to retry, or nil.
func causeOfUnavailable(err error) error {
	if unavailable, ok := errors.AsType[*wire.Error](err); ok {
		return unavailable.Err
	}
	return nil
}

// entitiesLackingRole returns the entities whose plans have a finding about the client role.
func (x *examination) entitiesLackingRole() map[string]bool {
	aboutRole := func(f live.RowSecurityFinding) bool { return f.Code == rlsplan.CodeRole }
	entities := map[string]bool{}
	for _, p := range x.node.RowSecurityPlans() {
		entities[p.Entity] = slices.ContainsFunc(p.Findings, aboutRole)
	}
	return entities
}

// mutationStatements has the database prepare each write, which waits for locks on its table.
func (x *examination) mutationStatements(ctx context.Context) {
	for _, m := range x.workingMutations() {
		if m.Write != nil {
			if err := m.Write.Verify(ctx); err != nil {
				x.failing = append(x.failing, m.Name)
				x.failDatabase(err)
				continue
			}
		}
		x.planned("mutation %q", m.Name)
	}
}

func (x *examination) mutationRisks(ctx context.Context) {
	for _, m := range x.workingMutations() {
		if m.Write == nil {
			continue
		}
		warnings, err := m.Write.Warnings(ctx)
		if err != nil {
			x.failDatabase(err)
			continue
		}
		for _, reason := range m.Write.UnknownUnits() {
			x.warn("MUTATION_BLOCKED", m.Name, fmt.Sprintf("mutation %q is rejected, because %s", m.Name, reason), write.UnitFix)
		}
		for _, warning := range warnings { // Each text ends with its own advice.
			x.warn("MUTATION_RISK", m.Name, fmt.Sprintf("mutation %q: %s", m.Name, warning), "change the mutation or its table as described")
		}
	}
}

// workingMutations leaves out those that an earlier check has found to fail.
func (x *examination) workingMutations() []server.DeclaredMutation {
	fails := func(m server.DeclaredMutation) bool { return slices.Contains(x.failing, m.Name) }
	return slices.DeleteFunc(slices.Clone(x.declared.Mutations), fails)
}
