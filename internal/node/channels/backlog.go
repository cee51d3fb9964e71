package channels

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

const (
	// A backlog has at most backlogEntries, and ends with the entry that reaches backlogBytes.
	backlogEntries = 32
	backlogBytes   = 16 << 10
	// backlogAttempts bounds how often a subscription looks for its first message.
	backlogAttempts = 5
)

// backlog holds the oldest of the messages that a client requested with `last`. In a full history
// the next publish trims them, so they are read before the client is told its position.
type backlog struct {
	after stream.Position
	page  stream.Page
}

// locate finds where the subscription begins, and reads its backlog if it has one.
func (s *subscription) locate(ctx context.Context, since *wire.Since) (at stream.Position, recovered *bool, err error) {
	s.backlog.Store(nil)
	for range backlogAttempts {
		at, recovered, err = s.start(ctx, since)
		if err != nil || since == nil || since.Last == 0 {
			return at, recovered, err
		}
		page, err := s.channels.Streams.Read(ctx, logName(s.name), at, backlogEntries)
		if errors.Is(err, stream.ErrGap) {
			continue
		}
		if err == nil && len(page.Entries) > 0 { // replay retries a failed read
			n := 0
			for size := 0; n < len(page.Entries) && size < backlogBytes; n++ {
				size += len(page.Entries[n].Data)
			}
			page.Entries = slices.Clone(page.Entries[:n])
			s.backlog.Store(&backlog{at, page})
		}
		break
	}
	return at, recovered, nil
}

// readPage returns the entries after a position, and whether they reach the end of the history.
func (s *subscription) readPage(ctx context.Context, after stream.Position, limit int) (page stream.Page, end bool, err error) {
	if b := s.backlog.Load(); b != nil && b.after == after && s.backlog.CompareAndSwap(b, nil) {
		b.page.Entries = b.page.Entries[:min(limit, len(b.page.Entries))]
		return b.page, false, nil
	}
	page, err = s.channels.Streams.Read(ctx, logName(s.name), after, limit)
	return page, page.Ends(after.Offset), err
}
