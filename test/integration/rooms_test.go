package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/google/go-cmp/cmp"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// observer follows a roster as the protocol says.
type observer struct {
	t       *testing.T
	version uint64
	total   int
	members []member
	frames  int
}

func (o *observer) take(m message) {
	o.t.Helper()
	if m.Type != "presence" {
		return
	}
	o.frames++
	switch {
	case m.Snapshot != nil:
		o.members = append([]member(nil), *m.Snapshot...)
	case m.Version <= o.version:
		return
	case m.Version != o.version+1:
		o.t.Fatalf("version %d after %d", m.Version, o.version)
	default:
		for _, id := range m.Leaves {
			for i := range o.members {
				if o.members[i].ID == id {
					o.members = append(o.members[:i:i], o.members[i+1:]...)
					break
				}
			}
		}
		o.members = append(o.members, m.Joins...)
		for _, u := range m.Updates {
			for i := range o.members {
				if o.members[i].ID == u.ID {
					u.State = o.members[i].State
					o.members[i] = u
				}
			}
		}
	}
	o.version, o.total = m.Version, m.Total
}

func (o *observer) has(id string) bool {
	for _, m := range o.members {
		if m.ID == id {
			return true
		}
	}
	return false
}

// observe subscribes without joining.
func (s *server) observe(channel string) (*client, *observer) {
	s.t.Helper()
	c := s.connect()
	c.send(fmt.Sprintf(`{"type":"subscribe","sid":"o","channel":%q,"presence":{"observe":true}}`, channel))
	c.want("subscribed")
	o := &observer{t: s.t}
	o.take(c.want("presence"))
	return c, o
}

// until follows the roster until f holds.
func (c *client) until(o *observer, what string, f func() bool) {
	c.t.Helper()
	for !f() {
		m, err := c.read()
		if err != nil {
			c.t.Fatalf("waiting until %s: %v", what, err)
		}
		o.take(m)
	}
}

func (c *client) join(sid, channel, data string) {
	c.t.Helper()
	c.send(fmt.Sprintf(`{"type":"subscribe","sid":%q,"channel":%q,"presence":{"data":%s}}`, sid, channel, data))
	c.want("subscribed")
	c.want("presence")
}

// Shows S11.
func TestObserversSeeJoinUpdateStateAndLeave(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
		if r.Header.Get("Authorization") == "" {
			return &tidewire.Grant{}, nil
		}
		return bearer(r)
	}})
	watch, o := s.observe("open.room")
	if o.total != 0 || len(o.members) != 0 {
		t.Fatalf("an observer is in the roster: %+v", o)
	}
	a := s.connectAs("ok-alice")
	a.join("1", "open.room", `{"name":"Alice"}`)
	watch.until(o, "alice is there", func() bool { return o.has("alice") })
	session := o.members[0].Sessions[0]

	a.send(`{"type":"presence","channel":"open.room","data":{"name":"Al"}}`)
	m := watch.await("update", func(m message) bool { return m.Type == "presence" })
	if len(m.Updates) != 1 || len(m.Joins)+len(m.Leaves) != 0 || string(m.Updates[0].Data) != `{"name":"Al"}` {
		t.Fatalf("P22: update shown as %+v", m)
	}
	o.take(m)

	a.send(`{"type":"state","channel":"open.room","data":{"x":1}}`)
	if m := watch.want("state"); m.Member != "alice" || m.Session != session || string(m.Data) != `{"x":1}` {
		t.Fatalf("state %+v", m)
	}
	// A newcomer sees the state that was set before it came.
	_, late := s.observe("open.room")
	if string(late.members[0].State[session]) != `{"x":1}` {
		t.Fatalf("newcomer sees %+v", late.members)
	}
	a.send(`{"type":"state","channel":"open.room","data":null}`)
	if m := watch.want("state"); string(m.Data) != "null" {
		t.Fatalf("state %+v", m)
	}
	// A repeated subscribe leaves the roster and comes back, without a gap in the messages.
	a.send(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"observe":true}}`)
	watch.until(o, "alice only observes", func() bool { return !o.has("alice") })
	a.send(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"data":{}}}`)
	watch.until(o, "alice is back", func() bool { return o.has("alice") })
	a.send(`{"type":"unsubscribe","sid":"1"}`)
	watch.until(o, "alice has left", func() bool { return !o.has("alice") })
	testenv.Eventually(t, "the close hook finds nobody (P26)", func() bool { return s.Roster("open.room").Total == 0 })
}

