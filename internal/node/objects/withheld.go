package objects

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

var errTrimsWithheld = wire.Errorf(wire.CodeTopicForbidden, "this log has entries of a deleted row with the same key, which only a backend may remove")

// visibleLog is a log without the entries of a deleted row that had the key of its present row. It
// reads as if those had been trimmed.
type visibleLog struct {
	event *object.Event
	// withheld is the position of the last of those entries, or zero.
	withheld stream.Position
}

// logAfter returns the part of a log that was written after a time, which may be zero.
func logAfter(ctx context.Context, e *object.Event, t time.Time) (visibleLog, error) {
	if t.IsZero() {
		return visibleLog{event: e}, nil
	}
	page, err := e.Read(ctx, stream.Position{}, 0)
	if err != nil && !errors.Is(err, stream.ErrGap) {
		return visibleLog{}, err
	}
	last, err := keyreuse.LastWithheld(ctx, e.Read, page.Head, t)
	return visibleLog{e, last}, err
}

// start returns the position from which to serve a reader. One who has no position yet begins
// behind the withheld entries, and so meets no gap.
func (l visibleLog) start(from stream.Position) stream.Position {
	if from == (stream.Position{}) {
		return l.withheld
	}
	return from
}

// read is [object.Event.Read] for the visible entries.
func (l visibleLog) read(ctx context.Context, from stream.Position, limit int) (stream.Page, error) {
	page, err := l.event.Read(ctx, from, limit)
	if l.withheld.Offset == 0 || page.Head.Epoch != l.withheld.Epoch {
		return page, err
	}
	page.Head.First = max(page.Head.First, l.withheld.Offset+1)
	if from.Offset < l.withheld.Offset {
		return stream.Page{Head: page.Head}, stream.ErrGap
	}
	return page, err
}
