// Package keyreuse keeps the data of a deleted row from the users of a later row with its key.
//
// Histories, objects, streams and documents can outlive the row of their row guard. A [Ledger]
// therefore stores a digest of each row that has such data, and follows it through the feed. When
// the key of a deleted row goes to a row with another audience, [Ledger.CheckRetained] withholds
// the data from before the deletion.
//
// # Evidence
//
// Data is withheld only on evidence that its key had another row: a deletion in the feed or in
// SQLite's log, a later insert of the key, or another time of [creation]. An outage, a migration, a
// move or a new rule alone withholds nothing. The package is frozen: see ARCHITECTURE.md.
//
// # Durability
//
// When the ledger's queue is full, deletions go to an [overflow], and other events are dropped.
// Deletions that a store refuses wait in the [journal]. A record lasts from the first use of the
// data until [Ledger.Sweep] finds it gone. That of a document stays, because copies on devices
// cannot be searched for.
package keyreuse

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// Link is the [rowguard.Link] of a part of the node whose data can outlive a row.
type Link struct {
	rowguard.Link
	// Keeper is set by that part.
	Keeper *Keeper
	// Ledger is set by the node. It is nil without a database, and then takes only nil rules and
	// holds.
	Ledger *Ledger
}

// Options configure a [Ledger]. All are required.
type Options struct {
	Engine   rowcheck.Engine
	Database feed.Database
	// Keepers has the keeper of each kind whose data the ledger protects.
	Keepers map[string]*Keeper
	// Timeout bounds the revision of one record.
	Timeout time.Duration
	Logger  *slog.Logger
}

// Prepare implements [rowguard.Follower].
func (l *Ledger) Prepare() {
	l.observeOmissions()
	for _, keeper := range l.opts.Keepers {
		if keeper.Start != nil {
			keeper.Start()
		}
	}
}

// Start implements [rowguard.Follower].
func (l *Ledger) Start(ctx context.Context, loops *sync.WaitGroup) {
	l.findTables(ctx)
	for _, loop := range []func(context.Context){l.run, l.drainOverflows, l.runJournals, l.runBackfills, l.runStoreSweeps, l.runDatabaseSweeps} {
		loops.Go(func() { loop(ctx) })
	}
}
