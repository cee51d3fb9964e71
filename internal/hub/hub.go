package hub

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/hub/barrier"
)

// Options configures a [Hub]. The zero value is ready to use.
type Options struct {
	// QueueMessages and QueueBytes bound what waits for one connection. Zero means 256 messages and
	// 1 MiB.
	QueueMessages int
	QueueBytes    int
	// MaxDropped closes a connection with 1013 once it has missed this many publications under
	// DropNewest since its queue was last empty. Zero means never.
	MaxDropped int
	// MaxMessageBytes bounds a message from a client, all fragments together. A larger one closes
	// the connection with 1009. Zero means 256 KiB.
	MaxMessageBytes int
	// HeartbeatInterval is the time between pings. A peer that sends nothing for PongTimeout is
	// taken for dead. Zero means 30 s and 60 s.
	HeartbeatInterval time.Duration
	PongTimeout       time.Duration
	// WriteTimeout closes a connection when data waits for it and its socket takes no byte for this
	// long. Zero means 10 s.
	WriteTimeout time.Duration
	// MaxConns bounds the connections, MaxChannels the channels, MaxChannelsPerConn the memberships
	// of one connection. Zero means 250,000, 1,000,000 and 10,000.
	MaxConns           int
	MaxChannels        int
	MaxChannelsPerConn int
	// FreePrefix begins the names of channels that do not count in MaxChannels, because the caller
	// bounds them. Empty means that all channels count.
	FreePrefix string
	// MaxTasks bounds the goroutines that run tasks, MaxTasksPerConn the tasks of one connection
	// that wait. Zero means 4,096 and 256.
	MaxTasks        int
	MaxTasksPerConn int
	// Workers is the number of flush workers. Zero means GOMAXPROCS.
	Workers int
	// Compression accepts permessage-deflate from clients. A publication of at least 256 bytes is
	// then compressed once, and all connections share the result. Messages to a single connection
	// are not compressed. It saves bytes on the network and costs CPU for each publication and each
	// compressed message from a client.
	Compression bool
	// Framings says how the connections of a form write and read. A form that is not there speaks
	// [WebSocket].
	Framings map[Form]Framing
	// Portable makes every connection take the portable path: see the package comment.
	Portable bool
	// Skipped encodes the message that tells a connection how many publications of a channel it
	// missed. Nil means that connections are not told.
	Skipped func(f Form, channel string, count uint64) []byte
	// ReadLog returns publications that follow a position in the log of a channel, encoded for one
	// member. It returns at most limit of them; end is true if no more follow. It may wait: it runs
	// in a lane of the connection, that of the channel's name. After an error the hub asks again
	// later. The hub may throw a result away and ask again, so ReadLog must not remember what it
	// returned. Nil means that channels have no logs, and [Conn.JoinLog] acts as [Conn.Join].
	ReadLog func(c *Conn, channel string, after Position, limit int) (next []Replayed, end bool, err error)
	// AckTimeout is how long a member may take to acknowledge before it counts as slow. Zero means
	// 5 s.
	AckTimeout time.Duration
	// OnDrop is called after a publication that met full queues, with the number of messages that
	// were dropped for it. It must not block.
	OnDrop func(channel string, missed uint64)
	// OnDelivery gets the time from Publish to the socket, for a sample of the writes. It must not
	// block.
	OnDelivery func(channel string, waited time.Duration)
	// Barrier, if not nil, must let publications and the replies of joins pass before they are
	// written. A node of a cluster sets it.
	Barrier *barrier.Barrier
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	def := func(p *int, v int) {
		if *p <= 0 {
			*p = v
		}
	}
	def(&o.QueueMessages, 256)
	def(&o.QueueBytes, 1<<20)
	def(&o.MaxMessageBytes, 256<<10)
	def(&o.MaxConns, 250_000)
	def(&o.MaxChannels, 1_000_000)
	def(&o.MaxChannelsPerConn, 10_000)
	def(&o.MaxTasks, 4096)
	def(&o.MaxTasksPerConn, 256)
	def(&o.Workers, runtime.GOMAXPROCS(0))
	if o.HeartbeatInterval <= 0 {
		o.HeartbeatInterval = 30 * time.Second
	}
	if o.PongTimeout <= 0 {
		o.PongTimeout = 60 * time.Second
	}
	if o.WriteTimeout <= 0 {
		o.WriteTimeout = 10 * time.Second
	}
	if o.AckTimeout <= 0 {
		o.AckTimeout = 5 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return o
}

// Errors of the hub as a whole.
var (
	// ErrNotRunning means that Run was not called, or has ended.
	ErrNotRunning = errors.New("hub: not running")
	// ErrConnLimit means that the hub holds [Options.MaxConns] connections.
	ErrConnLimit = errors.New("hub: too many connections")
	// ErrTooLarge means that a message is larger than [Options.QueueBytes]: no queue could hold it.
	ErrTooLarge = errors.New("hub: message larger than a queue")
)

// Hub has connections and channels. Its methods may be called from any goroutine.
type Hub struct {
	opts     Options
	framings [MaxForms]framing
	started  time.Time
	workers  []*worker
	channels channelMap
	everyone channel // all connections, for Broadcast
	left     channel // has no member: see Conn.disownLocked
	parked   parkedConns
	pool     pool
	stats    counters
	round    time.Duration

	mu      sync.Mutex // guards below
	running bool
	stopped bool
	conns   int           // those that have not ended, and reserved places
	none    chan struct{} // closed when stopped and conns is zero

	ready  chan struct{} // closed when Run serves
	nextID atomic.Uint64
	wg     sync.WaitGroup // workers, readers, sweep, portable goroutines
}

// New makes a hub. It starts nothing: see [Hub.Run].
func New(opts Options) *Hub {
	h := &Hub{opts: opts.withDefaults(), started: time.Now(), none: make(chan struct{}), ready: make(chan struct{})}
	h.framings = newFramings(opts.Framings)
	h.pool.max = h.opts.MaxTasks
	h.pool.idle = sync.NewCond(&h.pool.mu)
	h.channels.init(int64(h.opts.MaxChannels), h.opts.FreePrefix)
	for range h.opts.Workers {
		h.workers = append(h.workers, newWorker(h, len(h.workers)))
	}
	// The sweep notices a timeout late: by about a quarter of the shortest one, and by about a
	// second at most.
	h.round = min(h.opts.HeartbeatInterval/4, h.opts.PongTimeout/4, h.opts.WriteTimeout/4, h.opts.AckTimeout/4, lingerTime)
	h.round = max(h.round, 10*time.Millisecond)
	if h.opts.Barrier != nil {
		h.opts.Barrier.OnPass(h.flushParked)
	}
	return h
}

// now is the hub's monotonic clock, in nanoseconds since New.
func (h *Hub) now() int64 { return int64(time.Since(h.started)) }

// Run serves until ctx ends, then closes every connection with 1001 and returns when all goroutines
// have stopped. It must be called once, before the first Upgrade.
func (h *Hub) Run(ctx context.Context) error {
	h.mu.Lock()
	if h.running || h.stopped {
		h.mu.Unlock()
		return errors.New("hub: Run called twice")
	}
	polled := h.workers
	if h.opts.Portable {
		polled = nil
	}
	for _, w := range polled {
		if err := w.reader.open(w); err != nil {
			h.mu.Unlock()
			for _, w := range polled {
				w.reader.close()
			}
			return err
		}
	}
	h.running = true
	h.mu.Unlock()

	var workers sync.WaitGroup
	for _, w := range h.workers {
		workers.Go(w.run)
	}
	for _, w := range polled {
		h.wg.Go(w.reader.run)
	}
	sweeping, stopSweep := context.WithCancel(context.Background())
	h.wg.Go(func() { h.sweep(sweeping) })

	close(h.ready)
	<-ctx.Done()
	h.mu.Lock()
	h.running, h.stopped = false, true
	if h.conns == 0 {
		close(h.none)
	}
	h.mu.Unlock()
	h.Each(func(c *Conn) { c.Close(1001, "server stopping") })
	<-h.none // the sweep ends those that linger

	for _, w := range h.workers {
		w.finish()
	}
	workers.Wait()
	stopSweep()
	for _, w := range polled {
		w.reader.close()
	}
	h.wg.Wait()
	h.pool.wait()
	return nil
}

// sweep looks at the slots one after the other. Every wake-up costs CPU, so slots with few
// connections are looked at together, for up to a quarter of a round.
func (h *Hub) sweep(ctx context.Context) {
	each := max(h.round/sweepSlots, time.Millisecond)
	timer := time.NewTimer(each)
	defer timer.Stop()
	var buf []*Conn
	for slot := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		slots := 0
		for looked := 0; slots < sweepSlots/4 && looked < sweepTogether; slots++ {
			for _, w := range h.workers {
				buf = w.sweep(slot, buf)
				looked += len(buf)
			}
			slot = (slot + 1) % sweepSlots
		}
		timer.Reset(time.Duration(slots) * each)
	}
}

