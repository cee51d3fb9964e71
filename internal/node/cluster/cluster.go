// Package cluster knows which nodes share a store, and takes orders to all of them. There is no
// election and no gossip: both are entries of logs, whose order the engine of the store decides.
//
// # Who is there
//
// Each node says `here` every three seconds in the log "cluster/nodes". Its own entry that comes
// back proves that the store works in both directions: [Cluster.Away] says since when it does not.
// A node that has been silent for ten seconds, by the engine's clock, is out as soon as any other
// writes so; it can be written only if the node has said nothing meanwhile. A node that reads that
// it is out, and lives, takes a new name and says everything anew. A node that stops says `gone`.
// Its clients count as there for ten seconds more: they are on their way to other nodes.
//
// A heartbeat that changes nothing is not announced if the store is a [stream.QuietAppender]. The
// others read it with their own next heartbeat, which is also when they look for silent nodes.
//
// # Orders
//
// An order is an entry of the log "cluster/orders", in a store that keeps it through a crash. Every
// node obeys each order once, also one that was cut off meanwhile: it reads the orders before
// [Cluster.Ready] is true again. A node that has missed orders which the log no longer has calls
// [Config.Missed].
//
// Orders come before later data: a ticket of [Config.Barrier] passes only when [Config.Obey] has
// returned for every order that was confirmed before the ticket was taken. A busy
// cluster uses short leases for that, and [Cluster.Give] waits until they have ended.
//
// # Without the store
//
// A node that the store does not hear is not ready, and keeps its clients: the other nodes may be
// no better off. It asks them, and sends its clients away once one has been ready for ten seconds.
//
// # Bounds
//
// The logs have at most 4,096 entries and are kept for an hour. Nothing waits in memory.
package cluster

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/buildinfo"
	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/node/health"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

const (
	logOfNodes  = "cluster/nodes"
	logOfOrders = "cluster/orders"

	beat     = 3 * time.Second
	silence  = 10 * time.Second
	patience = 3 * time.Second // of one beat with the store
	retry    = 250 * time.Millisecond
)

var kept = stream.Retention{Count: 4096, Age: time.Hour}

// Node is one of the nodes.
type Node struct {
	// Name is unique: a node has another one after each start.
	Name string `json:"name"`
	// Address is where other nodes reach it. Empty means that they do not.
	Address string `json:"address,omitempty"`
	Build   string `json:"build,omitempty"`
	// Version is Tidewire's.
	Version string `json:"version,omitempty"`
	// Since and Seen are when it was first and last heard of, by the clock of the store.
	Since time.Time `json:"since"`
	Seen  time.Time `json:"seen"`
	aside bool      // see Among
	empty bool      // see Vacate
	heard time.Time // when it was last heard of since this node is there, by this node's clock
	twin  bool      // it says the address of this node: this was logged
}

// Order is what every node must do.
type Order struct {
	// Do is the name of the order. Empty means that there is nothing to do.
	Do    string `json:"do"`
	Actor string `json:"actor,omitempty"`
	// Channel is for orders about one subscription.
	Channel string `json:"channel,omitempty"`
	// Reload identifies a request to reload the configuration. Do is empty then, so that older
	// nodes ignore the order: they reconnect all their clients for a name that they do not know.
	Reload string `json:"reload,omitempty"`
}

// Config is what a [Cluster] needs.
type Config struct {
	// Store has the log of the nodes, Orders that of the orders. Both are shared by all nodes.
	Store, Orders stream.Store
	// Name begins the name of the node. Address and Build are told to the others.
	Name, Address, Build string
	Logger               *slog.Logger

	// Barrier is advanced as orders are applied. Nil means that nothing waits for them.
	Barrier *barrier.Barrier

	// Obey does an order of another node. All delivery waits for it, so it must not block.
	Obey func(Order)
	// Reload applies an order to reload the configuration, and may block. Nil ignores such orders.
	Reload func(ctx context.Context, id string)
	// Hold withholds new data from all clients until release is called. It is used for a reload
	// that this node has learned of late. Nil means that nothing is withheld.
	Hold func() (release func())
	// Missed is Spread for orders that are known to be lost or unreadable. Nil means Spread.
	Missed func()
	// Spread has every client connect again: orders may have been missed for good, or clients are
	// better off on another node.
	Spread func()
	// Changed is called when nodes have come or gone, after [Cluster.Alive] says so.
	Changed func()
	// Forgotten is called when the others know nothing of this node any more: it was taken for
	// dead, or the store has lost its entries.
	Forgotten func()
	// Lost is called when other nodes may soon take the places of this one: see [Cluster.Place].
	Lost func()
}

