package rowsecurity_test

import (
	"bytes"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

// countRoundTrips returns the URL of a proxy that counts the answers of PostgreSQL on the
// connections that have claimed an idempotency key.
func countRoundTrips(t *testing.T, database string, trips *atomic.Int64) string {
	watch := func() testenv.Hooks {
		var writes atomic.Bool
		return testenv.Hooks{
			ToServer: func(data []byte) {
				if bytes.Contains(data, []byte("tidewire_mutations (actor")) {
					writes.Store(true)
				}
			},
			ToClient: testenv.PostgresMessages(func(kind byte, _ []byte) {
				if kind == testenv.ReadyForQuery && writes.Load() {
					trips.Add(1)
				}
			}),
		}
	}
	return testenv.NewProxy(t, database, testenv.ProxyOptions{Watch: watch}).URL
}

// This test runs alone. A role that another test creates has the policies planned again, on the
// connection whose round trips are counted.
func TestRoundTripsOfWritesUnderTheRole(t *testing.T) {
	d := newDatabase(t, teams+policy("docs", "translatable(team)"))
	const member = "EXISTS (SELECT 1 FROM members m WHERE m.team = docs.team AND m.who = $actor.id)"
	decl := declarations{writes: map[string]tidewire.Write{}}
	for name, e := range map[string]tidewire.Entity{"rule": {Visible: member}, "role": {RowSecurity: true}, "both": {Visible: member, RowSecurity: true}} {
		e.Name, e.From, e.Writable = name, "docs", []string{"title"}
		e.Unfiltered = e.Visible != ""
		decl.entities = append(decl.entities, e)
		decl.writes["insert "+name] = tidewire.Write{Entity: name, Insert: object{"id": "$id", "team": 1}}
		decl.writes["update "+name] = tidewire.Write{Entity: name, Update: object{"title": "a"}}
		decl.writes["sql "+name] = tidewire.Write{
			RowSecurity: e.RowSecurity, Unfiltered: !e.RowSecurity,
			SQL: []string{"UPDATE docs SET title = 'b' WHERE id = $id"},
		}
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
		most := fewest[op+" rule"]
		if op == "insert" { // Only a rule lets an insert be conditional, so the role's is stepwise.
			most = 4
		}
		if most < 2 || fewest[op+" role"] > most || fewest[op+" both"] > most {
			t.Errorf("%s: round trips %v, want at most %d with the role", op, fewest, most)
		}
	}
}
