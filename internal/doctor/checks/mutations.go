package checks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/write"
)

// blockedMutations finds the valid mutations that the present row-level security lets only fail.
func (x *examination) blockedMutations(ctx context.Context) {
	blocked, err := x.declared.BlockedWrites(ctx, x.node, x.db, x.cfg)
	if err != nil {
		x.failDatabase(err)
	}
	for _, m := range x.declared.Mutations {
		why := blocked[m.Name]
		if why == nil {
			continue
		}
		x.failing = append(x.failing, m.Name)
		if missing, ok := errors.AsType[*rlsplan.MissingGrant](why); ok {
			x.fail("MUTATION_BLOCKED", m.Name, fmt.Sprintf("mutation %q needs the client role: %s", m.Name, missing.Problem), missing.Fix)
			continue
		}
		if columns, ok := errors.AsType[server.HiddenByPolicy](why); ok {
			x.warn("MUTATION_BLOCKED", m.Name, fmt.Sprintf("mutation %q always fails %v", m.Name, why),
				fmt.Sprintf("move the test of %s from the policy to the entity's visible, and list it in may_hide", string(columns)))
			continue
		}
		x.warn("MUTATION_BLOCKED", m.Name,
			fmt.Sprintf("mutation %q always fails %v", m.Name, why),
			"move the condition into a policy, or make the policies that it reads translatable")
	}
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
		trial := m.Trial()
		warnings, err := trial.Warnings(ctx)
		if err != nil {
			x.failDatabase(err)
			continue
		}
		for _, reason := range trial.UnknownUnits() {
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
