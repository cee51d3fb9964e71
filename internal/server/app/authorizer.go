package app

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/channels"
	"github.com/tidewire/tidewire/internal/node/memberdata"
	"github.com/tidewire/tidewire/wire"
)

// A connection's session is checked again when the answer expires, within these bounds.
const (
	defaultRecheck = 5 * time.Minute
	minRecheck     = 10 * time.Second
)

// Authorizer lets the backend decide who connects, subscribes and publishes. It is safe for
// concurrent use.
//
// Connections have their own queue, so that strangers cannot crowd out signed-in users. Each of the
// two queues has 32 requests in flight and 1,024 questions waiting. A question beyond that, or one
// without a valid answer in time, fails with APP_UNAVAILABLE and allows nothing.
type Authorizer struct {
	connects, others *queue
	cache            *cache
	log              *ratelog.Logger
	stop             context.CancelFunc
}

// NewAuthorizer returns an authorizer. Its errors are those of [New].
func NewAuthorizer(o Options, log *slog.Logger) (*Authorizer, error) {
	caller, err := New(o)
	if err != nil {
		return nil, err
	}
	caller.limit = maxResponse
	// The idle timeout is below the 5 s after which Node.js closes a connection.
	caller.client.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 2 * maxRequests, IdleConnTimeout: 4 * time.Second}
	life, stop := context.WithCancel(context.Background())
	return &Authorizer{
		connects: &queue{caller: caller, life: life},
		others:   &queue{caller: caller, life: life},
		cache:    newCache(), log: ratelog.New(ratelog.Failures(log)), stop: stop,
	}, nil
}

// Close cancels the requests in flight. Later questions fail.
func (z *Authorizer) Close() {
	z.stop()
	z.others.caller.Close()
}

// Rotate replaces the secrets with which questions are signed, also those about sessions that are
// already open. Its errors are those of [New], and it ignores the other options.
func (z *Authorizer) Rotate(o Options) error {
	rotated, err := New(o)
	if err != nil {
		return err
	}
	z.others.caller.secrets.Store(rotated.secrets.Load())
	return nil
}

// Invalidate drops the cached answers about an actor, or all if actor is empty.
func (z *Authorizer) Invalidate(actor string) { z.cache.invalidate(actor) }

// Authenticate asks whose credentials these are. They are sent as the request's own headers, where
// session middleware expects them. A rejection is a [*wire.Error] with SOCKET_UNAUTHENTICATED.
func (z *Authorizer) Authenticate(ctx context.Context, credentials http.Header) (*access.Grant, error) {
	return z.AuthenticateLogin(ctx, credentials, "")
}

// AuthenticateLogin is [Authorizer.Authenticate] for a client that names its login, and chooses a
// new name when the session behind its credentials may have changed. A cached answer counts only if
// it was asked for after the name was first seen. The empty name takes any cached answer.
func (z *Authorizer) AuthenticateLogin(ctx context.Context, credentials http.Header, login string) (*access.Grant, error) {
	a, err := z.cached(ctx, question{Type: typeConnect}, credentials, login)
	if err != nil {
		return nil, err
	}
	if a.Refuse != nil {
		z.log.Warn("session rejected by the application", a.refusal().Reason)
		return nil, a.refusal().Wire(wire.CodeSocketUnauthenticated)
	}
	recheck := defaultRecheck
	if !a.expires.IsZero() {
		recheck = max(time.Until(a.expires), minRecheck)
	}
	refresh := func(ctx context.Context) (*access.Grant, error) {
		grant, err := z.Authenticate(ctx, credentials)
		if errors.Is(err, &wire.Error{Code: wire.CodeSocketUnauthenticated}) {
			return nil, nil
		}
		return grant, err
	}
	return &access.Grant{Actor: a.actor, ExpiresAt: time.Now().Add(recheck), Refresh: refresh, Session: true, Data: a.Data}, nil
}

// Guard returns a guard that sends questions of a type: subscribe, query, mutate, object, stream
// or document.
func (z *Authorizer) Guard(kind string) access.Guard {
	return func(ctx context.Context, what access.Access) error {
		a, err := z.cached(ctx, questionAbout(kind, what), nil, "")
		if err != nil {
			return err
		}
		memberdata.Offer(ctx, a.PresenceData)
		return a.permits(what.Action)
	}
}

// State is a [channels.Options].State. It is never cached.
func (z *Authorizer) State(ctx context.Context, what access.Access) (any, error) {
	a, err := z.ask(ctx, questionAbout(typeState, what), nil)
	if err != nil {
		return nil, err
	}
	if a.Refuse != nil {
		return nil, a.refusal()
	}
	return a.Data, nil
}

// Incoming is a [channels.Options].Incoming. It is never cached.
func (z *Authorizer) Incoming(ctx context.Context, m *channels.Incoming) error {
	q := questionAbout(typePublish, m.Access)
	q.Data, q.Key, q.MessageID = m.Data, m.Key, m.ID
	a, err := z.ask(ctx, q, nil)
	switch {
	case errors.Is(err, errTooLarge): // a retry would fail too
		return &access.Refusal{Reason: "TOO_LARGE", Message: errTooLarge.Error()}
	case err != nil:
		return err
	case a.Handled && a.Refuse == nil:
		return channels.ErrHandled
	}
	if a.Data != nil {
		m.Data = a.Data
	}
	if a.Key != nil {
		m.Key = *a.Key
	}
	return a.permits(access.Publish)
}

func (z *Authorizer) cached(ctx context.Context, q question, credentials http.Header, login string) (*answer, error) {
	text, err := json.Marshal([]any{q, fmt.Sprintf("%q", credentials)}) // headers need not be UTF-8
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(text)
	for range 3 {
		a, flight := z.cache.begin(key, login)
		if a != nil {
			return a, nil
		}
		a, err := z.ask(ctx, q, credentials)
		if void := z.cache.end(flight, a); !void {
			return a, err
		}
	}
	return nil, z.failed(q, errors.New("the actor was reauthorized during each of three attempts"))
}

func (z *Authorizer) ask(ctx context.Context, q question, credentials http.Header) (*answer, error) {
	queue := z.others
	if q.Type == typeConnect {
		queue = z.connects
	}
	var a *answer
	raw, err := queue.ask(ctx, q, credentials)
	_, reached := errors.AsType[*responseError](err)
	if err == nil {
		reached = true
		a, err = parseAnswer(q, raw)
	}
	switch {
	case errors.Is(ctx.Err(), context.Canceled), errors.Is(err, errCircuitOpen), errors.Is(err, errQueueFull): // nothing was learned
	case reached && q.Type != typeConnect: // one client's question may be the cause
		queue.health.record(nil)
	default:
		queue.health.record(err)
	}
	if err != nil {
		return nil, z.failed(q, err)
	}
	return a, nil
}

// failed spreads retries over 1 to 10 s, so that a recovering backend is not overrun.
func (z *Authorizer) failed(q question, err error) error {
	z.log.Warn("application request failed", q.Type+": "+err.Error())
	return &wire.Error{Code: wire.CodeAppUnavailable, Message: "the application is unavailable", Retry: time.Second + rand.N(9*time.Second), Err: err}
}