// startWait is how long a new connection waits for Run. Programs start Run and their HTTP server
// side by side.
const startWait = 5 * time.Second

// reserve takes a place for a connection; unreserve gives it back.
func (h *Hub) reserve(ctx context.Context) error {
	select {
	case <-h.ready:
	default:
		wait, cancel := context.WithTimeout(ctx, startWait)
		defer cancel()
		select {
		case <-h.ready:
		case <-wait.Done():
			return ErrNotRunning
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.running {
		return ErrNotRunning
	}
	if h.conns >= h.opts.MaxConns {
		return ErrConnLimit
	}
	h.conns++
	return nil
}

func (h *Hub) unreserve() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conns--
	if h.stopped && h.conns == 0 {
		close(h.none)
	}
}

// newConn makes a connection for a reserved place.
func (h *Hub) newConn(f Form) *Conn {
	c := &Conn{hub: h, form: f, id: h.nextID.Add(1), slot: -1}
	c.worker = h.workers[c.id%uint64(len(h.workers))]
	now := h.now()
	c.lastRead.Store(now)
	c.lastMsg.Store(now)
	c.lastPing = now - rand.Int64N(int64(h.opts.HeartbeatInterval)) // spread, not all at once
	c.self = Sub{conn: c, ch: &h.everyone, mask: Everyone}
	return c
}

// Start begins to read from the connection, and to deliver to it. It must be called exactly once,
// even if the connection was closed meanwhile: its place becomes free only after [Handler.Closed].
func (c *Conn) Start(handler Handler) {
	h := c.hub
	h.stats.accepted.Add(1)
	c.mu.Lock()
	c.handler = handler
	if c.state == stateOpen {
		h.everyone.add(&c.self)
	}
	if c.state != stateClosed {
		c.worker.sweepAdd(c)
	}
	c.mu.Unlock()
	c.link.start()
	c.finish()
	h.mu.Lock()
	stopped := h.stopped
	h.mu.Unlock()
	if stopped { // Run may have missed this connection
		c.Close(1001, "server stopping")
	}
}

// detach takes a closing connection out of its channels.
func (h *Hub) detach(c *Conn, subs []*Sub) {
	h.everyone.remove(&c.self)
	for _, s := range subs {
		if s.ch.remove(s) == 0 {
			h.channels.drop(s.ch, 0)
		}
	}
}

// forget is called with c.mu held when the socket is closed, and ended when the handler was told.
// After both, the place of the connection is free.
func (h *Hub) forget(c *Conn) {
	c.worker.sweepRemove(c)
	if c.half.Add(1) == 2 {
		h.unreserve()
	}
}

func (h *Hub) ended(c *Conn) {
	if c.half.Add(1) == 2 {
		h.unreserve()
	}
}

// Each calls f for every open connection, in no particular order.
func (h *Hub) Each(f func(*Conn)) {
	h.everyone.each(func(s *Sub) bool {
		f(s.conn)
		return true
	})
}

// Hold reserves the place of a channel, so that a later Join cannot fail with [ErrChannelLimit]. It
// ends with the first call of release.
func (h *Hub) Hold(channel string) (release func(), err error) {
	ch, err := h.channels.hold(channel)
	if err != nil {
		return nil, err
	}
	var once sync.Once
	return func() { once.Do(func() { h.channels.release(ch) }) }, nil
}
