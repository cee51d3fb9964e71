package client_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/wire"
)

// An earlier server whose log no longer reaches the client's version skips versions within the
// client's epoch, and does so each time it is asked.
func TestTheSameGapTwiceAsksForASnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := serveQuery(f)
		s.put(1, "a", 0)
		r := f.run(f.options())
		defer f.end(r)
		q := follow(t, r, nil, client.QueryOptions{})
		pass(0)
		_ = f.conn(0).conn.CloseNow()
		s.set(func() { s.mute = true })
		s.commit(s.del(1))
		last := s.commit(s.put(2, "b", 0))
		pass(time.Second)

		c := f.conn(1)
		sid := c.commands(wire.TypeSubscribe)[0].SID
		skipping := wire.Reply{Type: wire.TypeSubscribed, SID: sid, QID: s.qid, Recovered: new(true)}.At(2, s.epoch)
		for range 2 {
			c.say(string(skipping.Encode()))
			c.say(last)
			pass(0)
		}
		if n := len(c.commands(wire.TypeSubscribe)); n != 2 || q.Live() {
			t.Fatalf("%d requests without a delay, live %v; want 2 and false", n, q.Live())
		}
		s.set(func() { s.mute = false })
		pass(500 * time.Millisecond)
		if asked := c.commands(wire.TypeSubscribe); len(asked) != 3 || asked[2].Since.Epoch != "" {
			t.Errorf("requests %+v, want a third one for a snapshot", asked)
		}
		s.holds(q)
	})
}

// wantBackoff calls provoke, which makes the client ask again, and checks the growing delays.
func wantBackoff(t *testing.T, c *fakeConn, provoke func()) {
	t.Helper()
	requests := func() int { return len(c.commands(wire.TypeSubscribe)) }
	for _, delay := range []time.Duration{0, 500 * time.Millisecond, time.Second, 2 * time.Second} {
		before := requests()
		provoke()
		pass(delay * 9 / 10)
		if delay > 0 && requests() != before {
			t.Fatalf("the client asked again before %s", delay)
		}
		pass(delay / 10)
		if got := requests() - before; got != 1 {
			t.Fatalf("%d requests after %s, want 1", got, delay)
		}
	}
}

func TestRequestsForRowsBackOffUntilAPatchApplies(t *testing.T) {
	t.Parallel()
	for name, broken := range map[string]string{
		"gap":      `{"type":"patch","qid":"8f3a","version":3,"ops":[],"sum":"0000000000000000"}`,
		"checksum": `{"type":"patch","qid":"8f3a","version":2,"ops":[],"sum":"0000000000000001"}`,
		"items":    `{"type":"snapshot","qid":"8f3a","version":1,"epoch":"e.1","key":["id"],"items":[],"sum":"0000000000000001"}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				s := serveQuery(f)
				r := f.run(f.options())
				defer f.end(r)
				q := follow(t, r, nil, client.QueryOptions{})
				pass(0)
				c := f.conn(0)
				wantBackoff(t, c, func() { c.say(broken) })

				c.say(s.commit(s.put(1, "a", 0)))
				s.commit(s.put(2, "b", 0))
				c.say(s.commit(s.put(3, "c", 0)))
				pass(0)
				s.holds(q)
				if asked := s.asked(); asked[len(asked)-1].Offset != 2 {
					t.Errorf("a later gap asked for %+v, want the patches after version 2", asked[len(asked)-1])
				}
			})
		})
	}
}

func TestRequestsForARosterBackOffUntilAChangeApplies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		r := f.run(f.options())
		defer f.end(r)
		if _, err := r.Subscribe("room", client.SubscribeOptions{Presence: &client.Presence{Observe: true}}); err != nil {
			t.Fatal(err)
		}
		pass(0)
		c := f.conn(0)
		const snapshot = `{"type":"presence","channel":"room","version":1,"total":0,"snapshot":[]}`
		change := func(version int) {
			c.say(fmt.Sprintf(`{"type":"presence","channel":"room","version":%d,"total":0}`, version))
		}
		wantBackoff(t, c, func() {
			c.say(snapshot)
			change(3)
		})

		before := len(c.commands(wire.TypeSubscribe))
		c.say(snapshot)
		change(2)
		change(4)
		pass(0)
		if got := len(c.commands(wire.TypeSubscribe)) - before; got != 1 {
			t.Errorf("a later gap made %d requests at once, want 1", got)
		}
	})
}
