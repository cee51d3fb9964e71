package channels

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

// Incoming is a message that a client wants to publish. Changes to Data and Key are published.
type Incoming struct {
	access.Access
	Data json.RawMessage
	Key  string
	// ID is the client's ID of the message, the same for each retry. It may be empty.
	ID string
}

// ErrHandled, returned by Options.Incoming, confirms a message without publishing it.
var ErrHandled = errors.New("tidewire: handled by the application")

func (cs *Channels) accessOf(actor access.Actor, action access.Action, channel string) access.Access {
	_, params, _ := cs.rules.Match(channel)
	return access.Access{Actor: actor, Action: action, Channel: channel, Params: params}
}

// intercept applies the channel's Incoming function to a client's message.
func (cs *Channels) intercept(o *declared, actor access.Actor, p *wire.Publication) (handled bool, err error) {
	if o.Incoming == nil {
		return false, nil
	}
	m := &Incoming{cs.accessOf(actor, access.Publish, p.Channel), p.Data, p.Key, p.ID}
	err = cs.callHook(o, p.Channel, wire.CodePublishRefused, wire.CodeAppUnavailable, func(ctx context.Context) error {
		err := o.Incoming(ctx, m)
		if handled = errors.Is(err, ErrHandled); handled {
			return nil
		}
		return err
	})
	if err != nil || handled {
		return handled, err
	}
	if p.Key = m.Key; len(p.Key) > wire.MaxIDBytes {
		return false, wire.Errorf(wire.CodeDataInvalid, "the application set a key of more than %d bytes", wire.MaxIDBytes)
	}
	p.Data, err = encodeData(m.Data)
	return false, err
}

// stateFor returns the channel's state for a new subscriber.
func (cs *Channels) stateFor(o *declared, actor access.Actor, channel string) (data json.RawMessage, err error) {
	err = cs.callHook(o, channel, wire.CodeTopicForbidden, wire.CodeGuardFailed, func(ctx context.Context) error {
		state, err := o.State(ctx, cs.accessOf(actor, access.Subscribe, channel))
		if err == nil {
			data, err = encodeData(state)
		}
		return err
	})
	if err == nil && !cs.queueable(len(data)+len(channel)) {
		err = wire.Errorf(wire.CodeMessageTooLarge, "the channel's state has %d bytes (limits.queue_bytes)", len(data))
	}
	return data, err
}

// callHook runs application code within the bounds of a guard, and maps its error to a code.
func (cs *Channels) callHook(o *declared, channel string, denied, failed wire.Code, hook func(context.Context) error) error {
	leave, ok := cs.Gate.Waits.Enter(&o.hooks, false)
	if !ok {
		return wire.Busy(failed, "too many requests are waiting for the application")
	}
	defer leave()
	ctx, cancel := context.WithTimeout(context.Background(), cs.CommandTimeout)
	defer cancel()
	err := hook(ctx)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, access.ErrDenied):
		refusal := &access.Refusal{}
		errors.As(err, &refusal)
		return refusal.Wire(denied)
	case !errors.Is(err, &wire.Error{Code: wire.CodeAppUnavailable}): // logged at its source
		cs.Logger.Error("channel hook failed", "channel", channel, "error", err)
	}
	return &wire.Error{Code: failed, Message: "the application is unavailable", Retry: max(wire.AsError(err).Retry, wire.RetryLater), Err: err}
}