// Shows S11.
func TestSubscribersWithoutPresenceGetNoRoster(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{})
	plain := s.connect()
	plain.subscribe("1", "open.room")
	a := s.connect()
	a.join("1", "open.room", `1`)
	a.send(`{"type":"state","channel":"open.room","data":1}`)
	a.send(`{"type":"publish","channel":"open.room","data":"hi"}`)
	plain.want("message")
}

// A lost connection is not seen within the grace.
// Shows S11 and P23.
func TestLostConnectionIsNotSeenWithinTheGrace(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{PresenceGrace: time.Hour})
	watch, o := s.observe("open.room")
	secret := `"client":"0123456789abcdef-alice"`
	come := func() *client {
		c := s.dial(dialOptions{})
		c.send(`{"type":"hello","protocol":1,` + secret + `}`)
		c.want("welcome")
		c.join("1", "open.room", `{"n":1}`)
		return c
	}
	a := come()
	watch.until(o, "she is there", func() bool { return o.total == 1 })
	frames, id := o.frames, o.members[0].ID
	_ = a.conn.CloseNow() // no close frame
	testenv.Eventually(t, "the connection is gone", func() bool { return s.Stats().Connections == 1 })
	come()
	watch.send(`{"type":"subscribe","sid":"o","channel":"open.room","presence":{"observe":true,"resync":true}}`)
	watch.until(o, "resynced", func() bool { return o.frames > frames })
	if len(o.members) != 1 || o.members[0].ID != id || o.frames != frames+1 {
		t.Fatalf("others saw her go: %+v after %d frames", o.members, o.frames-frames)
	}
}

// Shows S11.
func TestLostConnectionIsSeenAfterTheGrace(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	s := start(t, tidewire.Options{PresenceGrace: 700 * time.Millisecond})
	watch, o := s.observe("open.room")
	c := s.dial(dialOptions{})
	c.send(`{"type":"hello","protocol":1,"client":"0123456789abcdef-alice"}`)
	c.want("welcome")
	c.join("1", "open.room", `{"n":1}`)
	watch.until(o, "she is there", func() bool { return o.total == 1 })
	began := time.Now()
	_ = c.conn.CloseNow() // no close frame
	watch.until(o, "grace ends", func() bool { return o.total == 0 })
	if took := time.Since(began); took < 500*time.Millisecond {
		t.Fatalf("left after %s with a grace of 700 ms", took)
	}
}

// A clean close is seen at once, whatever the grace.
// Shows S11.
func TestCleanCloseIsSeenAtOnce(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{PresenceGrace: time.Hour})
	watch, o := s.observe("open.room")
	c := s.connect()
	c.join("1", "open.room", "1")
	watch.until(o, "she is there", func() bool { return o.total == 1 })
	_ = c.conn.Close(websocket.StatusNormalClosure, "")
	watch.until(o, "she has left", func() bool { return o.total == 0 })
}

// Several sessions of one member.
// Shows S11 and P24.
func TestOneMemberMayHaveSeveralSessions(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Authenticate: bearer})
	w := s.connectAs("ok-watch")
	w.send(`{"type":"subscribe","sid":"o","channel":"open.room","presence":{"observe":true}}`)
	w.want("subscribed")
	o := &observer{t: t}
	o.take(w.want("presence"))
	tabs := make([]*client, 3)
	for i := range tabs {
		tabs[i] = s.connectAs("ok-alice")
		tabs[i].join("1", "open.room", `{}`)
		w.until(o, "a tab more", func() bool { return len(o.members) == 1 && len(o.members[0].Sessions) == i+1 })
	}
	if o.total != 1 {
		t.Fatalf("total %d", o.total)
	}
	for i, tab := range tabs {
		_ = tab.conn.Close(websocket.StatusNormalClosure, "")
		w.until(o, "a tab less", func() bool {
			return i == 2 && o.total == 0 || i < 2 && len(o.members) == 1 && len(o.members[0].Sessions) == 2-i
		})
	}
}

