// Package logbatch appends to many logs of a [stream.Store] at once, and lists them.
//
// SQLite and PostgreSQL store a batch in one transaction. Redis and NATS get all of its appends
// before the first answer is awaited. Any other store gets concurrent calls of Append.
package logbatch

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/attach"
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

// Appender is how a store takes a batch.
type Appender struct {
	// Store tells the store from a type that embeds it, whose own Append must not be bypassed.
	Store stream.Store
	// Append gets at least one entry, and only those that pass [stream.Check].
	Append func(ctx context.Context, entries []*Entry)
	// List is what [ListerOf] returns.
	List Lister
}

// Point is embedded by the stores that take batches.
type Point = attach.Point[Appender]

// AppenderOf returns the slot for a store's appender.
func AppenderOf(holder attach.Holder[Appender]) *Appender { return attach.Of(holder) }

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
	holder, ok := s.(attach.Holder[Appender])
	if ok && len(valid) > 0 && AppenderOf(holder).Store == s {
		AppenderOf(holder).Append(ctx, valid)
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
