package faults

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// engine is what nodes share.
type engine struct {
	url    string
	server interface {
		Kill()
		Start()
	}
}

func postgresEngine(t *testing.T) engine {
	s := testenv.NewServer(t)
	return engine{s.URL, s}
}

func redisEngine(t *testing.T) engine {
	s := testenv.Redis(t)
	return engine{"redis://" + s.Addr, s}
}

func natsEngine(t *testing.T) engine {
	s := testenv.JetStream(t)
	return engine{"nats://" + s.Addr, emptied{t, s}}
}

// emptied is a NATS that loses its disk when it is killed.
type emptied struct {
	t *testing.T
	*testenv.Service
}

func (e emptied) Kill() {
	e.Service.Kill()
	if err := os.RemoveAll(filepath.Join(e.Dir, "data")); err != nil {
		e.t.Fatal(err)
	}
}

// fleet is three nodes that share an engine, behind a load balancer.
type fleet struct {
	rnd   *rand.Rand // chooses the faults
	t     *testing.T
	nodes []*member
	front *testenv.Proxy // leads each connection to some node that is up
}

// member is a node with its own way to the engine.
type member struct {
	*server
	name   string
	engine *testenv.Proxy
	up     atomic.Bool
}

func newFleet(t *testing.T, shared engine) *fleet {
	t.Helper()
	rnd := testenv.Rand(t)
	f := &fleet{t: t, rnd: testenv.Rand(t)}
	at, err := url.Parse(shared.url)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		m := &member{name: fmt.Sprint("n", i), engine: testenv.NewProxy(t, at.Host, testenv.ProxyOptions{})}
		through := *at
		through.Host = m.engine.Addr
		conf := filepath.Join(t.TempDir(), "tidewire.yaml")
		addr := fmt.Sprintf("127.0.0.1:%d", freePort(t))
		text := fmt.Sprintf("name: %s\naddr: %s\nauth: {anonymous: true}\nbackend_keys: [{name: e2e, key: %s}]\ntiming: {drain_window: 1s, presence_grace: 5s}\n"+
			"channels:\n  - {pattern: 'log.**', guard: public, write: true, history: {size: 100000, bytes: 100000000}}\n  - {pattern: '**', guard: public, write: true, presence: true}\n"+
			"cluster: {engine: '%s'}\n", m.name, addr, key, through.String())
		if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		m.server = &server{t: t, addr: addr, conf: conf}
		m.start()
		m.up.Store(true)
		f.nodes = append(f.nodes, m)
	}
	f.front = testenv.NewProxy(t, "", testenv.ProxyOptions{})
	f.front.Balance(func() string {
		for _, i := range rnd.Perm(len(f.nodes)) {
			if f.nodes[i].up.Load() {
				return f.nodes[i].addr
			}
		}
		return f.nodes[0].addr
	})
	t.Cleanup(func() {
		for _, m := range f.nodes {
			if m.up.Load() {
				m.signal(syscall.SIGTERM)
			}
		}
	})
	return f
}

// hurt does something bad to a node, or to its way to the engine.
func (f *fleet) hurt(m *member, fault int) (what string) {
	long := time.Duration(1)
	if os.Getenv("TIDEWIRE_TEST_LONG") != "" {
		long = 10 // so long that the others take the node for dead
	}
	switch fault {
	case 0:
		m.up.Store(false)
		m.signal(syscall.SIGKILL)
		m.start()
		m.up.Store(true)
		return "killed"
	case 1:
		m.up.Store(false)
		m.signal(syscall.SIGTERM)
		m.start()
		m.up.Store(true)
		return "restarted"
	case 2:
		for range 5 {
			m.engine.Reset()
			f.pause(100 * time.Millisecond)
		}
		return "cut off again and again"
	case 3:
		_ = m.cmd.Process.Signal(syscall.SIGSTOP)
		f.pause(2 * time.Second * long)
		_ = m.cmd.Process.Signal(syscall.SIGCONT)
		return "frozen"
	case 4:
		release := m.engine.Hold(testenv.BothWays)
		f.pause(2 * time.Second * long)
		release()
		return "without a network"
	default:
		release := func() {}
		if f.rnd.IntN(2) == 0 {
			release = m.engine.Hold(testenv.ToServer)
		}
		f.pause(time.Second * long)
		release()
		release = m.engine.Hold(testenv.ToClient)
		f.pause(time.Second * long)
		release()
		return "with a network of one way"
	}
}