// Shows S11.
func TestSilentMemberIsSweptAndComesBackByItsBeat(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	s := start(t, tidewire.Options{PresenceTTL: 300 * time.Millisecond})
	watch, o := s.observe("open.room")
	a := s.connect()
	a.join("1", "open.room", `{}`)
	watch.until(o, "there", func() bool { return o.total == 1 })
	watch.until(o, "swept", func() bool { return o.total == 0 })
	a.send(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"data":{}}}`)
	watch.until(o, "back", func() bool { return o.total == 1 })
}

// Joins of many are merged into at most ten frames a second for each observer.
// Shows S11 and P25.
func TestJoinStormIsCoalesced(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	s := start(t, tidewire.Options{Limits: tidewire.Limits{AcceptsPerSecond: 100_000}})
	watch, o := s.observe("open.room")
	const people = 400
	began := time.Now()
	var wg sync.WaitGroup
	slots := make(chan struct{}, 32)
	for i := range people {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			c := s.connect()
			c.join("1", "open.room", fmt.Sprintf(`{"n":%d}`, i))
		})
	}
	watch.until(o, "all are there", func() bool { return o.total == people })
	wg.Wait()
	if most := 3 + int(time.Since(began)/(100*time.Millisecond)); o.frames > most {
		t.Fatalf("%d frames in %s, want at most %d", o.frames, time.Since(began), most)
	}
	if len(o.members) != 256 {
		t.Fatalf("%d members are listed, want 256 of %d", len(o.members), people)
	}
	roster := s.Roster("open.room")
	if len(*roster.Snapshot) != 256 || roster.Total != people {
		t.Fatalf("Roster lists %d of %d", len(*roster.Snapshot), roster.Total)
	}
	for i, m := range *roster.Snapshot {
		if o.members[i].ID != m.ID {
			t.Fatalf("the observer's list differs at %d", i)
		}
	}
}

// Random members come, change, vanish and come back; each observer, whenever it came, holds the
// server's roster.
// Shows S11.
func TestObserversConverge(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{PresenceGrace: 30 * time.Millisecond, Limits: tidewire.Limits{AcceptsPerSecond: 100_000}})
	seed := testenv.Seed(t)
	rnd := testenv.NewRand(seed, 2)
	t.Logf("seed %d", seed)
	type watcher struct {
		c *client
		o *observer
	}
	var watchers []watcher
	people := map[int]*client{}
	for step := range 250 {
		i := rnd.IntN(20)
		c := people[i]
		switch {
		case step%60 == 10:
			w, o := s.observe("open.room")
			watchers = append(watchers, watcher{w, o})
		case c == nil:
			c = s.dial(dialOptions{})
			c.send(fmt.Sprintf(`{"type":"hello","protocol":1,"client":"0123456789abcdef-%d"}`, i))
			c.want("welcome")
			c.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"data":%d}}`, step))
			c.want("subscribed")
			people[i] = c
		case rnd.IntN(3) == 0:
			_ = c.conn.CloseNow()
			delete(people, i)
		case rnd.IntN(3) == 0:
			_ = c.conn.Close(websocket.StatusNormalClosure, "")
			delete(people, i)
		default:
			c.send(fmt.Sprintf(`{"type":"presence","channel":"open.room","data":%d}`, step))
		}
	}
	testenv.Eventually(t, "the roster settles", func() bool { return s.Roster("open.room").Total == len(people) })
	// One more change that everybody sees marks the end.
	last := s.connect()
	last.join("1", "open.room", `"last"`)
	for n, w := range watchers {
		w.c.until(w.o, "the last one is seen", func() bool {
			for _, m := range w.o.members {
				if string(m.Data) == `"last"` {
					return true
				}
			}
			return false
		})
		want := s.Roster("open.room")
		raw, _ := json.Marshal(want.Snapshot)
		var members []member
		_ = json.Unmarshal(raw, &members)
		if w.o.version != want.Version {
			w.c.until(w.o, "the present version", func() bool { return w.o.version == want.Version })
		}
		if d := cmp.Diff(members, w.o.members); d != "" {
			t.Fatalf("seed %d: observer %d (-server +observer):\n%s", seed, n, d)
		}
	}
}

