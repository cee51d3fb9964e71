// Package mutations has the declared mutations of a node: who may do which, and how they are asked
// for over HTTP. Package mutation says what a mutation promises.
//
// # Bounds
//
// At most [perClient] mutations of one client run at once, and some more wait. So repetitions that
// wait for one another in the database leave its connections to others. Clients share the rate of
// writes over HTTP; a batch counts for less than its mutations alone.
//
// # Who is gone
//
// A mutation goes on when its client is gone: a page that is closed after a click has still
// clicked. It ends after the node's command timeout.
package mutations

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/latency"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/internal/node/webhooks/committed"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/internal/write/inputs"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Mutation declares a write that clients may ask for. The public tidewire.Mutation documents its
// fields.
type Mutation struct {
	Name     string
	Aliases  []string
	Guard    access.Guard
	Run      mutation.Runner
	Write    *write.Definition
	Require  string
	Claims   []string
	Input    []inputs.Field
	Webhooks []webhooks.Type
	Accept   []string
	// GuardIsPublic means that Guard is known to admit anonymous clients. The node sets it.
	GuardIsPublic bool
}

// DefaultKeep is how long answers are kept if nothing else is said.
const DefaultKeep = 7 * 24 * time.Hour

// Config is what [Mutations] need. All of it is required.
type Config struct {
	Door     *access.Door
	Gate     *access.Gate
	Problems *rest.Problems
	Logger   *slog.Logger
	// Writes has the rate of each client.
	Writes *budget.Clients
	// Timeout bounds the mutations of a request, and WriteTimeout its answer.
	Timeout, WriteTimeout time.Duration
	// Observe, if not nil, gets the outcome of each call.
	Observe func(actor, name string, declared bool, took time.Duration, err error)
	// Keep is how long answers are kept.
	Keep time.Duration
	// MutationBytes bounds the rows that the lists of one mutation return. Zero means 32 MiB.
	MutationBytes int
	// Draining reports whether the node sends its clients away.
	Draining func() bool
	// Database is what declared writes write to. Nil means that there are none. Entity returns an
	// entity of it.
	Database feed.Database
	Entity   func(name string) (live.Entity, bool)
	// MayChange reports whether the rules of an entity say who may update or delete its rows.
	MayChange func(live.Entity, write.Operation) bool
	// Catalog returns what the conditions of entities can name. It may be nil.
	Catalog func(context.Context) secure.Catalog
	// Committed stores the events of mutations with that webhook. It may be nil.
	Committed *committed.Service
}

// writable is a database that declared writes can write to.
type writable interface {
	Writes(ctx context.Context) (mutation.Store, error)
}

// Mutations are those of a node. Their methods may be called from any goroutine.
type Mutations struct {
	Config
	// Exposure has the columns that responses may contain. The node adds its entities and queries.
	Exposure exposure.Columns
	// Latency times mutations. It may be nil, and is set before Run.
	Latency  *latency.Histogram
	running  places
	lookups  places // apart from running, whose places may all wait for a lock
	failures *slog.Logger
	// permissions is nil without a database.
	permissions *write.Permissions

	done, refused, failed, repeated atomic.Uint64

	mu     sync.RWMutex // guards below
	byName map[string]*declared
	shown  *exposure.Columns // the Exposure that belongs to byName
	stores []mutation.Store  // each once
	claims []string          // that any mutation reads, sorted; replaced, never changed
}

type declared struct {
	Mutation
	guard access.Declared
	write *write.Write // nil for a function
	// require is nil without a condition.
	require *write.Requirement

	input     inputs.Rules
	inputFits atomic.Bool // see checkUsage
}

// do runs the mutation for an actor whom its guard has admitted.
func (d *declared) do(ctx context.Context, run mutation.Runner, c *mutation.Call, keep time.Duration) (mutation.Answer, error) {
	if d.write != nil { // A function may have effects outside its transaction, and is not repeated.
		ctx = lanes.With(ctx, lanes.Work{Repeat: d.write.Repeat(), Declared: true})
	}
	if d.input != nil {
		return d.doValidated(ctx, run, c, keep)
	}
	return d.doRequired(ctx, run, c, keep)
}

// doRequired calls a runner under the mutation's condition, if it has one.
func (d *declared) doRequired(ctx context.Context, run mutation.Runner, c *mutation.Call, keep time.Duration) (mutation.Answer, error) {
	if d.require == nil {
		return run.Do(ctx, c, keep)
	}
	return d.require.Do(ctx, run, c, keep)
}

// prepare compiles what the mutation declares.
func (d *declared) prepare(ctx context.Context) error {
	if d.require != nil {
		if err := d.require.Prepare(ctx); err != nil {
			return err
		}
	}
	if err := d.checkUsage(ctx); err != nil {
		return err
	}
	if m, ok := d.Run.(mutation.Mutation); ok && m.Prepare != nil {
		return m.Prepare(ctx)
	}
	return nil
}

