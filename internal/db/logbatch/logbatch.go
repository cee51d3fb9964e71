// Package logbatch appends to many logs of a [stream.Store] at once, and lists them.
//
// SQLite and PostgreSQL store a batch in one transaction. Redis and NATS get all of its appends
// before the first answer is awaited. Any other store gets concurrent calls of Append.
package logbatch

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/workers"
	"github.com/tidewire/tidewire/stream"
)

// Entry is one append of a batch.
type Entry struct {
	Name    string
	Data    []byte
	Options stream.AppendOptions

	// Result and Err are set to what [stream.Store.Append] would return.
	Result stream.Appended
	Err    error
}

// Store is a store that takes batches and lists its logs.
type Store interface {
	// AppendBatch gets at least one entry, and only those that pass [stream.Check].
	AppendBatch(ctx context.Context, entries []*Entry)
	// ListNames is a [Lister].
	ListNames(ctx context.Context, prefix string, visit func(names []string) error) error
	// Self returns the store that has these methods.
	Self() stream.Store
}

// asStore reports false for a type that only embeds a [Store], because that type's own Append must
// not be bypassed.
func asStore(s stream.Store) (Store, bool) {
	store, ok := s.(Store)
	return store, ok && store.Self() == s
}

// Append appends entries, each of which succeeds or fails by itself. Entries of the same log have
// no order.
func Append(ctx context.Context, s stream.Store, entries []Entry) {
	valid := make([]*Entry, 0, len(entries))
	for i := range entries {
		e := &entries[i]
		e.Err = stream.Check(e.Name, e.Data, e.Options)
		if e.Err == nil {
			valid = append(valid, e)
		}
	}
	if store, ok := asStore(s); ok && len(valid) > 0 {
		store.AppendBatch(ctx, valid)
		return
	}
	AppendEach(ctx, s, valid)
}

// concurrentAppends bounds the calls that one [AppendEach] has in the store at the same time.
const concurrentAppends = 256

// AppendEach makes a call for each entry. They are concurrent, so a store can group them.
func AppendEach(ctx context.Context, s stream.Store, entries []*Entry) {
	workers.Each(entries, concurrentAppends, func(e *Entry) {
		e.Result, e.Err = s.Append(ctx, e.Name, e.Data, e.Options)
	})
}
