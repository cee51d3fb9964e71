package writes_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
)

// asker looks up the writes of a world on a second node.
type asker struct {
	*world
	url string
}

func (w *world) newAsker(declared ...tidewire.Mutation) asker {
	other := w.newNode(slog.New(slog.DiscardHandler))
	for _, m := range declared {
		m.Guard = tidewire.Public
		check(w.node.Mutation(m))
		check(other.Mutation(m))
	}
	return asker{w, app.Serve(w.t, other, "").URL}
}

// lookUp returns the answer, with only the numbers of its keys.
func (a asker) lookUp(user, name string, keys any) string {
	found := app.LookUp(a.t, a.url, http.Header{"X-User": {user}}, object{name: keys})
	return strings.ReplaceAll(found, strings.TrimSuffix(app.OutboxKey(0), "0"), "")
}

func (a asker) wantFound(user, name string, keys any, want string) {
	a.t.Helper()
	if got := a.lookUp(user, name, keys); got != want {
		a.t.Errorf("%s looks up %s: %.300s, want %s", user, name, got, want)
	}
}

// function returns a mutation that runs f in a transaction, on PostgreSQL with a pool of its own.
func (w *world) function(name string, f func(*mutation.Call) any) tidewire.Mutation {
	store := must(w.db.(interface {
		Writes(context.Context) (mutation.Store, error)
	}).Writes(w.t.Context()))
	if w.kind == onPostgres {
		pool := must(pgxpool.New(w.t.Context(), w.sql.Source))
		w.t.Cleanup(pool.Close)
		store = postgres.Writes(pool)
	}
	run := func(_ context.Context, _ mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		return f(c), nil, nil
	}
	return tidewire.Mutation{Name: name, Run: mutation.Mutation{Store: store, Run: run}}
}

func TestAnotherNodeFindsOnlyTheActorsAppliedWrites(t *testing.T) {
	onEach(t, func(_ *testing.T, w *world) {
		a := w.newAsker(
			tidewire.Mutation{Name: "add", Write: &tidewire.Write{Entity: "tag", Insert: object{"name": "$name", "main": "$main"}}},
			tidewire.Mutation{Name: "sql", Write: &tidewire.Write{SQL: []string{"INSERT INTO tags (id, name, main) VALUES (77, 'x', 0) RETURNING id, name"}, Unfiltered: true}},
			tidewire.Mutation{Name: "elsewhere", Run: mutation.Mutation{Store: mutation.NewMemory()}},
		)
		keys := []string{app.OutboxKey(1), app.OutboxKey(2), app.OutboxKey(3)}
		a.wantFound("ann", "add", keys, `{}`)

		added := w.sendWithKey("ann", "add", keys[0], object{"name": "new", "main": 0})
		w.sendWithKey("ann", "add", keys[1], object{"name": "c", "main": 1}) // The write rule forbids it.
		a.wantFound("ann", "add", keys, fmt.Sprintf(`{"1":{"records":[{"of":"tag","id":%v}]}}`, added.Records[0].ID))
		a.wantFound("bob", "add", keys, `{}`)
		a.wantFound("", "add", keys, `{}`)

		w.sendWithKey("ann", "sql", keys[2], object{})
		a.wantFound("ann", "sql", keys[2:], `{"3":{"result":[{"id":77}]}}`)

		w.sendWithKey("ann", "add", "order-17", object{"name": "other", "main": 0})
		a.wantFound("ann", "add", []string{"order-17"}, `{"order-17":null}`)
		a.wantFound("ann", "elsewhere", keys[:1], `{"1":null}`)
		a.wantFound("ann", "undeclared", keys[:1], `{"1":null}`)
		a.wantFound("ann", "add", slices.Repeat(keys[:1], 251), "DATA_INVALID")
		a.wantFound("ann", "add", 7, "DATA_INVALID")
	})
}

func TestALookupDoesNotWaitForItsWrite(t *testing.T) {
	onEach(t, func(_ *testing.T, w *world) {
		claimed := make(chan struct{})
		release := make(chan struct{})
		a := w.newAsker(w.function("slow", func(*mutation.Call) any {
			close(claimed)
			<-release
			return object{"key": 7}
		}))
		keys := []string{app.OutboxKey(1)}
		a.wantFound("ann", "slow", keys, `{}`)
		var write sync.WaitGroup
		write.Go(func() { w.sendWithKey("ann", "slow", keys[0], object{}) })
		<-claimed
		a.wantFound("ann", "slow", keys, `{}`)
		close(release)
		write.Wait()
		a.wantFound("ann", "slow", keys, `{"1":{"result":{"key":7}}}`)
	})
}

func TestALookupIsBoundedInWhatItReadsAndSends(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		large := strings.Repeat("x", 250_000)
		a := w.newAsker(
			w.function("read", func(*mutation.Call) any { return large }),
			w.function("sent", func(*mutation.Call) any { return object{"key": large} }),
		)
		for name, fitting := range map[string]int{"read": 8, "sent": 1} {
			var keys []string
			for i := range fitting + 1 {
				keys = append(keys, app.OutboxKey(i)+name)
				w.sendWithKey("ann", name, keys[i], object{})
			}
			if got := a.lookUp("ann", name, keys); strings.Count(got, "null") != 1 {
				t.Errorf("%s: %.300s, want one write of which the server cannot tell", name, got)
			}
		}
	})
}

func TestALookupShowsNoColumnThatARepetitionHides(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		const body = `{"input": {}, "sentAgoMs": 1}`
		w.createStaff()
		key := app.OutboxKey(1)
		serve := func(payroll tidewire.Query, guard tidewire.Guard) {
			w.serveStaff(payroll)
			def := tidewire.Write{SQL: []string{"UPDATE people SET name = 'x' RETURNING salary"}}
			def.Unfiltered = true
			check(w.node.Mutation(tidewire.Mutation{Name: "only", Guard: guard, Write: &def}))
		}
		serve(tidewire.Query{}, tidewire.Public)
		if got := w.post("bob", "only", key, body); !strings.Contains(got, salary) {
			t.Fatalf("the first response = %s, want the salary", got)
		}

		serve(ownPayroll, onlyIf(func(tidewire.Access) bool { return false }))
		a := asker{w, app.Serve(t, w.node, "").URL}
		repeated := w.post("bob", "only", key, body)
		for _, name := range []string{"only", "insert"} {
			found := a.lookUp("bob", name, []string{key})
			if !strings.HasPrefix(found, `{"1":{`) || strings.Contains(found, salary) != strings.Contains(repeated, salary) {
				t.Errorf("the lookup as %s = %s, but the repetition = %s", name, found, repeated)
			}
		}
	})
}
