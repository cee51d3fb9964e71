package hub

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// A feed publishes twice as much as the line carries. Beside it another channel of the same
// connection has ten messages a second. Whatever the policies of both are, nothing of the calm
// channel is missing or waits long. The connection stays, unless the policy of the feed closes
// those of slow clients.
//
// Shows H05.
func TestBusyChannelHoldsUpNoOther(t *testing.T) {
	const (
		perStep  = 10 // messages of the feed in a step
		step     = 10 * time.Millisecond
		lineTook = 500 * step / time.Second // messages that the line takes in a step
	)
	pad := strings.Repeat("x", 190)
	for _, feed := range []Policy{DropOldest, Latest, CatchUp, DropNewest, Disconnect} {
		closes := feed == DropNewest || feed == Disconnect
		for _, calm := range []Policy{Disconnect, DropNewest, DropOldest, Latest, CatchUp} {
			if !testenv.Long() && calm != Disconnect && calm != feed { // the default, and each policy once
				continue
			}
			t.Run(fmt.Sprint(feed, " beside ", calm), func(t *testing.T) {
				published := map[string]*atomic.Uint64{"feed": {}, "calm": {}}
				read := func(_ *Conn, channel string, after Position, limit int) (next []Replayed, end bool, err error) {
					for at := after.Offset + 1; at <= published[channel].Load() && len(next) < limit; at++ {
						next = append(next, Replayed{Offset: at, Payload: fmt.Append(nil, channel, " ", at, " ", pad)})
					}
					return next, after.Offset+uint64(len(next)) >= published[channel].Load(), nil
				}
				sim(t, Options{QueueMessages: 1024, MaxDropped: 32, Workers: 1, Skipped: tellSkipped, ReadLog: read}, func(t *testing.T, h *Hub) {
					c, l := simConn(h, 0, nil)
					for name, p := range map[string]Policy{"feed": feed, "calm": calm} {
						if p == CatchUp {
							_ = c.JoinLog(name, Everyone, nil, LogOptions{})
						} else {
							_ = c.Join(name, Everyone, nil)
						}
					}
					publish := func(channel string, p Policy) {
						n := published[channel].Add(1)
						m := Message{Policy: p, Key: fmt.Sprint(n), Encode: text(channel, " ", n, " ", pad)}
						if p == CatchUp {
							m.Offset = n
						}
						if _, err := h.Publish(channel, m); err != nil {
							t.Fatal(err)
						}
					}
					sent := map[uint64]time.Time{}
					var came uint64
					var longest time.Duration
					hear := func() {
						for _, f := range l.frames(t) {
							var n uint64
							if _, err := fmt.Sscanf(f, "calm %d", &n); err == nil {
								if came++; came != n {
									t.Errorf("message %d came, want %d", n, came)
									came = n
								}
								longest = max(longest, time.Since(sent[n]))
							}
						}
					}
					for i := 0; i < 1000 && c.closing == nil; i++ { // ten seconds
						for range perStep {
							publish("feed", feed)
						}
						if i%10 == 0 {
							publish("calm", calm)
							sent[published["calm"].Load()] = time.Now()
						}
						l.allow(int(lineTook) * 210)
						time.Sleep(step)
						synctest.Wait()
						hear()
					}
					if waiting := published["calm"].Load() - came; !closes && waiting > 15 || longest > 1200*time.Millisecond {
						t.Errorf("%d messages wait at the end, and the longest has waited %s", waiting, longest)
					}
					if (c.closing != nil) != closes || closes && c.closing.reason.Code != 1013 {
						t.Errorf("closing: %+v", c.closing)
					}
					l.allow(1 << 30)
				})
			})
		}
	}
}

// Two channels have a log. One has messages of 4 KB, twice what the line carries. The large
// messages of the other come all the same, as the two take turns.
//
// Shows H05.
func TestLargeMessagesTakeTurnsWithAFeed(t *testing.T) {
	for _, size := range []int{1000, 20_000, 50_000} {
		published := map[string]*atomic.Uint64{"feed": {}, "calm": {}}
		pad := map[string]string{"feed": strings.Repeat("x", 4000), "calm": strings.Repeat("x", size)}
		read := func(_ *Conn, channel string, after Position, limit int) (next []Replayed, end bool, err error) {
			for at := after.Offset + 1; at <= published[channel].Load() && len(next) < limit; at++ {
				next = append(next, Replayed{Offset: at, Payload: fmt.Append(nil, channel, " ", at, " ", pad[channel])})
			}
			return next, after.Offset+uint64(len(next)) >= published[channel].Load(), nil
		}
		sim(t, Options{QueueMessages: 1024, MaxDropped: 32, Workers: 1, Skipped: tellSkipped, ReadLog: read}, func(t *testing.T, h *Hub) {
			c, l := simConn(h, 0, nil)
			for name := range published {
				_ = c.JoinLog(name, Everyone, nil, LogOptions{})
			}
			publish := func(channel string) {
				n := published[channel].Add(1)
				_, _ = h.Publish(channel, Message{Policy: CatchUp, Offset: n, Encode: text(channel, " ", n, " ", pad[channel])})
			}
			came := 0
			for i := range 2000 { // twenty seconds, with a large message in each
				if publish("feed"); i%100 == 0 {
					publish("calm")
				}
				l.allow(2000)
				time.Sleep(10 * time.Millisecond)
				synctest.Wait()
				for _, f := range l.frames(t) {
					if strings.HasPrefix(f, "calm") {
						came++
					}
				}
			}
			if came < 17 {
				t.Errorf("of 20 messages of %d bytes %d came", size, came)
			}
			l.allow(1 << 30)
		})
	}
}

