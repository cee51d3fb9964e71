// Package queries has the live queries of a node: who may subscribe to which, and how their frames
// reach the subscribers. It is a [source.Source].
//
// A live query is delivered as a channel with history is. The engine (package live) keeps the
// result of each query and input, an entry, as a log of versions. The hub's channel of the entry
// carries the frames, encoded once for all subscribers. A client that is new, slow or back after a
// cut is behind: it gets from the log the patches that it lacks, or, if the log does not reach so
// far, a snapshot.
//
// # Large results
//
// A frame that is too large for one message is sent in parts, as the connection has room for them,
// to subscribers that accept parts. [Config.ResultBytes] bounds one such frame, and all that one
// connection is being sent. [Config.TotalResultBytes] bounds those of the node. A frame that
// finds no room waits for the hub's next sweep.
package queries

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/latency"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/wire"
)

// Prefix begins the hub's channels of live queries, so that none is the name of a channel.
const Prefix = "?"

// Query declares a live query: see [query.Definition] for the subset of SQL.
type Query struct {
	query.Definition
	// Entity names the entity that the query is over, instead of From.
	Entity string
	// Guard decides who may subscribe: Access.Action is [access.Query], Access.Channel the query's
	// name. Nil denies it to clients.
	Guard access.Guard
	// GuardInputs are the inputs that the guard reads. Nil means that nothing is known of the
	// guard: it may read any input, and may wait for the database.
	GuardInputs []string
	// Policy, if not nil, decides for each row whether an actor sees it, where Definition.Visible
	// cannot say it. An entry is then of one actor, and costs what one costs.
	Policy live.Policy
	// PolicyClaims lists the top-level claims that Policy and the entity's policy read. A token
	// refresh that changes only other claims keeps the result. Nil means that they may read any.
	PolicyClaims []string
	// Accept has the codes of the findings that do not refuse this declaration.
	Accept []string
}

// Config is what [Queries] need. All of it is required, unless a field says otherwise.
type Config struct {
	Database feed.Database
	// SubquerySchema is that of [live.Options].
	SubquerySchema string
	// RowSecurity is that of [live.Options]. It may be zero.
	RowSecurity live.RowSecurity
	Hub         *hub.Hub
	Gate        *access.Gate
	Dialects    dialect.Table
	Logger      *slog.Logger

	PerConnection int           // subscriptions
	Entries       int           // on this node
	QueueMessages int           // of a connection in the hub
	MaxMessage    int           // the largest native message that every connection can take
	ReachTimeout  time.Duration // how long a client waits for the answer to a reach

	// ResultBytes bounds a snapshot that is sent in parts. Zero means MaxMessage.
	ResultBytes int
	// TotalResultBytes bounds the frames that are being sent in parts together; further ones
	// wait. Large results may take three times as much memory. Zero means one at a time.
	TotalResultBytes int
	// LiveBytes and RelatedBytes are those of [live.Options]. They may be zero.
	LiveBytes, RelatedBytes int

	// OptionalClaims are the claims that are never reported as missing. It may be empty.
	OptionalClaims []string
}

// Queries are the live queries of a node. Their methods may be called from any goroutine.
type Queries struct {
	Config
	// Latency times reads. It may be nil, and is set before Run.
	Latency *latency.Histogram
	engine  *live.Engine

	ctx      context.Context // ends with Run
	stop     context.CancelFunc
	work     sync.WaitGroup // reads for subscriptions
	openings openings

	transfers    transferBudget
	plainReaders plainReaders
	returning    returning
	commits      commits
	spares       spares
	withdrawals  atomic.Uint64 // numbers the results of [subscription.withdraw]
	tooLarge     *ratelog.Logger
	failures     *slog.Logger

	mu     sync.RWMutex // guards below
	guards map[string]*rules
	lists  map[source.Client]*lists // of clients that have some
	// several counts the clients that have more than one.
	several int
}

// New returns queries of which none is declared. It starts nothing: see [Queries.Run].
func New(c Config) *Queries {
	qs := &Queries{Config: c, guards: map[string]*rules{}, lists: map[source.Client]*lists{}}
	qs.failures = ratelog.Failures(c.Logger)
	qs.tooLarge = ratelog.New(c.Logger)
	qs.ctx, qs.stop = context.WithCancel(context.Background())
	qs.commits.queries = qs
	options := live.Options{
		Database:   c.Database,
		Publish:    qs.publish,
		Settled:    qs.commits.settle,
		Commits:    &qs.commits,
		Room:       &qs.spares,
		Failed:     qs.failed,
		MaxEntries: c.Entries,
		Logger:     c.Logger,

		Edits:         true,
		MaxEntryBytes: qs.entryBytes(),
		LargeBytes:    qs.largeBytes(),
		LiveBytes:     c.LiveBytes,
		RelatedBytes:  c.RelatedBytes,

		StaleAfter:     staleAfter,
		StaleChanged:   qs.staleChanged,
		SubquerySchema: c.SubquerySchema,
		RowSecurity:    c.RowSecurity,
		Timed:          func(query string, began time.Time) { qs.Latency.Since(query, began) },
	}
	qs.engine = live.New(options)
	return qs
}

