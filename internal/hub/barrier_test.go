package hub_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/hub/barrier"
)

// gated is a connection of the channels a and b, in a hub whose barrier the test advances.
type gated struct {
	*testing.T
	server  *server
	client  *client
	conn    *hub.Conn
	barrier *barrier.Barrier
}

func (g gated) must(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

// publish sends each message to the channel that its first letter names.
func (g gated) publish(messages ...string) {
	g.Helper()
	for _, m := range messages {
		_, err := g.server.Publish(m[:1], hub.Message{Encode: text(m)})
		g.must(err)
	}
}

func (g gated) round() { g.barrier.Pass(g.barrier.Begin()) }

// wantNothingMore shows that no withheld message is written, because an urgent one overtakes it.
func (g gated) wantNothingMore() {
	g.Helper()
	g.must(g.conn.SendUrgent([]byte("urgent")))
	g.client.want("urgent")
}

func TestBarrierWithholdsPublications(t *testing.T) {
	for name, test := range map[string]func(gated){
		"until a later round has ended": func(g gated) {
			g.publish("a1")
			round := g.barrier.Begin()
			g.publish("b2")
			g.must(g.conn.Send([]byte("reply")))
			g.barrier.Pass(round)
			g.client.want("a1")
			g.wantNothingMore()
			g.round()
			g.client.want("b2", "reply")
		},
		"until all holds have ended, and for good on a channel that was left": func(g gated) {
			g.publish("a1", "b2")
			first := g.conn.Hold()
			g.round()
			second := g.conn.Hold()
			first()
			g.wantNothingMore()
			g.conn.Leave("a")
			second()
			g.client.want("b2")
		},
		"not during a lease, but during a hold that begins then": func(g gated) {
			round := g.barrier.Begin()
			g.barrier.Pass(round)
			g.barrier.Lease(round, time.Now().Add(time.Hour), time.Now().Add(time.Hour))
			g.publish("a1")
			g.client.want("a1")
			release := g.conn.Hold()
			g.publish("a2", "b3")
			g.round()
			g.conn.Leave("a")
			release()
			g.client.want("b3")
		},
		"for good if the connection closes": func(g gated) {
			g.publish("a1")
			g.round()
			g.publish("a2")
			g.conn.Close(1008, "")
			g.round()
			g.client.want("a1")
			g.client.wantClose(1008)
		},
		"and the reply of a join that was revoked": func(g gated) {
			g.must(g.conn.Join("c", hub.Everyone, []byte("state of c")))
			release := g.conn.Hold()
			g.round()
			g.conn.Leave("c")
			release()
			_, err := g.client.next()
			if closed, ok := err.(closeError); !ok || closed.code() != 1013 {
				g.Errorf("the next read returned %v, want a close with 1013", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachPath(t, func(t *testing.T, p path) {
				g := gated{T: t, barrier: barrier.New()}
				// The acknowledgement timeout sets how often the sweep looks for a stall.
				g.server = p.serve(t, hub.Options{Barrier: g.barrier, AckTimeout: 1}, nil)
				g.client, g.conn = g.server.dial(t)
				g.must(g.conn.Join("a", hub.Everyone, nil))
				g.must(g.conn.Join("b", hub.Everyone, nil))
				test(g)
			})
		})
	}
}
