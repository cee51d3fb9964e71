package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

// world is a cluster of whole nodes in one process, whose links to the engine fail, and people who
// go from node to node. All time in it is simulated.
type world struct {
	t       *testing.T
	seed    uint64
	rnd     *rand.Rand // of the schedule
	engine  *stream.Memory
	durable *stream.Memory // has the orders; often the same as engine
	log     *slog.Logger
	ended   sync.WaitGroup
	people  []*person
	leaving []*place                                             // nodes that were told to stop
	network func(streamtest.Packet, string) (time.Duration, int) // of nodes without weather; nil if they have it

	mu     sync.Mutex // guards below
	nodes  []*place
	names  int
	banned map[string]bool
	// barred has, for an actor whose ban is confirmed, the place in the record of the channel
	// without history from which it must get nothing.
	barred map[string]int
	quiet  bool               // nobody publishes anything new
	truth  map[string]*record // by channel
}

// record is what the engine has taken for a channel, in its order.
type record struct {
	epochs []string
	begins []int // where each epoch begins in all
	all    []string
}

// since returns what was taken in an epoch.
func (r *record) since(epoch string) []string {
	i := slices.Index(r.epochs, epoch)
	switch {
	case i < 0:
		return nil
	case i+1 < len(r.begins):
		return r.all[r.begins[i]:r.begins[i+1]]
	}
	return r.all[r.begins[i]:]
}

// place is a node with its links and its door.
type place struct {
	*tidewire.Node
	name  string
	links []*streamtest.Link
	door  *door
	stop  func()

	mu      sync.Mutex // guards below
	weather weather
}

// weather is what a node's network does to packets.
type weather struct {
	slow time.Duration // the most that a packet takes
	lost float64       // the part of packets that do not arrive
	half float64       // the part of answers that do not arrive, though the engine has done what was asked
}

// door is a listener without a network.
type door struct {
	conns chan net.Conn
	done  chan struct{}
	close func()

	mu   sync.Mutex // guards open
	open []net.Conn
}

func newDoor() *door {
	d := &door{conns: make(chan net.Conn), done: make(chan struct{})}
	d.close = sync.OnceFunc(func() { close(d.done) })
	return d
}

func (d *door) Accept() (net.Conn, error) {
	select {
	case c := <-d.conns:
		return c, nil
	case <-d.done:
		return nil, net.ErrClosed
	}
}

func (d *door) Close() error   { d.close(); return nil }
func (d *door) Addr() net.Addr { return &net.UnixAddr{Name: "simulated"} }

func (d *door) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	mine, theirs := net.Pipe()
	select {
	case d.conns <- theirs:
	case <-d.done:
		return nil, errors.New("connection refused")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open = append(d.open, theirs)
	return mine, nil
}

// cut ends all connections without a word, and lets nobody in.
func (d *door) cut() {
	d.close()
	d.lose()
}

// lose ends all connections without a word.
func (d *door) lose() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.open {
		_ = c.Close()
	}
}

// network is the [streamtest.Network] of a node. What becomes of a packet follows from the seed and
// from the moment, not from the order in which goroutines run.
func (p *place) network(seed uint64) streamtest.Network {
	return func(kind streamtest.Packet, log string) (time.Duration, int) {
		p.mu.Lock()
		w := p.weather
		p.mu.Unlock()
		sum := fnv.New64a()
		_, _ = fmt.Fprint(sum, seed, kind, log)
		r := testenv.NewRand(sum.Sum64(), uint64(time.Now().UnixNano()))
		takes := time.Duration(1 + r.Int64N(int64(time.Millisecond+w.slow)))
		luck := r.Float64()
		switch {
		case luck < w.lost, kind == streamtest.Answer && luck < w.half, kind == streamtest.Push && luck < 0.1:
			return takes, 0
		case kind == streamtest.Push && luck > 0.9:
			return takes, 2
		}
		return takes, 1
	}
}

func (p *place) turn(w weather) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.weather = w
}

func (p *place) cut(cut bool) {
	for _, l := range p.links {
		l.Cut(cut)
	}
}

const (
	loggedChannel = "kept.a"
	liveChannel   = "open.a"
	mute          = "p2" // may publish nothing
)

