package pglog

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/stream"
)

var _ logbatch.Store = (*Store)(nil)

// Self returns s. A node uses it to tell the store from a type that embeds it, whose own Append
// it then calls in place of AppendBatch.
func (s *Store) Self() stream.Store { return s }

// batchEntries bounds the group of a batch. Each of its logs takes a lock in the server's shared
// table, which has some thousand places for all sessions.
const batchEntries = 1024

// AppendBatch stores entries in one transaction, as far as batchEntries and groupBytes allow.
//
// A node calls it with entries that it has checked. Programs call Append.
func (s *Store) AppendBatch(ctx context.Context, entries []*logbatch.Entry) {
	all := make([]*pending, len(entries))
	for i, e := range entries {
		all[i] = &pending{ctx: ctx, name: e.Name, data: e.Data, opts: e.Options, done: make(chan struct{})}
	}
	err := s.enqueue(ctx, all)
	for i, e := range entries {
		e.Err = err
		if err == nil {
			e.Result, e.Err = s.await(all[i])
		}
	}
}

// addAll adds appends that have come together, and returns those that are left for the next group.
// They join other appends only if all of them fit.
func (g *group) addAll(appends []*pending) (rest []*pending) {
	bytes := g.bytes
	for _, p := range appends {
		bytes += len(p.data)
	}
	if len(g.entries) > 0 && (len(g.entries)+len(appends) > groupEntries || bytes > groupBytes) {
		return appends
	}
	for len(appends) > 0 && g.add(appends[0]) {
		appends = appends[1:]
	}
	return appends
}
