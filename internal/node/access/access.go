// Package access decides who may do what: actors and their grants, guards, the patterns under which
// something is declared, and the places of tenants.
//
// Everything is denied that no declaration allows. A guard answers yes, no, or that it cannot
// decide. What cannot be decided is refused when it is asked for, and kept when it stands.
package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/latency"
	"github.com/tidewire/tidewire/wire"
)

// Actor is who a connection is.
type Actor struct {
	// ID identifies the actor. Zero means anonymous.
	ID string
	// Claims are what is known of the actor: the claims of a token, or what the authenticator
	// found. In a token's a whole number is an int64: fmt.Sprint(claims["uid"]) == params["id"]
	// holds for 42 and for "42". Identity in package auth has the other types.
	Claims map[string]any
}

// Action is what an actor wants to do.
type Action string

// The actions.
const (
	Subscribe Action = "subscribe"
	Publish   Action = "publish"
	Presence  Action = "presence" // join or see the roster
	Query     Action = "query"    // subscribe to a live query
	Mutate    Action = "mutate"   // write by a mutation
)

// Access is a question to a [Guard].
type Access struct {
	Actor   Actor
	Action  Action
	Channel string
	// Params are the parts of the channel's name at the {names} of the pattern.
	Params map[string]string
	// Input is the input of a live query as the client sent it, not yet validated.
	Input json.RawMessage
}

// ErrDenied is a guard's no. It may be wrapped.
var ErrDenied = errors.New("tidewire: denied")

// Guard decides. A nil error means yes, [ErrDenied] no; any other that it could not decide: a
// new subscription is refused then, and one that stands is kept. It must respect ctx, which ends
// after Options.CommandTimeout. It may be called from many goroutines.
type Guard func(ctx context.Context, a Access) error

// Public is a guard that allows everything to everyone.
func Public(context.Context, Access) error { return nil }

// Closed is the guard "false" of a configuration, which denies everything.
func Closed(context.Context, Access) error { return &Decision{Err: ErrDenied, Rule: "false"} }

// Authenticated is a guard that allows everything to every actor that is not anonymous.
func Authenticated(_ context.Context, a Access) error {
	if a.Actor.ID == "" {
		return ErrDenied
	}
	return nil
}

// Refusal is an [ErrDenied] whose reason and message reach the client.
type Refusal struct{ Reason, Message string }

func (r *Refusal) Error() string { return cmp.Or(r.Message, r.Reason, "rejected by the application") }
func (r *Refusal) Unwrap() error { return ErrDenied }

// Wire returns the refusal as the client gets it.
func (r *Refusal) Wire(code wire.Code) *wire.Error {
	return &wire.Error{Code: code, Message: r.Error(), Reason: r.Reason}
}

// ReadOnly is a guard that allows everyone to subscribe and to see the roster.
func ReadOnly(_ context.Context, a Access) error {
	if a.Action == Publish || a.Action == Mutate {
		return ErrDenied
	}
	return nil
}

// Declared is a guard as it was declared. It counts the questions that wait for it, so that one
// that hangs holds up nothing but what it guards.
type Declared struct {
	Guard Guard
	line  budget.Line
}

// Gate asks guards. Its fields are set before the first question.
type Gate struct {
	// Timeout bounds each question.
	Timeout time.Duration
	// Waits bounds the questions that wait. Those about what stands are always asked.
	Waits *budget.Waits
	// Logger gets what guards could not decide.
	Logger *slog.Logger
	// Latency times guards. It may be nil.
	Latency *latency.Histogram
	// Activity records the guards that are slow. It may be nil.
	Activity *activity.Tracker

	failures atomic.Uint64
}

// Failures counts the questions that guards could not decide.
func (g *Gate) Failures() uint64 { return g.failures.Load() }

type askingKey struct{}

// Asking reports whether ctx is that of a guard which is being asked.
func Asking(ctx context.Context) bool { return ctx.Value(askingKey{}) != nil }

type againKey struct{}

// Again marks the context of a recheck. Node.Reauthorize does nothing when it is called with such a
// context: everything of the actor is being asked about already.
func Again(ctx context.Context) context.Context { return context.WithValue(ctx, againKey{}, true) }

// AskingAgain reports whether ctx is that of a guard which is asked about what stands.
func AskingAgain(ctx context.Context) bool { return ctx.Value(againKey{}) != nil }

// Ask asks a guard about actions on what has a name, such as a "channel". The error is a
// [*wire.Error]: TOPIC_FORBIDDEN for a no, something else for a guard that could not decide. A nil
// guard denies.
func (g *Gate) Ask(ctx context.Context, d *Declared, what string, a Access, actions ...Action) (err error) {
	if Trusted(a.Actor) {
		return nil
	}
	if d.Guard == nil {
		return wire.Errorf(wire.CodeTopicForbidden, "the %s is not open to clients", what)
	}
	began, op := time.Now(), activity.From(ctx)
	defer g.Latency.Since(what, began)
	defer op.Enter(activity.Guard)()
	defer func() {
		if op == nil && time.Since(began) >= activity.Slow {
			subject := activity.Subject{Kind: activity.GuardCheck, Name: what + " " + a.Channel, Actors: activity.Actor(a.Actor.ID)}
			g.Activity.Add(subject, activity.Guard, began, err)
		}
	}()
	leave, ok := g.Waits.Enter(&d.line, AskingAgain(ctx))
	if !ok {
		g.failures.Add(1)
		return &wire.Error{Code: wire.CodeTimeout, Message: "too many requests are waiting for the guard", Retry: wire.Spread(wire.RetryLater)}
	}
	defer leave()
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, askingKey{}, true), g.Timeout)
	defer cancel()
	for _, action := range actions {
		a.Action = action
		err := d.Guard(ctx, a)
		switch refusal, explained := errors.AsType[*Refusal](err); {
		case err == nil:
		case explained:
			return refusal.Wire(wire.CodeTopicForbidden)
		case errors.Is(err, &wire.Error{Code: wire.CodeAppUnavailable}): // logged at its source
			g.failures.Add(1)
			return &wire.Error{Code: wire.CodeGuardFailed, Message: "the application is unavailable", Retry: max(wire.AsError(err).Retry, wire.RetryLater), Err: err}
		case errors.Is(err, ErrDenied):
			return &wire.Error{Code: wire.CodeTopicForbidden, Message: "the guard does not allow " + string(action), Err: err}
		case errors.Is(err, context.DeadlineExceeded):
			g.failures.Add(1)
			g.Logger.Warn("guard timed out", what, a.Channel, "action", action)
			return &wire.Error{Code: wire.CodeTimeout, Message: "the guard timed out", Retry: wire.RetryLater, Err: err}
		default:
			g.failures.Add(1)
			g.Logger.Error("guard failed", what, a.Channel, "action", action, "error", err)
			return &wire.Error{Code: wire.CodeGuardFailed, Message: "the guard could not be evaluated", Retry: wire.RetryLater, Err: err}
		}
	}
	return nil
}

// Denied reports whether a guard said no, rather than failed to decide.
func Denied(err error) bool { return errors.Is(err, &wire.Error{Code: wire.CodeTopicForbidden}) }
