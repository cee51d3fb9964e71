// Package clients is the one contract for everything that keeps a client connected: sessions, the
// sockets of documents, and requests that wait.
//
// A node has one list of [Holders], and revokes, holds and lists through that list alone. A new way
// to stay connected implements [Holder] and joins the table in the root package's clients_test.go.
//
// # Arrivals
//
// No holder knows a client while it is being authenticated. [Arrivals] note the revocations of that
// time, and the holder applies them once it has registered the client.
package clients

import (
	"context"
	"sync"
	"time"
)

// Holder keeps clients connected. Its methods may be called from any goroutine.
type Holder interface {
	// Reauthorize refreshes the grants of an actor that stand for server-side sessions, and then
	// asks the guards again. When it returns, nothing more reaches a client that has lost access.
	// Clients whose guards have not answered in time are disconnected.
	Reauthorize(ctx context.Context, actor string)
	// RecheckAll asks the guards about all clients, after the declarations have changed.
	RecheckAll(ctx context.Context)
	// Disconnect ends the connections of an actor, and returns how many were open.
	Disconnect(actor string) (closed int)
	// DisconnectRevoked ends the connections whose credential has been withdrawn.
	DisconnectRevoked()
	// Hold withholds new data from the present connections of an actor until release is called.
	// What was withheld from a subscription that has ended by then is never delivered.
	Hold(actor string) (release func())
	// HoldAll is Hold for all present connections.
	HoldAll() (release func())
	// Reconnect makes every client connect and authenticate again, at once or within the window.
	Reconnect(window time.Duration)
	// Drain sends all clients away within the window, and returns when they have gone.
	Drain(window time.Duration)
	// List describes the oldest open connections that match, in the order of their serial numbers.
	List(f Filter) []Connection
}

// Holders are all holders of a node. Each method does for all of them what [Holder] describes.
type Holders []Holder

// sideBySide keeps a slow guard or a long drain of one holder from delaying the others.
func (hs Holders) sideBySide(do func(Holder)) {
	var all sync.WaitGroup
	for _, h := range hs {
		all.Go(func() { do(h) })
	}
	all.Wait()
}

// Reauthorize calls [Holder.Reauthorize].
func (hs Holders) Reauthorize(ctx context.Context, actor string) {
	hs.sideBySide(func(h Holder) { h.Reauthorize(ctx, actor) })
}

// RecheckAll calls [Holder.RecheckAll].
func (hs Holders) RecheckAll(ctx context.Context) {
	hs.sideBySide(func(h Holder) { h.RecheckAll(ctx) })
}

// Disconnect calls [Holder.Disconnect].
func (hs Holders) Disconnect(actor string) (closed int) {
	for _, h := range hs {
		closed += h.Disconnect(actor)
	}
	return closed
}

// DisconnectRevoked calls [Holder.DisconnectRevoked].
func (hs Holders) DisconnectRevoked() {
	for _, h := range hs {
		h.DisconnectRevoked()
	}
}

// HoldAll calls [Holder.HoldAll].
func (hs Holders) HoldAll() (release func()) {
	var releases []func()
	for _, h := range hs {
		releases = append(releases, h.HoldAll())
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// Reconnect calls [Holder.Reconnect].
func (hs Holders) Reconnect(window time.Duration) {
	for _, h := range hs {
		h.Reconnect(window)
	}
}

// Drain calls [Holder.Drain].
func (hs Holders) Drain(window time.Duration) {
	hs.sideBySide(func(h Holder) { h.Drain(window) })
}