// An answer takes the place of what may be dropped. It closes the connection only if there is none.
//
// Shows H05.
func TestAnswersNeedNoRoomAmongWhatMayBeDropped(t *testing.T) {
	for policy, stays := range map[Policy]bool{DropNewest: true, DropOldest: true, Latest: true, CatchUp: true, Disconnect: false} {
		sim(t, Options{QueueMessages: 4, Workers: 1, Skipped: tellSkipped}, func(t *testing.T, h *Hub) {
			c, l := simConn(h, 0, nil)
			_ = c.Join("c", Everyone, nil)
			_ = c.Send([]byte("in the hands of the worker"))
			synctest.Wait()
			for i := range 3 {
				_, _ = h.Publish("c", Message{Policy: policy, Key: fmt.Sprint(i), Encode: text(i)})
			}
			if err := c.Send([]byte("answer")); (err == nil) != stays {
				t.Errorf("%s: Send = %v", policy, err)
			}
			l.allow(1 << 30)
			synctest.Wait()
			if got := strings.Join(l.frames(t), " "); strings.Contains(got, "answer") != stays {
				t.Errorf("%s: got %s", policy, got)
			}
		})
	}
}

// A state that finds the queue full takes nothing from the messages of its channel, whatever these
// were promised.
//
// Shows H05.
func TestStatesTakeNoPlaceOfMessages(t *testing.T) {
	const states, all Mask = 2, 3
	sim(t, Options{QueueMessages: 4, Workers: 1, Skipped: tellSkipped}, func(t *testing.T, h *Hub) {
		c, l := simConn(h, 0, nil)
		_ = c.Join("c", all, nil)
		for i := range 4 {
			_, _ = h.Publish("c", Message{Policy: DropNewest, Mask: 1, Encode: text(i)})
		}
		_, _ = h.Publish("c", Message{Policy: Latest, Mask: states, Untold: true, Encode: text("typing")})
		l.allow(1 << 30)
		wantFrames(t, l, "0", "1", "2", "3")
		if got := c.Skipped("c"); got != 1 {
			t.Errorf("Skipped = %d, want 1", got)
		}
	})
}

// Of two full keys or channels, each keeps its newest.
//
// Shows H05.
func TestNewestOfEachChannelStays(t *testing.T) {
	for _, policy := range []Policy{Latest, DropOldest} {
		sim(t, Options{QueueMessages: 2, Workers: 1, Skipped: tellSkipped}, func(t *testing.T, h *Hub) {
			c, l := simConn(h, 0, nil)
			for _, ch := range []string{"first", "front", "back"} {
				_ = c.Join(ch, Everyone, nil)
			}
			_, _ = h.Publish("first", Message{Policy: Disconnect, Encode: text("in the hands of the worker")})
			synctest.Wait()
			for i := range 3 {
				for _, ch := range []string{"front", "back"} {
					_, _ = h.Publish(ch, Message{Policy: policy, Key: fmt.Sprint(i), Encode: text(ch, i)})
				}
			}
			l.allow(1 << 30)
			synctest.Wait()
			if got := strings.Join(l.frames(t), " "); !strings.Contains(got, "back2") {
				t.Errorf("%s: got %s, want the newest", policy, got)
			}
		})
	}
}

// What a member has missed is told to no later membership of the channel.
//
// Shows H05.
func TestMembershipIsToldOnlyWhatItMissed(t *testing.T) {
	sim(t, Options{QueueMessages: 4, Workers: 1, Skipped: tellSkipped}, func(t *testing.T, h *Hub) {
		c, l := simConn(h, 0, nil)
		_ = c.Send([]byte("in the hands of the worker"))
		synctest.Wait()
		_ = c.Join("c", Everyone, nil)
		_, _ = h.Publish("c", Message{Policy: DropOldest, Encode: text("old")})
		c.Leave("c")
		_ = c.Join("c", Everyone, []byte("joined"))
		_ = c.Send([]byte("full"))
		_, _ = h.Publish("c", Message{Policy: DropNewest, Encode: text("missed")})
		_ = c.Send([]byte("in the place of old"))
		l.allow(1 << 30)
		wantFrames(t, l, "in the hands of the worker", "joined", "full", "skip c 1", "in the place of old")
	})
}

