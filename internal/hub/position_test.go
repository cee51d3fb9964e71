package hub_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/testenv"
)

// ledger is the log of one channel, with a hub that publishes it.
type ledger struct {
	*server
	channel string

	order sync.Mutex // held while one is appended and published

	mu      sync.Mutex // guards below
	entries []string
	first   int    // the first offset that is kept; zero keeps all
	epoch   string // in the message that tells of a loss
	fail    int    // reads to fail
	reads   int
}

func (p path) serveLog(t testing.TB, opts hub.Options) *ledger {
	l := &ledger{channel: "log"}
	opts.ReadLog = l.read
	opts.Skipped = skipped
	l.server = p.serve(t, opts, nil)
	return l
}

func (l *ledger) read(_ *hub.Conn, channel string, at hub.Position, limit int) ([]hub.Replayed, bool, error) {
	after := at.Offset
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reads++
	if l.fail > 0 {
		l.fail--
		return nil, false, errors.New("the store is away")
	}
	if channel != l.channel {
		return nil, true, nil
	}
	if head := uint64(len(l.entries)); at.Tag != l.epoch || after > head || int(after)+1 < l.first {
		return []hub.Replayed{{Offset: head, Payload: fmt.Append(nil, "lost ", l.epoch, head), Moved: true, Tag: l.epoch}}, true, nil
	}
	var out []hub.Replayed
	for i := after; i < uint64(len(l.entries)) && len(out) < limit; i++ {
		out = append(out, hub.Replayed{Offset: i + 1, Payload: []byte(l.entries[i])})
	}
	return out, len(out) < limit || int(after)+limit == len(l.entries), nil
}

// append appends without publishing, as another node would.
func (l *ledger) append(text string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, text)
	return uint64(len(l.entries))
}

func (l *ledger) add(policy hub.Policy, text string) {
	l.order.Lock()
	defer l.order.Unlock()
	_, _ = l.Publish(l.channel, hub.Message{Offset: l.append(text), Policy: policy, Encode: func(hub.Form) []byte { return []byte(text) }})
}

func numbered(n int) string { return fmt.Sprint("m", n) }

// Nothing more is published to it.
// Shows S10.
func TestLogOfManyPagesIsReplayedToItsEnd(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{})
	const total = 64*3 + 1
	for i := range total {
		l.append(numbered(i))
	}
	for _, from := range []uint64{0, 1, total - 64, total} {
		c, sc := l.dial(t)
		_ = sc.JoinLog("log", hub.Everyone, []byte("from"), hub.LogOptions{Offset: from})
		c.want("from")
		for i := int(from); i < total; i++ {
			c.want(numbered(i))
		}
	}
}

// Shows S10.
func TestMemberOfALogGetsWhatItMissedThenGoesLive(t *testing.T) {
	t.Parallel()
	eachPath(t, func(t *testing.T, p path) {
		l := p.serveLog(t, hub.Options{})
		for i := range 200 {
			l.add(hub.CatchUp, numbered(i))
		}
		for _, from := range []uint64{0, 1, 199, 200} {
			c, sc := l.dial(t)
			if err := sc.JoinLog("log", hub.Everyone, []byte("from"), hub.LogOptions{Offset: from}); err != nil {
				t.Fatal(err)
			}
			l.mu.Lock()
			head := len(l.entries)
			l.mu.Unlock()
			l.add(hub.CatchUp, numbered(head))
			c.want("from")
			for i := int(from); i <= head; i++ {
				c.want(numbered(i))
			}
			testenv.Eventually(t, "live", func() bool {
				pos, ok := sc.Position("log")
				return ok && !pos.Behind && pos.Offset == uint64(head)+1
			})
		}
	})
}