// New returns mutations of which none is declared.
func New(c Config) *Mutations {
	ms := &Mutations{Config: c, failures: ratelog.Failures(c.Logger), byName: map[string]*declared{}}
	ms.shown = &ms.Exposure
	if c.Database != nil && c.Entity != nil {
		ms.permissions = write.NewPermissions(c.Entity, c.Database, c.Catalog)
	}
	return ms
}

// ComparedWrites describes the mutations that detect conflicts, by name and alias. A client needs
// that to send "before" for a definition that was not generated. An anonymous client learns only
// of public mutations.
func (ms *Mutations) ComparedWrites(actor access.Actor) map[string]*wire.ComparedWrite {
	ms.mu.RLock()
	defer ms.mu.RUnlock()
	writes := map[string]*wire.ComparedWrite{}
	for name, d := range ms.byName {
		if d.Write != nil && d.Write.Conflict && (actor.ID != "" || d.GuardIsPublic) {
			writes[name] = d.Write.Compared()
		}
	}
	return writes
}

// newDeclared returns a mutation together with its write, condition and input rules. catalog has
// what its conditions can name.
func (ms *Mutations) newDeclared(m Mutation, catalog func(context.Context) secure.Catalog) (*declared, error) {
	input, err := inputs.Compile(m.Input)
	if err != nil {
		return nil, query.Errorf("mutation", m.Name, "%w", err)
	}
	d := &declared{Mutation: m, guard: access.Declared{Guard: m.Guard}, input: input}
	if m.Require != "" {
		if ms.Database == nil {
			return nil, query.Errorf("mutation", m.Name, "require needs a database")
		}
		if d.require, err = write.NewRequirement(m.Name, m.Require, ms.Database, catalog); err != nil {
			return nil, err
		}
		d.require.UseInput(input)
	}
	if m.Write != nil {
		if d.Run, d.write, err = ms.write(m, d.require); err != nil {
			return nil, err
		}
		d.write.UseCatalog(catalog)
		d.write.UseInput(input)
	}
	return d, nil
}

// Declare declares a mutation, before or during Run. The caller has checked that its names are new.
func (ms *Mutations) Declare(m Mutation) error {
	names := append([]string{m.Name}, m.Aliases...)
	for _, name := range names {
		if name == "" || len(name) > wire.MaxIDBytes {
			return query.Errorf("mutation", name, "a name has 1 to %d bytes", wire.MaxIDBytes)
		}
	}
	d, err := ms.newDeclared(m, ms.Catalog)
	if err != nil {
		return err
	}
	m = d.Mutation
	if m.Run == nil {
		return query.Errorf("mutation", m.Name, "there is nothing to run")
	}
	if err := ms.checkWebhooks(m); err != nil {
		return query.Errorf("mutation", m.Name, "webhooks %v", err)
	}
	reads := ms.claimsOf(m)
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.claims = slices.Compact(slices.Sorted(slices.Values(append(reads, ms.claims...))))
	for _, name := range names {
		ms.byName[name] = d
	}
	if len(m.Webhooks) > 0 {
		ms.Committed.SetDeclared(true)
	}
	if own, ok := m.Run.(mutation.Mutation); ok && !slices.Contains(ms.stores, own.Store) {
		ms.stores = append(ms.stores, own.Store)
	}
	return nil
}

// write returns what runs a declared write. require may be nil.
func (ms *Mutations) write(m Mutation, require *write.Requirement) (run mutation.Mutation, w *write.Write, err error) {
	db, ok := ms.Database.(writable)
	if !ok {
		return run, nil, query.Errorf("mutation", m.Name, "there is no database to write to")
	}
	w, err = write.NewSteps(m.Name, *m.Write, ms.Entity, ms.Database)
	if err != nil {
		return run, nil, err
	}
	store, err := db.Writes(context.Background())
	// A single write with a condition is not batched, so that a failure does not repeat its
	// triggers. With a webhook it is, since the reads for the event would each take a round trip.
	batches := m.Write.SQL == nil && (require == nil || m.Write.Steps != nil || m.Write.Where != "" || len(m.Webhooks) > 0)
	if s, ok := store.(interface{ Batched() mutation.Store }); ok && batches {
		store = s.Batched()
	}
	w.UseRequirement(require)
	w.Restrict(ms.Exposure.Shown)
	w.UseBudget(ms.MutationBytes)
	return mutation.Mutation{Store: store, Run: w.Run, Prepare: w.Prepare, Violated: w.Violated}, w, err
}

// Stats are the totals of a node's mutations.
type Stats struct{ Done, Refused, Failed, Repeated uint64 }

// Stats returns the totals.
func (ms *Mutations) Stats() Stats {
	return Stats{ms.done.Load(), ms.refused.Load(), ms.failed.Load(), ms.repeated.Load()}
}

