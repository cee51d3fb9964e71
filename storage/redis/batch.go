package redis

import (
	"cmp"
	"context"
	"crypto/sha1"
	"fmt"
	"slices"

	"github.com/redis/rueidis"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/stream"
)

var _ logbatch.Store = (*Store)(nil)

// Self returns s. A node uses it to tell the store from a type that embeds it, whose own Append
// it then calls in place of AppendBatch.
func (s *Store) Self() stream.Store { return s }

// appendDigest is the name by which a server knows the script of an append.
var appendDigest = fmt.Sprintf("%x", sha1.Sum([]byte(logLua+appendLua)))

// AppendBatch sends entries in one pipeline to each server, with one wait for the replicas.
//
// A node calls it with entries that it has checked. Programs call Append.
func (s *Store) AppendBatch(ctx context.Context, entries []*logbatch.Entry) {
	logbatch.AppendEach(ctx, s, s.pipeline(ctx, entries))
}

// pipeline returns the entries that it has not appended, and that need a call of their own.
func (s *Store) pipeline(ctx context.Context, entries []*logbatch.Entry) (rest []*logbatch.Entry) {
	limited, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	client, err := s.connect(limited)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		for _, e := range entries {
			e.Err = s.failed(appendScript, err)
		}
		return nil
	}
	copied := s.copies > 0 && slices.ContainsFunc(entries, func(e *logbatch.Entry) bool { return e.Options.Lasting })
	if copied && client.Mode() == rueidis.ClientModeCluster { // WAIT has no key that names a server.
		return entries
	}
	if copied {
		client = copying{client, s.copies}
	}
	commands := make([]rueidis.Completed, len(entries))
	for i, e := range entries {
		keys, args := s.appendCall(e.Name, e.Data, e.Options)
		commands[i] = client.B().Evalsha().Sha1(appendDigest).Numkeys(int64(len(keys))).Key(keys...).Arg(args...).Build()
	}
	for i, r := range client.DoMulti(limited, commands...) {
		e, err := entries[i], r.Error()
		switch rejected, ok := rueidis.IsRedisErr(err); {
		case ok && rejected.IsNoScript():
			rest = append(rest, e)
		case err != nil:
			s.leaveIfDemoted(client, err)
			e.Err = s.failed(appendScript, err)
		default:
			e.Result, e.Err = s.appended(ctx, e.Name, e.Data, r)
		}
	}
	return rest
}