func mayPublish(_ context.Context, a tidewire.Access) error {
	if a.Action == tidewire.ActionPublish && a.Actor.ID == mute {
		return tidewire.ErrDenied
	}
	return nil
}

func (w *world) start() {
	time.Sleep(time.Duration(w.rnd.IntN(1e6))) // no two nodes do anything at the same moment
	w.mu.Lock()
	w.names++
	name, seed := fmt.Sprint("n", w.names), w.seed<<8+uint64(w.names)
	w.mu.Unlock()
	p := &place{name: name, door: newDoor()}
	network := p.network(seed)
	if w.network != nil {
		network = w.network
	}
	p.links = []*streamtest.Link{streamtest.NewLink(w.t, w.engine, network)}
	c := &tidewire.Cluster{Store: p.links[0]}
	if w.durable != w.engine {
		p.links = append(p.links, streamtest.NewLink(w.t, w.durable, network))
		c.Durable = p.links[1]
	}
	n, err := tidewire.New(tidewire.Options{
		Name: name, Cluster: c, Portable: true, Logger: w.log.With("node", name), Authenticate: w.admit,
		CommandTimeout: 3 * time.Second, PresenceTTL: time.Hour, IdleTimeout: time.Hour, DrainWindow: time.Second,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	for channel, o := range map[string]tidewire.ChannelOptions{
		loggedChannel: {Guard: mayPublish, Write: true, History: &tidewire.History{Size: 50}},
		liveChannel:   {Guard: mayPublish, Write: true, Presence: true},
	} {
		if err := n.Channel(channel, o); err != nil {
			w.t.Fatal(err)
		}
	}
	p.Node = n
	ctx, cancel := context.WithCancel(context.Background())
	srv := &http.Server{Handler: n, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	w.ended.Go(func() { _ = srv.Serve(p.door) })
	w.ended.Go(func() {
		if err := n.Run(ctx); err != nil {
			w.t.Errorf("seed %d: Run: %v", w.seed, err)
		}
		_ = srv.Close()
	})
	p.stop = cancel
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = append(w.nodes, p)
}

func (w *world) admit(r *http.Request) (*tidewire.Grant, error) {
	g, err := bearer(r)
	w.mu.Lock()
	defer w.mu.Unlock()
	if g != nil && w.banned[g.Actor.ID] {
		return nil, nil
	}
	return g, err
}

// take takes a node out.
func (w *world) take(i int) *place {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.nodes[i]
	w.nodes = slices.Delete(w.nodes, i, i+1)
	return p
}

func (w *world) some(r *rand.Rand) *place {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes[r.IntN(len(w.nodes))]
}

// listen keeps the record of a channel.
func (w *world) listen(log, channel string) {
	r := &record{}
	w.truth[channel] = r
	_, err := w.engine.Watch(log, func(epoch string, e stream.Entry) {
		var m struct{ Data json.RawMessage }
		if err := json.Unmarshal(e.Data, &m); err != nil {
			w.t.Error(err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(r.epochs) == 0 || r.epochs[len(r.epochs)-1] != epoch {
			r.epochs, r.begins = append(r.epochs, epoch), append(r.begins, len(r.all))
		}
		if strings.HasPrefix(string(m.Data), `"`+mute+" ") {
			w.t.Errorf("seed %d: %s was refused, and published", w.seed, m.Data)
		}
		if slices.Contains(r.all[r.begins[len(r.begins)-1]:], string(m.Data)) {
			w.t.Errorf("seed %d: %s was published twice on %s", w.seed, m.Data, channel)
		}
		r.all = append(r.all, string(m.Data))
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// ban disconnects an actor everywhere.
func (w *world) ban(p *person) {
	w.mu.Lock()
	w.banned[p.actor] = true
	w.mu.Unlock()
	w.ended.Go(func() {
		for {
			ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
			_, err := w.some(testenv.NewRand(w.seed, 7)).Disconnect(ctx, p.actor)
			cancel()
			if err == nil {
				w.bar(p.actor)
				return
			}
			time.Sleep(time.Second)
		}
	})
}

func (w *world) bar(actor string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.barred[actor]; !known {
		w.barred[actor] = len(w.truth[liveChannel].all)
	}
}

// chatter has a backend publish so often that the nodes take leases, and bans a person meanwhile.
func (w *world) chatter(n *place, p *person) {
	began := time.Now().UnixNano()
	banAt := 35 + w.rnd.IntN(10)
	for i := range 50 {
		if i == banAt {
			w.ban(p)
		}
		w.ended.Go(func() {
			// A publication that fails is not in the record, and nobody expects it.
			_, _ = n.Publish(context.Background(), liveChannel, fmt.Sprint("chatter ", began, i), tidewire.PublishOptions{})
		})
		time.Sleep(60 * time.Millisecond)
	}
}

// step does something at random.
func (w *world) step() {
	r := w.rnd
	i := r.IntN(len(w.nodes))
	n := w.nodes[i]
	k := r.IntN(100)
	w.log.Info("step", "k", k, "i", i, "nodes", len(w.nodes))
	switch few, many := len(w.nodes) == 1, len(w.nodes) == 4; {
	case k < 15:
		n.turn(weather{slow: time.Duration(r.IntN(3000)) * time.Millisecond, lost: r.Float64() / 3, half: r.Float64() / 2})
	case k < 25:
		n.turn(weather{})
	case k < 35:
		n.cut(true)
	case k < 50:
		n.cut(false)
	case k < 58 && few, k >= 58 && k < 65 && !many:
		w.start()
	case k < 55: // killed
		w.take(i)
		n.cut(true)
		n.door.cut()
		n.stop()
	case k < 65: // stopped
		w.take(i)
		w.leaving = append(w.leaving, n)
		n.stop()
	case k < 67: // the engine loses everything
		w.lose()
	case k < 75 && len(w.people) < 12:
		w.come()
	case k < 80:
		w.people[r.IntN(len(w.people))].leave()
	case k < 82:
		w.ban(w.people[r.IntN(len(w.people))])
		if r.IntN(2) == 0 { // the order is lost before all nodes have read it
			time.Sleep(100 * time.Millisecond)
			w.lose()
		}
	case k < 88:
		n.door.lose()
	case k < 91:
		w.chatter(n, w.people[r.IntN(len(w.people))])
	default:
		time.Sleep(time.Duration(min(r.ExpFloat64()*3, 20) * float64(time.Second)))
	}
	time.Sleep(time.Duration(r.IntN(500)) * time.Millisecond)
}

func (w *world) lose() {
	for _, name := range []string{"cluster/nodes", "cluster/orders", "cluster/secret", "room/" + liveChannel, "live/" + liveChannel, "channel/" + loggedChannel} {
		if err := w.engine.Reset(context.Background(), name); err != nil {
			w.t.Error(err)
		}
	}
}

// simulate runs three nodes and six people through faults, and checks everything 15 s after the
// last.
func simulate(t *testing.T, seed uint64, log *slog.Logger, faults func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t: t, seed: seed, rnd: testenv.NewRand(seed, 0), log: log,
			engine: stream.NewMemory(stream.MemoryOptions{}), banned: map[string]bool{}, truth: map[string]*record{},
			barred: map[string]int{},
		}
		w.durable = w.engine
		if seed%2 == 0 {
			w.durable = stream.NewMemory(stream.MemoryOptions{})
		}
		w.run(faults)
	})
}

func (w *world) run(faults func(*world)) {
	w.listen("channel/"+loggedChannel, loggedChannel)
	w.listen("live/"+liveChannel, liveChannel)
	for range 3 {
		w.start()
	}
	for range 6 {
		w.come()
	}
	time.Sleep(time.Second)
	faults(w)
	w.log.Info("all is well")
	for _, n := range slices.Concat(w.nodes, w.leaving) {
		n.turn(weather{})
		n.cut(false)
	}
	time.Sleep(12 * time.Second)
	w.mu.Lock()
	w.quiet = true
	w.mu.Unlock()
	for channel := range w.truth {
		if _, err := w.nodes[0].Publish(context.Background(), channel, "last", tidewire.PublishOptions{}); err != nil {
			w.t.Errorf("seed %d: %v", w.seed, err)
		}
	}
	time.Sleep(3 * time.Second)
	w.check()
	for _, p := range w.people {
		p.leave()
	}
	for _, n := range w.nodes {
		n.stop()
	}
	w.ended.Wait()
}

// check compares what all have with what there is.
func (w *world) check() {
	there := w.checkPeople()
	for _, n := range w.nodes {
		if got := members(&server{Node: n.Node}, liveChannel); !slices.Equal(got, there) {
			w.t.Errorf("seed %d: %s lists %v, want %v", w.seed, n.name, got, there)
		}
	}
}

// checkPeople returns the connected actors.
func (w *world) checkPeople() (there []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.people {
		p.mu.Lock()
		if p.conn != nil {
			there = append(there, p.actor)
			w.log.Info("is here", "actor", p.actor, "node", p.node.name)
			logged, live := w.truth[loggedChannel], w.truth[liveChannel]
			epoch := logged.epochs[len(logged.epochs)-1]
			if end := (stream.Position{Offset: uint64(len(logged.since(epoch))), Epoch: epoch}); p.at != end {
				p.fail("is at %v, and the channel at %v", p.at, end)
			}
			if p.next != len(live.all) {
				p.fail("waits for message %d of %d", p.next, len(live.all))
			}
			if p.wait != nil {
				p.fail("%s has no answer", p.wait.Data)
			}
			if w.banned[p.actor] {
				p.fail("was disconnected, and is here")
			}
		}
		p.mu.Unlock()
	}
	slices.Sort(there)
	return there
}

// Nodes are killed, stopped, cut off, slow and replaced, the engine loses everything, and people
// come, go, change nodes and are disconnected. Whatever happens, all subscribers of a channel see
// one order, and are told what is missing; a publication that was answered is there, once; and 15 s
// after the last fault everybody has everything, every roster lists who is connected, and nobody
// who was disconnected is.
//
// TIDEWIRE_TEST_SEED selects the first schedule; TIDEWIRE_TEST_LOG=1 runs only that one and shows
// what the nodes log. Only what happens at the same moment may change places.
// Shows C14.
func TestSimulatedClusters(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	first := testenv.Seed(t)
	last := first + testenv.Size[uint64](1, 15)
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("TIDEWIRE_TEST_LOG") != "" {
		last = first + 1
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	for seed := first; seed < last && !t.Failed(); seed++ {
		simulate(t, seed, log, func(w *world) {
			for range 40 {
				w.step()
			}
		})
	}
}

// A node with a lease gets no notification of a ban, and reads the control log only to renew.
// Shows C11.
func TestBanComesFirstOnANodeWithALease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := stream.NewMemory(stream.MemoryOptions{})
		w := &world{
			t: t, rnd: testenv.NewRand(1, 0), log: slog.New(slog.DiscardHandler), engine: engine, durable: engine,
			banned: map[string]bool{}, barred: map[string]int{}, truth: map[string]*record{},
			network: func(p streamtest.Packet, log string) (time.Duration, int) {
				if log == controlLog && (p == streamtest.Push || p == streamtest.Look) {
					return 0, 0
				}
				return time.Millisecond, 1
			},
		}
		w.run(func(w *world) {
			for _, p := range w.people {
				w.chatter(w.nodes[0], p)
			}
		})
		page, err := stream.Last(t.Context(), engine, controlLog, 100)
		granted := slices.ContainsFunc(page.Entries, func(e stream.Entry) bool { return strings.Contains(string(e.Data), `"grant"`) })
		if err != nil || !granted {
			t.Errorf("no lease was granted; error: %v", err)
		}
	})
}

// The engine is away for so long that every node could take every other for dead.
// Shows C08.
func TestRostersAreWholeAfterALongOutage(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for seed := range uint64(5) {
		simulate(t, seed, slog.New(slog.DiscardHandler), func(w *world) {
			for _, n := range w.nodes {
				n.cut(true)
			}
			time.Sleep(time.Minute)
		})
	}
}

// While a node is cut off, everybody leaves another one, and the engine loses what that one has
// said.
// Shows C08.
func TestNodeThatMissedALeaveForGoodForgetsWhoLeft(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for seed := range uint64(10) { // with even ones the orders stay, so nobody is sent to other nodes
		simulate(t, 2*seed, slog.New(slog.DiscardHandler), func(w *world) {
			w.nodes[0].cut(true)
			for _, p := range w.people {
				if p.node == w.nodes[1] {
					p.leave()
				}
			}
			time.Sleep(15 * time.Second)
			w.lose()
			time.Sleep(5 * time.Second) // the other nodes say that they are there
		})
	}
}
