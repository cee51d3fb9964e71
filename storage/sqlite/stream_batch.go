package sqlite

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/logbatch"
)

type batchPoint = logbatch.Point

// appendBatch stores entries in one transaction, as far as [StreamOptions].MaxBatchBytes allows.
// They count as one toward MaxWaiting.
func (s *Stream) appendBatch(ctx context.Context, entries []*logbatch.Entry) {
	all := make([]*pending, len(entries))
	for i, e := range entries {
		all[i] = &pending{name: e.Name, data: e.Data, opts: e.Options, done: make(chan struct{})}
	}
	err := s.commitAll(ctx, all...)
	for i, e := range entries {
		select {
		case <-all[i].done:
			e.Result, e.Err = all[i].result, all[i].err
		default:
			e.Err = err
		}
	}
}
