package writes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live/query"
)

func (w *world) wantCount(user, name string, input object, count int) {
	w.t.Helper()
	r := w.wantVerdict(user, name, input, "ok")
	if string(r.Result) != fmt.Sprintf(`{"count":%d}`, count) || len(r.Records) != 1 || r.Records[0].ID != nil || r.Records[0].Row != nil {
		w.t.Errorf("%s: %v gives %s and %v, want the count %d and a record without a key", user, input, r.Result, r.Records, count)
	}
}

func TestWhereEqualsItsSingleWrites(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		g := generator{testenv.Rand(t)}
		w.exec("INSERT INTO tickets (id, org_id, votes) VALUES (5, 1, 1), (6, 2, 2), (7, 1, 3), (8, 1, 99), (9, 2, 4)")
		before := w.dump()
		verdicts := map[string]int{}
		for _, def := range []tidewire.Write{{Update: object{"title": "x"}}, {Increment: object{"votes": 1}}, {Update: object{"org_id": 2}}, {Delete: true}} {
			def.Entity = "ticket"
			single := w.declare(def)
			for range testenv.Size(5, 200) {
				user, n := g.pick("ann", "ann", "bob", "eve").(string), g.IntN(9)
				def.Where = fmt.Sprint(g.pick("id > $n", "id <= $n", "votes < $n"), g.pick("", " AND locked = 0", " OR coalesce(votes, 0) = 2"))
				condition := strings.NewReplacer("$n", fmt.Sprint(n), "$actor.id", literal(user)).Replace("(" + def.Where + ") AND org_id " + mine)
				ids, want := w.rows("SELECT id FROM tickets WHERE "+condition+" ORDER BY id"), "ok"
				for i := 0; i < len(ids) && want == "ok"; i++ {
					want = w.send(user, single, object{"id": json.Number(ids[i])}).verdict()
				}
				wantRows := w.dump()
				w.restore(before)
				if want == "ok" {
					w.wantCount(user, w.declare(def), object{"n": n}, len(ids))
				} else {
					wantRows = before
					w.wantVerdict(user, w.declare(def), object{"n": n}, want)
				}
				if rows := w.dump(); rows != wantRows {
					t.Fatalf("%+v for %s leaves\n%s\nwant\n%s", def, condition, rows, wantRows)
				}
				w.restore(before)
				verdicts[want]++
			}
		}
		if len(verdicts) < 2 {
			t.Errorf("the verdicts show too little: %v", verdicts)
		}
	})
}

func TestWhereIsBoundedAndIgnoresHiddenRows(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.addCards(1004)
		w.exec(`UPDATE cards SET body = 'no JSON'; UPDATE cards SET owner = 'bob', body = '1', frozen = id / 1004 WHERE id > 1001`)
		where := func(condition string) string {
			return w.declare(tidewire.Write{Entity: "card", Where: condition, Decrement: object{"stock": 1}})
		}
		upTo := where("id <= $upTo")
		w.wantVerdict("ann", upTo, object{"upTo": 1001}, "MUTATION_REFUSED TOO_MANY_ROWS")
		w.wantVerdict("ann", upTo, object{}, "INPUT_INVALID")
		w.wantVerdict("ann", upTo, object{"upTo": nil}, "INPUT_INVALID")
		w.wantVerdict("bob", upTo, object{"upTo": 1004}, "WRITE_FORBIDDEN")
		w.wantCount("eve", upTo, object{"upTo": 1004}, 0)
		w.want("SELECT min(stock) FROM cards", "10")
		parses := "body::int = 1"
		if w.kind == onSQLite {
			parses = "body->>'a' IS NULL"
		}
		w.wantCount("bob", where(parses+" AND id IN WRITABLE card"), nil, 2)
		empty := w.declare(tidewire.Write{Entity: "card", Where: "id IN $ids", Update: trash.Update, MayHide: trash.MayHide})
		for range 2 {
			if r := w.sendWithKey("ann", empty, "key", object{"ids": []int{1, 2, 3, 1002}}); string(r.Result) != `{"count":3}` {
				t.Errorf("the response is %+v", r)
			}
		}
	})
}

