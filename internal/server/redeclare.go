package server

import (
	"context"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/config"
)

// withDeclarations returns a configuration with the reloadable declarations of another.
func withDeclarations(c, of config.Config) config.Config {
	c.Channels, c.Rules, c.Entities, c.Queries, c.Mutations = of.Channels, of.Rules, of.Entities, of.Queries, of.Mutations
	c.Sets = of.Sets
	c.DurableStreams = of.DurableStreams
	c.Documents = of.Documents
	c.App.Webhooks = of.App.Webhooks
	c.Postgres.RowSecurity = of.Postgres.RowSecurity
	return c
}

// withAppSecrets returns a configuration with the secrets that another has for the backend.
func withAppSecrets(c, of config.Config) config.Config {
	c.App.Secret = of.App.Secret
	c.App.SecretEnv = of.App.SecretEnv
	c.App.PreviousSecret = of.App.PreviousSecret
	return c
}

// redeclare applies all changed declarations and the secrets of the backend, or none of them. Those
// that were written for another database or backend wait for the restart that these need.
func (s *Server) redeclare(ctx context.Context, next config.Config, verdict Verdict) error {
	now := s.Loaded
	if next.App.URL != now.App.URL {
		return nil
	}
	cfg := withAppSecrets(now, next)
	rotated := !reflect.DeepEqual(cfg.App, now.App)
	if next.Database == now.Database {
		cfg = withDeclarations(cfg, next)
	}
	changed := !reflect.DeepEqual(withDeclarations(now, cfg), now)
	// A mutation that calls the backend gets its secrets when it is declared.
	calls := slices.ContainsFunc(cfg.Mutations, func(m declared.Mutation) bool { return m.Call != "" })

	var staged *node.Node
	if changed || rotated && calls {
		err := s.rehearse(ctx, cfg, verdict)
		if err == nil {
			staged, err = s.stage(ctx, cfg, s.database)
		}
		if err != nil {
			return err
		}
	}
	if rotated && s.app != nil {
		if err := s.app.Rotate(appOptions(cfg)); err != nil {
			return err
		}
	}
	s.Loaded = cfg
	if staged == nil {
		return nil
	}
	return s.Node.Redeclare(ctx, staged, unchangedQueries(now, cfg))
}

// rehearse finds errors without adding a table to the change feed.
func (s *Server) rehearse(ctx context.Context, cfg config.Config, verdict Verdict) error {
	if s.database == nil {
		return nil
	}
	db, closeDB, err := InspectDatabase(ctx, cfg, s.Log)
	if err != nil {
		return err
	}
	defer closeDB()
	tw, err := s.stage(ctx, cfg, db)
	if err != nil {
		return err
	}
	return verdict(ctx, Staged{cfg, tw, db})
}

// stage returns a node that has only the declarations.
func (s *Server) stage(ctx context.Context, cfg config.Config, db feed.Database) (*node.Node, error) {
	opts := node.Options{Database: db, SubquerySchema: dburl.Schema(string(cfg.Database)), Logger: s.Log, Judged: true}
	opts.RowSecurity = node.RowSecurity(cfg.Postgres.RowSecurity)
	s.useWebhooks(&opts, cfg)
	tw, err := node.New(opts)
	if err != nil {
		return nil, config.InKeys(err)
	}
	if err := declare(tw, cfg, nil, s.app); err != nil {
		return nil, err
	}
	return tw, declareToServe(ctx, tw, db, cfg, s.app)
}

// unchangedQueries returns nil if anything has changed that queries can share, such as an entity.
func unchangedQueries(now, next config.Config) func(string) bool {
	shared := withAppSecrets(next, now)
	shared.DurableStreams = now.DurableStreams
	shared.Documents = now.Documents
	shared.App.Webhooks = now.App.Webhooks
	if shared.Channels, shared.Queries, shared.Mutations = now.Channels, now.Queries, now.Mutations; !reflect.DeepEqual(shared, now) {
		return nil
	}
	return func(name string) bool {
		named := func(q declared.Query) bool { return q.Name == name }
		before, after := now.Queries[slices.IndexFunc(now.Queries, named)], next.Queries[slices.IndexFunc(next.Queries, named)]
		after.Guard = before.Guard
		return reflect.DeepEqual(before, after)
	}
}
