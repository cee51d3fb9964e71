package writes_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestRoundTripsOfUpsertsIncrementsAndLists(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{onPostgres, onPolicies} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var meter *testenv.Meter
			w := newWorld(t, kind, func(url string) string {
				meter = testenv.NewMeter(t, url)
				return meter.URL
			})
			next := 0
			// The first write reads the catalog, and the second is counted.
			count := func(def tidewire.Write, input func(n int) object) int64 {
				name := w.declare(def)
				for range 2 {
					next++
					meter.RoundTrips.Store(0)
					w.wantVerdict("ann", name, input(next), "ok")
				}
				return meter.RoundTrips.Load()
			}
			atMost := func(what string, got, want int64) {
				t.Logf("%s: %d round trips, against %d", what, got, want)
				if got > want {
					t.Errorf("%s takes too many", what)
				}
			}
			marker := func(n int) object { return object{"ticket": 10 + n, "user": "ann", "seen": 1} }
			atMost("an upsert that inserts", count(markRead, marker), count(tidewire.Write{Entity: "marker", Insert: markRead.Upsert}, marker))
			if kind == onPostgres {
				atMost("an upsert that inserts", count(markRead, marker), 2)
				addItem := tidewire.Write{Entity: "item", Insert: object{"ticket_id": 1, "text": "a"}}
				atMost("an insert under IN VISIBLE, with a trigger", count(addItem, func(int) object { return object{} }), 2)
			}
			update := count(tidewire.Write{Entity: "marker", Update: object{"seen": 2}}, func(int) object { return object{"id": 1} })
			atMost("an upsert that updates", count(markRead, func(int) object { return marker(-9) }), update)
			atMost("an increment", count(tidewire.Write{Entity: "marker", Increment: object{"seen": 1}}, func(int) object { return object{"id": 1} }), update)

			children := func(n int) func(int) object {
				return func(int) object { return object{"org": 1, "items": texts(slices.Repeat([]string{"a"}, n)...)} }
			}
			atMost("a parent with 100 children", count(openTicket, children(100)), 2*count(openTicket, children(1)))

			ids := func(size int) func(int) object {
				return func(int) object {
					var ids []json.Number
					for _, id := range w.rows(fmt.Sprint("SELECT id FROM items WHERE id > 3 LIMIT ", size)) {
						ids = append(ids, json.Number(id))
					}
					return object{"ids": ids}
				}
			}
			for what, s := range map[string]tidewire.Step{"40 updates": {Update: object{"text": "z"}}, "40 deletes": {Delete: true}} {
				s.Entity, s.Each, s.Key = "item", "$ids", object{"id": "$item"}
				def := tidewire.Write{Steps: []tidewire.Step{s}}
				atMost(what, count(def, ids(40)), 2*count(def, ids(1)))
			}
		})
	}
}
