package integration_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

const controlLog = "cluster/orders"

// onEveryEngine runs a test on each kind of engine. open returns another node's way to it.
func onEveryEngine(t *testing.T, test func(t *testing.T, open func() stream.Store)) {
	type engine interface {
		stream.Store
		Run(context.Context) error
		Check(context.Context) error
		Close()
	}
	quiet := slog.New(slog.DiscardHandler)
	for name, startEngine := range map[string]func(*testing.T) func() (engine, error){
		"postgres": func(t *testing.T) func() (engine, error) {
			o := pglog.Options{URL: testenv.Postgres(t), Logger: quiet}
			return func() (engine, error) { return pglog.New(o) }
		},
		"redis": func(t *testing.T) func() (engine, error) {
			o := redis.Options{URL: "redis://" + testenv.Redis(t).Addr, Logger: quiet}
			return func() (engine, error) { return redis.New(o) }
		},
		"nats": func(t *testing.T) func() (engine, error) {
			o := nats.Options{URL: "nats://" + testenv.JetStream(t).Addr, Logger: quiet}
			return func() (engine, error) { return nats.New(o) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			connect := startEngine(t)
			test(t, func() stream.Store {
				store, err := connect()
				if err != nil {
					t.Fatal(err)
				}
				testenv.Eventually(t, "the engine answers", func() bool { return store.Check(t.Context()) == nil })
				ctx, cancel := context.WithCancel(context.Background())
				var running sync.WaitGroup
				running.Go(func() { _ = store.Run(ctx) })
				t.Cleanup(func() {
					cancel()
					running.Wait()
					store.Close()
				})
				return store
			})
		})
	}
}

// lateControl is a store whose control log can be delayed, while all other logs flow.
type lateControl struct {
	stream.Store
	delayed atomic.Pointer[chan struct{}] // closed when the delay ends
	reads   atomic.Int64                  // of the control log, from the engine
	free    atomic.Bool                   // reads find nothing new, without asking the engine
}

func (s *lateControl) delay() (end func()) {
	over := make(chan struct{})
	s.delayed.Store(&over)
	return sync.OnceFunc(func() {
		s.delayed.Store(nil)
		close(over)
	})
}

func (s *lateControl) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	if name != controlLog {
		return s.Store.Read(ctx, name, after, limit)
	}
	if s.free.Load() {
		return stream.Page{Head: stream.Head{Position: after}}, nil
	}
	s.reads.Add(1)
	page, err := s.Store.Read(ctx, name, after, limit)
	if over := s.delayed.Load(); over != nil {
		select {
		case <-*over:
		case <-ctx.Done():
			return stream.Page{}, ctx.Err()
		}
	}
	return page, err
}

func (s *lateControl) Watch(name string, f func(string, stream.Entry)) (func(), error) {
	return s.Store.Watch(name, func(epoch string, e stream.Entry) {
		if name != controlLog || s.delayed.Load() == nil {
			f(epoch, e)
		}
	})
}

// transcript is all that a socket or a response has delivered.
type transcript struct {
	t    *testing.T
	name string
	logs
}

const endOfTranscript = "<end>"

func (tr *transcript) await(parts ...string) {
	tr.t.Helper()
	for _, part := range parts {
		testenv.Eventually(tr.t, tr.name+" gets "+part, func() bool { return strings.Contains(tr.String(), part) })
	}
}

func (tr *transcript) lacks(part string) {
	tr.t.Helper()
	for line := range strings.Lines(tr.String()) {
		if strings.Contains(line, part) {
			tr.t.Errorf("%s got %s", tr.name, line)
		}
	}
}

// transcribe reads the rest of a client's frames.
func (c *client) transcribe(name string) *transcript {
	tr := &transcript{t: c.t, name: name}
	var reading sync.WaitGroup
	reading.Go(func() {
		for {
			_, frame, err := c.conn.Read(context.Background())
			if err != nil {
				_, _ = fmt.Fprintln(tr, endOfTranscript, int(websocket.CloseStatus(err)))
				return
			}
			_, _ = fmt.Fprintf(tr, "%s\n", frame)
		}
	})
	c.t.Cleanup(func() {
		_ = c.conn.CloseNow()
		reading.Wait()
	})
	return tr
}

// transcribe sends a GET request in the background.
func (s *server) transcribe(actor, path, accept string) *transcript {
	tr := &transcript{t: s.t, name: actor + " at " + path}
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.http.URL+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer ok-"+actor)
	r.Header.Set("Accept", accept)
	var reading sync.WaitGroup
	reading.Go(func() {
		if resp, err := http.DefaultClient.Do(r); err == nil {
			_, _ = io.Copy(tr, bufio.NewReader(resp.Body))
			_ = resp.Body.Close()
		}
		_, _ = fmt.Fprintln(tr, endOfTranscript)
	})
	s.t.Cleanup(reading.Wait)
	return tr
}

