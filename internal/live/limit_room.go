package live

import (
	"context"
	"errors"
)

// maxDisplaced bounds the spare subscriptions that end for one attempt of an opening. Their number
// doubles up to there, because one that shares its result frees nothing.
const maxDisplaced = 256

// openOverSpares is open, for which spare subscriptions give way. It counts the refusals.
func (o opening) openOverSpares(ctx context.Context, e *Engine) (*Entry, error) {
	if isSpare(ctx) {
		return o.open(ctx, e)
	}
	room := e.opts.Room
	if room == nil || o.id.t.pool != &e.pool {
		room = noRoom{}
	}
	for most := 1; ; most = min(2*most, maxDisplaced) {
		freed := room.Freed()
		en, err := o.open(ctx, e)
		if !errors.Is(err, ErrEntries) && !errors.Is(err, ErrBudget) && !errors.Is(err, ErrMemory) {
			return en, err
		}
		if made := room.Make(ctx, freed, most); !made {
			e.stats.countRefusal(err)
			return nil, err
		}
	}
}

type noRoom struct{}

func (noRoom) Freed() uint64 { return 0 }

func (noRoom) Make(context.Context, uint64, int) bool { return false }

func (c *counters) countRefusal(err error) {
	switch {
	case errors.Is(err, ErrEntries):
		c.refused.Add(1)
	case errors.Is(err, ErrBudget):
		c.overBudget.Add(1)
	}
}
