package writes_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire"
)

// counting returns the URL of a proxy that counts PostgreSQL's answers.
func counting(t *testing.T, database string, trips *atomic.Int64) string {
	u := must(url.Parse(database))
	target, l := u.Host, must(net.Listen("tcp", "127.0.0.1:0"))
	var work sync.WaitGroup
	work.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server := must(net.Dial("tcp", target))
			work.Go(func() {
				defer server.Close()
				_, _ = io.Copy(server, client)
			})
			work.Go(func() {
				defer client.Close()
				head := make([]byte, 5)
				for _, err := io.ReadFull(server, head); err == nil; _, err = io.ReadFull(server, head) {
					if head[0] == 'Z' { // ReadyForQuery
						trips.Add(1)
					}
					_, _ = io.CopyN(client, io.MultiReader(bytes.NewReader(head), server), int64(binary.BigEndian.Uint32(head[1:]))+1)
				}
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		work.Wait()
	})
	u.Host = l.Addr().String()
	return u.String()
}

func TestRoundTripsOfUpsertsIncrementsAndLists(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{onPostgres, onPolicies} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var trips atomic.Int64
			w := newWorld(t, kind, func(url string) string { return counting(t, url, &trips) })
			next := 0
			// The first write reads the catalog, and the second is counted.
			count := func(def tidewire.Write, input func(n int) object) int64 {
				name := w.declare(def)
				for range 2 {
					next++
					trips.Store(0)
					w.wantVerdict("ann", name, input(next), "ok")
				}
				return trips.Load()
			}
			atMost := func(what string, got, want int64) {
				t.Logf("%s: %d round trips, against %d", what, got, want)
				if got > want {
					t.Errorf("%s takes too many", what)
				}
			}
			marker := func(n int) object { return object{"ticket": 10 + n, "user": "ann", "seen": 1} }
			atMost("an upsert that inserts", count(markRead, marker), count(tidewire.Write{Entity: "marker", Insert: markRead.Upsert}, marker))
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