// A reader stalls again and again. It gets everything, once and in order, is told of no loss, and
// its queue stays within half the bound.
// Shows S10.
func TestCatchUpMissesNothing(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	eachPath(t, func(t *testing.T, p path) {
		l := p.small().serveLog(t, hub.Options{QueueMessages: 20, QueueBytes: 64 << 10})
		c, sc := l.dial(t)
		_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{})
		testenv.Eventually(t, "live", func() bool { p, _ := sc.Position("log"); return !p.Behind })
		rnd := testenv.Rand(t)
		published, read := 0, 0
		for range testenv.Size(3, 15) {
			for range rnd.IntN(80) {
				l.add(hub.CatchUp, fmt.Sprint(published, strings.Repeat(" ", rnd.IntN(4000))))
				published++
				if n, b := sc.Buffered(); n > 10+1 || b > 32<<10+4100 {
					t.Fatalf("%d messages, %d bytes wait", n, b)
				}
			}
			for i := rnd.IntN(80); i > 0 && read < published; i-- {
				expectNumber(t, c, read)
				read++
			}
		}
		for ; read < published; read++ {
			expectNumber(t, c, read)
		}
		if st := l.Stats(); st.CatchUps == 0 || st.Replayed == 0 || st.Dropped != 0 {
			t.Errorf("%+v", st)
		}
	})
}

func expectNumber(t *testing.T, c *client, want int) {
	t.Helper()
	m, err := c.next()
	var n int
	if _, serr := fmt.Sscan(m, &n); err != nil || serr != nil || n != want {
		t.Fatalf("got %.30q, %v, want %d", m, err, want)
	}
}

// The next publication shows that one is missing. Repetitions are ignored.
// Shows S10.
func TestPublicationMissingHereIsReadFromTheLog(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{})
	c, sc := l.dial(t)
	_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{})
	l.add(hub.DropNewest, "1")
	c.want("1")
	testenv.Eventually(t, "live", func() bool { p, _ := sc.Position("log"); return !p.Behind })
	l.append("2")
	l.append("3")
	l.add(hub.DropNewest, "4")
	c.want("2", "3", "4")
	_, _ = l.Publish("log", hub.Message{Offset: 2, Encode: text("again")})
	l.add(hub.DropNewest, "5")
	c.want("5")
	if st := l.Stats(); st.Gaps != 1 {
		t.Errorf("%+v", st)
	}
}

// Shows S10.
func TestRewindTellsEveryMember(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{})
	var clients []*client
	for range 5 {
		c, sc := l.dial(t)
		_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{})
		testenv.Eventually(t, "live", func() bool { p, _ := sc.Position("log"); return !p.Behind })
		clients = append(clients, c)
	}
	for i := range 100 {
		l.add(hub.CatchUp, numbered(i))
	}
	l.order.Lock()
	l.mu.Lock()
	l.entries, l.epoch = nil, "new "
	l.mu.Unlock()
	l.Rewind("log")
	l.order.Unlock()
	for _, c := range clients {
		for i := range 100 {
			c.want(numbered(i))
		}
		c.want("lost new 0")
	}
	l.add(hub.CatchUp, "first")
	for _, c := range clients {
		c.want("first")
	}
}

// A replay can move a member to a new log before the hub has published all of the lost one.
func TestLatePublicationOfALostLogDoesNotReachMembersOfTheNewOne(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{})
	l.epoch = "new"
	c, sc := l.dial(t)
	_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{Tag: "new"})
	testenv.Eventually(t, "live", func() bool { p, _ := sc.Position("log"); return !p.Behind })

	late := hub.Message{Offset: 1, Tag: "lost", Encode: func(hub.Form) []byte { return []byte("late") }}
	if _, err := l.Publish("log", late); err != nil {
		t.Fatal(err)
	}
	l.Rewind("log")
	l.add(hub.CatchUp, "first")
	c.want("first")
}

// Nothing is missed meanwhile.
// Shows S10.
func TestFailedReadOfALogIsRepeated(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{HeartbeatInterval: 100 * time.Millisecond})
	l.add(hub.CatchUp, "1")
	l.fail = 3
	c, sc := l.dial(t)
	_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{})
	l.add(hub.CatchUp, "2")
	c.want("1", "2")
}