// audience is the connections of an actor who receives data in every way that there is.
type audience struct {
	client                 *client
	socket, events         *transcript
	objectLog, objectTexts *transcript
}

func listen(s *server, actor string) audience {
	c := s.connectAs("ok-" + actor)
	c.send(`{"type":"subscribe","sid":"k","channel":"g.kept"}`,
		`{"type":"subscribe","sid":"l","channel":"g.live","presence":{"observe":true}}`,
		`{"type":"subscribe","sid":"q","query":"board","input":{"list":"7"}}`)
	l := audience{
		client:      c,
		socket:      c.transcribe(actor),
		events:      s.transcribe(actor, "/v1/channels/g.live/events", "text/event-stream"),
		objectLog:   s.transcribe(actor, "/v1/objects/o.1/log", "text/event-stream"),
		objectTexts: s.transcribe(actor, "/v1/objects/o.1/channels/c/messages?wait=120000", ""),
	}
	l.socket.await(`"sid":"k"`, `"type":"presence"`, `"type":"snapshot"`)
	l.events.await("subscribed")
	l.objectLog.await("retry")
	return l
}

func (l audience) all() []*transcript {
	return []*transcript{l.socket, l.events, l.objectLog, l.objectTexts}
}

// awaitSecrets waits for everything that is published during the delay.
func (l audience) awaitSecrets() {
	l.socket.await("secret-kept", "secret-live", "secret-member", "secret-state", "secret-row", `"stale":false`)
	l.events.await("secret-live")
	l.objectLog.await("secret-entry")
	l.objectTexts.await("secret-text")
}

