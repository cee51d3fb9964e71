package sqlite

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/stream"
)

var _ logbatch.Store = (*Stream)(nil)

// Self returns s. A node uses it to tell the store from a type that embeds it, whose own Append
// it then calls in place of AppendBatch.
func (s *Stream) Self() stream.Store { return s }

// AppendBatch stores entries in one transaction, as far as [StreamOptions].MaxBatchBytes allows.
// They count as one toward MaxWaiting.
//
// A node calls it with entries that it has checked. Programs call Append.
func (s *Stream) AppendBatch(ctx context.Context, entries []*logbatch.Entry) {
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