// RowChecks is [live.Engine.RowChecks].
func (qs *Queries) RowChecks() rowcheck.Engine { return qs.engine.RowChecks() }

// entryBytes bounds the memory of one result. An entry keeps half as many rows again as it shows,
// and keeps a row with includes both as values and as JSON.
func (qs *Queries) entryBytes() int { return max(16<<20, 3*qs.ResultBytes) }

// largeBytes bounds the memory of all large results, by the same factor as entryBytes.
func (qs *Queries) largeBytes() int { return max(qs.entryBytes(), 3*qs.TotalResultBytes) }

// Run follows the database until ctx ends. No client may be left then.
func (qs *Queries) Run(ctx context.Context) error {
	defer qs.work.Wait()
	defer qs.stop()
	return qs.engine.Run(ctx)
}

// CatchUp returns when the feed has passed on everything that was committed before the call.
func (qs *Queries) CatchUp(ctx context.Context) error { return qs.engine.CatchUp(ctx) }

// Lag is [live.Engine.Lag].
func (qs *Queries) Lag() time.Duration { return qs.engine.Lag() }

// Engine returns the engine, whose change feed live endpoints share.
func (qs *Queries) Engine() *live.Engine { return qs.engine }

// Stats returns the engine's figures.
func (qs *Queries) Stats() live.Stats { return qs.engine.Stats() }

// Declared lists the queries: how each is kept up to date, and why.
func (qs *Queries) Declared() []live.QueryInfo { return qs.engine.Queries() }

// RowSecurityPlans is [live.Engine.RowSecurityPlans].
func (qs *Queries) RowSecurityPlans() []live.RowSecurityPlan { return qs.engine.RowSecurityPlans() }

// RowSecurityWarnings is [live.Engine.RowSecurityWarnings].
func (qs *Queries) RowSecurityWarnings() []live.RowSecurityWarning {
	return qs.engine.RowSecurityWarnings()
}

// Verify is [live.Engine.Verify].
func (qs *Queries) Verify(ctx context.Context) error { return qs.engine.Verify(ctx) }

// RefreshRowSecurity is [live.Engine.RefreshRowSecurity].
func (qs *Queries) RefreshRowSecurity(ctx context.Context) error {
	return qs.engine.RefreshRowSecurity(ctx)
}

// Entity declares an entity, before the queries over it.
func (qs *Queries) Entity(e live.Entity) error { return qs.engine.DeclareEntity(e) }

// Rule declares a named condition.
func (qs *Queries) Rule(r query.Rule) error { return qs.engine.DeclareRule(r) }

// Set declares a named set.
func (qs *Queries) Set(s query.Set) error { return qs.engine.DeclareSet(s) }

// Catalog returns the declared rules and entities.
func (qs *Queries) Catalog(ctx context.Context) secure.Catalog { return qs.engine.Catalog(ctx) }

// EntityOf returns a declared entity.
func (qs *Queries) EntityOf(name string) (live.Entity, bool) { return qs.engine.Entity(name) }

// Declare declares a live query.
func (qs *Queries) Declare(q Query) error {
	if len(q.Name) > wire.MaxIDBytes {
		return query.Errorf("query", q.Name, "the name has more than %d bytes", wire.MaxIDBytes)
	}
	var err error
	if q.Entity != "" {
		err = qs.engine.DeclareOver(q.Entity, q.Definition, q.Policy)
	} else {
		err = qs.engine.DeclareWith(q.Definition, q.Policy)
	}
	if err != nil {
		return err
	}
	r := qs.newRules(q)
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.guards[q.Name] = r
	return nil
}

// Result returns a result as it is now, with everything that was committed before the call, as a
// snapshot in the native protocol. The application says who asks: actor is
// {"id": ..., "claims": {...}}, or an object that has the claims beside the id. The guard
// is asked unless actor is nil, so that a rendered page has only what that user's socket gets.
func (qs *Queries) Result(ctx context.Context, name string, input, actor json.RawMessage) ([]byte, error) {
	user, err := actorjson.Parse(actor)
	if err == nil && actor != nil {
		err = qs.allow(ctx, user, name, input)
	}
	if err != nil {
		return nil, err
	}
	const maxAttempts = 5
	for attempt := 1; ; attempt++ {
		snapshot, err := qs.resultOnce(ctx, name, input, actor)
		if err == nil {
			return snapshot, nil
		}
		// A migration may replace the entry while the read waits for it.
		if !errors.Is(err, live.ErrRedeclared) || ctx.Err() != nil || attempt == maxAttempts {
			return nil, qs.explain(name, err)
		}
	}
}

func (qs *Queries) resultOnce(ctx context.Context, name string, input, actor json.RawMessage) ([]byte, error) {
	e, err := qs.acquireAs(ctx, name, input, actor)
	if err != nil {
		return nil, err
	}
	defer e.Release()
	if err := e.Sync(ctx); err != nil {
		return nil, err
	}
	snapshot := e.Snapshot()
	if snapshot.Version == e.DeniedAt() {
		return nil, wire.Errorf(wire.CodeTopicForbidden, "the database's policies or grants deny this query")
	}
	return withWindow(snapshot.Payload, e), nil
}