// A state set right after joining reaches those who learn of the session a moment later.
// Shows S11.
func TestStateSetRightAfterJoiningArrives(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{})
	watch, o := s.observe("open.room")
	const people = 5
	for i := range people {
		c := s.connect()
		c.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"data":%d}}`, i),
			fmt.Sprintf(`{"type":"state","channel":"open.room","data":%d}`, i))
	}
	states := map[string]string{}
	for len(states) < people {
		m, err := watch.read()
		if err != nil {
			t.Fatal(err)
		}
		o.take(m)
		if m.Type == "state" {
			if !o.has(m.Member) {
				t.Fatalf("the state of %s came before its join", m.Member)
			}
			states[m.Session] = string(m.Data)
		}
	}
}

// A roster in grace counts against the limits of channels and of the tenant, so that
// clients which come, join and vanish cannot pass them.
// Shows S06 and S07.
func TestRosterInGraceCountsAgainstTheLimits(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	s := start(t, tidewire.Options{
		PresenceGrace: time.Second,
		Tenant:        func(tidewire.Actor) string { return "all" },
		Limits:        tidewire.Limits{Channels: 10, SubscriptionsPerTenant: 12},
	})
	vanish := func(prefix string) (joined int) {
		c := s.connect()
		for i := range 8 {
			c.send(fmt.Sprintf(`{"type":"subscribe","sid":"%d","channel":"open.%s%d","presence":{"data":1}}`, i, prefix, i))
			m := c.await("an answer", func(m message) bool { return m.Type == "subscribed" || m.Type == "refused" })
			if m.Type == "subscribed" {
				joined++
			}
		}
		_ = c.conn.CloseNow()
		testenv.Eventually(t, "it is gone", func() bool { return s.Stats().Connections == 0 })
		return joined
	}
	if a, b := vanish("a"), vanish("b"); a != 8 || b != 2 {
		t.Fatalf("joined %d, then %d of a limit of 10 channels", a, b)
	}
	if rooms := s.Stats().Rooms; rooms != 10 {
		t.Fatalf("%d rooms", rooms)
	}
	testenv.Eventually(t, "the graces end", func() bool { return s.Stats().Rooms == 0 && s.Stats().Channels == 0 })
	if n := vanish("c"); n != 8 {
		t.Fatalf("%d places were given back", n)
	}
}

// A client that asks for snapshots again and again gets one a second.
// Shows S11.
func TestResyncIsBounded(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{})
	c := s.connect()
	c.join("1", "open.room", `1`)
	began := time.Now()
	for range 40 {
		c.send(`{"type":"state","channel":"open.room","data":1}`,
			`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"resync":true}}`)
	}
	snapshots, replies := 0, 0
	for snapshots == 0 || replies < 40 {
		m, err := c.read()
		if err != nil {
			t.Fatal(err)
		}
		if m.Type == "subscribed" {
			replies++
		}
		if m.Type == "presence" && m.Snapshot != nil {
			snapshots++
		}
	}
	if most := 1 + int(time.Since(began)/time.Second); snapshots > most {
		t.Fatalf("%d snapshots in %s", snapshots, time.Since(began))
	}
}

// A publication with the key of a state does not touch the state.
// Shows S10.
func TestKeysOfMessagesAndStatesAreApart(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Limits: tidewire.Limits{FrameBytes: 128 << 10}}, func(n *tidewire.Node) error {
		return n.Channel("late", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, Presence: true, Policy: tidewire.PolicyLatest})
	})
	watch, o := s.observe("late")
	victim := s.connect()
	victim.join("1", "late", `1`)
	watch.until(o, "she is there", func() bool { return o.total == 1 })
	session := o.members[0].Sessions[0]
	// The watcher's socket is full when her state and then the attack come.
	pad := `"` + strings.Repeat("x", 100<<10) + `"`
	for i := range 150 {
		if _, err := s.Publish(t.Context(), "late", json.RawMessage(pad), tidewire.PublishOptions{Key: fmt.Sprint(i % 5)}); err != nil {
			t.Fatal(err)
		}
	}
	victim.send(`{"type":"state","channel":"late","data":"hers"}`, `{"type":"publish","channel":"late","id":"p","data":1}`)
	victim.await("her state is set", func(m message) bool { return m.Type == "published" })
	if _, err := s.Publish(t.Context(), "late", "attack", tidewire.PublishOptions{Key: "state " + session}); err != nil {
		t.Fatal(err)
	}
	watch.await("her state", func(m message) bool { return m.Type == "state" && string(m.Data) == `"hers"` })
}

func TestRosterThatIsOwedToABusyConnectionComes(t *testing.T) {
	t.Parallel()
	gate := make(chan struct{})
	open := sync.OnceFunc(func() { close(gate) })
	defer open()
	s := start(t, tidewire.Options{Limits: tidewire.Limits{FrameBurst: 32, FramesPerSecond: 1 << 20}}, func(n *tidewire.Node) error {
		return n.Channel("slow", tidewire.ChannelOptions{Write: true, Guard: func(context.Context, tidewire.Access) error {
			<-gate
			return nil
		}})
	})
	c, _ := s.observe("open.room")
	// This comes too soon after the first.
	c.send(`{"type":"subscribe","sid":"o","channel":"open.room","presence":{"observe":true,"resync":true}}`)
	c.want("subscribed")
	for busy, came := false, false; !busy || !came; {
		if !busy {
			c.send(`{"type":"publish","channel":"slow","data":1}`, `{"type":"hello","protocol":1}`)
		}
		m, err := c.read()
		if err != nil {
			t.Fatalf("busy %t, the roster came %t: %v", busy, came, err)
		}
		busy = busy || m.Type == "refused"
		came = came || m.Type == "presence" && m.Snapshot != nil
	}
}

// The queue of a slow client is always full of messages that may be dropped. The roster takes their
// place.
//
// Shows S11 and H05.
func TestRosterComesBesideAFeed(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{}, func(n *tidewire.Node) error {
		return n.Channel("feed", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, Policy: tidewire.PolicyDropOldest})
	})
	pad := strings.Repeat("x", 60<<10)
	publish := func(text string) {
		if _, err := s.Publish(t.Context(), "feed", text+pad, tidewire.PublishOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	c := s.connect()
	c.subscribe("f", "feed")
	testenv.Eventually(t, "the queue is full", func() bool {
		publish("")
		return s.buffered() > 900<<10
	})
	c.send(`{"type":"subscribe","sid":"1","channel":"open.a","presence":{}}`)
	testenv.Eventually(t, "it has joined", func() bool { return s.Roster("open.a").Total == 1 })
	publish("last")
	c.await("the roster before the last message", func(m message) bool {
		if strings.HasPrefix(string(m.Data), `"last`) {
			t.Fatal("there was no roster before it")
		}
		return m.Type == "presence" && m.Snapshot != nil
	})
}

