package rowsecurity_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/storage/postgres"
)

// countRoundTrips returns the URL of a proxy that counts the answers of PostgreSQL on the
// connections that have claimed an idempotency key.
func countRoundTrips(t *testing.T, database string, trips *atomic.Int64) string {
	u := must(url.Parse(database))
	target, l := u.Host, must(net.Listen("tcp", "127.0.0.1:0"))
	var work sync.WaitGroup
	work.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server := must(net.Dial("tcp", target))
			var writes atomic.Bool
			work.Go(func() {
				defer server.Close()
				buffer := make([]byte, 64<<10)
				for n, err := client.Read(buffer); err == nil; n, err = client.Read(buffer) {
					if bytes.Contains(buffer[:n], []byte("tidewire_mutations (actor")) {
						writes.Store(true)
					}
					_, _ = server.Write(buffer[:n])
				}
			})
			work.Go(func() {
				defer client.Close()
				head := make([]byte, 5)
				for _, err := io.ReadFull(server, head); err == nil; _, err = io.ReadFull(server, head) {
					if head[0] == 'Z' && writes.Load() { // ReadyForQuery
						trips.Add(1)
					}
					_, _ = client.Write(head)
					_, _ = io.CopyN(client, server, int64(binary.BigEndian.Uint32(head[1:]))-4)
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

func TestRoleAddsNoRoundTripToAWrite(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "translatable(team)"))
	const member = "EXISTS (SELECT 1 FROM members m WHERE m.team = docs.team AND m.who = $actor.id)"
	decl := declarations{writes: map[string]tidewire.Write{}}
	for name, e := range map[string]tidewire.Entity{"rule": {Visible: member}, "role": {RowSecurity: true}, "both": {Visible: member, RowSecurity: true}} {
		e.Name, e.From, e.Writable = name, "docs", []string{"title"}
		decl.entities = append(decl.entities, e)
		decl.writes["insert "+name] = tidewire.Write{Entity: name, Insert: object{"id": "$id", "team": 1}}
		decl.writes["update "+name] = tidewire.Write{Entity: name, Update: object{"title": "a"}}
		decl.writes["sql "+name] = tidewire.Write{RowSecurity: e.RowSecurity, SQL: []string{"UPDATE docs SET title = 'b' WHERE id = $id"}}
		decl.writes["delete "+name] = tidewire.Write{Entity: name, Delete: true}
	}
	var trips atomic.Int64
	u := serve(t, postgres.Options{URL: countRoundTrips(t, d.url, &trips), ReplicationURL: d.url, Writes: 1}, decl).user(1)
	ops, fewest := []string{"insert", "update", "sql", "delete"}, map[string]int64{}
	for _, name := range []string{"rule", "role", "both"} {
		for range 4 { // the first writes also read the catalog
			for _, op := range ops {
				before := trips.Load()
				u.wantWrite(op+" "+name, object{"id": 10}, ok)
				if n := trips.Load() - before; fewest[op+" "+name] == 0 || n < fewest[op+" "+name] {
					fewest[op+" "+name] = n
				}
			}
		}
	}
	t.Log(fewest)
	for _, op := range ops {
		if most := fewest[op+" rule"]; most < 2 || fewest[op+" role"] > most || fewest[op+" both"] > most {
			t.Errorf("%s: round trips %v, want no more with the role than with a rule", op, fewest)
		}
	}
}
