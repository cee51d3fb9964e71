package nats

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/logbatch"
)

type batchPoint = logbatch.Point

// appendBatch publishes all entries before it waits for the first. JetStream has no transaction
// in which each append could fail by itself.
func (s *Store) appendBatch(ctx context.Context, entries []*logbatch.Entry) {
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
