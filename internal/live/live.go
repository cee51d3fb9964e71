package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// The errors of [Engine.Acquire]. An error of the input wraps [query.ErrInput]. When the context
// ends, its error is returned.
var (
	// ErrUnknown means that no query of this name was declared.
	ErrUnknown = errors.New("live: unknown query")
	// ErrRefused means that the database cannot serve the declaration: the table does not exist, or
	// the definition does not fit it. The error says which.
	ErrRefused = errors.New("live: invalid declaration")
	// ErrEntries means that the engine, or a client, has as many entries as it may
	// ([Options.MaxEntries], [Engine.AcquireFor]).
	ErrEntries = errors.New("live: too many live queries")
	// ErrRows means that the result of a query without a limit is larger than an entry may be
	// ([Options.MaxRows], [Options.MaxEntryBytes]).
	ErrRows = errors.New("live: result too large")
	// ErrTimeout means that the database did not answer within [Options.ReadTimeout].
	ErrTimeout = errors.New("live: read timed out")
	// ErrRead means that the database could not be read.
	ErrRead = errors.New("live: read failed")
	// ErrStopped means that the engine has stopped.
	ErrStopped = errors.New("live: stopped")
)

// Options configure an [Engine].
type Options struct {
	// Database is read and followed. It is required.
	Database feed.Database
	// SubquerySchema is [query.Catalog.Schema].
	SubquerySchema string
	// RowSecurity says how actors appear to PostgreSQL's row-level security.
	RowSecurity RowSecurity
	// Publish receives the frames of an entry in the order of their versions. It is called for one
	// frame of an entry at a time, and for several entries at the same time.
	//
	// [Entry.Since] and [Entry.Snapshot] have a frame before it is published, so what they return
	// covers everything that was published before. Publish may call the entry's methods. It must
	// not wait for the database. While it runs, it delays only its own entry, until all workers are
	// busy with such calls. Nil publishes nothing.
	Publish func(e *Entry, f Frame)
	// Edits lets a patch send only the changed parts of a row with includes, in the op "edit" of
	// the protocol. [Frame.Plain] gives such a patch to subscribers that do not accept edits.
	Edits bool
	// Settled is called once for each [Frame.Commit] that was published, when every entry that the
	// transaction concerns has applied it, and Publish has returned for each of its frames. It
	// receives the entries that published one. Calls come from several goroutines, in any order.
	// Like Publish, Settled must not wait.
	//
	// Commits are numbered in the order of the transactions. A transaction that concerns a single
	// entry has no number. Settled does not wait for an entry that is being read, or waits for a
	// read: that entry shows the transaction later, in a frame without the number. Nil means that
	// commits are not numbered.
	Settled func(commit uint64, published []*Entry)
	// Commits lets subscribers wait for the entries that Settled does not wait for. It may be nil.
	Commits Commits
	// Room is asked to end subscriptions when the engine is full. It may be nil.
	Room Room
	// Failed is called when an entry has ended because it grew beyond its bounds, or because its
	// table can no longer serve it. The entry publishes no more, and the next [Engine.Acquire]
	// makes a new one. Its holders still release it.
	Failed func(e *Entry, err error)
	// StaleAfter is how long the feed may be silent or behind before entries are stale: see
	// [Entry.Stale] and the package comment. The engine probes the feed four times in that period.
	// Zero means that entries are never stale.
	StaleAfter time.Duration
	// StaleChanged is called after [Entry.Stale] has changed. It must not wait, or acquire an
	// entry. It may be nil.
	StaleChanged func(e *Entry)
	// Timed is called after each batch of results of a query was read. It may be nil.
	Timed func(query string, began time.Time)

	// MaxEntries bounds the number of entries, those that linger included. An entry counts before
	// it is read. Zero means 10,000.
	MaxEntries int
	// MaxRows bounds the rows of a query without a limit. Zero means 10,000.
	MaxRows int
	// MaxEntryBytes bounds the size of an entry's rows in memory. Zero means 16 MiB.
	MaxEntryBytes int
	// LargeBytes bounds the total size of the entries that are larger than 16 MiB. One that does
	// not fit fails with [ErrMemory]. They linger only while they use at most half of it. Zero
	// means no bound.
	LargeBytes int
	// LiveBytes is the budget for all entries with their related rows, as [Stats.Bytes] estimates
	// them. At the budget, a new entry fails with [ErrFull]. Existing entries continue, and may
	// grow. Zero means no bound.
	LiveBytes int
	// RelatedBytes is the budget for the includes, totals and inner rows of all entries, as
	// [Stats.Related] estimates them. At the budget, a new entry that would add to them fails with
	// [ErrBudget]. Existing entries continue, and may grow. Zero means no bound.
	RelatedBytes int
	// RingFrames and RingBytes bound the frames that an entry retains for [Entry.Since].
	// RetainBytes bounds what all entries retain together, encoded snapshots included. Zero means
	// 256, 1 MiB and 64 MiB. If the first two are both zero, an entry also retains no more than the
	// size of its snapshot, or 2 KiB.
	RingFrames  int
	RingBytes   int
	RetainBytes int
	// RecentBytes bounds the last changes that are kept of each table for [Entry.Delta]. Zero means
	// 4 MiB, negative keeps none.
	RecentBytes int
	// Linger is how long an entry is kept after its last release. It follows the changes that need
	// no read; after any other, the next [Engine.Acquire] waits for a read. Zero means 30 s,
	// negative ends it at once.
	Linger time.Duration
	// LingerBytes bounds the memory of the entries that linger. Beyond it, those that were released
	// first end. Zero means 64 MiB.
	LingerBytes int

	// ReadTimeout bounds a read of the database. Zero means 30 s.
	ReadTimeout time.Duration
	// Reads bounds the snapshots of the database that are open at the same time. If it is above
	// one, neither rereads nor the reads of one query use all of them. ReadGroup bounds the entries
	// that share a snapshot, and a statement where the database can ([feed.BatchSnapshot]). They
	// belong to one query, and are as many as it reads in about 200 ms. Zero means 4 and 1,000.
	Reads     int
	ReadGroup int
	// Debounce is the least time between two reads or evaluations of an entry of the class rerun.
	// An entry whose reads are slow also rests ten times as long as they take, at most 10 s. Zero
	// means 100 ms.
	Debounce time.Duration
	// Retry is the delay before an entry is read again after a failure. Zero means 1 s.
	Retry time.Duration
	// Audit is how often a sixtieth of the results that rely on a declared watch are reread, to
	// find changes that it misses. As often, includes that were presumed empty are compared with
	// the database, and some of the includes and totals that have not been read for sixty such
	// periods. Every sixty periods, SQL is checked for replaced views. Zero means a minute.
	// Negative means never, and also turns off the daily read of each result.
	Audit time.Duration

	// Buffer bounds the transactions that an entry keeps during a read. With more, it drops them
	// and is read again. Zero means 1,024.
	Buffer int
	// Pending bounds the transactions that wait for a worker, counted once for each entry. With
	// more, the feed waits. Zero means 16,384.
	Pending int
	// Workers is the number of goroutines that apply transactions to entries. Zero means
	// GOMAXPROCS, at least two.
	Workers int

	// Logger receives what an operator must know. Nil means [slog.Default].
	Logger *slog.Logger
}