// Cluster is a node's view of all nodes. Its methods may be called from any goroutine.
type Cluster struct {
	Config
	// Health decides whether the node stands down. The node may replace its functions before Run.
	Health *health.Monitor

	back  chan struct{} // has an element when an entry about this node has come back
	there chan struct{} // closed when the node is one of the nodes for the first time
	aside atomic.Bool   // see Among
	empty atomic.Bool   // see Vacate
	http  http.Client   // for requests to other nodes

	mu         sync.Mutex // guards below
	name       string
	nodes      map[string]*Node
	absent     map[string]Node      // see Absent
	parting    map[string]time.Time // when others have stopped: see Alive
	confirmed  time.Time            // when the node's own entry last came back, by this node's clock
	at         stream.Position
	old        uint64          // up to this offset entries may be of long ago
	needed     barrier.Ticket  // the first round since the store was last away
	settled    barrier.Ticket  // the last round after which no order was still being applied
	read       barrier.Ticket  // the last round that read the control log to its end
	unread     barrier.Ticket  // the first round since this node gave an order or another node left
	failedAt   stream.Position // where this node stands while it cannot read the control log
	grant      grant           // see lease.go
	reloading  int             // orders to reload that are being applied
	signs      []byte          // see secret
	signsSince time.Time
	lost       *time.Timer // calls Config.Lost
}

// entry is an entry of the log of nodes.
type entry struct {
	Type    string `json:"type"` // here, gone or out
	Node    string `json:"node"`
	Lease   bool   `json:"lease,omitempty"` // always true; the previous release takes no lease without it
	Address string `json:"address,omitempty"`
	Build   string `json:"build,omitempty"`
	Version string `json:"version,omitempty"`
	Aside   bool   `json:"aside,omitempty"` // see Among
	Empty   bool   `json:"empty,omitempty"` // see Vacate
}

// New returns a cluster that knows nobody yet. It starts nothing: see [Cluster.Run].
func New(c Config) *Cluster {
	if c.Barrier == nil {
		c.Barrier = barrier.New()
	}
	if c.Missed == nil {
		c.Missed = c.Spread
	}
	cl := &Cluster{Config: c, back: make(chan struct{}, 1), there: make(chan struct{}), nodes: map[string]*Node{}, parting: map[string]time.Time{}, confirmed: time.Now()}
	cl.http.Transport = &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute}
	cl.absent = map[string]Node{}
	cl.name = cl.newName()
	cl.needed = c.Barrier.Request()
	cl.lost = time.AfterFunc(hold, c.Lost)
	cl.lost.Stop() // until the node is there
	cl.Health = &health.Monitor{
		Check: cl.check, OthersReady: cl.othersReady, SendAway: c.Spread, Logger: c.Logger,
	}
	return cl
}

func (c *Cluster) newName() string {
	return c.Config.Name + "-" + strings.ToLower(rand.Text()[:8])
}

// Name is the name of this node at present.
func (c *Cluster) Name() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.name
}

