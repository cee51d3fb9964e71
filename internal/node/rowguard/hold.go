package rowguard

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// Request asks whether an actor may do something with one name.
type Request struct {
	Rule *Rule
	// Name matches the rule's pattern.
	Name  string
	Actor access.Actor
	// Action is [access.Publish] to need the rule's write condition. All others need only the row.
	Action access.Action
	// Client names whose share of [Options.Limit] the check takes.
	Client string
}

// Watcher is told that a hold's answer may have changed.
type Watcher interface {
	// AccessChanged must not block. It may be called once more after [Hold.Release].
	AccessChanged()
}

// WatcherFunc is a function as a [Watcher].
type WatcherFunc func()

// AccessChanged calls f.
func (f WatcherFunc) AccessChanged() { f() }

// Hold follows the answer to one request. The answer is nil for yes, an error for which
// [access.Denied] is true for no, one for which [Undecided] is true while a late read has to
// decide, or another [*wire.Error] if the hold has failed. The first three can alternate, and a
// failure is final. The methods may be called from any goroutine.
//
// A nil *Hold belongs to a request that needs no row guard. Its answer is always yes.
type Hold struct {
	guards *Guards
	key    key
	action access.Action
	client string
	// openedVisible means that the answer was yes before the first barrier.
	openedVisible bool

	// replacing is held while another check is acquired. It is taken before mu.
	replacing sync.Mutex

	mu      sync.Mutex // guards below
	actor   access.Actor
	watcher Watcher
	check   rowcheck.Check // nil after a failure or the release
	failure error
	// cleared is the newest ticket whose earlier commits the check is known to reflect.
	cleared barrier.Ticket

	next, previous *Hold // with the same check; guarded by the mu of the guards
}

var (
	errReleased = &wire.Error{Code: wire.CodeGuardFailed, Message: "the request has ended"}
	errDenied   = fmt.Errorf("%w by a row guard", access.ErrDenied)
	errLateRead = errors.New("the read that decides about access is late")
	// errUndecided is retryable, so a caller that passes it on fails closed and does no harm.
	errUndecided = &wire.Error{Code: wire.CodeGuardFailed, Message: "access is not confirmed yet", Retry: wire.RetryLater, Err: errLateRead}
)

// Undecided reports whether an answer is neither yes nor no yet. Nothing may be sent to the actor
// meanwhile, and nothing needs to end.
func Undecided(answer error) bool { return answer == error(errUndecided) }

// Denied reports whether an error is the no of a hold, rather than that of another guard.
func Denied(err error) bool { return errors.Is(err, errDenied) }

// Open returns a hold, which the caller must release. Its answer may be that of a cached check, so
// the caller asks [Hold.Sync] first. It returns nil if there is no rule, or the actor is trusted.
func (g *Guards) Open(ctx context.Context, r Request) (*Hold, error) {
	if r.Rule == nil || access.Trusted(r.Actor) {
		return nil, nil
	}
	if r.Action == access.Publish && r.Rule.Write == "" {
		return nil, wire.Errorf(wire.CodeTopicForbidden, "only backends may write here, because the row guard has no write condition (row.write)")
	}
	h := &Hold{guards: g, key: r.Rule.keyOf(r.Name), action: r.Action, client: r.Client, actor: r.Actor}
	if g.overdue() {
		return nil, g.ClientError(r.Rule, errSilent)
	}
	leave, err := g.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	check, err := h.acquire(ctx, r.Actor)
	if err != nil {
		return nil, g.ClientError(r.Rule, err)
	}
	h.swap(check, r.Actor)
	h.openedVisible = h.Answer() == nil
	return h, nil
}

