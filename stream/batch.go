package stream

import (
	"context"
	"sync"
)

// BatchEntry is one append of [AppendAll].
type BatchEntry struct {
	Name    string
	Data    []byte
	Options AppendOptions

	// Result and Err are set to what [Store.Append] would return.
	Result Appended
	Err    error
}

// BatchAppender is a [Store] that can commit appends to many logs together.
type BatchAppender interface {
	// AppendAll appends the entries, each of which succeeds or fails by itself. Entries of the same
	// log have no order.
	AppendAll(ctx context.Context, entries []BatchEntry)
}

// batchAppends bounds the appends of one [AppendAll] that run at the same time.
const batchAppends = 256

// AppendAll is [BatchAppender.AppendAll] for any store. A store without that method gets the
// appends concurrently, so that it can still group or pipeline them.
func AppendAll(ctx context.Context, s Store, entries []BatchEntry) {
	if batcher, ok := s.(BatchAppender); ok {
		batcher.AppendAll(ctx, entries)
		return
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	for first := range min(batchAppends, len(entries)) {
		workers.Go(func() {
			for i := first; i < len(entries); i += batchAppends {
				e := &entries[i]
				e.Result, e.Err = s.Append(ctx, e.Name, e.Data, e.Options)
			}
		})
	}
}