// Nodes returns the nodes that are there, by name.
func (c *Cluster) Nodes() []Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]Node, 0, len(c.nodes))
	for _, n := range c.nodes {
		out = append(out, *n)
	}
	slices.SortFunc(out, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Alive reports whether the clients of a node count as there. Those of one that has stopped are on
// their way to other nodes for a while.
func (c *Cluster) Alive(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, parting := c.parting[name]
	return parting || c.nodes[name] != nil
}

// Parting reports whether a node has stopped, and its clients are on their way to others.
func (c *Cluster) Parting(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, parting := c.parting[name]
	return parting
}

// part gives up the clients of nodes that have stopped long ago.
func (c *Cluster) part() {
	c.mu.Lock()
	before := len(c.parting)
	maps.DeleteFunc(c.parting, func(_ string, at time.Time) bool { return time.Since(at) > silence })
	changed := len(c.parting) < before
	c.mu.Unlock()
	if changed {
		c.Changed()
	}
}

// Among reports whether this node is one of the n that do something by themselves. The others stand
// aside. It waits until the store says who is there.
func (c *Cluster) Among(ctx context.Context, n int) bool {
	select {
	case <-c.there:
	case <-ctx.Done():
		return true
	}
	older := c.standing()
	if older >= n {
		c.aside.Store(true)
		c.say(ctx, c.here(), nil) // so that who comes next does not count it
	}
	return older < n
}

// here is what the node says to be there.
func (c *Cluster) here() entry {
	return entry{
		Type: "here", Node: c.Name(), Lease: true, Address: c.Address, Build: c.Build, Version: buildinfo.Version(),
		Aside: c.aside.Load(), Empty: c.empty.Load(),
	}
}

// standing returns how many older nodes do not stand aside.
func (c *Cluster) standing() (older int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	me := c.nodes[c.name]
	if me == nil {
		return 0
	}
	for _, o := range c.nodes {
		if d := o.Since.Compare(me.Since); !o.aside && (d < 0 || d == 0 && o.Name < me.Name) {
			older++
		}
	}
	return older
}

// Away returns for how long the store has not given back what this node says.
func (c *Cluster) Away() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if passed := time.Since(c.confirmed); passed > beat+patience {
		return passed
	}
	return 0
}

// Ready reports whether this node is one of the nodes and has obeyed every order.
func (c *Cluster) Ready() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settled >= c.needed && c.nodes[c.name] != nil && time.Since(c.confirmed) < silence
}

// Give gives an order to all other nodes. It returns when the order is kept, so every node obeys
// it, or is no longer there. In a busy cluster it also waits up to 275 ms for the leases of the
// nodes to end.
func (c *Cluster) Give(ctx context.Context, o Order) error {
	round, err := c.appendOrder(ctx, given{Order: o, By: c.Name()}, nil)
	if err == nil {
		err = c.awaitLeases(ctx, round)
	}
	if err != nil {
		return &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "the other nodes could not be notified", Retry: wire.RetryLater, Err: err}
	}
	return nil
}

// appendOrder appends to the control log, and returns the round that reads the entry back.
func (c *Cluster) appendOrder(ctx context.Context, entry given, expect *stream.Position) (barrier.Ticket, error) {
	data, err := json.Marshal(entry)
	if err != nil {
		return 0, err
	}
	// Without an age the log is never forgotten, however seldom there are orders.
	opts := stream.AppendOptions{Retain: stream.Retention{Count: kept.Count}, Lasting: true, Expect: expect}
	if _, err := c.Orders.Append(ctx, logOfOrders, data, opts); err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unread = c.Barrier.Request()
	return c.unread, nil
}

// given is an order as it stands in the log.
type given struct {
	Order
	By string `json:"by"`
	// Grant allows leases while the entry is the last one. Its order is empty.
	Grant bool `json:"grant,omitempty"`
}

// Run takes part until ctx ends. Then it says that the node is gone.
func (c *Cluster) Run(ctx context.Context) {
	defer c.http.CloseIdleConnections()
	defer c.lost.Stop()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { c.follow(ctx) })
	tasks.Go(func() { c.followOrders(ctx, &tasks) })
	tasks.Go(func() { c.Health.Run(ctx) })
	tick := time.NewTicker(beat)
	defer tick.Stop()
	for name := c.Name(); ; {
		if was := name; c.Name() != was { // it was out, and may have said since that it is here
			name = c.Name()
			c.say(ctx, entry{Type: "gone", Node: was}, nil)
		}
		c.heartbeat(ctx)
		for waiting := true; waiting; {
			select {
			case <-c.back:
				if c.Name() != name {
					waiting = false
					break
				}
				c.bury(ctx)
				c.Barrier.Request() // Notifications of orders may have been lost.
			case <-tick.C:
				c.part()
				waiting = false
			case <-ctx.Done():
				last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
				defer cancel()
				c.say(last, entry{Type: "gone", Node: c.Name()}, nil)
				return
			}
		}
	}
}