// Between two messages that are missing stands a state, which a newer one then replaces. So nothing
// is left between the marks, and they become one.
//
// Shows H05.
func TestMarksDoNotPileUp(t *testing.T) {
	for _, policy := range []Policy{DropOldest, Latest} {
		sim(t, Options{QueueMessages: 4, Workers: 1, Skipped: tellSkipped, WriteTimeout: time.Hour}, func(t *testing.T, h *Hub) {
			c, l := simConn(h, 0, nil)
			_ = c.Join("c", 3, nil)
			_ = c.Send([]byte("in the hands of the worker"))
			synctest.Wait()
			messages := 0
			for i := range 4000 {
				if i%4 == 0 {
					_, _ = h.Publish("c", Message{Policy: Latest, Mask: 2, Untold: true, Encode: text("state")})
				} else {
					_, _ = h.Publish("c", Message{Policy: policy, Key: fmt.Sprint(i), Mask: 1, Encode: text("message")})
					messages++
				}
				c.mu.Lock()
				n := c.queue.n
				c.mu.Unlock()
				if n > 12 {
					t.Errorf("%s: %d frames wait after %d publications", policy, n, i+1)
					break
				}
			}
			l.allow(1 << 30)
			synctest.Wait()
			for _, f := range l.frames(t) {
				var missed int
				if _, err := fmt.Sscanf(f, "skip c %d", &missed); err == nil {
					messages -= missed
				} else if f == "message" {
					messages--
				}
			}
			if messages != 0 {
				t.Errorf("%s: %d messages are not accounted for", policy, messages)
			}
		})
	}
}

// A member acknowledges what it gets. What it was told that it missed it cannot, and nothing waits
// for that.
//
// Shows B14.
func TestMissedPublicationNeedsNoAcknowledgement(t *testing.T) {
	for _, policy := range []Policy{DropNewest, DropOldest} {
		t.Run(policy.String(), func(t *testing.T) { missedNeedsNoAck(t, policy) })
	}
}

func missedNeedsNoAck(t *testing.T, policy Policy) {
	sim(t, Options{
		QueueMessages: 2, Workers: 1, Skipped: tellSkipped, HeartbeatInterval: time.Hour, PongTimeout: time.Hour,
		ReadLog: func(*Conn, string, Position, int) ([]Replayed, bool, error) { return nil, true, nil },
	}, func(t *testing.T, h *Hub) {
		c, l := simConn(h, 0, nil)
		_ = c.JoinLog("c", Everyone, nil, LogOptions{Window: 8})
		synctest.Wait()
		publish := func(n uint64) {
			_, _ = h.Publish("c", Message{Offset: n, Policy: policy, Encode: text(n)})
			synctest.Wait()
		}
		publish(1) // in the hands of the worker
		publish(2)
		_ = c.Send([]byte("in the place of 2"))
		l.allow(1 << 30)
		wantFrames(t, l, "1", "skip c 1", "in the place of 2")
		c.Ack("c", 1)
		time.Sleep(time.Minute)
		publish(3)
		wantFrames(t, l, "3")
		c.Ack("c", 3)
		if p, _ := c.Position("c"); p.Acked != 3 || p.Outstanding != 0 || p.Slow {
			t.Errorf("%+v", p)
		}
		// More are missed than the window has.
		l.mu.Lock()
		l.room = 0
		l.mu.Unlock()
		for n := range uint64(20) {
			publish(4 + n)
		}
		l.allow(1 << 30)
		synctest.Wait()
		for _, f := range l.frames(t) {
			var n uint64
			if _, err := fmt.Sscan(f, &n); err == nil {
				c.Ack("c", n)
			}
		}
		publish(24)
		publish(25)
		wantFrames(t, l, "24", "25")
	})
}

// A log that cannot be read is asked again after a while, however much the connection gets
// meanwhile.
//
// Shows S10.
func TestLogThatFailsIsNotAskedWithEachMessage(t *testing.T) {
	var reads atomic.Int64
	sim(t, Options{Workers: 1, ReadLog: func(*Conn, string, Position, int) ([]Replayed, bool, error) {
		reads.Add(1)
		return nil, false, io.ErrUnexpectedEOF
	}}, func(t *testing.T, h *Hub) {
		c, _ := simConn(h, -1, nil)
		_ = c.JoinLog("log", Everyone, nil, LogOptions{})
		_ = c.Join("feed", Everyone, nil)
		for range 3000 {
			_, _ = h.Publish("feed", Message{Encode: text("x")})
			time.Sleep(time.Millisecond)
		}
		if n := reads.Load(); n < 3 || n > 10 {
			t.Errorf("%d reads in 3 s, want about one in each", n)
		}
	})
}
