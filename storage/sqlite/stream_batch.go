package sqlite

import (
	"context"

	"github.com/tidewire/tidewire/stream"
)

var _ stream.BatchAppender = (*Stream)(nil)

// AppendAll implements [stream.BatchAppender]. The entries share a transaction, as far as
// [StreamOptions].MaxBatchBytes allows, and count as one toward MaxWaiting.
func (s *Stream) AppendAll(ctx context.Context, entries []stream.BatchEntry) {
	all := make([]pending, len(entries))
	valid := make([]*pending, 0, len(entries))
	for i, e := range entries {
		p := &all[i]
		*p = pending{name: e.Name, data: e.Data, opts: e.Options, done: make(chan struct{})}
		entries[i].Err = stream.Check(e.Name, e.Data, e.Options)
		if entries[i].Err == nil {
			valid = append(valid, p)
		}
	}
	if len(valid) == 0 {
		return
	}
	err := s.commitAll(ctx, valid...)
	for i := range entries {
		e := &entries[i]
		select {
		case <-all[i].done:
			e.Result, e.Err = all[i].result, all[i].err
		default:
			if e.Err == nil {
				e.Err = err
			}
		}
	}
}
