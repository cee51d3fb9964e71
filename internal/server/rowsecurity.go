package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/wire"
)

// applyRowSecurity replaces the queries that read entities with row_security by those that the node
// has compiled, which have the policies and the granted columns. A node whose declarations a reload
// takes over must not compile them.
func (d *Declared) applyRowSecurity(ctx context.Context, tw *node.Node, cfg config.Config) (refused []error) {
	securedEntity := slices.ContainsFunc(cfg.Entities, func(e declared.Entity) bool { return e.RowSecurity })
	if !securedEntity && !slices.ContainsFunc(cfg.Queries, func(q declared.Query) bool { return q.RowSecurity }) {
		return nil
	}
	for i, declared := range d.Plans {
		name := declared.Definition.Name
		q, err := tw.CompiledQuery(ctx, name)
		switch {
		case errors.Is(err, live.ErrRefused):
			refused = append(refused, config.Errorf("query %q: %s", name, reason(err, name)))
		case err != nil:
			return append(refused, fmt.Errorf("%w: %w", ErrUnreachable, err))
		case len(q.RowSecurity) > 0:
			d.Queries[i], d.Plans[i] = q, q
		}
	}
	return refused
}

// Served adds the queries of a configuration as a running node has compiled them, with their
// policies. It leaves out those that the node has beside them, such as the previews of dev.
func (d Declared) Served(ctx context.Context, tw *node.Node, cfg config.Config) (Declared, error) {
	var refused []error
	for _, declared := range cfg.Queries {
		q, err := tw.CompiledQuery(ctx, declared.Name)
		switch {
		case err == nil:
			d.Queries, d.Plans = append(d.Queries, q), append(d.Plans, q)
		case errors.Is(err, live.ErrRefused):
			refused = append(refused, config.Errorf("query %q: %s", declared.Name, reason(err, declared.Name)))
		case !errors.Is(err, live.ErrUnknown): // An unknown query waits for a restart.
			return d, fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
	}
	return d, errors.Join(refused...)
}

// BlockedWrites returns, by mutation, why the present row-level security lets a valid write only
// fail, or the [rlsplan.MissingGrant] that it may have to wait for. The node is running, or is the
// one of [DeclareAll], so it has planned the policies already.
func (d Declared) BlockedWrites(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config) (map[string]error, error) {
	secured := func(e declared.Entity) bool { return e.RowSecurity || e.ImportedPolicies != "" }
	if !sqldialect.Of(db.Engine()).RowSecurity || !slices.ContainsFunc(cfg.Entities, secured) {
		return nil, nil
	}
	blocked := map[string]error{}
	ctx = describeForCompilers(ctx, db, cfg)
	lackingRole := sync.OnceValue(func() map[string]bool { return entitiesLackingRole(tw) })
	for _, m := range d.Mutations {
		if why := whyUndecidable(ctx, tw, db, m.Mutation); why != nil {
			blocked[m.Name] = why
			continue
		}
		if m.Write == nil || len(m.SQL) > 0 {
			continue
		}
		w, err := write.NewSteps(m.Name, *m.Definition(), d.entity, db)
		if err != nil {
			return nil, err
		}
		w.UseCatalog(tw.Catalog)
		err = w.Prepare(ctx)
		if unavailable, ok := errors.AsType[*wire.Error](err); ok && unavailable.Err != nil {
			blocked[m.Name] = unavailable.Err
		} else if err != nil {
			return nil, err
		} else if missing := missingGrant(ctx, lackingRole(), w, m.PlainWrites()); missing != nil {
			blocked[m.Name] = missing
		} else if columns := w.HiddenByPolicy(ctx); columns != nil {
			blocked[m.Name] = HiddenByPolicy(strings.Join(columns, ", "))
		}
	}
	return blocked, nil
}

// HiddenByPolicy names the columns by which an update would hide its row from its own user.
type HiddenByPolicy string

func (columns HiddenByPolicy) Error() string {
	return "because PostgreSQL's SELECT policy rejects its new value of " + string(columns)
}

// whyUndecidable returns an error if the present row-level security keeps the require of a mutation
// from being decided.
func whyUndecidable(ctx context.Context, tw *node.Node, db feed.Database, m declared.Mutation) error {
	if m.Require == "" {
		return nil
	}
	require, err := write.NewRequirement(m.Name, m.Require, db, tw.Catalog)
	if err == nil {
		require.UseInput(m.InputRules())
		err = require.Verify(ctx)
	}
	if unavailable, ok := errors.AsType[*wire.Error](err); ok && unavailable.Err != nil {
		return unavailable.Err
	}
	return err
}

// entitiesLackingRole returns the entities whose plans have a finding about the client role.
func entitiesLackingRole(tw *node.Node) map[string]bool {
	aboutRole := func(f live.RowSecurityFinding) bool { return f.Code == rlsplan.CodeRole }
	entities := map[string]bool{}
	for _, p := range tw.RowSecurityPlans() {
		entities[p.Entity] = slices.ContainsFunc(p.Findings, aboutRole)
	}
	return entities
}

// missingGrant returns the grant that a prepared write of entities may have to wait for, or nil.
func missingGrant(ctx context.Context, lackingRole map[string]bool, w *write.Write, plain []declared.Mutation) *rlsplan.MissingGrant {
	// Verify asks the database, which is slow for hundreds of mutations.
	if !slices.ContainsFunc(plain, func(m declared.Mutation) bool { return lackingRole[m.Entity] }) {
		return nil
	}
	missing, _ := errors.AsType[*rlsplan.MissingGrant](w.Verify(ctx))
	return missing
}
