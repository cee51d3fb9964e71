package documents

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/live/row"
)

// findRetained is the [rowguard.Keeper] of documents. Edits outlive their row only on SQLite, where
// foreign keys may be off.
func (s *Service) findRetained(ctx context.Context, at rowguard.Place) (rowguard.Retained, error) {
	all := s.declarations()
	i := slices.IndexFunc(all, func(d *declaration) bool { return d.pattern == at.Pattern })
	if i < 0 || s.cfg.Database.Engine() != row.SQLite {
		return rowguard.Retained{}, nil
	}
	l, err := s.layoutOf(ctx, all[i])
	if err != nil {
		return rowguard.Retained{}, err
	}
	key, err := s.cfg.Engine.KeyValues(ctx, all[i].Row.Entity, at.Key)
	if err != nil {
		return rowguard.Retained{}, err
	}
	found, err := s.read(ctx, l.selectAny(l.Updates.Name, l.identity[:len(key)], key))
	return rowguard.Retained{Exists: len(found) > 0}, err
}

// checkRetained is [rowguard.Hold.CheckRetained] for the document's own name. Documents live in the
// database, so they still open while the store of the rows' records is down.
func (hs holds) checkRetained(ctx context.Context, name string) (generation int64, err error) {
	if len(hs) == 0 {
		return 0, nil
	}
	generation, err = hs[0].CheckRetained(ctx, name)
	if errors.Is(err, rowguard.ErrNoRecord) {
		return 0, nil
	}
	return generation, err
}
