package sqlite

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/stream"
)

// ListNames passes the names of the logs with a prefix to visit, some at a time, for a node that
// removes unused logs. The prefix consists of letters, "-" and "/". A name may come twice, and its
// log may be empty.
func (s *Stream) ListNames(
	ctx context.Context, prefix string, visit func([]string) error,
) error {
	return logbatch.Paged(s.namesBetween)(ctx, prefix, visit)
}

// namesBetween returns one page for logbatch.Paged.
func (s *Stream) namesBetween(ctx context.Context, after, before string) ([]string, error) {
	select {
	case r := <-s.readers:
		defer func() { s.readers <- r }()
		return r.namesBetween(after, before)
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.closing:
		return nil, stream.ErrClosed
	}
}

func (r *reader) namesBetween(after, before string) (names []string, _ error) {
	r.names.text(1, after).text(2, before)
	for {
		found, err := r.names.row()
		if err != nil || !found {
			return names, err
		}
		names = append(names, r.names.ColumnText(0))
	}
}
