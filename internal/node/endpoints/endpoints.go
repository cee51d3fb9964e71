// Package endpoints tells a page when the rows that its backend has read may have changed. It is a
// [source.Source]. spec/endpoints.md has the protocol and its bounds.
//
// The backend posts the statements of a request, and gets a ticket for its response. The ticket
// names paths through the tables, and hashes of values on each: see package analysis. The page
// subscribes with the ticket, on any node, and gets one signal. No node stores anything for a
// ticket before that, and none runs the application's SQL.
//
// # No change is missed
//
// For each changed row, old and new, the node follows the subscribed paths with lookups by value.
// Three things make that sound:
//
//   - A lookup sees the present, so it misses a parent row that has since moved or gone. A ticket
//     therefore also watches the rest of each path, on which that parent's own change signals.
//   - A change is stamped and signalled only when it is visible, so the refetch will see it.
//   - A ring keeps recent changes, which closes the gap between the read and the subscription.
//
// A row that cannot be followed signals all subscribers of its path. Whatever else is not
// understood shortens the life of the ticket, and an expired or unreadable ticket is signalled.
//
// # Overload
//
// Signals are paced by the backend's spare time, so overload delays screens: see [pacer]. Changes
// beyond the bounds of memory count as one change of their whole table.
package endpoints

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/source"
)

// Config is what a [Service] needs. Only Backend and Record may be nil.
type Config struct {
	Database feed.Database
	// Engine runs the change feed of Database.
	Engine *live.Engine
	// Backend verifies the backend keys. Other nodes can read this node's tickets if it is a
	// [KeyLister].
	Backend  auth.Verifier
	Problems *rest.Problems
	Logger   *slog.Logger
	// SignalsPerSecond is a fixed limit. Zero lets the rate follow the backend's spare time.
	SignalsPerSecond int
	// WaitingBytes bounds the memory of all subscriptions.
	WaitingBytes int
	// RepeatableWrites lists further tables that the refresh of an HTML page may write again.
	RepeatableWrites []string
	// Record receives the routes and the findings. Nil means a new one.
	Record *Record
	// TellsCauses puts the cause into each signal. That shows the names of tables to clients.
	TellsCauses bool
}

// Service issues tickets, and signals their subscribers. Its methods may be used concurrently.
type Service struct {
	Config
	clock  clock
	sealer *sealer
	tables *tables
	inbox  *inbox
	notes  *notes
	counts counts
	late   lateReports
	// pending has requests that wait for the description of a table. Nobody closes it.
	pending chan *request
	// doubts has the stamps of the doubtful changes that have lately signalled a connection. The
	// matcher owns it.
	doubts map[source.Client]instant

	use  sync.Once
	used chan struct{} // closed by the first ticket that is issued or subscribed
}

// New returns a service. It starts nothing: see [Service.Run].
func New(c Config) *Service {
	s := &Service{Config: c, clock: newClock(), used: make(chan struct{}), doubts: map[source.Client]instant{}}
	s.pending = make(chan *request, maxPending)
	s.sealer = newSealer(c.Backend)
	s.Record = cmp.Or(c.Record, &Record{})
	s.notes = &s.Record.notes
	s.tables = newTables(c.Database, c.Logger, s.notes)
	s.inbox = newInbox(s.tables)
	return s
}

// Run signals subscribers until ctx ends. It does nothing before the first ticket.
func (s *Service) Run(ctx context.Context) {
	select {
	case <-s.used:
	case <-ctx.Done():
		return
	}
	s.Engine.Follow(s.inbox)
	var describing sync.WaitGroup
	defer describing.Wait()
	describing.Go(func() { s.tables.run(ctx, s.inbox.invalidate) })
	describing.Go(func() { s.explainPending(ctx) })
	newMatcher(s).run(ctx)
}

func (s *Service) noteUse() { s.use.Do(func() { close(s.used) }) }

type counts struct {
	tickets, signals, wideSignals, lookups, lookupFailures atomic.Int64
	subscriptions, delayed, waitingBytes                   atomic.Int64
	spread                                                 atomic.Int64  // a [time.Duration]
	share                                                  atomic.Uint64 // the bits of a float64
}

// Spread returns the time over which the node's pages must spread a request of each, so that the
// backend can serve them in its spare time. The pages need it when the node is gone.
func (s *Service) Spread() time.Duration {
	return min(time.Duration(s.counts.spread.Load()), fullLife).Truncate(time.Second)
}

// Stats are the figures of a service.
type Stats struct {
	// These only rise. WideSignals are the Signals that no key has caused.
	Tickets, Signals, WideSignals, Lookups, LookupFailures int64
	// Subscriptions wait for a signal, and Delayed of them only for their turn.
	Subscriptions, Delayed int64
	// Share is the number of the backend's workers that refetches may keep busy. It is zero under a
	// fixed limit.
	Share float64
	// Period is the time over which pages spread their polls and checks.
	Period time.Duration
	// WholeTables and TimedSources count the findings of those kinds.
	WholeTables, TimedSources int
}

// Stats returns the present figures.
func (s *Service) Stats() Stats {
	c := &s.counts
	share := cmp.Or(math.Float64frombits(c.share.Load()), firstShare)
	if s.SignalsPerSecond > 0 {
		share = 0
	}
	return Stats{
		Share: share, Period: max(timedLife, s.Spread()),
		Tickets: c.tickets.Load(), Signals: c.signals.Load(), WideSignals: c.wideSignals.Load(),
		Lookups: c.lookups.Load(), LookupFailures: c.lookupFailures.Load(),
		Subscriptions: c.subscriptions.Load(), Delayed: c.delayed.Load(),
		WholeTables: s.notes.count(codeWhole), TimedSources: s.notes.count(codeTimed),
	}
}