// Shows S10.
func TestLogThatLacksAPublicationIsNotReadWithoutPause(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{})
	_, sc := l.dial(t)
	_, _ = l.Publish("log", hub.Message{Offset: 7, Encode: text("x")})
	other, osc := l.dial(t)
	_ = osc.Join("log", hub.Everyone, nil)
	_, _ = l.Publish("log", hub.Message{Offset: 8, Encode: text("y")})
	_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{})
	other.want("y")
	stable, last := 0, -1
	testenv.Eventually(t, "reads end", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.reads == last {
			stable++
		} else {
			stable, last = 0, l.reads
		}
		return stable > 20
	})
	if last > 200 {
		t.Errorf("%d reads", last)
	}
}

// Shows S10.
func TestReplacedMessageKeepsItsOffset(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{})
	a, asc := l.dial(t)
	b, bsc := l.dial(t)
	_ = asc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{})
	_ = bsc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{})
	l.add(hub.CatchUp, "1")
	a.want("1")
	b.want("1")
	testenv.Eventually(t, "live", func() bool {
		p, _ := asc.Position("log")
		q, _ := bsc.Position("log")
		return !p.Behind && !q.Behind
	})
	_, _ = l.Publish("log", hub.Message{Offset: l.append("2"), Encode: text("2"), Instead: func(c *hub.Conn) []byte {
		if c == asc {
			return []byte("yours")
		}
		return nil
	}})
	l.add(hub.CatchUp, "3")
	a.want("yours", "3")
	b.want("2", "3")
}

// The message about the loss may find no room when it is first made. It is neither forgotten nor
// overtaken by messages of the new log.
// Shows S10.
func TestLossOfALogIsToldWhateverIsFull(t *testing.T) {
	t.Parallel()
	for _, sent := range []int{2, 1, 0} {
		l := path{}.serveLog(t, hub.Options{AckTimeout: 100 * time.Millisecond})
		c, sc := l.dial(t)
		_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{Window: 2})
		for i := range sent {
			l.add(hub.CatchUp, numbered(i))
			c.want(numbered(i))
		}
		testenv.Eventually(t, "live", func() bool { p, _ := sc.Position("log"); return !p.Behind })
		l.order.Lock()
		l.mu.Lock()
		l.entries, l.epoch = nil, "new "
		l.mu.Unlock()
		for i := range 5 {
			l.append(fmt.Sprint("new", i))
		}
		l.Rewind("log")
		l.order.Unlock()
		if sent == 2 { // the window is full: nothing comes before something is acknowledged
			sc.Ack("log", 2)
		}
		c.want("lost new 5")
		sc.Ack("log", uint64(sent)) // late, of the old log
		l.add(hub.CatchUp, "next")
		c.want("next")
		if p, _ := sc.Position("log"); p.Acked != 0 || p.Sent != 6 || p.Slow {
			t.Errorf("%d sent before: %+v", sent, p)
		}
		sc.Ack("log", 6)
		for i := range 4 { // it does not stall
			l.add(hub.CatchUp, numbered(i))
			c.want(numbered(i))
			sc.Ack("log", uint64(7+i))
		}
	}
}

// Shows B14.
func TestFullWindowStopsAMemberAndAnAckResumesIt(t *testing.T) {
	t.Parallel()
	l := path{}.serveLog(t, hub.Options{})
	c, sc := l.dial(t)
	_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{Window: 4})
	for i := range 20 {
		l.add(hub.CatchUp, numbered(i))
	}
	for i := range 4 {
		c.want(numbered(i))
	}
	p, _ := sc.Position("log")
	if p.Sent != 4 || p.Acked != 0 || !p.Behind {
		t.Fatalf("%+v", p)
	}
	for i := 4; i < 20; i++ {
		if !sc.Ack("log", uint64(i-3)) { // one for one
			t.Fatal("not acknowledged")
		}
		c.want(numbered(i))
	}
	sc.Ack("log", 1)    // late
	sc.Ack("log", 9999) // beyond what was sent
	p, _ = sc.Position("log")
	if p.Acked != 20 || p.Sent != 20 || p.Slow {
		t.Fatalf("%+v", p)
	}
	l.add(hub.CatchUp, "next")
	c.want("next")
	if sc.Ack("other", 1) {
		t.Error("acknowledged a channel that it has not joined")
	}
}

