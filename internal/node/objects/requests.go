package objects

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

type linkPoint = attach.Point[requests.Links]

// rowGuards returns nil if the node has no database.
func (o *Objects) rowGuards() *rowguard.Guards { return requests.LinksOf(o).Rows.Guards }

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
	return o.requests.Wait(ctx, c, requests.WaitOptions{Tenure: o.here()})
}

// Stop ends what waits, streams or is held, and refuses more.
func (o *Objects) Stop() { o.requests.Drain(0) }

// Waiting returns the number of places that are taken.
func (o *Objects) Waiting() int { return o.requests.PlacesTaken() }

// Disconnect ends the requests of an actor that wait. Nothing reaches them after it returns.
func (o *Objects) Disconnect(actor string) { o.requests.Disconnect(actor) }

// DisconnectAll ends the waiting requests of all clients.
func (o *Objects) DisconnectAll() { o.requests.Reconnect(0) }

// DisconnectRevoked ends the waiting requests whose credential is revoked.
func (o *Objects) DisconnectRevoked() { o.requests.DisconnectRevoked() }

// Reauthorize refreshes the sessions of an actor's requests that wait, and asks their guards again,
// side by side. It ends those that are denied, and those about which no guard has decided in twice
// the time of a question.
func (o *Objects) Reauthorize(ctx context.Context, actor string) { o.requests.Reauthorize(ctx, actor) }

// Hold withholds new messages and log entries from the waiting requests of an actor until release
// is called.
func (o *Objects) Hold(actor string) (release func()) { return o.requests.Hold(actor) }
