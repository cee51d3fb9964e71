// Package durable serves the core of the Durable Streams protocol: named byte or JSON streams that
// a backend appends to and closes, and that clients read from any offset.
//
// # Storage
//
// Each stream is one log of a [stream.Store], so any node can serve any request. Entries have the
// format that state.go describes. All of them are appended with the stream's lifetime as their
// retention, so the store frees them without a request, and none expires before the stream does.
//
// # Access
//
// Only backends create, append and delete. Clients read with the action subscribe, and close with
// the action publish. Package requests admits them, and ends a read when its access is revoked.
//
// # Tidewire's own clients
//
// They use two extensions, which cost less. A backend sends the writes of all its streams in one
// request (batch.go), which also renews their leases (lease.go). A client subscribes to a stream on
// its session (subscription.go), and one feed serves all subscribers of a stream (feed.go).
package durable

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/failing"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// maxTTL leaves room for what stores add to an age.
const maxTTL = 100 * 365 * 24 * time.Hour

// Options declares streams. Package tidewire documents the fields.
type Options struct {
	Guard    access.Guard
	Write    bool
	Row      *access.RowGuard
	TTL      time.Duration
	Idle     time.Duration
	MaxBytes int64
	Lease    time.Duration
	Webhooks []webhooks.Type
}

type declared struct {
	Options
	pattern string
	guard   access.Declared
	row     *rowguard.Rule

	reportsClosing bool // by a webhook
}

// Config is what [Streams] need. All of it is required.
type Config struct {
	Store    stream.Store
	Hub      *hub.Hub
	Gate     *access.Gate
	Webhooks *webhooks.Service
	Problems *rest.Problems
	Logger   *slog.Logger
	// Origin rejects the pages that may not make requests.
	Origin func(r *http.Request) error
	// StoreTimeout bounds what one request does in the store, WriteTimeout one write to a reader.
	StoreTimeout, WriteTimeout time.Duration
	// Heartbeat is the longest silence toward a live reader.
	Heartbeat time.Duration
	// PerConnection bounds the streams that one session subscribes to.
	PerConnection int
}

// Streams are the durable streams of a node. Their methods may be called from any goroutine.
type Streams struct {
	Config
	// Requests and Rows.Guards are set by the node before the first request.
	Requests *requests.Requests
	Rows     keyreuse.Link

	rules *access.Rules[*declared]
	log   *ratelog.Logger
	tails openTails
	feeds feeds
	stats counters
	// largeBodies counts bytes, up to largeBodyBytes.
	largeBodies *semaphore.Weighted
	// lastOutage is when the node began to run or the store last failed, in Unix milliseconds.
	lastOutage atomic.Int64

	mu sync.Mutex // guards below
	// declarations ends when they are replaced, which sends the readers to the new guards.
	declarations context.Context
	replaced     context.CancelFunc
}

type counters struct {
	created, appended, bytes, idled atomic.Uint64
	readers                         atomic.Int64

	// The failures of the store are kept by pattern. A writer gives up its stream after a failure,
	// so the success of any other stream ends it.
	writes, reads failing.Set
}

// Stats are figures for metrics.
type Stats struct {
	Created, Appended, Bytes, Idled uint64
	FailedWrites, FailedReads       uint64
	Readers                         int64
}

// New returns streams of which none is declared.
func New(c Config) *Streams {
	s := &Streams{Config: c, rules: access.NewRules[*declared]("stream", c.Logger), log: ratelog.New(ratelog.Failures(c.Logger))}
	s.Rows.RuleOf = func(name string) *rowguard.Rule { return s.find(name).subject.Row }
	s.Rows.Keeper = &keyreuse.Keeper{Find: s.findRetained, Store: c.Store, Prefix: logs.StreamPrefix}
	s.declarations, s.replaced = context.WithCancel(context.Background())
	s.largeBodies = semaphore.NewWeighted(largeBodyBytes)
	s.feeds.byName = map[string]*feed{}
	s.feeds.wake = make(chan struct{}, 1)
	s.lastOutage.Store(time.Now().UnixMilli())
	return s
}

// Run delivers to subscribers and ends abandoned streams, until ctx ends.
func (s *Streams) Run(ctx context.Context) {
	s.lastOutage.Store(time.Now().UnixMilli())
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { s.patrol(ctx) })
	s.dispatch(ctx)
}

// Stats returns the figures of this moment.
func (s *Streams) Stats() Stats {
	c := &s.stats
	return Stats{
		Created: c.created.Load(), Appended: c.appended.Load(), Bytes: c.bytes.Load(), Idled: c.idled.Load(), Readers: c.readers.Load(),
		FailedWrites: c.writes.Total(), FailedReads: c.reads.Total(),
	}
}