// A slow observer may miss a difference of the roster. With its next beat it gets the roster again.
//
// Shows S11.
func TestRosterIsSentAgainAfterMissedMessages(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Limits: tidewire.Limits{QueueMessages: 16}})
	bob := s.connect()
	bob.send(`{"type":"subscribe","sid":"1","channel":"open.a","presence":{}}`)
	bob.await("the roster", func(m message) bool { return m.Type == "presence" })
	const beat = `{"type":"subscribe","sid":"1","channel":"open.a","presence":{"observe":true}}`
	slow := s.connect()
	slow.send(beat)
	slow.await("the roster", func(m message) bool { return m.Type == "presence" })
	pad := strings.Repeat("x", 60<<10)
	testenv.Eventually(t, "nothing fits", func() bool { // slow does not read, and neither does bob
		if _, err := s.Publish(t.Context(), "open.a", pad, tidewire.PublishOptions{}); err != nil {
			t.Fatal(err)
		}
		return s.Stats().Dropped >= 4
	})
	bob.send(`{"type":"unsubscribe","sid":"1"}`)
	testenv.Eventually(t, "bob has left", func() bool { return len(*s.Roster("open.a").Snapshot) == 0 })
	slow.await("the word that it missed some", func(m message) bool { return m.Type == "skipped" })
	slow.send(beat)
	slow.await("a roster without bob", func(m message) bool { return m.Type == "presence" && m.Snapshot != nil && len(*m.Snapshot) == 0 })
}

