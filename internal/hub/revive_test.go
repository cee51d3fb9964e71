package hub

import (
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Whatever a member of a log has gone through, it gets what is published when it reads and
// acknowledges again. Under CatchUp it has missed nothing.
//
// Shows B14.
func TestMemberOfALogIsNeverLeftForDead(t *testing.T) {
	seeds := testenv.Rand(t)
	for round := range testenv.Size(90, 300) {
		seed := seeds.Uint64()
		policy := []Policy{CatchUp, DropNewest, DropOldest}[round%3]
		t.Run(fmt.Sprint(policy, " ", seed), func(t *testing.T) { revive(t, policy, testenv.NewRand(seed, 0)) })
		if t.Failed() {
			return
		}
	}
}

func revive(t *testing.T, policy Policy, rnd *rand.Rand) {
	var mu sync.Mutex
	var head uint64 // of the log
	fails := 0      // reads of it
	read := func(_ *Conn, _ string, after Position, limit int) (next []Replayed, end bool, err error) {
		mu.Lock()
		defer mu.Unlock()
		if fails > 0 {
			fails--
			return nil, false, io.ErrUnexpectedEOF
		}
		for at := after.Offset + 1; at <= head && len(next) < limit; at++ {
			next = append(next, Replayed{Offset: at, Payload: fmt.Append(nil, at)})
		}
		return next, after.Offset+uint64(len(next)) >= head, nil
	}
	sim(t, Options{
		QueueMessages: 4 + rnd.IntN(12), Workers: 1, Skipped: tellSkipped, ReadLog: read,
		HeartbeatInterval: time.Hour, PongTimeout: time.Hour, WriteTimeout: time.Hour,
	}, func(t *testing.T, h *Hub) {
		c, l := simConn(h, 0, nil)
		o := LogOptions{Window: rnd.IntN(8)}
		_ = c.Join("feed", Everyone, nil)
		_ = c.JoinLog("c", Everyone, nil, o)
		var at uint64           // what the client has
		joins, deaf := 0, false // until the answer to the last join
		hear := func() {
			synctest.Wait()
			for _, f := range l.frames(t) {
				var n uint64
				if f == fmt.Sprint("joined ", joins) {
					deaf = false
				}
				if _, err := fmt.Sscan(f, &n); err != nil || deaf {
					continue
				}
				if n <= at || policy == CatchUp && n != at+1 {
					t.Errorf("%d comes after %d", n, at)
				}
				at = n
			}
		}
		publish := func() {
			mu.Lock()
			head++
			n := head
			mu.Unlock()
			if rnd.IntN(8) > 0 { // else the hub does not see it
				_, _ = h.Publish("c", Message{Offset: n, Policy: policy, Encode: text(n)})
			}
		}
		for range 200 {
			switch rnd.IntN(12) {
			case 0, 1, 2, 3:
				publish()
			case 4:
				_, _ = h.Publish("feed", Message{Policy: []Policy{DropNewest, DropOldest, Latest}[rnd.IntN(3)], Encode: text("x")})
			case 5:
				if waiting, _ := c.Kept(); policy != CatchUp || waiting < 4 {
					_ = c.Send([]byte("answer"))
				}
			case 6, 7:
				l.allow(rnd.IntN(40))
			case 8:
				hear()
				c.Ack("c", at)
			case 9:
				time.Sleep(time.Duration(rnd.IntN(8)) * time.Second)
			case 10:
				mu.Lock()
				fails = rnd.IntN(3)
				mu.Unlock()
			case 11:
				if waiting, _ := c.Kept(); rnd.IntN(3) == 0 && waiting < 4 {
					hear()
					joins++
					o.Offset, deaf = at, true
					if rnd.IntN(2) == 0 {
						c.Leave("c")
					}
					_ = c.JoinLog("c", Everyone, fmt.Append(nil, "joined ", joins), o)
				}
			}
		}
		if c.closing != nil {
			return
		}
		l.allow(1 << 30)
		for range 300 { // the log holds more than a window
			hear()
			c.Ack("c", at)
			time.Sleep(time.Second)
		}
		mu.Lock()
		head++
		n := head
		mu.Unlock()
		_, _ = h.Publish("c", Message{Offset: n, Policy: policy, Encode: text(n)})
		time.Sleep(10 * time.Second)
		hear()
		if at != n {
			p, _ := c.Position("c")
			t.Errorf("the client has %d of %d; %+v", at, n, p)
		}
	})
}
