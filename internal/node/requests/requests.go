// Package requests admits the HTTP requests of objects and durable streams, and holds the clients
// whose requests wait.
//
// [Requests.Admit] finds out who calls and asks the guards. A request that then waits for data, or
// follows a log, calls [Requests.Wait]. It is a connected client from then on: it is listed,
// reauthorized and disconnected like any other, and it ends when its grant expires. Before it sends
// data, it calls [Waiter.Confirm].
//
// # Bounds
//
// Whatever waits or keeps a page in memory takes one of [Config].Places. A quarter of them is for
// backends alone, and one client has at most [Config].PlacesPerClient.
package requests

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
)

// Config is what [Requests] need. All of it is required but Barrier.
type Config struct {
	Door       *access.Door
	Gate       *access.Gate
	Admissions *access.Admissions
	Logger     *slog.Logger

	Places, PlacesPerClient int
	// Writes paces the requests of a client that change something. Anonymous clients go on to
	// AnonymousWrites, because many of them may share one address.
	Writes          *budget.Clients
	AnonymousWrites *budget.Accepts
	// Barrier must let data pass before a client gets it. It is nil on a node that is alone.
	Barrier *barrier.Barrier
}

// Requests are the requests of a node. They implement [clients.Holder], and their methods may be
// called from any goroutine.
type Requests struct {
	// Rejected learns of the requests that the guards do not allow. It may be set before the first.
	Rejected func(clients.Rejection)

	cfg      Config
	log      *ratelog.Logger
	arrivals *clients.Arrivals
	places   places
	running  context.Context // ends when the node drains
	stop     context.CancelFunc

	refreshFailures atomic.Uint64

	mu         sync.Mutex // guards below, and the holds of all waiters
	waiters    map[*Waiter]struct{}
	lastSerial uint64
}

// New returns the requests of a node.
func New(c Config) *Requests {
	rs := &Requests{cfg: c, log: ratelog.New(ratelog.Failures(c.Logger)), arrivals: clients.NewArrivals(c.Admissions), waiters: map[*Waiter]struct{}{}}
	rs.running, rs.stop = context.WithCancel(context.Background())
	return rs
}

// Running returns a context that ends when the node drains.
func (rs *Requests) Running() context.Context { return rs.running }

// RefreshFailures counts the grants that could not be decided again.
func (rs *Requests) RefreshFailures() uint64 { return rs.refreshFailures.Load() }
