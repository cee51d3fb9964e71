package channels

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// timeAt returns when an entry of the channel's history was appended, by the store's clock.
func (f *follower) timeAt(ctx context.Context, epoch string, offset uint64) (time.Time, error) {
	page, err := f.channels.Streams.Read(ctx, logName(f.channel), stream.Position{Offset: offset - 1, Epoch: epoch}, 1)
	if err != nil {
		return time.Time{}, err
	}
	if len(page.Entries) == 0 {
		return time.Time{}, stream.ErrGap
	}
	return page.Entries[0].Time, nil
}

// resume returns the offset after which a connected subscriber continues in a new epoch.
//
// A crash may empty the log, while a failover or restore keeps its beginning. The subscriber skips
// only the entries it has passed: those up to its offset that date from the old epoch.
func (f *follower) resume(ctx context.Context, from stream.Position, head stream.Head) (uint64, error) {
	f.mu.Lock()
	cutoff := f.latest
	if f.at.Epoch != from.Epoch {
		cutoff = f.previous
	}
	f.mu.Unlock()
	low, high := head.First-1, min(from.Offset, head.Offset)
	for probe := high; low < high; probe = high - (high-low)/2 {
		at, err := f.timeAt(ctx, head.Epoch, probe)
		switch {
		case err != nil:
			return 0, err
		case at.After(cutoff):
			high = probe - 1
		default:
			low = probe
		}
	}
	return low, nil
}