// pause lets the clients work for a while.
func (f *fleet) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.t.Context().Done():
	}
}

// witness is a client that writes down what it sees.
type witness struct {
	mu   sync.Mutex
	log  []string
	last uint64
	live []string
	// subscribed has the length of live at each subscription.
	subscribed []int
	told       int // how often it was told that it may have missed messages without history
}

// Nodes are killed, restarted, frozen and cut off from what they share. Each message with history
// that was acknowledged reaches every subscriber once and in one order, whichever nodes it was
// connected to. Without history all see parts of one order. In the end all rosters are the
// connected clients. They fail for at least [testenv.Convergence]. Shows C01 and C08.
func TestNodesThatFailLoseNothing(t *testing.T) {
	t.Parallel()
	failingNodes(t, postgresEngine(t))
}

// Shows C01, C08 and S40.
func TestNodesThatFailLoseNothingWithRedis(t *testing.T) {
	t.Parallel()
	failingNodes(t, redisEngine(t))
}

// Shows C01, C08 and S40.
func TestNodesThatFailLoseNothingWithNATS(t *testing.T) {
	t.Parallel()
	failingNodes(t, natsEngine(t))
}

func failingNodes(t *testing.T, shared engine) {
	f := newFleet(t, shared)
	rounds := testenv.Size(6, 10)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	connect := func() *client.Client {
		c, err := client.New(client.Options{URL: "ws://" + f.front.Addr, MinBackoff: 20 * time.Millisecond, MaxBackoff: 500 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { _ = c.Run(ctx) })
		return c
	}

	const readers = 6
	var witnesses [readers]witness
	for r := range readers {
		w, c := &witnesses[r], connect()
		if _, err := c.Subscribe("log.a", client.SubscribeOptions{
			Since: &client.Position{},
			OnMessage: func(m client.Message) {
				w.mu.Lock()
				defer w.mu.Unlock()
				if m.Offset != w.last+1 {
					t.Errorf("reader %d got offset %d after %d", r, m.Offset, w.last)
				}
				w.last = m.Offset
				w.log = append(w.log, string(m.Data))
			},
			OnLost: func(l client.Lost) { t.Errorf("reader %d lost %+v", r, l) },
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Subscribe("live.a", client.SubscribeOptions{
			Presence: &client.Presence{Data: r},
			OnSubscribed: func(client.Subscribed) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.told++
				w.subscribed = append(w.subscribed, len(w.live))
			},
			OnSkipped: func(uint64) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.told++
			},
			OnMessage: func(m client.Message) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.live = append(w.live, string(m.Data))
			},
		}); err != nil {
			t.Fatal(err)
		}
	}

	const publishers = 3
	var acked [publishers]atomic.Int64
	stop := make(chan struct{})
	var publishing sync.WaitGroup
	for p := range publishers {
		c := connect()
		publishing.Go(func() {
			for i := int64(0); ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				for {
					_, err := c.Publish(ctx, "log.a", fmt.Sprintf("%d %d", p, i), client.PublishOptions{ID: fmt.Sprintf("%d-%d", p, i)})
					if err == nil {
						break
					}
					if ctx.Err() != nil {
						return
					}
				}
				_, _ = c.Publish(ctx, "live.a", fmt.Sprintf("%d %d", p, i), client.PublishOptions{ID: fmt.Sprintf("live %d-%d", p, i)})
				acked[p].Store(i + 1)
			}
		})
	}
	began := time.Now()
	for round := 0; round < rounds || time.Since(began) < testenv.Convergence(t); round++ {
		before := acked[0].Load()
		testenv.Eventually(t, "publishing goes on", func() bool { return acked[0].Load() > before+20 })
		m := f.nodes[f.rnd.IntN(len(f.nodes))]
		fault := testenv.Size(round%6, f.rnd.IntN(6)) // the short form has each fault once
		t.Logf("%s was %s after %d messages", filepath.Base(m.addr), f.hurt(m, fault), before)
	}
	close(stop)
	publishing.Wait()

	total := int64(0)
	for p := range acked {
		total += acked[p].Load()
	}
	for r := range witnesses {
		w := &witnesses[r]
		testenv.Eventually(t, fmt.Sprintf("reader %d has all %d messages", r, total), func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return int64(len(w.log)) >= total
		})
	}
	for r := range witnesses {
		testenv.Eventually(t, fmt.Sprintf("reader %d has all messages without history, or was told", r), func() bool {
			for i := range witnesses {
				witnesses[i].mu.Lock()
				defer witnesses[i].mu.Unlock()
			}
			return witnesses[r].told > 1 || len(witnesses[r].missing(witnesses[:])) == 0
		})
	}
	for r := range witnesses {
		w := &witnesses[r]
		w.mu.Lock()
		defer w.mu.Unlock()
		if !slices.Equal(w.log, witnesses[0].log) {
			t.Errorf("reader %d has seen another order", r)
		}
	}
	if n := len(witnesses[0].log); int64(n) != total {
		t.Errorf("%d messages are kept, %d were acknowledged", n, total)
	}
	sameOrder(t, witnesses[:])
	for _, m := range f.nodes {
		testenv.Eventually(t, m.addr+" lists the connected clients", func() bool {
			var roster struct{ Total int }
			return m.get("/v1/channels/live.a/presence", &roster) == nil && roster.Total == readers
		})
	}
}

