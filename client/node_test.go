package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

var quiet = slog.New(slog.DiscardHandler)

// node is a real node at a real port.
type node struct {
	*tidewire.Node
	t    *testing.T
	addr string
	stop func() // drains and ends
}

// startNode serves a node whose channels "open.**" allow everything, and so do "short.**", "log.**"
// and "long.**", which have histories. addr may be that of a node that has ended.
func startNode(t *testing.T, addr string, opts tidewire.Options) *node {
	t.Helper()
	n := app.NewNode(t, opts)
	if err := n.Channel("open.**", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, Presence: true, Policy: tidewire.PolicyDropOldest}); err != nil {
		t.Fatal(err)
	}
	for pattern, size := range map[string]int{"log.**": 1000, "long.**": 200_000, "short.**": 20} {
		if err := n.Channel(pattern, tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, Presence: true, History: &tidewire.History{Size: size, Bytes: 64 << 20}}); err != nil {
			t.Fatal(err)
		}
	}
	served := app.Serve(t, n, addr)
	return &node{Node: n, t: t, addr: served.HTTP.Listener.Addr().String(), stop: served.Close}
}

// connect runs a client until the end of the test. Delays are short.
func (s *node) connect(opts client.Options) *client.Client {
	s.t.Helper()
	opts.URL = "http://" + s.addr
	if opts.MinBackoff == 0 {
		opts.MinBackoff, opts.MaxBackoff = 20*time.Millisecond, 200*time.Millisecond
	}
	c := app.NewClient(s.t, opts)
	c.SetHold(testenv.Patience) // however busy the machine is
	app.Run(s.t, c.Run)
	return c
}

func (s *node) subscribe(c *client.Client, channel string, opts client.SubscribeOptions) *client.Subscription {
	s.t.Helper()
	sub, err := c.Subscribe(channel, opts)
	if err != nil {
		s.t.Fatal(err)
	}
	return sub
}