// acquireAs acquires the entry of an actor that a backend has named.
func (qs *Queries) acquireAs(ctx context.Context, name string, input, actor json.RawMessage) (*live.Entry, error) {
	attributes, err := actorjson.Attributes(actor)
	if err != nil {
		return nil, err
	}
	return qs.engine.Acquire(ctx, name, input, attributes)
}

// withWindow adds the size of its window to the snapshot of a paginated query, which has one row
// more if more follow. A subscriber learns that from the shape.
func withWindow(snapshot []byte, e *live.Entry) []byte {
	shape, _ := e.Shape()
	if shape.Page == (query.Page{}) {
		return snapshot
	}
	return fmt.Appendf(slices.Clip(snapshot[:len(snapshot)-1]), `,"window":%d}`, shape.Limit-1)
}

// explain is what a client is told of an error. What it is not told is logged.
func (qs *Queries) explain(name string, err error) error {
	var known *wire.Error
	if errors.As(err, &known) {
		return known
	}
	e := qs.toldOf(err)
	if errors.Is(err, live.ErrRows) || errors.Is(err, live.ErrMemory) {
		qs.warnTooLarge(name, err)
	}
	if errors.Is(err, live.ErrBudget) {
		qs.tooLarge.Warn("a subscription is refused at "+budgetKey(err)+"; raise it, or add a node", fmt.Sprintf("query %q", name))
	}
	if errors.Is(err, live.ErrEntries) {
		qs.failures.Warn("a subscription is refused at limits.live_queries; raise it, or add a node", "query", name)
	}
	if e.Err != nil && !errors.Is(e.Err, context.Canceled) { // A caller may give up.
		qs.failures.Error("a live query could not be served", "query", name, "error", e.Err)
	}
	return e
}

// budgetKey returns the setting that has caused a [live.ErrBudget].
func budgetKey(err error) string {
	if errors.Is(err, live.ErrFull) {
		return "limits.live_bytes"
	}
	return "limits.related_bytes"
}

// warnTooLarge logs that a client did not get a result because of its size.
func (qs *Queries) warnTooLarge(name string, why error) {
	qs.tooLarge.Warn("a live query result is too large", fmt.Sprintf("query %q: %v", name, why))
}

func (qs *Queries) toldOf(err error) *wire.Error {
	if refused, ok := errors.AsType[*sqlrole.RefusedRole](err); ok {
		return wire.Errorf(wire.CodeTopicForbidden, "%v", refused)
	}
	switch {
	case errors.Is(err, live.ErrUnknown):
		return wire.Errorf(wire.CodeQueryUnknown, "no live query of this name")
	case errors.Is(err, query.ErrInput):
		return wire.Errorf(wire.CodeInputInvalid, "%s", rejection.InputText(err))
	case errors.Is(err, live.ErrEntries):
		return &wire.Error{Code: wire.CodeSubscriptionLimit, Message: "the node or this client has reached its live query limit (limits.live_queries)", Retry: wire.RetryLater}
	case errors.Is(err, live.ErrMemory):
		return &wire.Error{Code: wire.CodeSubscriptionLimit, Message: "the node has no memory for another large result (limits.total_result_bytes)", Retry: wire.RetryLater}
	case errors.Is(err, live.ErrBudget):
		return &wire.Error{Code: wire.CodeSubscriptionLimit, Message: "the node has no memory for another live query (" + budgetKey(err) + ")", Retry: wire.RetryLater}
	case errors.Is(err, budget.ErrBehind):
		return wire.Busy(wire.CodeDatabaseUnavailable, budget.ErrBehind.Error())
	case errors.Is(err, live.ErrRows):
		return wire.Errorf(wire.CodeResultTooLarge,
			"the result exceeds the row limit of a live query, or the %d bytes of memory that limits.result_bytes allows it", qs.entryBytes())
	case errors.Is(err, live.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return &wire.Error{Code: wire.CodeTimeout, Message: "the database timed out", Retry: wire.RetryLater, Err: err}
	}
	return &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "the database could not be read", Retry: wire.RetryLater, Err: err}
}

// attributes are what a query's $actor parameters are read from.
func attributes(a access.Actor) json.RawMessage {
	return claims.WithToken(query.Attributes(a.ID, a.Claims), a.Claims)
}

// failed ends all subscriptions of an entry that is over.
func (qs *Queries) failed(e *live.Entry, err error) {
	why := qs.toldOf(err)
	if !errors.Is(err, live.ErrRedeclared) {
		qs.failures.Warn("live query terminated", "query", e.Query().Definition.Name, "error", why)
	}
	qs.Hub.Positions(Prefix+e.ID(), func(c *hub.Conn, _ hub.Position) {
		if cl, ok := c.Handler().(source.Client); ok {
			for _, s := range qs.listsOf(cl).all() {
				cl.Later(s, func() { s.over(e, why) })
			}
		}
	})
}