// missing returns the messages without history that others have seen after its first one, and it
// has not.
func (w *witness) missing(others []witness) (missing []string) {
	for i := range others {
		seen := others[i].live
		if len(w.live) == 0 || !slices.Contains(seen, w.live[0]) {
			continue
		}
		for _, m := range seen[slices.Index(seen, w.live[0]):] {
			if !slices.Contains(w.live, m) && !slices.Contains(missing, m) {
				missing = append(missing, m)
			}
		}
	}
	return missing
}

// subscriptions splits the messages without history by the subscription that has delivered them.
func (w *witness) subscriptions() (all [][]string) {
	start := 0
	for _, end := range append(slices.Clone(w.subscribed), len(w.live)) {
		all = append(all, w.live[start:end])
		start = end
	}
	return all
}

// sameOrder checks that what each subscription has delivered of a channel without history is a part
// of one order. A client that moves to a lagging node may get messages again there.
func sameOrder(t *testing.T, witnesses []witness) {
	t.Helper()
	var all [][]string
	for i := range witnesses {
		all = append(all, witnesses[i].subscriptions()...)
	}
	for a, seen := range all {
		at := map[string]int{}
		for i, m := range seen {
			if _, twice := at[m]; twice {
				t.Errorf("subscription %d has delivered %s twice", a, m)
			}
			at[m] = i
		}
		for b, other := range all[:a] {
			last := -1
			for _, m := range other {
				if i, ok := at[m]; ok {
					if i < last {
						t.Errorf("subscriptions %d and %d have delivered %s in different orders", a, b, m)
						return
					}
					last = i
				}
			}
		}
	}
	t.Logf("messages seen without history: %s", func() string {
		var n []string
		for i := range witnesses {
			n = append(n, fmt.Sprint(len(witnesses[i].live)))
		}
		return strings.Join(n, " ")
	}())
}

// PostgreSQL is killed under three nodes and comes back without the histories, which were in
// unlogged tables. Clients are told that messages may be missing, and go on with one order; rosters
// are right again. Nothing has to be restarted.
// Shows C13.
func TestClusterSurvivesACrashOfPostgreSQL(t *testing.T) {
	t.Parallel()
	crashedEngine(t, postgresEngine(t))
}

// A Redis that keeps nothing comes back empty.
// Shows C13 and S40.
func TestClusterSurvivesACrashOfRedis(t *testing.T) {
	t.Parallel()
	crashedEngine(t, redisEngine(t))
}

// A NATS comes back without its disk.
// Shows C13 and S40.
func TestClusterSurvivesACrashOfNATS(t *testing.T) {
	t.Parallel()
	crashedEngine(t, natsEngine(t))
}

