package node

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/protocol/sse"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/verdict"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// This file has package verdict judge a node's declarations before any of them serves. The first
// verdict covers all that were made before it. Run asks for it, and so does the first request,
// because a node can answer mutations without running. Each later declaration is judged together
// with the others before it takes effect.

var errUnjudged = wire.Busy(wire.CodeDatabaseUnavailable, "the rules have yet to be checked against the database")

// docket has the declarations of a node, and the verdict on them.
type docket struct {
	// isApproved is set by the first verdict that refuses nothing, and is never cleared.
	isApproved atomic.Bool

	turn    chan struct{} // its one place guards the fields below, also while the database is asked
	all     declared.All
	refusal error // the verdict on all, if they were refused
	logged  []finding.Finding
}

func (n *Node) initDocket() {
	n.docket.turn = make(chan struct{}, 1)
	n.docket.isApproved.Store(n.opts.Judged)
	if n.opts.Database != nil {
		n.docket.all.Engine = n.opts.Database.Engine()
	}
}

// inTurn calls work while no other goroutine uses the docket, or returns the error of ctx.
func (d *docket) inTurn(ctx context.Context, work func() error) error {
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
		return work()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// declare makes a declaration. describe appends it to those that the verdict reads.
func (n *Node) declare(describe func(*declared.All), apply func() error) error {
	if n.opts.Judged {
		return asInvalid(apply())
	}
	ctx, d := context.Background(), &n.docket
	return d.inTurn(ctx, func() error {
		next := d.all
		describe(&next)
		if at, err := next.CheckNames(); err != nil {
			return asInvalid(query.Errorf(at.Kind, at.Name, "%w", err))
		}
		if d.isApproved.Load() {
			if err := n.judge(ctx, next); err != nil {
				return err
			}
		}
		if err := apply(); err != nil {
			return asInvalid(err)
		}
		d.all = next
		d.refusal = nil
		return nil
	})
}

// asInvalid gives an error of a declaration, which may be nil, the code CONFIG_INVALID.
func asInvalid(err error) error {
	if err == nil || isRefusal(err) {
		return err
	}
	return codedError{&wire.Error{Code: wire.CodeConfigInvalid, Message: err.Error()}, err}
}

// codedError wraps a cause without repeating its text, as [wire.Error.Err] would.
type codedError struct {
	coded *wire.Error
	cause error
}

func (e codedError) Error() string   { return e.coded.Error() }
func (e codedError) Unwrap() []error { return []error{e.coded, e.cause} }

// declarePattern is declare for a pattern, whose row guard may be nil.
func (n *Node) declarePattern(g declared.GuardedPattern, guard Guard, row *RowGuard, apply func() error) error {
	if row == nil {
		return apply()
	}
	g.Guard = wordFor(guard)
	g.Row = declared.RowGuard{Entity: row.Entity, Key: row.Key, Write: row.Write, NeverReused: row.NeverReused}
	g.Accept = row.Accept
	return n.declare(func(all *declared.All) { all.RowGuards = append(all.RowGuards, g) }, apply)
}

// wordFor returns the guard of a configuration file that a Go guard counts as.
func wordFor(guard Guard) string {
	switch {
	case isOneOf(guard, nil, access.Closed):
		return "false"
	case isOneOf(guard, Public, access.Public):
		return "public"
	case isBuiltInGuard(guard):
		return "authenticated"
	}
	return declared.ByApp
}

// requireVerdict returns nil if the declarations may serve. Otherwise the error is their refusal,
// or says that the database has not answered.
func (n *Node) requireVerdict(ctx context.Context) error {
	d := &n.docket
	if d.isApproved.Load() {
		return nil
	}
	return d.inTurn(ctx, func() error {
		if d.isApproved.Load() || d.refusal != nil {
			return d.refusal
		}
		err := n.judge(ctx, d.all)
		if err == nil {
			err = n.refuseMistakes(ctx)
		}
		if isRefusal(err) {
			d.refusal = err
		}
		d.isApproved.Store(err == nil)
		return err
	})
}

func isRefusal(err error) bool {
	return err != nil && wire.AsError(err).Code == wire.CodeConfigInvalid
}

// judge returns the refusal of some declarations, and logs their other findings once. The caller
// has the docket's turn.
func (n *Node) judge(ctx context.Context, all declared.All) error {
	found := verdict.OfDeclarations(all)
	var outage error
	if n.opts.Database != nil {
		ctx, cancel := context.WithTimeout(ctx, n.opts.CommandTimeout)
		defer cancel()
		var ofDatabase []finding.Finding
		ofDatabase, outage = verdict.OfDatabase(ctx, all, n.opts.Database, n.opts.SubquerySchema)
		found = append(found, ofDatabase...)
	}
	var judged []finding.Finding
	for _, f := range found {
		if f, isAccepted := verdict.Judge(all, f); !isAccepted {
			judged = append(judged, f)
		}
	}
	if err := verdict.Refusal(judged); err != nil {
		return err
	}
	for _, f := range judged {
		if !slices.Contains(n.docket.logged, f) {
			n.docket.logged = append(n.docket.logged, f)
			f.Log(n.log, "the configuration needs attention")
		}
	}
	if outage != nil {
		n.failures.Warn("checking the rules against the database failed", "error", outage)
		return errUnjudged
	}
	return nil
}

// awaitVerdict returns the refusal of the declarations, or nil. It waits for the database.
func (n *Node) awaitVerdict(ctx context.Context) error {
	delay := backoff.Backoff{Max: 5 * time.Second}
	for attempt := 1; ; attempt++ {
		err := n.requireVerdict(ctx)
		if err == nil || isRefusal(err) {
			return err
		}
		if !backoff.Sleep(ctx, delay.Delay(attempt)) {
			return nil
		}
	}
}

// afterVerdict makes routes answer only once the declarations may serve.
func (n *Node) afterVerdict(routes []rest.Route) []rest.Route {
	for i, route := range routes {
		if route.Method == http.MethodOptions { // A page sees no refusal without its preflight.
			continue
		}
		routes[i].Handle = func(w http.ResponseWriter, r *http.Request) {
			err := n.requireVerdict(r.Context())
			if err == nil {
				route.Handle(w, r)
				return
			}
			if isRefusal(err) { // Its text describes the rules, which is not for clients.
				n.failures.Error("the declarations were refused", "error", err)
				err = wire.Errorf(wire.CodeConfigInvalid, "the server's declarations were refused: see its log")
			}
			refuse := func(w http.ResponseWriter, _ *http.Request) { n.problems.Write(w, err) }
			sse.KeepReconnecting(n.acceptor, refuse)(w, r)
		}
	}
	return routes
}
