package postgres

import (
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	logs "github.com/tidewire/tidewire/stream"
)

const (
	sharedBeat    = 3 * time.Second
	sharedSilence = 10 * time.Second
	// sharedPatience is how long the log may refuse entries before the leader gives up its slot,
	// for which the server keeps what was not appended.
	sharedPatience = 30 * time.Second
	sharedEntry    = 512 << 10 // bytes of an entry; some engines take no megabyte
	sharedWaiting  = 16 << 20  // bytes that may wait for the log
)

// isLogSchema is true for a row n of pg_namespace that package pglog uses. A schema that another
// role owns has no comment.
const isLogSchema = `(obj_description(n.oid, 'pg_namespace') LIKE 'Tidewire logs%'
	OR (SELECT count(*) FROM pg_class WHERE relnamespace = n.oid AND relname IN ('ear', 'kept', 'outbox', 'entries')) = 4)`

var sharedKept = logs.Retention{Count: 100_000, Bytes: 64 << 20}

// The first byte of an entry says what it is.
const (
	entryBeat     = 'b' // the leader is there, unless farewell follows
	entryReset    = 'r' // a new slot begins at the position that follows, for the reason behind it
	entryMessages = 'm' // messages of the server, each behind its length
	entryPart     = 'p' // a part of a message that is too long for an entry
	entryLast     = 'l' // the last part
)

// farewell is the beat of a leader that has stopped. Earlier versions take it for any other beat.
const farewell = string(entryBeat) + "gone"

// The messages of the server, and two of the leader.
const (
	messageKnown = 'r' // a relation that was described before, for those who came later
	messageLong  = 'x' // in the place of a change that is too long for anybody
)

// RunShared is [Database.Run] for many processes that share a log: one of them, the leader, follows
// the server and appends what it says, and all take it from there. So the server has one slot,
// however many follow it. When the leader ends, another takes its place, and every sink is reset.
// A leader that says nothing for ten seconds loses its connection.
//
// An entry has whole messages as the server sent them, of one or many transactions, with the
// relations that they are about. So each process reads its own tables from it, and may begin at any
// entry. Only the leader appends: each entry expects the one before.
//
// While the log cannot be reached, the sinks get nothing. Servers before version 14 cannot do this:
// then each process follows by itself, and so does one with a durable slot.
func (d *Database) RunShared(ctx context.Context, store logs.Store, log string, sink feed.Sink) error {
	return d.runInCluster(ctx, sink, func(r *runner) error { return r.runShared(ctx, store, log) })
}

// runInCluster calls run, or [Database.Run] if the feed cannot be shared.
func (d *Database) runInCluster(ctx context.Context, sink feed.Sink, run func(*runner) error) error {
	if d.version < 140000 || d.opts.Slot != "" {
		return d.Run(ctx, sink)
	}
	if !d.running.CompareAndSwap(false, true) {
		return ErrRunning
	}
	defer d.running.Store(false)
	defer d.count(func(s *Stats) { s.Connected, s.StandingBy = false, false })
	return run(&runner{d: d, sink: sink})
}

func (r *runner) runShared(ctx context.Context, store logs.Store, log string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	f := &follower{runner: r, store: store, log: log, joined: make(chan struct{})}
	var leading sync.WaitGroup
	defer leading.Wait()
	defer cancel(nil)
	leading.Go(func() {
		select {
		case <-f.joined:
			cancel(r.d.lead(ctx, store, log))
		case <-ctx.Done():
		}
	})
	err := r.run(ctx, f.follow)
	if cause := context.Cause(ctx); isFatal(cause) {
		return cause
	}
	return err
}

// leaderOf returns the name of the lock that the leader of a log has. A log of the same name in
// another store has another leader. So the first process writes a name of its own beside the log.
func leaderOf(ctx context.Context, store logs.Store, log string) (lock string, err error) {
	named := log + "/lock"
	_, err = store.Append(ctx, named, []byte(crand.Text()), logs.AppendOptions{Expect: &logs.Position{}})
	if err == nil || errors.Is(err, logs.ErrMoved) {
		var p logs.Page
		if p, err = store.Read(ctx, named, logs.Position{}, 1); len(p.Entries) > 0 {
			return "shared feed " + string(p.Entries[0].Data), nil
		}
	}
	if err == nil { // lost between the two
		err = logs.ErrGap
	}
	return "", fmt.Errorf("postgres: the log of the feed: %w", err)
}

// led reports whether there is a leader.
func (d *Database) led(ctx context.Context, lock string) (bool, error) {
	rows, err := d.query(ctx, leaderSQL("true", lock))
	if err != nil {
		return false, fmt.Errorf("postgres: lock: %w", err)
	}
	return len(rows) > 0, nil
}

func leaderSQL(what, lock string) string {
	return fmt.Sprintf(`SELECT %s FROM pg_locks WHERE locktype = 'advisory' AND granted AND objsubid = 1
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND (classid::bigint << 32 | objid::bigint) = '%d'::bigint`, what, lockOf(lock))
}