// do asks the guard and does a mutation. The error wraps a [*mutation.Refusal], or is a
// [*wire.Error].
func (ms *Mutations) do(ctx context.Context, actor access.Actor, c *mutation.Call) (mutation.Answer, error) {
	ms.mu.RLock()
	m, stores := ms.byName[c.Name], ms.stores
	ms.mu.RUnlock()
	err := error(wire.Errorf(wire.CodeMutationUnknown, "no mutation of this name"))
	if m != nil {
		c.Name, c.Aliases = m.Name, m.Aliases // an alias has the same keys
		err = ms.Gate.Ask(ctx, &m.guard, "mutation", access.Access{Actor: actor, Channel: m.Name}, access.Mutate)
		if access.Denied(err) {
			err = &rejection.Advised{Err: err, Fix: "Sign in as a user whom the guard of this mutation allows, or change that guard."}
		}
	}
	if err != nil {
		// The actor may have lost the right after the write was done, or the write its name.
		if c.Sent > 0 && (m == nil || access.Denied(err)) {
			for _, store := range stores {
				a, found, kept := mutation.Mutation{Store: store}.Kept(lanes.Repeatable(ctx), c)
				if found && kept == nil {
					a, kept = ms.respondWithStored(ctx, m, c, a)
				}
				if found || kept != nil {
					return a, ms.count(c, a, kept)
				}
			}
		}
		return mutation.Answer{}, err
	}
	defer ms.Latency.Since(m.Name, time.Now())
	a, err := ms.respond(ctx, m.write, c, func(ctx context.Context) (mutation.Answer, error) { return m.do(ctx, ms.runnerOf(m), c, ms.Keep) })
	if refusal, ok := errors.AsType[*mutation.Refusal](err); ok && err != error(refusal) {
		// The client is told no names of constraints or hidden columns.
		ms.Logger.Debug("mutation rejected", "mutation", m.Name, "error", err)
	}
	return a, ms.count(c, a, err)
}

// count counts what became of a mutation, and returns what its client is told.
func (ms *Mutations) count(c *mutation.Call, a mutation.Answer, err error) error {
	_, refused := errors.AsType[*mutation.Refusal](err)
	var known *wire.Error
	switch {
	case a.Repeated:
		ms.repeated.Add(1)
	case err == nil:
		ms.done.Add(1)
	case refused:
		ms.refused.Add(1)
	default:
		ms.failed.Add(1)
		if !errors.As(err, &known) && errors.Is(err, context.DeadlineExceeded) {
			ms.logFailure(c, wire.CodeTimeout, err)
			return &wire.Error{Code: wire.CodeTimeout, Message: "the database timed out: the write may or may not have been applied", Retry: wire.Spread(wire.RetryLater), Err: err}
		}
		if !errors.As(err, &known) && errors.Is(err, context.Canceled) { // The node stands down.
			return &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "the write was interrupted, and may or may not have been applied", Retry: wire.Spread(wire.RetryLater), Err: err}
		}
		if errors.Is(err, query.ErrDefinition) || errors.Is(err, feed.ErrNoTable) {
			ms.failures.Error("mutation no longer matches its table's schema", "error", err)
			return wire.Errorf(wire.CodeMutationUnknown, "the mutation does not match its table's schema; a deployment may fix that")
		}
		if errors.Is(err, feed.ErrTableUnfit) { // An operator can repair that, so clients keep the write.
			ms.failures.Error("a mutation's table cannot be followed", "error", err)
			return &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "the table is not available", Retry: wire.Spread(wire.RetryLater)}
		}
		if known != nil && known.Err != nil {
			ms.logFailure(c, known.Code, known.Err)
		}
	}
	return err
}

// logFailure is rate-limited, because clients retry for as long as the cause lasts.
func (ms *Mutations) logFailure(c *mutation.Call, code wire.Code, cause error) {
	ms.failures.Error("mutation failed", "mutation", c.Name, "actor", c.Actor.ID, "code", code, "error", cause)
}

// Of the keys that are too old, forgetEvery deletes at most forgetKeys at once.
const (
	forgetEvery = 10 * time.Minute
	forgetKeys  = 1000
	// slack covers what clocks of clients and databases lose or gain in the time that keys are
	// kept.
	slack = time.Hour
)

// Run deletes old keys until ctx ends. It begins at once, so that a database that cannot keep keys
// is noticed at the start. It returns an error if a declared write does not fit its table.
func (ms *Mutations) Run(ctx context.Context) error {
	if err := ms.check(ctx); err != nil {
		return err
	}
	ms.Logger.Debug("checked the declared mutations")
	for wait := time.Duration(0); ; wait = forgetEvery/2 + rand.N(forgetEvery) {
		if !backoff.Sleep(ctx, wait) {
			return nil
		}
		ms.mu.RLock()
		stores := ms.stores
		ms.mu.RUnlock()
		for _, store := range stores {
			ms.forget(ctx, store)
		}
	}
}

func (ms *Mutations) forget(ctx context.Context, store mutation.Store) {
	for {
		step, cancel := context.WithTimeout(ctx, ms.Timeout)
		n, err := store.Forget(step, ms.Keep+slack, forgetKeys)
		cancel()
		if err != nil && ctx.Err() == nil {
			ms.Logger.Error("deleting expired idempotency keys failed", "error", err)
		}
		if err != nil || n < forgetKeys {
			return
		}
	}
}