// Engine keeps live queries up to date. Its methods may be used concurrently.
type Engine struct {
	rowChecks *rowChecks
	taps      atomic.Pointer[[]feed.Sink] // see [rowChecks.Tap]
	follower  atomic.Pointer[feed.Sink]   // see [Engine.Follow]

	opts Options
	log  *slog.Logger
	// failures is log for what fails once for each result or table.
	failures *slog.Logger
	unlisted sync.Map // the columns that [Engine.reportUnlisted] has logged
	start    time.Time
	epoch    string // the part of [Entry.Epoch] that all entries share

	evaluator feed.Evaluator // nil if the database is none
	policies  *secure.Watcher
	declared  *declarations

	mu      sync.Mutex // guards below; never held during a wait
	tables  map[row.Name]*table
	entries map[ident]*Entry
	ids     map[string]*Entry
	shared  map[ident]*sharedResult // their entries are not among the others
	pool    pool                    // of the entries of queries
	running bool

	// Guarded by the mu of dependents, which the feed's goroutine holds during a commit.
	seq       uint64
	commits   atomic.Uint64 // the number of the last group
	touched   []*Entry
	ready     []*Entry
	holding   []*Entry
	lastDef   *row.Table
	lastTable *table

	departures departures

	began      atomic.Bool   // the feed has begun
	following  chan struct{} // closed when the feed has begun and its tables are known
	followOnce sync.Once
	stopped    chan struct{}
	room       sync.Cond
	stopping   bool // guarded by room.L
	pending    atomic.Int64
	retained   atomic.Int64
	retention  retention
	large      largeEntries
	related    held.Ledger  // its rows are guarded by the mu of dependents
	rowBytes   atomic.Int64 // the memory of the entries without their related rows
	epochs     atomic.Uint64
	workers    workers
	reads      reads
	probes     probes
	dependents dependents
	delegates  delegates
	checks     checks
	outage     outage
	expiries   expiries
	stats      counters
}