// heartbeat says that this node is here. The others are told at once only if that is news to them.
func (c *Cluster) heartbeat(ctx context.Context) {
	here := c.here()
	store, canBeQuiet := c.Store.(stream.QuietAppender)
	if !canBeQuiet || !c.isKnownAs(here) {
		c.say(ctx, here, nil)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	data, err := json.Marshal(here)
	if err == nil {
		_, _, err = store.AppendQuietly(ctx, logOfNodes, data, kept, nil)
	}
	if err != nil && ctx.Err() == nil {
		c.Logger.Debug("append to the cluster engine failed", "error", err)
	}
}

// isKnownAs reports whether the log has a recent heartbeat that says the same as here.
func (c *Cluster) isKnownAs(here entry) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	me := c.nodes[here.Node]
	return me != nil && me.aside == here.Aside && me.empty == here.Empty && time.Since(c.confirmed) < beat+patience
}

func (c *Cluster) say(ctx context.Context, e entry, at *stream.Position) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	data, err := json.Marshal(e)
	if err == nil {
		_, err = c.Store.Append(ctx, logOfNodes, data, stream.AppendOptions{Retain: kept, Expect: at})
	}
	if err != nil && !errors.Is(err, stream.ErrMoved) && ctx.Err() == nil {
		c.Logger.Debug("append to the cluster engine failed", "error", err)
	}
}

// bury says of silent nodes that they are out. The newest entry that this node has read must still
// be the newest: so a node that has spoken since is never buried.
func (c *Cluster) bury(ctx context.Context) {
	c.mu.Lock()
	at, me := c.at, c.nodes[c.name]
	var silent []string
	for name, n := range c.nodes {
		// This node's clock decides too: that of the store may jump.
		if me != nil && me.Seen.Sub(n.Seen) > silence && time.Since(n.heard) > silence-beat {
			silent = append(silent, name)
		}
	}
	c.mu.Unlock()
	for _, name := range silent {
		c.say(ctx, entry{Type: "out", Node: name}, &at)
		at.Offset++
	}
}

// check returns an error unless the node is [Cluster.Ready].
func (c *Cluster) check(context.Context) error {
	if c.Ready() {
		return nil
	}
	return &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "the cluster engine is unavailable", Retry: wire.RetryLater}
}

// othersReady reports whether another node is ready. It asks all at once, so a silent one takes no
// time of the others.
func (c *Cluster) othersReady(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var ready atomic.Bool
	var asking sync.WaitGroup
	ask := func(n Node) {
		if c.answersReady(ctx, n) {
			ready.Store(true)
			cancel()
		}
	}
	for _, n := range c.Nodes() {
		asking.Go(func() { ask(n) })
	}
	for _, n := range c.Absent() {
		asking.Go(func() {
			// Another program may have its address by now.
			if _, err := c.outagePositionOf(ctx, n); err == nil {
				ask(n)
			}
		})
	}
	asking.Wait()
	return ready.Load()
}

// answersReady reports whether another node passes its readiness probe.
func (c *Cluster) answersReady(ctx context.Context, n Node) bool {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Address+"/readyz", nil)
	if err != nil || n.Address == "" || n.Address == c.Address {
		return false
	}
	r.Close = true
	answer, err := c.http.Do(r)
	if err != nil {
		return false
	}
	_ = answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// each calls f for the entries of a log behind a position, and again after failures, until ctx