// A member whose connection was lost keeps its place in the count of its tenant. It takes that one
// when it comes back, and no other.
//
// Shows S07.
func TestMemberComesBackToItsOwnPlace(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{
		Authenticate: bearer, Tenant: func(tidewire.Actor) string { return "all" },
		Limits: tidewire.Limits{SubscriptionsPerTenant: 2}, PresenceGrace: time.Minute,
	})
	join := func(name string) *client {
		c := s.dial(withToken("ok-" + name))
		c.send(fmt.Sprintf(`{"type":"hello","protocol":1,"client":"the secret of %s"}`, name), `{"type":"subscribe","sid":"1","channel":"open.a","presence":{}}`)
		c.want("welcome")
		return c
	}
	var members []*client
	for _, name := range []string{"ann", "bob"} {
		c := join(name)
		c.await("the roster", func(m message) bool { return m.Type == "presence" })
		members = append(members, c)
	}
	for range 3 {
		ann := join("ann") // which the server cannot tell from a second device yet
		if m := ann.await("an answer", func(m message) bool { return m.Type == "refused" || m.Type == "subscribed" }); m.Type != "refused" {
			t.Fatalf("got %+v beyond the limit", m)
		}
		_ = ann.conn.CloseNow()
	}
	for _, c := range members {
		_ = c.conn.CloseNow()
	}
	testenv.Eventually(t, "all are lost", func() bool { return s.Stats().Connections == 0 })
	testenv.Eventually(t, "both are in grace", func() bool { return s.Roster("open.a").Total == 2 })
	for _, name := range []string{"bob", "ann"} {
		join(name).await("the roster", func(m message) bool {
			if m.Type == "refused" {
				t.Fatalf("%s was refused: %s", name, m.Cause)
			}
			return m.Type == "presence"
		})
	}
	carl := join("carl")
	if m := carl.await("an answer", func(m message) bool { return m.Type == "refused" || m.Type == "subscribed" }); m.Code != "SUBSCRIPTION_LIMIT" {
		t.Errorf("carl got %+v", m)
	}
}

// Shows S11.
func TestSessionGetsItsOwnNewestState(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{})
	c := s.connect()
	c.join("1", "open.room", "1")
	for _, data := range []string{`{"x":1}`, `{"x":2}`, "null"} {
		c.send(`{"type":"state","channel":"open.room","data":` + data + `}`)
		if m := c.want("state"); string(m.Data) != data {
			t.Errorf("the state is %s, want %s", m.Data, data)
		}
	}
}