// Only the control log of a node is late. Nothing that is published after a revocation reaches the
// revoked actor there, and everybody else gets all of it once the node has caught up.
// Shows C11.
func TestRevocationComesBeforeLaterData(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	onEveryEngine(t, func(t *testing.T, open func() stream.Store) {
		t.Parallel()
		var revoked atomic.Bool
		guardMayAnswer := make(chan struct{})
		answer := sync.OnceFunc(func() { close(guardMayAnswer) })
		defer answer()
		guard := func(_ context.Context, a tidewire.Access) error {
			if !revoked.Load() || a.Actor.ID != "denied" && a.Actor.ID != "allowed" {
				return nil
			}
			<-guardMayAnswer
			if a.Actor.ID == "denied" {
				return tidewire.ErrDenied
			}
			return nil
		}
		declare := []func(*tidewire.Node) error{
			func(n *tidewire.Node) error {
				return n.Channel("g.kept", tidewire.ChannelOptions{Guard: guard, History: &tidewire.History{}})
			},
			func(n *tidewire.Node) error {
				return n.Channel("g.live", tidewire.ChannelOptions{Guard: guard, Presence: true})
			},
			func(n *tidewire.Node) error {
				return n.Object("o.*", tidewire.ObjectOptions{Guard: guard, Write: true})
			},
		}
		o := tidewire.Options{Authenticate: bearer, CommandTimeout: testenv.Patience}
		o.Cluster = &tidewire.Cluster{Store: open()}
		a := start(t, o, declare...)
		late, db := &lateControl{Store: open()}, cardsDB(t)
		o.Cluster = &tidewire.Cluster{Store: late}
		o.Database = db
		b := start(t, o, append(declare, func(n *tidewire.Node) error { return n.Query(board(guard)) })...)
		testenv.Eventually(t, "both nodes are there", func() bool { return len(a.Nodes()) == 2 && len(b.Nodes()) == 2 })

		actors := map[string]audience{}
		for _, name := range []string{"bystander", "allowed", "denied", "disconnected", "unsubscribed"} {
			actors[name] = listen(b, name)
		}
		testenv.Eventually(t, "all wait for a text", func() bool { return b.Objects().Stats().Waiters == len(actors) })
		neighbour := b.connectAs("ok-neighbour")
		neighbour.join("s", "g.live", "{}")
		actors["bystander"].socket.await("neighbour")
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}

		endDelay := late.delay()
		defer endDelay()
		revoked.Store(true)
		must(a.Disconnect(t.Context(), "disconnected"))
		must(a.Unsubscribe(t.Context(), "unsubscribed", "g.kept"))
		must(a.Unsubscribe(t.Context(), "unsubscribed", "g.live"))
		must(nil, a.Reauthorize(t.Context(), "denied"))
		must(nil, a.Reauthorize(t.Context(), "allowed"))

		must(a.Publish(t.Context(), "g.kept", "secret-kept", tidewire.PublishOptions{}))
		must(a.Publish(t.Context(), "g.live", "secret-live", tidewire.PublishOptions{}))
		a.connectAs("ok-secret-member").join("s", "g.live", "{}")
		neighbour.send(`{"type":"state","channel":"g.live","data":"secret-state"}`)
		db.Commit(card(1, "7", "secret-row", ""))
		for path, text := range map[string]string{"log": "secret-entry", "channels/c/messages": "secret-text"} {
			if resp, body := b.call("POST", "/v1/objects/o.1/"+path, "ok-neighbour", `{"text":"`+text+`"}`); resp.StatusCode != http.StatusOK {
				t.Fatal(body)
			}
		}
		page := b.transcribe("disconnected", "/v1/objects/o.1/log", "")
		testenv.Eventually(t, "the page is being read", func() bool { return b.Objects().Stats().Events == 2*len(actors)+1 })

		// Clients learn that their data is withheld, and still get errors.
		actors["bystander"].socket.await(`"stale":true`)
		actors["bystander"].client.send(`{"type":"unsubscribe","sid":"unknown"}`)
		actors["bystander"].socket.await("SUBSCRIPTION_UNKNOWN")
		// Leaving a channel does not release what was withheld from it.
		actors["denied"].client.send(`{"type":"unsubscribe","sid":"k"}`)
		testenv.Eventually(t, "the client has left", func() bool { return b.Subscribers("g.kept") == len(actors)-1 })
		endDelay()

		// A guard that takes its time delays only its own actor.
		actors["bystander"].awaitSecrets()
		for _, tr := range actors["allowed"].all() {
			tr.lacks("secret")
		}
		answer()
		actors["allowed"].socket.await(`"stale":true`)
		actors["allowed"].awaitSecrets()

		actors["disconnected"].socket.await(endOfTranscript + " 1008")
		actors["denied"].socket.await(`"unsubscribed","sid":"l"`, `"unsubscribed","sid":"q"`)
		for _, tr := range slices.Concat(actors["disconnected"].all(), actors["denied"].all(), []*transcript{page}) {
			if tr != actors["denied"].socket {
				tr.await(endOfTranscript)
			}
			tr.lacks("secret")
		}
		left := actors["unsubscribed"]
		left.socket.await(`"unsubscribed","sid":"k"`, `"unsubscribed","sid":"l"`, "secret-row")
		left.events.await(endOfTranscript)
		for _, secret := range []string{"secret-kept", "secret-live", "secret-member", "secret-state"} {
			left.socket.lacks(secret)
			left.events.lacks(secret)
		}
	})
}

