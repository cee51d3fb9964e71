package hub_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/hub"
)

func TestValveHoldsBackOneChannelOfOneConnection(t *testing.T) {
	large := "a" + strings.Repeat(".", 600)
	for name, test := range map[string]func(gated, *hub.Valve){
		"until it is opened": func(g gated, v *hub.Valve) {
			g.publish("a1", "b2", "a3")
			g.client.want("b2")
			v.Open()
			g.publish("a4")
			g.client.want("a1", "a3", "a4")
		},
		"a release ends at its count": func(g gated, v *hub.Valve) {
			g.publish("a1")
			count := v.Count()
			g.publish("a2")
			v.Release(count)
			g.publish("b3")
			g.client.want("a1", "b3")
		},
		"messages beyond half a queue are reported": func(g gated, v *hub.Valve) {
			g.publish("a1", "a2", "a3", "a4", "a5", "a6")
			v.Open()
			g.client.want("a1", "a2", "a3", "a4", "skip a 2")
		},
		"so are bytes, but the first message always fits": func(g gated, v *hub.Valve) {
			g.publish(large, "a2")
			v.Open()
			g.client.want(large, "skip a 1")
		},
		"a membership that has ended gets nothing": func(g gated, v *hub.Valve) {
			g.publish("a1")
			g.conn.Leave("a")
			g.must(g.conn.Join("a", hub.Everyone, nil))
			g.publish("a2", "b3")
			g.client.want("b3")
			v.Open()
			g.client.want("a2")
		},
		"a discarded valve delivers nothing": func(g gated, v *hub.Valve) {
			g.publish("a1")
			v.Discard()
			g.publish("a2")
			g.client.want("a2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachPath(t, func(t *testing.T, p path) {
				g := gated{T: t, server: p.serve(t, hub.Options{QueueMessages: 8, QueueBytes: 1000, Skipped: skipped}, nil)}
				g.client, g.conn = g.server.dial(t)
				g.must(g.conn.Join("a", hub.Everyone, nil))
				g.must(g.conn.Join("b", hub.Everyone, nil))
				test(g, g.conn.CloseValve("a"))
			})
		})
	}
}