// Shows K31.
func TestTabsOfOneConnectionAreSessionsOfTheirOwn(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Authenticate: bearer, PresenceGrace: time.Minute})
	shared := s.dial(withToken("ok-ann"))
	shared.send(`{"type":"hello","protocol":1,"client":"0123456789abcdef","shared":true}`)
	id := shared.want("welcome").Session
	shared.send(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"observe":true}}`)
	shared.want("subscribed")
	shared.want("presence")
	sessions := func(want ...string) {
		t.Helper()
		for i := range want {
			want[i] = id + "." + want[i]
		}
		testenv.Eventually(t, fmt.Sprintf("the sessions are %v", want), func() bool {
			r := s.Roster("open.room")
			if r.Snapshot == nil || len(*r.Snapshot) == 0 {
				return len(want) == 0
			}
			return len(*r.Snapshot) == 1 && (*r.Snapshot)[0].ID == "ann" && cmp.Equal((*r.Snapshot)[0].Sessions, want)
		})
	}
	shared.send(
		`{"type":"presence","channel":"open.room","tab":"a","data":{"name":"Ann"}}`,
		`{"type":"presence","channel":"open.room","tab":"b","data":{"name":"Ann"}}`,
		`{"type":"state","channel":"open.room","tab":"b","data":1}`,
	)
	sessions("a", "b")
	// A tab that says nothing of itself leaves what the others have said.
	shared.send(`{"type":"presence","channel":"open.room","tab":"c"}`)
	sessions("a", "b", "c")
	if data := string((*s.Roster("open.room").Snapshot)[0].Data); data != `{"name":"Ann"}` {
		t.Errorf("the data of the member are %s", data)
	}
	shared.send(`{"type":"presence","channel":"open.room","tab":"c","gone":true}`)
	sessions("a", "b")
	other := s.connectAs("ok-bob")
	other.send(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"observe":true}}`)
	other.want("subscribed")
	if m := other.want("presence"); string((*m.Snapshot)[0].State[id+".b"]) != "1" {
		t.Errorf("the state of a tab: %+v", m)
	}
	shared.send(`{"type":"publish","channel":"open.room","tab":"a","data":1}`)
	if m := other.await("the message", func(m message) bool { return m.Type == "message" }); m.From.Session != id+".a" {
		t.Errorf("a message from %s, want the tab", m.From.Session)
	}
	// Two tabs may use the same id.
	shared.send(`{"type":"publish","channel":"open.room","tab":"a","id":"1","data":1}`)
	shared.await("an answer for the tab", func(m message) bool { return m.Type == "published" && m.ID == "1" && m.Tab == "a" })
	shared.send(`{"type":"publish","channel":"closed","tab":"b","id":"1","data":1}`)
	shared.await("a refusal for the tab", func(m message) bool { return m.Type == "refused" && m.ID == "1" && m.Tab == "b" })

	shared.send(`{"type":"presence","channel":"open.room","tab":"a","gone":true}`, `{"type":"presence","channel":"open.room","tab":"z","gone":true}`)
	sessions("b")
	shared.send(`{"type":"state","channel":"open.room","tab":"a","data":1}`)
	shared.await("a refusal", func(m message) bool { return m.Type == "refused" && m.Code == "PRESENCE_NOT_JOINED" })
	for i := range 16 {
		shared.send(fmt.Sprintf(`{"type":"presence","channel":"open.room","tab":"t%d","data":1}`, i))
	}
	shared.await("a refusal", func(m message) bool { return m.Type == "refused" && m.Code == "SUBSCRIPTION_LIMIT" })
	shared.send(`{"type":"presence","channel":"open.room","tab":"a.b","data":1}`)
	shared.await("a refusal", func(m message) bool { return m.Type == "refused" && m.Code == "DATA_INVALID" })

	shared.send(`{"type":"unsubscribe","sid":"1"}`)
	sessions()
}

// A browser closes the connection of a worker that ends with 1001. The pages come back.
// Shows K32.
func TestSharedConnectionThatGoesAwayIsKeptInRosters(t *testing.T) {
	t.Parallel()
	for shared, grace := range map[bool]time.Duration{true: 300 * time.Millisecond, false: time.Hour} {
		s := start(t, tidewire.Options{Authenticate: bearer, PresenceGrace: grace})
		c := s.dial(withToken("ok-ann"))
		c.send(fmt.Sprintf(`{"type":"hello","protocol":1,"client":"0123456789abcdef","shared":%t}`, shared))
		c.want("welcome")
		c.join("1", "open.room", "1")
		c.send(`{"type":"presence","channel":"open.room","tab":"a","data":1}`, `{"type":"presence","channel":"open.room","tab":"b","data":1}`)
		testenv.Eventually(t, "three sessions", func() bool { r := s.Roster("open.room"); return len((*r.Snapshot)[0].Sessions) == 3 })
		left := time.Now()
		_ = c.conn.Close(websocket.StatusGoingAway, "")
		testenv.Eventually(t, "all have left", func() bool { return s.Roster("open.room").Total == 0 })
		if kept := time.Since(left); shared && kept < 250*time.Millisecond {
			t.Errorf("kept for %s", kept)
		}
	}
}