// A node lags so far that the control log no longer has a revocation.
// Shows C11.
func TestNodeThatMissedCommandsDeliversNothingBeforeClientsReconnect(t *testing.T) {
	t.Parallel()
	shared := stream.NewMemory(stream.MemoryOptions{})
	late := &lateControl{Store: shared}
	a := start(t, tidewire.Options{Cluster: &tidewire.Cluster{Store: shared}})
	b := start(t, tidewire.Options{Authenticate: bearer, Cluster: &tidewire.Cluster{Store: late}})
	testenv.Eventually(t, "both nodes are there", func() bool { return len(b.Nodes()) == 2 })
	c := b.connectAs("ok-ann")
	c.subscribe("s", "open.a")
	ann := c.transcribe("ann")
	endDelay := late.delay()
	defer endDelay()
	reads := late.reads.Load()
	if _, err := b.Publish(t.Context(), "open.a", "early", tidewire.PublishOptions{}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "a read is under way", func() bool { return late.reads.Load() > reads })
	for _, actor := range []string{"ann", "bob"} {
		if _, err := a.Disconnect(t.Context(), actor); err != nil {
			t.Fatal(err)
		}
	}
	if err := shared.Trim(t.Context(), controlLog, stream.Retention{Count: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Publish(t.Context(), "open.a", "secret", tidewire.PublishOptions{}); err != nil {
		t.Fatal(err)
	}
	endDelay()
	ann.await(endOfTranscript)
	ann.lacks("secret")
}

// Without the engine, a node delivers only while no other node can confirm a revocation.
// Shows C11 and S42.
func TestQueriesGoOnOnlyWhileNoNodeHasTheEngine(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db := cardsDB(t)
	shared := stream.NewMemory(stream.MemoryOptions{})
	var nodes [2]*server
	var links [2]*streamtest.Link
	for i := range nodes {
		face := httptest.NewUnstartedServer(nil)
		t.Cleanup(face.Close)
		links[i] = streamtest.NewLink(t, shared, streamtest.Lossy)
		o := tidewire.Options{Authenticate: bearer, Cluster: &tidewire.Cluster{Store: links[i], Address: "http://" + face.Listener.Addr().String()}}
		if i == 0 {
			nodes[i] = startBoard(t, o, db, board(tidewire.Public))
		} else {
			nodes[i] = start(t, o)
		}
		face.Config.Handler = nodes[i]
		face.Start()
	}
	for _, s := range nodes {
		testenv.Eventually(t, "both nodes are there", func() bool { return len(s.Nodes()) == 2 })
		s.connectAs("ok-eve").subscribe("s", "open.a") // The reply shows that it has read the control log.
	}
	watch := func(actor string) *transcript {
		c := nodes[0].connectAs("ok-" + actor)
		c.query("q", "board", `{"list":"7"}`, "")
		tr := c.transcribe(actor)
		tr.await("snapshot")
		return tr
	}
	ann, bob := watch("ann"), watch("bob")
	links[0].Cut(true)
	links[1].Cut(true)
	db.Commit(card(1, "7", "during the outage", ""))
	ann.await("during the outage")

	links[1].Cut(false)
	if _, err := nodes[1].Disconnect(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	links[1].Cut(true)
	db.Commit(card(2, "7", "secret", ""))
	bob.await(`"stale":true`)
	links[0].Cut(false)
	bob.await("secret")
	ann.await(endOfTranscript)
	ann.lacks("secret")
}

// The application can tell an actor why it is disconnected.
func TestMessageBeforeALocalRevocationIsDelivered(t *testing.T) {
	t.Parallel()
	s := startMany(t, 1, tidewire.Options{Authenticate: bearer})[0]
	ann := s.connectAs("ok-ann")
	ann.subscribe("s", "open.a")
	if _, err := s.Publish(t.Context(), "open.a", "goodbye", tidewire.PublishOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Disconnect(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	ann.want("message")
	ann.wantClose(1008)
}

// The cost of reading the control log before each delivery, against the same nodes when that read
// is answered from memory. The two alternate, so that they share the machine's noise.
func TestCostOfReadingTheControlLog(t *testing.T) {
	testenv.SpeedOnly(t)
	onEveryEngine(t, func(t *testing.T, open func() stream.Store) {
		late := &lateControl{Store: open()}
		// A node that does not wait for leases turns them off.
		if _, err := late.Append(t.Context(), "cluster/nodes", []byte(`{"type":"here","node":"old"}`), stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
		a := start(t, tidewire.Options{Cluster: &tidewire.Cluster{Store: open()}}, kept)
		b := start(t, tidewire.Options{Cluster: &tidewire.Cluster{Store: late}}, kept)
		c := b.connect()
		c.subscribe("s", "kept.a")
		publish := func() {
			if _, err := a.Publish(t.Context(), "kept.a", 1, tidewire.PublishOptions{}); err != nil {
				t.Error(err)
			}
		}
		const messages, publishers = 300, 16
		latencies := map[bool][]time.Duration{}
		reads := late.reads.Load()
		for i := range 2 * messages {
			free := i%2 == 0
			late.free.Store(free)
			time.Sleep(2 * time.Millisecond) // This paces the messages at under 500 a second.
			began := time.Now()
			publish()
			c.want("message")
			latencies[free] = append(latencies[free], time.Since(began))
		}
		median := func(free bool) time.Duration { return slices.Sorted(slices.Values(latencies[free]))[messages/2] }
		t.Logf("one at a time: median %s with the read, %s without (%.2fx); %.2f reads a message",
			median(false), median(true), float64(median(false))/float64(median(true)), float64(late.reads.Load()-reads)/messages)

		took := map[bool]time.Duration{}
		reads = late.reads.Load()
		for _, free := range []bool{true, false, false, true} {
			late.free.Store(free)
			began := time.Now()
			var publishing sync.WaitGroup
			for range publishers {
				publishing.Go(func() {
					for range messages {
						publish()
					}
				})
			}
			for range publishers * messages {
				c.want("message")
			}
			publishing.Wait()
			took[free] += time.Since(began)
		}
		t.Logf("%d publishers: %.2fx the time; %.3f reads a message",
			publishers, float64(took[false])/float64(took[true]), float64(late.reads.Load()-reads)/(2*publishers*messages))
	})
}