func TestPublicationReachesSubscribers(t *testing.T) {
	s := startNode(t, "", tidewire.Options{})
	got := make(chan client.Message, 10)
	a, b := s.connect(client.Options{}), s.connect(client.Options{})
	sub := s.subscribe(a, "open.room", client.SubscribeOptions{OnMessage: func(m client.Message) { got <- m }})
	testenv.Eventually(t, "live", sub.Live)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	p, err := b.Publish(ctx, "open.room", map[string]string{"text": "hi"}, client.PublishOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if m := <-got; m.ID != p.ID || string(m.Data) != `{"text":"hi"}` || m.From == nil || m.From.Session != b.State().Session {
		t.Errorf("message %+v, published %+v", m, p)
	}
	large := strings.Repeat("x", 200_000) // it leaves in parts
	if _, err := b.Publish(ctx, "open.room", large, client.PublishOptions{}); err != nil {
		t.Fatal(err)
	}
	if m := <-got; len(m.Data) != len(large)+2 {
		t.Errorf("a message of %d bytes, want %d", len(m.Data), len(large)+2)
	}
	if _, err := s.Publish(ctx, "open.room", 1, tidewire.PublishOptions{ID: "x", Key: "k"}); err != nil {
		t.Fatal(err)
	}
	if m := <-got; m.ID != "x" || m.Key != "k" || m.From != nil {
		t.Errorf("message %+v", m)
	}
	if _, err := b.Publish(ctx, "closed.room", 1, client.PublishOptions{}); !errors.Is(err, &wire.Error{Code: wire.CodeTopicForbidden}) {
		t.Errorf("Publish = %v", err)
	}
	sub.Close()
	testenv.Eventually(t, "unsubscribed", func() bool { return s.Subscribers("open.room") == 0 })
}

// Shows S33.
func TestAnotherBuildIsTold(t *testing.T) {
	s := startNode(t, "", tidewire.Options{Build: "new"})
	told := make(chan string, 10)
	s.connect(client.Options{Build: "old", OnUpdate: func(build string) { told <- build }})
	if build := <-told; build != "new" {
		t.Errorf("told %q", build)
	}
	same := s.connect(client.Options{Build: "new", OnUpdate: func(build string) { t.Errorf("told %q", build) }})
	testenv.Eventually(t, "connected", func() bool { return same.State().Status == client.Connected })
	// The client has handled everything that came before.
	if _, err := same.Publish(t.Context(), "open.a", 1, client.PublishOptions{}); err != nil {
		t.Error(err)
	}
}

// Shows S31.
func TestClientsComeBackWithinTheAcceptBudget(t *testing.T) {
	s := startNode(t, "", tidewire.Options{Limits: tidewire.Limits{AcceptsPerSecond: 50, AcceptBurst: 5}})
	var subs []*client.Subscription
	for range 60 {
		subs = append(subs, s.subscribe(s.connect(client.Options{}), "open.a", client.SubscribeOptions{}))
	}
	for _, sub := range subs {
		testenv.Eventually(t, "live", sub.Live)
	}
	// Each comes when it was told, or a little later: the server refuses clients that come too
	// early.
	if shed := s.Stats().Shed; shed == 0 || shed > 240 {
		t.Errorf("%d dials of 60 clients were sent away", shed)
	}
}

// Shows S31.
func TestComesBackToTheNextServer(t *testing.T) {
	first := startNode(t, "", tidewire.Options{DrainWindow: 200 * time.Millisecond})
	var live atomic.Int32
	got := make(chan client.Message, 10)
	c := first.connect(client.Options{})
	sub := first.subscribe(c, "open.a", client.SubscribeOptions{
		Presence:     &client.Presence{Data: "me"},
		OnSubscribed: func(client.Subscribed) { live.Add(1) },
		OnMessage:    func(m client.Message) { got <- m },
	})
	testenv.Eventually(t, "live", sub.Live)
	session := c.State().Session
	first.stop()
	second := startNode(t, first.addr, tidewire.Options{})
	testenv.Eventually(t, "live again", func() bool { return live.Load() == 2 && sub.Live() })
	if again := c.State().Session; again != session {
		t.Errorf("the session was %s and is %s", session, again)
	}
	if _, err := second.Publish(t.Context(), "open.a", 1, tidewire.PublishOptions{}); err != nil {
		t.Fatal(err)
	}
	<-got
	testenv.Eventually(t, "in the roster", func() bool {
		r := second.Roster("open.a")
		return r.Total == 1 && len(*r.Snapshot) == 1 && string((*r.Snapshot)[0].Data) == `"me"`
	})
}

// Shows P45.
func TestGrantIsRenewedOnTheConnection(t *testing.T) {
	testenv.RealTime(t)
	secret := bytes.Repeat([]byte("s"), 32)
	verifier, err := auth.NewJWT(auth.JWTOptions{Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	grant := func(ctx context.Context, token string) (*tidewire.Grant, error) {
		id, err := verifier.Verify(ctx, token)
		if errors.Is(err, auth.ErrDenied) {
			return nil, nil
		}
		return &tidewire.Grant{Actor: tidewire.Actor{ID: id.Subject}, ExpiresAt: id.ExpiresAt}, err
	}
	s := startNode(t, "", tidewire.Options{
		ReauthorizeInterval: 100 * time.Millisecond,
		Reauthenticate:      grant,
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			token, _ := auth.Token(r)
			return grant(r.Context(), token)
		},
	})
	var asked, connected atomic.Int32
	s.connect(client.Options{
		OnState: func(s client.State) {
			if s.Status == client.Connected {
				connected.Add(1)
			}
		},
		Token: func(context.Context) (string, error) {
			n := asked.Add(1)
			return auth.Sign(secret, auth.Identity{Subject: "alice", ExpiresAt: time.Now().Add(2 * time.Second), Claims: map[string]any{"n": n}})
		},
	})
	testenv.Eventually(t, "four tokens", func() bool { return asked.Load() >= 4 })
	if n := connected.Load(); n != 1 {
		t.Errorf("connected %d times", n)
	}
}

func TestSlowCallbackIsToldHowManyMessagesItMissed(t *testing.T) {
	s := startNode(t, "", tidewire.Options{WriteTimeout: testenv.Patience, Limits: tidewire.Limits{QueueMessages: 16, DroppedFrames: 1 << 20}})
	const total = 8000
	data := json.RawMessage(`"` + string(bytes.Repeat([]byte("x"), 2000)) + `"`)
	gate := make(chan struct{})
	var got, skipped, last atomic.Int64
	sub := s.subscribe(s.connect(client.Options{}), "open.a", client.SubscribeOptions{
		OnMessage: func(m client.Message) {
			<-gate
			if m.ID == "last" {
				last.Add(1)
			}
			got.Add(1)
		},
		OnSkipped: func(n uint64) { skipped.Add(int64(n)) },
	})
	testenv.Eventually(t, "live", sub.Live)
	publish := func(id string) {
		if _, err := s.Publish(t.Context(), "open.a", data, tidewire.PublishOptions{ID: id}); err != nil {
			t.Fatal(err)
		}
	}
	for range total {
		publish("")
	}
	close(gate)
	testenv.Eventually(t, "all came or are told missing", func() bool { return got.Load()+skipped.Load() == total })
	publish("last") // there is room again
	testenv.Eventually(t, "the last message", func() bool { return last.Load() == 1 })
	if got.Load()+skipped.Load() != total+1 || skipped.Load() == 0 {
		t.Errorf("%d came and %d were skipped, of %d", got.Load(), skipped.Load(), total+1)
	}
}

// Members come, change and go at random. They are more than the roster lists.
//
// Shows S11.
func TestRostersOfObserversEqualTheServers(t *testing.T) {
	testenv.Heavy(t)
	const channel, crowd = "open.crowd", wire.RosterLimit + 24
	s := startNode(t, "", tidewire.Options{PresenceGrace: 50 * time.Millisecond, Limits: tidewire.Limits{AcceptsPerSecond: 100_000}})
	seed := testenv.Seed(t)
	rng := testenv.NewRand(seed, 11)
	t.Logf("seed %d", seed)

	joined := make([]*client.Subscription, crowd)
	clients := make([]*client.Client, crowd)
	join := func(i int) {
		joined[i] = s.subscribe(clients[i], channel, client.SubscribeOptions{Presence: &client.Presence{Data: rng.IntN(10)}})
	}
	for i := range clients {
		clients[i] = s.connect(client.Options{})
		join(i)
	}
	observers := []*client.Subscription{
		s.subscribe(s.connect(client.Options{}), channel, client.SubscribeOptions{Presence: &client.Presence{Observe: true}}),
		joined[0],
	}
	compare := func(when string) {
		t.Helper()
		want := 0
		for _, sub := range joined {
			if sub != nil {
				want++
			}
		}
		var server wire.Roster
		equal := func(o *client.Subscription) bool {
			server = s.Roster(channel)
			mine := o.Roster()
			return server.Total == want && mine.Version == server.Version && mine.Total == server.Total && reflect.DeepEqual(mine.Members, *server.Snapshot)
		}
		for i, o := range observers {
			deadline := time.Now().Add(testenv.Patience)
			tick := time.NewTicker(5 * time.Millisecond)
			for !equal(o) {
				if time.Now().After(deadline) {
					mine := o.Roster()
					t.Fatalf("%s, seed %d, observer %d: version %d, total %d; the server has %d, %d, want %d members: %s",
						when, seed, i, mine.Version, mine.Total, server.Version, server.Total, want, cmp.Diff(*server.Snapshot, mine.Members))
				}
				<-tick.C
			}
			tick.Stop()
		}
	}
	compare("at first")
	if n := len(*s.Roster(channel).Snapshot); n != wire.RosterLimit {
		t.Fatalf("%d are listed, want %d", n, wire.RosterLimit)
	}
	for round := range testenv.Size(1, 4) {
		for range 80 {
			i := 1 + rng.IntN(crowd-1)
			sub := joined[i]
			switch {
			case sub == nil:
				join(i)
			case rng.IntN(3) == 0:
				sub.Close()
				joined[i] = nil
			default:
				if err := sub.UpdatePresence(rng.IntN(10)); err != nil {
					t.Fatal(err)
				}
			}
		}
		compare(fmt.Sprintf("round %d", round))
	}
	// States are compared for members that stay, when nothing else changes.
	for range 60 {
		if sub := joined[rng.IntN(40)]; sub != nil {
			if err := sub.SetState(rng.IntN(100)); err != nil {
				t.Fatal(err)
			}
		}
	}
	compare("after states")
}

// A callback may publish without waiting. The connection may be lost meanwhile: the reader waits
// for the callback then, and the writer has ended.
func TestCallbackMayPublishWhileTheConnectionIsLost(t *testing.T) {
	t.Parallel()
	s := startNode(t, "", tidewire.Options{})
	var c *client.Client
	returned := make(chan error, 1)
	started := make(chan struct{})
	c = s.connect(client.Options{})
	_, err := c.Subscribe("open.a", client.SubscribeOptions{OnMessage: func(client.Message) {
		<-started
		s.Disconnect(context.Background(), "")
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
		defer cancel()
		var err error
		for i := 0; i < 500 && err == nil; i++ { // more than any queue takes
			_, err = c.Publish(ctx, "open.b", i, client.PublishOptions{NoWait: true})
		}
		returned <- err
	}})
	if err != nil {
		t.Fatal(err)
	}
	close(started)
	testenv.Eventually(t, "subscribed", func() bool { return s.Subscribers("open.a") == 1 })
	if _, err := s.Publish(t.Context(), "open.a", 1, tidewire.PublishOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := <-returned; err != nil && !errors.Is(err, client.ErrNotSent) {
		t.Errorf("Publish = %v", err)
	}
}
