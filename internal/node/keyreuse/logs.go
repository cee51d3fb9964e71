package keyreuse

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// FindLog is the Find of a [Keeper] whose data is a log that can be read without its beginning.
func FindLog(ctx context.Context, store stream.Store, log string) (Retained, error) {
	page, err := store.Read(ctx, log, stream.Position{}, 1)
	for errors.Is(err, stream.ErrGap) && ctx.Err() == nil {
		page, err = store.Read(ctx, log, stream.Position{Offset: page.Head.First - 1}, 1)
	}
	if len(page.Entries) == 0 {
		return Retained{}, err
	}
	return Retained{Exists: true, Since: page.Entries[0].Time, IsDivisible: true}, nil
}

// LogReader reads one log, as [stream.Store.Read] does.
type LogReader func(ctx context.Context, after stream.Position, limit int) (stream.Page, error)

// LastWithheld returns the position of the last entry up to [Generation.WithheldUntil] in a log
// with a given head. It makes a binary search.
func LastWithheld(ctx context.Context, read LogReader, head stream.Head, until time.Time) (stream.Position, error) {
	low, high := head.First-1, head.Offset
	for low < high {
		middle := low + (high-low)/2
		next, err := read(ctx, stream.Position{Offset: middle, Epoch: head.Epoch}, 1)
		if err != nil && !errors.Is(err, stream.ErrGap) { // A gap means that the entry is gone.
			return stream.Position{}, err
		}
		if len(next.Entries) > 0 && next.Entries[0].Time.After(until) {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return stream.Position{Offset: low, Epoch: head.Epoch}, nil
}
