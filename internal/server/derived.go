package server

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
)

// analyzer returns a [query.Catalog.Analyze] that asks about each statement once.
func analyzer(ctx context.Context, db feed.Database) func(string) (*sqlinfo.Select, error) {
	a, ok := feed.As[sqlinfo.Analyzer](db)
	if !ok {
		return nil
	}
	known := map[string]*sqlinfo.Select{}
	return func(sql string) (*sqlinfo.Select, error) {
		if known[sql] != nil {
			return known[sql], nil
		}
		info, err := a.AnalyzeSelect(ctx, sql)
		if err == nil {
			known[sql] = info
		} else if !errors.Is(err, sqlinfo.ErrRejected) {
			err = MarkOutage(db, err)
		}
		return info, err
	}
}

// declareSet declares a set, and compiles it even if nothing uses it yet.
func declareSet(tw *node.Node, db feed.Database, catalog query.Catalog, s query.Set) error {
	if err := s.Check(); err != nil || db == nil {
		return err
	}
	if err := catalog.CheckSet(s.Name, db.Engine()); err != nil {
		return err
	}
	return tw.Set(s)
}