// ends. lost is called when entries are gone that f has not had; it returns where to go on.
func (c *Cluster) each(ctx context.Context, s stream.Store, log string, at stream.Position, f func(stream.Entry), lost func() (stream.Position, error)) {
	for ctx.Err() == nil {
		for e, err := range stream.Follow(ctx, s, log, at) {
			if errors.Is(err, stream.ErrGap) {
				var next stream.Position
				if next, err = lost(); err == nil {
					at = next
					break
				}
			}
			if err != nil {
				backoff.Sleep(ctx, retry)
				break
			}
			at.Offset = e.Offset
			f(e)
		}
	}
}

// follow keeps the list of the nodes.
func (c *Cluster) follow(ctx context.Context) {
	begin := func() (stream.Position, error) {
		h, err := c.Store.Head(ctx, logOfNodes)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.at, c.old = stream.Position{Offset: h.First - 1, Epoch: h.Epoch}, h.Offset
		return c.at, err
	}
	at, ok := c.first(ctx, begin)
	if !ok {
		return
	}
	c.each(ctx, c.Store, logOfNodes, at, c.heard, func() (stream.Position, error) {
		at, err := begin()
		if err == nil {
			c.Forgotten()
		}
		return at, err
	})
}

func (c *Cluster) heard(e stream.Entry) {
	var said entry
	if err := json.Unmarshal(e.Data, &said); err != nil {
		c.Logger.Warn("invalid cluster log entry", "error", err)
	}
	c.mu.Lock()
	was := c.name
	c.at.Offset = e.Offset
	for _, n := range c.nodes {
		n.Seen = earlier(n.Seen, e.Time) // the clock of the store may go back
	}
	c.noteAbsenceLocked(said, e.Time)
	n, changed, back := c.nodes[said.Node], false, false
	switch {
	case said.Type == "here" && n == nil:
		n = &Node{Name: said.Node, Address: said.Address, Build: said.Build, Version: said.Version, Since: e.Time}
		c.nodes[said.Node] = n
		changed = true
		fallthrough
	case said.Type == "here":
		n.Seen, n.aside, n.empty = e.Time, said.Aside, said.Empty
		if c.nodes[c.name] != nil {
			// A node that was taken for dead may speak once more under its old name.
			if !n.twin && !n.heard.IsZero() && said.Node != c.name && said.Address != "" && said.Address == c.Address {
				n.twin = true
				c.Logger.Error("another node has the same address, which breaks object forwarding; set a unique cluster.address on each node",
					"other", said.Node, "address", said.Address)
			}
			n.heard = time.Now()
		}
		if said.Node == c.name {
			if time.Since(c.confirmed) > beat+patience {
				c.needed = c.Barrier.Request() // There may be orders that this node does not know.
			}
			c.confirmed = time.Now()
			c.lost.Reset(hold)
			back = true
			select {
			case <-c.there:
			default:
				close(c.there)
			}
		}
	case n != nil && (said.Type == "out" || said.Type == "gone"): // newer nodes may say more
		delete(c.nodes, said.Node)
		c.unread = c.Barrier.Request()                               // It may have given an order, and can no longer be asked.
		if changed = true; said.Type == "gone" && e.Offset > c.old { // otherwise it may be long ago
			c.parting[said.Node] = time.Now()
		}
	}
	if said.Type == "out" && said.Node == c.name {
		c.Logger.Warn("node was declared dead; rejoining under a new name", "was", c.name)
		c.name, changed, back = c.newName(), true, true
	}
	forgotten := said.Type == "out" && changed && n != nil && was != c.name
	c.mu.Unlock()
	if back {
		select {
		case c.back <- struct{}{}:
		default:
		}
	}
	if forgotten {
		c.Forgotten()
	}
	if changed {
		c.Logger.Info("cluster membership changed", "member", said.Node, "is", said.Type)
		c.Changed()
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// first returns the position at which a log is read, and tries until the store answers or ctx ends.
func (c *Cluster) first(ctx context.Context, begin func() (stream.Position, error)) (at stream.Position, ok bool) {
	for {
		at, err := begin()
		if err == nil {
			return at, true
		}
		if !backoff.Sleep(ctx, retry) {
			return at, false
		}
	}
}
