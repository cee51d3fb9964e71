package postgres

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
)

const pollInterval = 500 * time.Millisecond

// poller is a change feed without replication. Its transactions are numbered polls.
type poller struct {
	*Database
	last   atomic.Uint64   // the newest transaction
	probes chan chan error // each has room for the outcome of the next poll

	// Owned by Run.
	snapshot, schema string
}

// Polling returns a feed for development that needs no replication. Twice a second, if any
// transaction on the server has written, it invalidates all tables, so every result is read again.
// d must have been opened with [Options.Inspect].
func (d *Database) Polling() feed.Database {
	p := &poller{Database: d, probes: make(chan chan error)}
	p.last.Store(uint64(time.Now().UnixMicro())) // positions keep rising across restarts
	return p
}

// Read implements [feed.Database]. A snapshot includes the polls that came before it.
func (p *poller) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	next := p.last.Load() + 1
	return p.Database.Read(ctx, func(s feed.Snapshot) error {
		s.(*snapshot).fence = &fence{xmin: next, xmax: next}
		return f(s)
	})
}

// Run implements [feed.Database].
func (p *poller) Run(ctx context.Context, sink feed.Sink) error {
	if !p.running.CompareAndSwap(false, true) {
		return ErrRunning
	}
	defer p.running.Store(false)
	p.snapshot = ""
	var probe chan error
	for failing := false; ; {
		err := p.poll(ctx, sink)
		if err != nil && !failing && ctx.Err() == nil {
			p.log.Warn("polling failed; retrying", "error", err)
		}
		if failing = err != nil; probe != nil {
			probe <- err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case probe = <-p.probes:
		case <-time.After(pollInterval):
			probe = nil
		}
	}
}

func (p *poller) poll(ctx context.Context, sink feed.Sink) error {
	rows, err := p.query(ctx, "SELECT pg_current_snapshot()")
	if err != nil || rows[0][0] == p.snapshot {
		return err
	}
	schema, err := p.SchemaVersion(ctx)
	if err != nil {
		return err
	}
	tx := &feed.Tx{ID: p.last.Add(1)}
	tx.Position = lsn(tx.ID).position()
	if _, ok := sink.(feed.InvalidatingSink); !ok || p.snapshot == "" || schema != p.schema {
		sink.Reset(tx.Position, "polling has started, or the schema has changed")
	} else {
		tx.Changes = p.invalidations()
		sink.Commit(tx)
	}
	p.snapshot, p.schema = rows[0][0], schema
	return nil
}

func (p *poller) invalidations() (changes []feed.Change) {
	p.tables.mu.Lock()
	defer p.tables.mu.Unlock()
	for _, f := range p.tables.byOID {
		changes = append(changes, feed.Change{Op: feed.Invalidate, Table: f.addLocked(f.last.layout()).table})
	}
	return changes
}

// Probe implements [feed.Database].
func (p *poller) Probe(ctx context.Context) error {
	done := make(chan error, 1)
	for probes := p.probes; ; probes = nil {
		select {
		case probes <- done:
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