// Shows B14.
func TestLateAckActsAsAFullQueue(t *testing.T) {
	t.Parallel()
	for _, policy := range []hub.Policy{hub.CatchUp, hub.Disconnect, hub.DropNewest, hub.DropOldest} {
		t.Run(policy.String(), func(t *testing.T) {
			t.Parallel()
			l := path{}.serveLog(t, hub.Options{AckTimeout: 50 * time.Millisecond})
			c, sc := l.dial(t)
			_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{Window: 100})
			l.add(policy, "1")
			c.want("1")
			testenv.Eventually(t, "slow", func() bool { p, _ := sc.Position("log"); return p.Slow })
			if st := l.Stats(); st.SlowAcks != 1 {
				t.Errorf("%+v", st)
			}
			l.add(policy, "2")
			if policy == hub.Disconnect {
				c.wantClose(1013)
				return
			}
			sc.Ack("log", 1)
			p, _ := sc.Position("log")
			if p.Slow || p.Acked != 1 {
				t.Errorf("%+v", p)
			}
			l.add(policy, "3")
			if policy == hub.CatchUp {
				c.want("2", "3")
			} else {
				c.want("skip log 1", "3")
			}
		})
	}
}

// Many connections stall, leave, resume at their position and are cut while several publishers run.
// Each connection gets everything after its position, once and in order.
// Shows S10.
func TestSimulatedMembersOfALogMissNothing(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	eachPath(t, func(t *testing.T, p path) {
		const members, publishers, each = 16, 4, 400
		const total = publishers * each
		l := p.small().serveLog(t, hub.Options{QueueMessages: 32, QueueBytes: 64 << 10})
		var wg sync.WaitGroup
		var done atomic.Int64
		for n := range publishers {
			wg.Go(func() {
				rnd := testenv.NewRand(testenv.Seed(t), uint64(n))
				for range each {
					l.order.Lock()
					l.mu.Lock()
					text := fmt.Sprint(len(l.entries), strings.Repeat(" ", rnd.IntN(300)))
					l.mu.Unlock()
					offset := l.append(text)
					if rnd.IntN(10) > 0 { // else the hub does not see it
						_, _ = l.Publish(l.channel, hub.Message{Offset: offset, Policy: hub.CatchUp, Encode: func(hub.Form) []byte { return []byte(text) }})
					}
					l.order.Unlock()
				}
			})
		}
		for n := range members {
			wg.Go(func() {
				defer done.Add(1)
				rnd := testenv.NewRand(testenv.Seed(t), uint64(publishers+n))
				next := 0
				for next < total {
					c, sc := l.dial(t)
					_ = sc.JoinLog("log", hub.Everyone, nil, hub.LogOptions{Offset: uint64(next)})
					for n := rnd.IntN(500); next < total && n > 0; n-- {
						if rnd.IntN(60) == 0 { // leaves and joins again; what is on its way still comes
							sc.Leave("log")
							_ = sc.JoinLog("log", hub.Everyone, []byte("again"), hub.LogOptions{Offset: uint64(next)})
							for {
								m, err := c.next()
								if err != nil {
									t.Error(err)
									return
								}
								if m == "again" {
									break
								}
							}
						}
						m, err := c.next()
						var got int
						if _, serr := fmt.Sscan(m, &got); err != nil || serr != nil || got != next {
							t.Errorf("got %.20q, %v, want %d", m, err, next)
							return
						}
						next++
					}
					_ = c.conn.Close()
				}
			})
		}
		// The last ones may have been unseen: the hub must be told that there is more.
		wg.Go(func() {
			tick := time.NewTicker(5 * time.Millisecond)
			defer tick.Stop()
			for done.Load() < members {
				<-tick.C
				l.order.Lock()
				l.mu.Lock()
				n := len(l.entries)
				l.mu.Unlock()
				if n == total {
					l.mu.Lock()
					last := l.entries[n-1]
					l.mu.Unlock()
					_, _ = l.Publish(l.channel, hub.Message{Offset: uint64(n), Policy: hub.CatchUp, Encode: func(hub.Form) []byte { return []byte(last) }})
				}
				l.order.Unlock()
			}
		})
		wg.Wait()
	})
}