// Allow returns a hold whose answer is yes after all that was committed before the call.
func (g *Guards) Allow(ctx context.Context, r Request) (*Hold, error) {
	h, err := g.Open(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := h.Sync(ctx); err != nil {
		h.Release()
		return nil, err
	}
	return h, nil
}

// enter takes a place among the requests that wait for the database.
func (g *Guards) enter() (leave func(), err error) {
	leave, ok := g.opts.Waits.Enter(&g.line, false)
	if !ok {
		g.failures.Add(1)
		return nil, wire.Busy(wire.CodeTimeout, "too many requests are waiting for a row guard")
	}
	return leave, nil
}

func attributes(a access.Actor) json.RawMessage {
	return claims.WithToken(query.Attributes(a.ID, a.Claims), a.Claims)
}

// tellsApart reports whether a check, which may be nil, may have another answer for another token.
func tellsApart(check rowcheck.Check, a, b access.Actor) bool {
	x, y := attributes(a), attributes(b)
	return !bytes.Equal(claims.WithoutToken(x), claims.WithoutToken(y)) || check != nil && !claims.SameToken(x, y, check.TokenClaims())
}

func (h *Hold) acquire(ctx context.Context, actor access.Actor) (rowcheck.Check, error) {
	ctx, cancel := context.WithTimeout(ctx, h.guards.opts.Timeout)
	defer cancel()
	return h.guards.opts.Engine.Acquire(ctx, h.client, h.key.rule.checkOf(h.action), &h.key, attributes(actor))
}

// Rule returns the rule of the hold's request.
func (h *Hold) Rule() *Rule { return h.key.rule }

// Key returns the key of the hold's row.
func (h *Hold) Key() rowcheck.Key { return &h.key }

// Attributes returns the hold's present actor as rules see it.
func (h *Hold) Attributes() json.RawMessage {
	h.mu.Lock()
	defer h.mu.Unlock()
	return attributes(h.actor)
}

// OpenedVisible reports whether the answer was yes before the first barrier.
func (h *Hold) OpenedVisible() bool { return h.openedVisible }

// Watch sets who is told about later changes. The caller then looks at [Hold.Answer].
func (h *Hold) Watch(w Watcher) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watcher = w
}

// Answer returns the answer by the commits that the node has applied. It reads only memory.
func (h *Hold) Answer() error {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.answerLocked()
}

func (h *Hold) answerLocked() error {
	if h.failure != nil {
		return h.failure
	}
	switch h.check.Verdict(&h.key) {
	case rowcheck.Visible:
		return nil
	case rowcheck.Undecided:
		return errUndecided
	}
	return h.denial()
}

// denial is the same for a missing row and a hidden one. Only operators see the rule.
func (h *Hold) denial() error {
	rule := h.key.rule
	decision := &access.Decision{Err: errDenied, Rule: fmt.Sprintf("row: entity %s must show the row", rule.Entity)}
	action := access.Subscribe
	if h.action == access.Publish {
		action = access.Publish
		decision.Rule += "\nrow.write: " + rule.Write
	}
	return &wire.Error{Code: wire.CodeTopicForbidden, Message: "the row guard does not allow " + string(action), Err: decision}
}

// Ticket returns the ticket for data from a backend that already exists. It is zero, which needs no
// wait, if the rule has no barrier.
func (h *Hold) Ticket() barrier.Ticket {
	if h == nil || !h.key.rule.HasBarrier() {
		return 0
	}
	return h.guards.Ticket()
}

// Sync returns the answer after all that was committed before the call.
func (h *Hold) Sync(ctx context.Context) error {
	if h == nil {
		return nil
	}
	return h.After(ctx, h.guards.Ticket())
}

// After returns the answer after all that was committed before a ticket was taken. It waits while
// the hold is undecided. If the database is overdue, it returns a temporary error, and the hold
// goes on.
func (h *Hold) After(ctx context.Context, ticket barrier.Ticket) error {
	if h == nil {
		return nil
	}
	g := h.guards
	if ticket > g.Passed() {
		if err := h.awaitRound(ctx, ticket); err != nil {
			return err
		}
	}
	if known, answer := h.knownAfter(ticket); known {
		return answer
	}
	ctx, cancel := context.WithTimeout(ctx, g.opts.Timeout)
	defer cancel()
	answer := h.Ask().Wait(ctx)
	if Undecided(answer) {
		return g.ClientError(h.key.rule, ctx.Err())
	}
	return answer
}

// MayWait reports whether [Hold.After] could wait.
func (h *Hold) MayWait(ticket barrier.Ticket) bool {
	if h == nil {
		return false
	}
	known, _ := h.knownAfter(ticket)
	return !known
}

