package objects

import (
	"context"

	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// rowGuards returns nil if the node has no database.
func (o *Objects) rowGuards() *rowguard.Guards { return o.Rows.Guards }

var objectKind = requests.Kind{
	Name: "object", Protocol: "object",
	Describe: func(id string) clients.Subscription { return clients.Subscription{Object: id} },
}

// subjectOf describes an object for its guards. Its guard is nil if no pattern matches.
func (o *Objects) subjectOf(id string) requests.Subject {
	s := requests.Subject{Kind: &objectKind, Name: id, Guards: o.rowGuards()}
	if declared, params, ok := o.rules.Match(id); ok {
		s.Params = params
		s.Guard = &declared.guard
		s.Row = declared.row
	}
	return s
}

// wait registers a request that waits. It also ends when other nodes may take this one's objects.
func (o *Objects) wait(ctx context.Context, c *requests.Caller) *requests.Waiter {
	return o.Requests.Wait(ctx, c, requests.WaitOptions{Tenure: o.here()})
}

// Stop ends what waits, streams or is held, and refuses more.
func (o *Objects) Stop() { o.Requests.Drain(0) }

// Waiting returns the number of places that are taken.
func (o *Objects) Waiting() int { return o.Requests.PlacesTaken() }

// Disconnect ends the requests of an actor that wait. Nothing reaches them after it returns.
func (o *Objects) Disconnect(actor string) { o.Requests.Disconnect(actor) }

// DisconnectRevoked ends the waiting requests whose credential is revoked.
func (o *Objects) DisconnectRevoked() { o.Requests.DisconnectRevoked() }

// Reauthorize refreshes the sessions of an actor's requests that wait, and asks their guards again,
// side by side. It ends those that are denied, and those about which no guard has decided in twice
// the time of a question.
func (o *Objects) Reauthorize(ctx context.Context, actor string) {
	o.Requests.Reauthorize(ctx, actor)
}

// Hold withholds new messages and log entries from the waiting requests of an actor until release
// is called.
func (o *Objects) Hold(actor string) (release func()) { return o.Requests.Hold(actor) }
