package client_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// large is more than the clients of these tests take.
var large = strings.Repeat("x", 5000)

// runSmall runs a client that takes messages of 1000 bytes.
func (f *fake) runSmall() *running {
	opts := f.options()
	opts.MaxMessageBytes = 1000
	return f.run(opts)
}

// stayed fails unless the client has had one connection.
func (f *fake) stayed() {
	f.t.Helper()
	if dials, _ := f.count(); dials != 1 {
		f.t.Errorf("%d dials, want 1", dials)
	}
}

func TestMessageThatIsTooLargeIsLostAndNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.answer = func(c *fakeConn, m command) bool {
			switch {
			case m.Type != wire.TypeSubscribe || m.Channel != "log":
				return false
			case m.Since == nil:
				c.say(subscribed(m.SID, 7, "A"))
			default:
				c.say(subscribed(m.SID, m.Since.Offset, "A", true))
				c.say(message(12))
			}
			return true
		}
		r := f.runSmall()
		var log, plain journal
		sub, err := r.Subscribe("log", log.options())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.Subscribe("plain", plain.options()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c := f.conn(0)
		tooLarge := func(offset uint64) string {
			return string(wire.Publication{Data: fmt.Appendf(nil, "%q", large)}.Record(false).Message("log", offset))
		}
		c.say(message(8))
		c.say(tooLarge(9))
		synctest.Wait()
		log.want(t, "subscribed 7A false", "message 8A", "lost 1: 8A-9A")
		wantEqual(t, "position", sub.Position(), client.Position{Offset: 9, Epoch: "A"})
		c.say(tooLarge(9))
		c.say(message(10))
		c.say(`{"data":"` + large + `","type":"message","channel":"log","offset":11}`) // nothing is known of it
		c.say(message(12))
		c.say(`{"type":"message","channel":"plain","data":"` + large + `"}`)
		c.say(`{"type":"message","channel":"plain","data":1}`)
		pass(testenv.Size(time.Hour, 24*time.Hour))
		log.want(t, "message 10A", "lost 1: 10A-11A", "message 12A")
		plain.want(t, "subscribed 0 false", "skipped 1", "message 0")
		f.stayed()
		f.end(r)
	})
}

func TestRowsThatAreTooLargeAreRefusedAndAskedForAgain(t *testing.T) {
	t.Parallel()
	for _, first := range []bool{true, false} { // the snapshot, or a patch
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			s := serveQuery(f)
			r := f.runSmall()
			if first {
				s.put(1, large, 0)
			}
			var told told
			q := follow(t, r, nil, told.options())
			if !first {
				told.want(t, "the program", "0 rows, 0 ops")
				f.conn(0).say(s.commit(s.put(1, large, 0)))
			}
			told.want(t, "the program", "MESSAGE_TOO_LARGE")
			pass(4 * time.Minute)
			told.want(t, "the program")
			s.put(1, "small", 0)
			s.set(func() { s.epoch = "another" })
			pass(3 * time.Minute)
			told.want(t, "the program", "1 rows, 0 ops")
			s.holds(q)
			f.stayed()
			f.end(r)
		})
	}
}

func TestClientReadsOnBehindALargeMessageOfANode(t *testing.T) {
	t.Parallel()
	s := startNode(t, "", tidewire.Options{})
	c := s.connect(client.Options{MaxMessageBytes: 1000})
	told := make(chan string, 10)
	sub := s.subscribe(c, "log.a", client.SubscribeOptions{
		OnMessage: func(m client.Message) { told <- string(m.Data) },
		OnLost:    func(l client.Lost) { told <- fmt.Sprint("lost ", l.Count) },
	})
	testenv.Eventually(t, "live", sub.Live)
	for _, data := range []any{1, large, 3} {
		if _, err := s.Publish(t.Context(), "log.a", data, tidewire.PublishOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"1", "lost 1", "3"} {
		if got := <-told; got != want {
			t.Errorf("told %s, want %s", got, want)
		}
	}
}