func crashedEngine(t *testing.T, shared engine) {
	f := newFleet(t, shared)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	const clients = 6
	var lost atomic.Int64
	var confirmed [clients]atomic.Bool
	var mu sync.Mutex
	after := make([][]string, clients)
	subscribed := make([]*client.Client, clients)
	for i := range clients {
		c, err := client.New(client.Options{URL: "ws://" + f.nodes[i%3].addr, MinBackoff: 20 * time.Millisecond, MaxBackoff: 500 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		subscribed[i] = c
		running.Go(func() { _ = c.Run(ctx) })
		if _, err := c.Subscribe("log.a", client.SubscribeOptions{
			OnSubscribed: func(client.Subscribed) { confirmed[i].Store(true) },
			OnMessage: func(m client.Message) {
				mu.Lock()
				defer mu.Unlock()
				after[i] = append(after[i], string(m.Data))
			},
			OnLost: func(client.Lost) {
				mu.Lock()
				defer mu.Unlock()
				after[i] = nil
				lost.Add(1)
			},
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Subscribe("live.a", client.SubscribeOptions{Presence: &client.Presence{Data: i}}); err != nil {
			t.Fatal(err)
		}
	}
	everybody := func(what string) {
		t.Helper()
		for _, m := range f.nodes {
			testenv.Eventually(t, m.addr+" lists everybody "+what, func() bool {
				var roster struct{ Total int }
				return m.get("/v1/channels/live.a/presence", &roster) == nil && roster.Total == clients
			})
		}
	}
	everybody("at first")
	// The roster is that of another channel, and says nothing about these subscriptions.
	for i := range confirmed {
		testenv.Eventually(t, "the log is subscribed", confirmed[i].Load)
	}
	publish := func(from, to int) {
		for n := from; n < to; n++ {
			for { // the answer may be lost, or the store away
				if _, err := subscribed[n%clients].Publish(ctx, "log.a", n, client.PublishOptions{ID: fmt.Sprint(n)}); err == nil {
					break
				} else if ctx.Err() != nil {
					return
				}
			}
		}
	}
	publish(0, 100)
	// An acknowledgement only says that the message is stored, not that the other nodes have it.
	testenv.Eventually(t, "everybody has the first messages", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return !slices.ContainsFunc(after, func(seen []string) bool { return len(seen) < 100 })
	})
	shared.server.Kill()
	shared.server.Start()
	publish(100, 200)
	t.Cleanup(func() {
		if t.Failed() {
			mu.Lock()
			defer mu.Unlock()
			t.Logf("lost %d, seen since %v", lost.Load(), after)
		}
	})
	// Each goes on from where it was told: all see ends of one order.
	testenv.Eventually(t, "everybody is told, and has the last message", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return lost.Load() >= clients && !slices.ContainsFunc(after, func(seen []string) bool { return len(seen) == 0 || seen[len(seen)-1] != "199" })
	})
	mu.Lock()
	for i, seen := range after {
		for n := range min(len(seen), len(after[0])) {
			if seen[len(seen)-1-n] != after[0][len(after[0])-1-n] {
				t.Fatalf("client %d has seen %v, client 0 %v", i, seen, after[0])
			}
		}
	}
	mu.Unlock()
	everybody("after the crash")
}

// All nodes are restarted one after another under their clients. No message is lost, and no client
// is away for much longer than its slot and one dial.
// Shows C15.
func TestRollingDeployLosesNothing(t *testing.T) {
	// With the proxy, each client takes three file descriptors of this process. At full size, that
	// may leave too few for other tests.
	if !testenv.Long() {
		t.Parallel()
	}
	f := newFleet(t, postgresEngine(t))
	clients := testenv.Size(100, 5000)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var mu sync.Mutex
	var longest time.Duration
	var lost atomic.Int64
	seen := make([]atomic.Int64, clients)
	for i := range clients {
		var left time.Time // state changes of one client come one at a time
		c, err := client.New(client.Options{
			URL: "ws://" + f.front.Addr, Logger: slog.New(slog.DiscardHandler),
			OnState: func(s client.State) {
				if s.Status != client.Connected {
					if left.IsZero() {
						left = time.Now()
					}
					return
				}
				mu.Lock()
				defer mu.Unlock()
				if !left.IsZero() && seen[i].Load() > 0 {
					longest = max(longest, time.Since(left))
				}
				left = time.Time{}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Subscribe(fmt.Sprint("log.", i%20), client.SubscribeOptions{
			Since: &client.Position{},
			OnMessage: func(m client.Message) {
				if n := seen[i].Add(1); m.Offset != uint64(n) {
					lost.Add(1)
				}
			},
			OnLost: func(client.Lost) { lost.Add(1) },
		}); err != nil {
			t.Fatal(err)
		}
		running.Go(func() { _ = c.Run(ctx) })
	}
	sent := int64(0)
	publish := func() {
		sent++
		for channel := range 20 {
			f.nodes[0].publish(fmt.Sprint("log.", channel), fmt.Sprint(sent))
		}
	}
	all := func(what string) {
		t.Helper()
		testenv.Eventually(t, "all clients have everything "+what, func() bool {
			for i := range seen {
				if seen[i].Load() < sent {
					return false
				}
			}
			return true
		})
	}
	publish()
	all("at first")
	for _, m := range f.nodes {
		m.up.Store(false)
		m.signal(syscall.SIGTERM)
		m.start()
		m.up.Store(true)
		publish()
	}
	all("after the deploy")
	if n := lost.Load(); n > 0 {
		t.Errorf("%d messages were lost, doubled or out of order", n)
	}
	mu.Lock()
	defer mu.Unlock()
	t.Logf("%d clients; the longest time without a connection was %s", clients, longest)
	if longest > 5*time.Second {
		testenv.TooSlow(t, "a client was away for %s", longest)
	}
}

// Two people move their cursors while the node of one is killed, or stopped as in a deploy. Neither
// cursor stands still for long on the other's screen, and nobody leaves the roster.
// Shows C08 and C10.
func TestCursorsMoveOnWhenANodeIsKilled(t *testing.T) {
	f := newFleet(t, postgresEngine(t))
	const most = time.Second
	for round := range testenv.Size(2, 4) { // each with new clients: one that is cut off again and again waits longer
		channel := fmt.Sprint("room.", round)
		people := [2]*pointer{}
		for i := range people {
			people[i] = newPointer(t, client.Options{URL: "ws://" + f.front.Addr}, channel, i)
		}
		see := func() { t.Helper(); bothMove(t, people) }
		see()
		at := people[0].client.State().Node
		m := f.nodes[slices.IndexFunc(f.nodes, func(m *member) bool { return m.name == at })]
		m.up.Store(false)
		m.signal([]syscall.Signal{syscall.SIGKILL, syscall.SIGTERM}[round%2])
		see()
		m.start()
		m.up.Store(true)
		see()
		partNow(people)
		for i, p := range people {
			still := p.end()
			t.Logf("%s has ended: a cursor stood still for %s", at, still)
			if still > most {
				testenv.TooSlow(t, "person %d saw a cursor stand still for %s", i, still)
			}
		}
	}
}

func bothMove(t *testing.T, people [2]*pointer) {
	t.Helper()
	now := time.Now()
	for _, p := range people {
		testenv.Eventually(t, "both cursors move", func() bool { return p.movedAfter(now) })
	}
}

// awaitBothPeople joins a channel until its roster has the two pointers.
func awaitBothPeople(t *testing.T, o client.Options, channel string) {
	t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	c, err := client.New(o)
	if err != nil {
		t.Fatal(err)
	}
	var complete atomic.Bool
	_, err = c.Subscribe(channel, client.SubscribeOptions{
		Presence:   &client.Presence{Data: "watcher"},
		OnPresence: func(r client.Roster) { complete.Store(len(r.Members) == 3) },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = c.Run(ctx) })
	testenv.Eventually(t, o.URL+" knows both people", complete.Load)
}

// partNow lets people leave: the first who ends is seen to go by the other.
func partNow(people [2]*pointer) {
	for _, p := range people {
		p.parts.Store(true)
	}
}

// pointer is a person who moves a cursor, and watches that of another.
type pointer struct {
	client *client.Client
	end    func() time.Duration // returns how long the other's cursor stood still at most
	parts  atomic.Bool

	mu    sync.Mutex // guards below
	moved time.Time
	still time.Duration
}

func newPointer(t *testing.T, o client.Options, channel string, i int) *pointer {
	t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	c, err := client.New(o)
	if err != nil {
		t.Fatal(err)
	}
	p := &pointer{client: c}
	met, other := false, fmt.Sprint(1-i)
	sub, err := c.Subscribe(channel, client.SubscribeOptions{
		Presence: &client.Presence{Data: i},
		OnPresence: func(r client.Roster) {
			there := slices.ContainsFunc(r.Members, func(m wire.Member) bool { return string(m.Data) == other })
			if met && !there && !p.parts.Load() {
				t.Errorf("%s left the roster of %d: %+v", other, i, r.Members)
			}
			met = met || there
		},
		OnState: func(s client.MemberState) {
			if strings.HasPrefix(string(s.Data), "["+other+",") {
				p.saw(time.Now())
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) })
	running.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for n := 0; ; n++ {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				_ = sub.SetState([]int{i, n}) // there may be no connection
			}
		}
	})
	p.end = sync.OnceValue(func() time.Duration {
		p.mu.Lock()
		still := p.still
		p.mu.Unlock()
		cancel()
		running.Wait()
		return still
	})
	t.Cleanup(func() { p.end() })
	return p
}

func (p *pointer) saw(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.moved.IsZero() {
		p.still = max(p.still, now.Sub(p.moved))
	}
	p.moved = now
}

func (p *pointer) movedAfter(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.moved.After(t)
}

// One command starts three nodes behind one address. One is killed under two people, who see
// nothing of it, and is started again. All end with the command.
func TestDemoOfThreeNodes(t *testing.T) {
	addr := fmt.Sprintf("127.0.0.1:%d", freePort(t))
	cmd := exec.Command(binary, "demo", "--addr", addr, "--dir", t.TempDir(), "--cluster", testenv.Postgres(t))
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	nodes := map[string]int{} // their processes
	var hosts []string
	read := make(chan struct{})
	go func() {
		defer close(read)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var name, host string
			var pid int
			if _, err := fmt.Sscanf(lines.Text(), "%s is process %d, on http://%s", &name, &pid, &host); err == nil {
				mu.Lock()
				nodes[name] = pid
				hosts = append(hosts, host)
				mu.Unlock()
			}
		}
	}()
	at := func(name string) int {
		mu.Lock()
		defer mu.Unlock()
		return nodes[name]
	}
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-read
		_ = cmd.Wait()
	})
	t.Cleanup(stop)
	testenv.Eventually(t, "three nodes are there", func() bool {
		return at("node-1") > 0 && at("node-2") > 0 && at("node-3") > 0
	})

	person := func(i int, host string) client.Options {
		return client.Options{URL: "ws://" + host, Token: func(context.Context) (string, error) {
			resp, err := http.Get(fmt.Sprintf("http://%s/demo/session?secret=the-secret-of-person-%d", addr, i))
			if err != nil {
				return "", err
			}
			defer func() { _ = resp.Body.Close() }()
			var session struct{ Token string }
			return session.Token, json.NewDecoder(resp.Body).Decode(&session)
		}}
	}
	people := [2]*pointer{}
	for i := range people {
		people[i] = newPointer(t, person(i, addr), "demo.lobby", i)
	}
	bothMove(t, people)
	// Two people on one node see each other before the other nodes have learned of them.
	mu.Lock()
	firstHosts := slices.Clone(hosts)
	mu.Unlock()
	for _, host := range firstHosts {
		awaitBothPeople(t, person(2, host), "demo.lobby")
	}
	name := people[0].client.State().Node
	old := at(name)
	if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	bothMove(t, people)
	testenv.Eventually(t, name+" is there again", func() bool { return at(name) != old })
	bothMove(t, people)
	partNow(people)
	for _, p := range people {
		t.Logf("%s was killed: a cursor stood still for %s", name, p.end())
	}
	stop()
	for name, pid := range nodes {
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("%s runs on", name)
		}
	}
}
