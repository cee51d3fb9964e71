package channels

import (
	"time"

	"github.com/tidewire/tidewire/wire"
)

// Redeclare takes the declarations of other channels. Subscriptions notice when they are rechecked.
func (cs *Channels) Redeclare(from *Channels) { cs.rules.Replace(from.rules) }

// errRedeclared has a client subscribe again.
func errRedeclared() error {
	return &wire.Error{Code: wire.CodeDraining, Message: "the channel's settings have changed", Retry: wire.Spread(time.Second)}
}

// deliversLike reports whether a subscription can continue under another declaration.
func (d *declared) deliversLike(o *declared) bool {
	return d.Presence == o.Presence && d.Policy == o.Policy && d.FlushInterval == o.FlushInterval && d.row.Equal(o.row) &&
		(d.History == nil) == (o.History == nil) && (d.History == nil || d.History.AckWindow == o.History.AckWindow)
}

// adopt moves a subscription to the declaration whose guard has given err. It ends unless that
// guard has allowed it.
func (s *subscription) adopt(o *declared, err error) {
	if err == nil && !o.deliversLike(s.declared) {
		err = errRedeclared()
	}
	s.declared = o
	s.trackWebhooks()
	if err != nil {
		s.client.End(s, err)
	}
}