func TestStepWithoutMatchesRejectsUnlessItMayMiss(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		def := steps(
			tidewire.Step{Name: "ticket", Entity: "ticket", Key: object{"id": "$id"}, Update: object{"title": "empty"}},
			tidewire.Step{Name: "items", Entity: "item", Where: "ticket_id = $step.ticket.id", Delete: true},
		)
		strict := w.declare(def)
		if r := w.wantVerdict("ann", strict, object{"id": 1}, "ok"); !strings.Contains(string(r.Result), `"items":{"count":2}`) || len(r.Records) != 2 {
			t.Errorf("the response is %s %v", r.Result, r.Records)
		}
		w.wantVerdict("ann", strict, object{"id": 2}, "RECORD_GONE at 1")
		w.want("SELECT id FROM tickets WHERE title = 'empty'", "1")
		def.Steps[1].MayMiss = true
		w.wantVerdict("ann", w.declare(def), object{"id": 2}, "ok")
		w.wantCount("ann", w.declare(tidewire.Write{Entity: "member", Where: "org_id = 1 AND user_id <> $actor.id", Delete: true}), nil, 2)
	})
}

func TestWhereNeedsTheGuardOfTheQueryThatShowsItsColumn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	w.addCards(1)
	onlyAnn := func(_ context.Context, a tidewire.Access) error {
		if a.Actor.ID != "ann" {
			return tidewire.ErrDenied
		}
		return nil
	}
	check(w.node.Query(tidewire.Query{Entity: "card", Guard: tidewire.Public, Definition: query.Definition{Name: "names", Columns: []string{"name"}}}))
	check(w.node.Query(tidewire.Query{Entity: "card", Guard: onlyAnn, Definition: query.Definition{Name: "stocks"}}))
	probe := w.declare(tidewire.Write{Entity: "card", Where: "stock > $n", Update: object{"body": "x"}})
	w.wantCount("ann", probe, object{"n": 1}, 1)
	w.wantVerdict("bob", probe, object{"n": 1}, "WRITE_FORBIDDEN")
}

func TestWhereDropsARowThatStopsMatchingAndLocksNoHiddenOne(t *testing.T) {
	onPostgreSQL(t, func(_ *testing.T, w *world, _ *testenv.Meter) {
		w.addCards(4)
		w.exec("UPDATE cards SET owner = 'bob' WHERE id = 4")
		name := w.declare(tidewire.Write{Entity: "card", Where: "stock = 10", Delete: true})
		hidden, other := must(w.sql.SQL.Begin()), must(w.sql.SQL.Begin())
		must(hidden.Exec("SELECT FROM cards WHERE id = 4 FOR UPDATE"))
		must(other.Exec("UPDATE cards SET stock = 1 WHERE id = 2"))
		var sent sync.WaitGroup
		sent.Go(func() { w.wantCount("ann", name, nil, 2) })
		w.waitsForLock()
		check(other.Commit())
		sent.Wait()
		check(hidden.Rollback())
		w.want("SELECT id FROM cards ORDER BY 1", "2; 4")
	})
}

func TestWhereOverManyRowsTakesAtMostTwiceTheRoundTripsOfOne(t *testing.T) {
	onPostgreSQL(t, func(t *testing.T, w *world, meter *testenv.Meter) {
		w.addCards(1002)
		name := w.declare(tidewire.Write{Entity: "card", Where: "id <= $upTo", Update: trash.Update, MayHide: trash.MayHide})
		trips := func(upTo, count int) int64 {
			meter.RoundTrips.Store(0)
			w.wantCount("ann", name, object{"upTo": upTo}, count)
			return meter.RoundTrips.Load()
		}
		trips(1, 1) // This reads the catalog.
		one, many := trips(2, 1), trips(1002, 1000)
		t.Logf("one row takes %d round trips, and 1,000 take %d", one, many)
		if many > 2*one {
			t.Error("that is too many")
		}
	})
}

func TestWhereFollowsAMigration(t *testing.T) {
	onEach(t, func(_ *testing.T, w *world) {
		name := w.declare(tidewire.Write{Entity: "marker", Where: "id <= $upTo", Increment: object{"seen": 1}})
		w.wantCount("ann", name, object{"upTo": 9}, 1)
		w.exec("ALTER TABLE markers DROP COLUMN note")
		w.wantCount("ann", name, object{"upTo": 9}, 1)
	})
}