// knownAfter returns the answer for a ticket if an earlier question has covered it. Without a feed,
// all data that waits for one reader thus shares one read.
func (h *Hold) knownAfter(ticket barrier.Ticket) (known bool, answer error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	answer = h.answerLocked()
	return ticket <= h.cleared && !Undecided(answer), answer
}

func (h *Hold) awaitRound(ctx context.Context, ticket barrier.Ticket) error {
	g := h.guards
	if g.overdue() {
		return g.ClientError(h.key.rule, errSilent)
	}
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errSilent)
	defer cancel()
	if g.Wait(ctx, ticket) != nil {
		return g.ClientError(h.key.rule, context.Cause(ctx))
	}
	return nil
}

func (h *Hold) current() rowcheck.Check {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.check
}

// renew replaces a check that has ended, as all do when the configuration is reloaded.
func (h *Hold) renew(ended rowcheck.Check) {
	h.replacing.Lock()
	defer h.replacing.Unlock()
	h.mu.Lock()
	actor, replaced := h.actor, h.check != ended
	h.mu.Unlock()
	if !replaced {
		h.replace(h.guards.ctx, actor)
	}
}

// SetActor continues with other claims of the same actor. The hold fails if it cannot.
func (h *Hold) SetActor(ctx context.Context, actor access.Actor) {
	if h == nil {
		return
	}
	h.replacing.Lock()
	h.mu.Lock()
	previous, check := h.actor, h.check
	h.actor = actor // a later check needs this token, because its policies may read more of it
	h.mu.Unlock()
	differs := tellsApart(check, previous, actor)
	if differs {
		h.replace(ctx, actor)
	}
	h.replacing.Unlock()
	if !differs {
		return
	}
	// The new check may be a cached one that has not applied a commit which the old one had.
	if err := h.Sync(ctx); err != nil && !access.Denied(err) {
		h.fail(err)
	}
}

// replace acquires a new check before it releases the old one, which may be the same.
func (h *Hold) replace(ctx context.Context, actor access.Actor) {
	check, err := h.acquire(ctx, actor)
	if err != nil {
		h.fail(err)
		return
	}
	h.swap(check, actor)
	h.notify()
}

func (h *Hold) swap(check rowcheck.Check, actor access.Actor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failure != nil {
		check.Release()
		return
	}
	h.dropCheckLocked()
	h.check = check
	h.cleared = 0
	h.actor = actor
	h.guards.link(h)
}

func (h *Hold) dropCheckLocked() {
	if h.check != nil {
		h.guards.unlink(h)
		h.check.Release()
		h.check = nil
	}
}

func (h *Hold) notify() {
	h.mu.Lock()
	watcher := h.watcher
	h.mu.Unlock()
	if watcher != nil {
		watcher.AccessChanged()
	}
}

func (h *Hold) fail(cause error) {
	if h.current() == nil { // It has ended, and nobody waits for this decision.
		return
	}
	failure := cause
	if _, told := errors.AsType[*wire.Error](cause); !told {
		failure = h.guards.ClientError(h.key.rule, cause)
	}
	h.end(failure)
	h.notify()
}

func (h *Hold) end(failure error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failure == nil {
		h.failure = failure
	}
	h.dropCheckLocked()
}

// Release gives the check back. It stays cached for a while. Further calls do nothing.
func (h *Hold) Release() {
	if h != nil {
		h.Watch(nil)
		h.end(errReleased)
	}
}

// Explain returns the tests that decide a request, as the JSON of a live.Explanation. It has values
// that the actor may not see.
func (g *Guards) Explain(ctx context.Context, r Request) (json.RawMessage, error) {
	if r.Action == access.Publish && r.Rule.Write == "" {
		return json.RawMessage(`{"reason":"no write","index":-1,"version":0}`), nil
	}
	h, err := g.Open(ctx, r)
	if err != nil {
		return nil, err
	}
	defer h.Release()
	if err := h.Sync(ctx); err != nil && !Denied(err) {
		return nil, err
	}
	check := h.current()
	if check == nil {
		return nil, h.Answer()
	}
	explanation, err := check.Explain(ctx, &h.key)
	if err != nil {
		return nil, g.ClientError(r.Rule, err)
	}
	return explanation, nil
}