// FailingWrites returns the patterns whose last append the store has failed.
func (s *Streams) FailingWrites() []failing.Failure { return s.stats.writes.Current() }

// FailingReads returns the patterns whose last read the store has failed.
func (s *Streams) FailingReads() []failing.Failure { return s.stats.reads.Current() }

// Declare declares the streams whose names match a pattern: see [access.Rules].
func (s *Streams) Declare(pattern string, o Options) error {
	if o.TTL < 0 || o.TTL > maxTTL || o.Idle < 0 || o.MaxBytes < 0 {
		return wire.Errorf(wire.CodeConfigInvalid, "stream %q: ttl, idle and max_bytes must not be negative, and ttl is at most 100 years", pattern)
	}
	if o.Lease != 0 && (o.Lease < minLease || o.Lease > maxTTL) {
		return wire.Errorf(wire.CodeConfigInvalid, "stream %q: lease is %s, want %s to 100 years", pattern, o.Lease, minLease)
	}
	reportsClosing, err := s.Webhooks.ParseStream(o.Webhooks)
	if err != nil {
		return wire.Errorf(wire.CodeConfigInvalid, "stream %q: webhooks %v", pattern, err)
	}
	o.Lease = cmp.Or(o.Lease, 20*time.Second)
	o.TTL = cmp.Or(o.TTL, 24*time.Hour)
	o.Idle = cmp.Or(o.Idle, 5*time.Minute)
	o.MaxBytes = cmp.Or(o.MaxBytes, 16<<20)
	row, err := s.Rows.Guards.DeclareExpiring("stream", pattern, o.Row, o.TTL)
	if err != nil {
		return err
	}
	guard := o.Guard.ForWrites(o.Write || o.Row != nil)
	d := &declared{Options: o, pattern: pattern, guard: access.Declared{Guard: guard}, row: row, reportsClosing: reportsClosing}
	if err := s.rules.Declare(pattern, d); err != nil {
		return err
	}
	if reportsClosing {
		s.Webhooks.Enable()
	}
	return nil
}

// Redeclare takes the declarations of other streams. Live reads end, and their clients resume under
// the new guards.
func (s *Streams) Redeclare(from *Streams) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rules.Replace(from.rules)
	s.replaced()
	s.declarations, s.replaced = context.WithCancel(context.Background())
}

var streamKind = requests.Kind{
	Name: "stream", Protocol: "durable-stream",
	Describe: func(name string) clients.Subscription { return clients.Subscription{Stream: name} },
}

// target is the stream that a request names, with the declaration that was in force.
type target struct {
	streams  *Streams
	subject  requests.Subject
	declared *declared // nil if no pattern matches
	inForce  context.Context
}

func (s *Streams) find(name string) target {
	s.mu.Lock()
	t := target{streams: s, subject: requests.Subject{Kind: &streamKind, Name: name, Guards: s.Rows.Guards, Ledger: s.Rows.Ledger}, inForce: s.declarations}
	s.mu.Unlock()
	if d, params, ok := s.rules.Match(name); ok {
		t.declared = d
		t.subject.Params, t.subject.Guard, t.subject.Row = params, &d.guard, d.row
	}
	return t
}

// findRetained is the Find of the [keyreuse.Keeper] of streams.
func (s *Streams) findRetained(ctx context.Context, at keyreuse.Place) (keyreuse.Retained, error) {
	t := s.find(at.Name)
	if t.declared == nil {
		return keyreuse.Retained{}, nil
	}
	end, err := t.load(ctx)
	if err != nil || !end.exists() {
		return keyreuse.Retained{}, err
	}
	since, err := t.createdInStore(ctx, end)
	return keyreuse.Retained{Exists: true, Since: since}, err
}

// logName cannot be that of a channel's or an object's log.
func (t target) logName() string { return logs.StreamPrefix + t.subject.Name }

func (t target) readFailed(err error) error { return t.unavailable(&t.streams.stats.reads, err) }

func (t target) writeFailed(err error) error { return t.unavailable(&t.streams.stats.writes, err) }

// unavailable notes a failure of the store, and returns what a client is told of it.
func (t target) unavailable(failures *failing.Set, err error) error {
	if !errors.Is(err, context.Canceled) {
		t.streams.log.Warn("the store of durable streams failed", err.Error())
		failures.Fail(t.declared.pattern, "", err)
	}
	if !errors.Is(err, context.Canceled) && !errors.Is(err, errFormat) {
		t.streams.lastOutage.Store(time.Now().UnixMilli())
	}
	return &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "the stream could not be read or written", Retry: wire.Spread(wire.RetryLater), Err: err}
}