func orElse[T cmp.Ordered](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// New makes an engine. It starts nothing: [Engine.Run] does.
func New(o Options) *Engine {
	e := &Engine{retention: retentionOf(o)}
	orElse(&o.MaxEntries, 10_000)
	orElse(&o.MaxRows, 10_000)
	orElse(&o.MaxEntryBytes, 16<<20)
	orElse(&o.RingFrames, 256)
	orElse(&o.RingBytes, 1<<20)
	orElse(&o.RetainBytes, 64<<20)
	orElse(&o.RecentBytes, 4<<20)
	orElse(&o.Linger, 30*time.Second)
	orElse(&o.LingerBytes, 64<<20)
	orElse(&o.ReadTimeout, 30*time.Second)
	orElse(&o.Reads, 4)
	orElse(&o.ReadGroup, 1000)
	orElse(&o.Debounce, 100*time.Millisecond)
	orElse(&o.Retry, time.Second)
	orElse(&o.Audit, time.Minute)
	orElse(&o.Buffer, 1024)
	orElse(&o.Pending, 16_384)
	orElse(&o.Workers, max(2, runtime.GOMAXPROCS(0)))
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	e.opts, e.log, e.start = o, o.Logger, time.Now()
	e.failures = ratelog.Failures(o.Logger)
	e.evaluator, _ = feed.As[feed.Evaluator](o.Database)
	e.policies = secure.NewWatcher(secure.Options{Database: o.Database, Config: sqlrole.Config(o.RowSecurity), Logger: o.Logger, Changed: e.policiesChanged})
	e.epoch = strconv.FormatUint(rand.Uint64(), 36)
	e.declared = newDeclarations(o, &e.mu, e.policies, queryService(&e.pool))
	e.tables, e.entries, e.ids = map[row.Name]*table{}, map[ident]*Entry{}, map[string]*Entry{}
	e.pool = newPool(o.MaxEntries)
	e.rowChecks = &rowChecks{Engine: e}
	e.following, e.stopped = make(chan struct{}), make(chan struct{})
	e.room.L, e.workers.cond.L = &sync.Mutex{}, &e.workers.mu
	e.reads.init(e)
	e.checks.wake, e.probes.wake = make(chan struct{}, 1), make(chan struct{}, 1)
	e.expiries.sooner = make(chan struct{}, 1)
	e.outage.begun = make(chan struct{})
	e.dependents.router.OldRows = e.newOldRows()
	e.dependents.includes = nest.NewStore(e.nestLimits(), e.dependents.router.OldRows, &e.related)
	e.dependents.router.Ledger = &e.related
	e.dependents.lender = depend.NewLender(&e.dependents.mu, &e.dependents.router, e.dependents.includes.Router())
	e.dependents.choosers = map[*plan]*chooser{}
	e.dependents.counters = map[*plan]*counter{}
	e.shared = map[ident]*sharedResult{}
	e.large.above = largeEntryBytes
	return e
}

// now returns the nanoseconds since the engine was made.
func (e *Engine) now() int64 { return int64(time.Since(e.start)) }

// nextEpoch returns a new epoch for a result of a query. Behind a hyphen it has a hash of the
// query's order, which the checksum of rows does not cover, and which a deployment may change.
func (e *Engine) nextEpoch(q *query.Query) string {
	var order []byte
	if q.Order != nil {
		order = fmt.Append(nil, q.Ordering().Keys)
	}
	return e.epoch + "." + strconv.FormatUint(e.epochs.Add(1), 36) + "-" + strconv.FormatUint(row.Checksum(order)>>32, 36)
}

// Run follows the database until ctx ends. It returns when every goroutine has stopped. If the
// database refuses a declaration, Run returns an error that wraps [ErrRefused] at once. If the feed
// fails for good, Run returns its error. Run is called once.
func (e *Engine) Run(ctx context.Context) error {
	e.mu.Lock()
	if e.running {
		e.mu.Unlock()
		return errors.New("live: Run called twice")
	}
	e.running = true
	templates := slices.Collect(e.declared.allLocked)
	e.mu.Unlock()
	defer close(e.stopped)
	var names []row.Name
	for _, tp := range templates {
		names = append(names, tp.table)
	}
	described := e.declared.schema.Prefetch(ctx, e.opts.Database, names)
	var refused []error
	for _, tp := range templates {
		if _, err := e.compile(described, tp); errors.Is(err, ErrRefused) && !errors.Is(err, errPolicies) {
			refused = append(refused, err)
		} else if err != nil && ctx.Err() == nil {
			e.failures.Warn("preparing a live query failed; retrying on first use", "query", tp.def.Name, "error", err)
		}
	}
	if len(refused) > 0 {
		return errors.Join(refused...)
	}
	e.outage.confirmed.Store(e.now()) // the feed gets the usual time to begin
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for range e.opts.Workers {
		all.Go(e.workers.run)
	}
	all.Go(func() { e.reads.run(ctx) })
	all.Go(func() { e.runChecks(ctx) })
	all.Go(func() { e.policies.Run(ctx) })
	all.Go(func() { e.declared.runWarnings(ctx) })
	all.Go(func() { e.runProbes(ctx) })
	all.Go(func() { e.runLinger(ctx) })
	all.Go(func() { e.runTicks(ctx) })
	all.Go(func() { e.runExpiries(ctx) })
	all.Go(func() { e.runAudits(ctx) })
	all.Go(func() { e.dependents.router.OldRows.Run(ctx) })
	all.Go(func() { e.runWatchdog(ctx) })
	all.Go(func() { (&verifier{e: e}).run(ctx) })
	all.Go(func() {
		<-ctx.Done()
		e.room.L.Lock()
		e.stopping = true
		e.room.Broadcast()
		e.room.L.Unlock()
	})
	err := e.declared.refuseAtStart(ctx, e.failures) // No result is served before the feed begins.
	if err == nil {
		err = e.opts.Database.Run(ctx, sink{e})
	}
	cancel()
	e.workers.close()
	all.Wait()
	e.dependents.waiting.Wait()
	return err
}

// sink is the engine as the feed sees it.
type sink struct{ e *Engine }

// Commit implements [feed.Sink].
func (s sink) Commit(tx *feed.Tx) {
	s.e.outage.overload.enterCommit(s.e.now())
	s.e.commit(tx)
	s.e.outage.overload.leaveCommit(s.e.now())
	for _, tap := range s.tapped() {
		tap.Commit(tx)
	}
}

// AcceptsInvalidate implements [feed.InvalidatingSink].
func (sink) AcceptsInvalidate() {}

// Reset implements [feed.Sink].
func (s sink) Reset(at feed.Position, reason string) {
	s.e.reset(at, reason)
	if follower := s.e.follower.Load(); follower != nil {
		(*follower).Reset(at, reason)
	}
	for _, tap := range s.tapped() {
		tap.Reset(at, reason)
	}
}
