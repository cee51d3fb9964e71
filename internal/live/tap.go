package live

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

func (c *rowChecks) Tap(tap feed.Sink) {
	c.mu.Lock()
	defer c.mu.Unlock()
	taps := append(slices.Clone(sink{c.Engine}.tapped()), tap)
	c.taps.Store(&taps)
}

func (s sink) tapped() []feed.Sink {
	if taps := s.e.taps.Load(); taps != nil {
		return *taps
	}
	return nil
}

func (c *rowChecks) KeyValues(ctx context.Context, entity string, key rowcheck.Key) ([]row.Value, error) {
	p, err := c.plan(ctx, rowcheck.Rule{Entity: entity})
	if err != nil {
		return nil, err
	}
	table := p.q.Table
	values := make([]row.Value, len(table.Key))
	for i, column := range table.Key {
		text, _ := key.Column(table.Columns[column].Name)
		values[i], err = parseKey(table.Columns[column].Type, text)
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}
