package nats

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/stream"
)

var _ logbatch.Store = (*Store)(nil)

// Self returns s. A node uses it to tell the store from a type that embeds it, whose own Append
// it then calls in place of AppendBatch.
func (s *Store) Self() stream.Store { return s }

// AppendBatch publishes all entries before it waits for the first. JetStream has no transaction
// in which each append could fail by itself.
//
// A node calls it with entries that it has checked. Programs call Append.
func (s *Store) AppendBatch(ctx context.Context, entries []*logbatch.Entry) {
	all := make([]*adding, len(entries))
	for i, e := range entries {
		all[i], e.Err = s.begin(ctx, e.Name, e.Data, e.Options)
	}
	for i, e := range entries {
		if e.Err == nil {
			e.Result, e.Err = s.await(ctx, e.Name, all[i])
		}
	}
}
