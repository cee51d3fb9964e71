package writes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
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
			for range testenv.Size(2, 10) {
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
		first := tidewire.Step{Entity: "card", Where: "id = 1", Decrement: object{"stock": 1}}
		others := tidewire.Step{Entity: "card", Where: "id > 1", Delete: true}
		w.wantVerdict("ann", w.declare(steps(first, others)), nil, "MUTATION_REFUSED TOO_MANY_ROWS at 1")
		w.wantVerdict("ann", where("$upTo IS NULL OR id <= $upTo"), object{"upTo": nil}, "INPUT_INVALID")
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

func onlyAnn(_ context.Context, a tidewire.Access) error {
	if a.Actor.ID != "ann" {
		return tidewire.ErrDenied
	}
	return nil
}

// Ann's list has only some cards. Bob knows the cards only from their total, and so no stock.
func TestWhereBesideATotalNeedsAQueryThatShowsItsColumn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	w.addCards(1)
	total := query.Definition{Name: "total", Values: map[string]string{"n": "count(*)"}}
	check(w.node.Query(tidewire.Query{Entity: "card", Guard: tidewire.Public, Definition: total}))
	check(w.node.Query(tidewire.Query{Entity: "card", Guard: onlyAnn, Definition: query.Definition{Name: "stocks", Where: "name <> ''"}}))
	probe := w.declare(tidewire.Write{Entity: "card", Where: "stock > $n", Update: object{"body": "x"}})
	w.wantCount("ann", probe, object{"n": 1}, 1)
	w.wantVerdict("bob", probe, object{"n": 1}, "WRITE_FORBIDDEN")
}

func TestWhereNeedsTheGuardOfTheQueryThatShowsItsColumn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	w.addCards(1)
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
		name := w.declare(tidewire.Write{Entity: "card", Where: "stock = $n", Delete: true})
		// A first call begins again after it has read the catalog, and would then match anew.
		w.exec("INSERT INTO cards (id, stock) VALUES (5, 5)")
		w.wantCount("ann", name, object{"n": 5}, 1)
		hidden, other := must(w.sql.SQL.Begin()), must(w.sql.SQL.Begin())
		must(hidden.Exec("SELECT FROM cards WHERE id = 4 FOR UPDATE"))
		must(other.Exec("UPDATE cards SET stock = 1 WHERE id = 2"))
		var sent sync.WaitGroup
		sent.Go(func() { w.wantCount("ann", name, object{"n": 10}, 2) })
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

func TestWhereDeletesRowsThatCascadeToEachOther(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		reference := " REFERENCES tickets (id) ON DELETE CASCADE"
		if w.kind == onMySQL {
			reference = ", ADD FOREIGN KEY (parent)" + reference
		}
		w.exec("ALTER TABLE tickets ADD parent integer" + reference)
		name := w.declare(tidewire.Write{Entity: "ticket", Where: "id >= $least", Delete: true})
		for _, firstChild := range []int{101, 120} { // The second is behind a group of writes.
			for id := 100; id < 125; id++ {
				w.exec(fmt.Sprintf("INSERT INTO tickets (id, org_id) VALUES (%d, 1)", id))
			}
			w.exec(fmt.Sprintf("UPDATE tickets SET parent = id - 1 WHERE id IN (%d, %d)", firstChild, firstChild+1))
			w.wantCount("ann", name, object{"least": 100}, 25)
			if left := w.rows("SELECT id FROM tickets WHERE id >= 100"); len(left) > 0 {
				t.Fatalf("the tickets %v are left", left)
			}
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

func TestWhereEvaluatesNoHiddenRowAndWritesInKeyOrder(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.addCards(12)
		w.exec(`UPDATE cards SET body = '1'; UPDATE cards SET owner = 'zoe', body = 'no JSON' WHERE id = 12`)
		// Databases test a subquery last, and PostgreSQL alone can evaluate this policy.
		e := tidewire.Entity{Name: "held", From: "cards", Visible: "owner = $actor.id OR EXISTS (SELECT 1 FROM members WHERE user_id = cards.owner)"}
		e.Write = "TRUE"
		parses := "body::int = 1"
		switch w.kind {
		case onSQLite:
			parses = "body->>'a' IS NULL"
		case onPolicies:
			w.exec(`CREATE FUNCTION holds(who text) RETURNS boolean STABLE LANGUAGE plpgsql AS $$ BEGIN LOOP RETURN who = me(); END LOOP; END $$;
				ALTER POLICY reads ON cards USING (holds(owner))`)
			e = tidewire.Entity{Name: "held", From: "cards", RowSecurity: true}
		}
		check(w.node.Entity(e))
		name := w.announce(tidewire.Write{Entity: "held", Where: parses, Delete: true})
		w.wantCount("ann", name, nil, 11)
		var event struct{ Records []struct{ ID int } }
		check(json.Unmarshal([]byte(strings.Trim(w.rows("SELECT body FROM " + w.eventTable())[0], "'")), &event))
		if got := fmt.Sprint(event.Records); got != "[{1} {2} {3} {4} {5} {6} {7} {8} {9} {10} {11}]" {
			t.Errorf("the rows were written in the order %s", got)
		}
	})
}

func TestWhereBindsAQueuedWriteToItsClaims(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	w.node = app.NewNode(t, tidewire.Options{Database: w.db, Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann", Claims: object{"team": r.Header.Get("X-User")}}}, nil
	}})
	check(w.node.Entity(tidewire.Entity{Name: "tag", From: "tags"}))
	name := w.declareWhole(tidewire.Mutation{Claims: []string{}, Write: &tidewire.Write{Entity: "tag", Where: "name = $actor.team", Delete: true}})
	request := httptest.NewRequest(http.MethodPost, "/v1/mutations", strings.NewReader(`{"mutations": []}`))
	request.Header = http.Header{"X-User": {"red"}, "Content-Type": {"application/json"}}
	recorder := httptest.NewRecorder()
	w.node.ServeHTTP(recorder, request)
	var answer struct{ Author struct{ Identity string } }
	check(json.Unmarshal(recorder.Body.Bytes(), &answer))
	queued := name + "?identity=" + url.QueryEscape(answer.Author.Identity)
	w.wantVerdict("red", queued, nil, "ok")
	w.wantVerdict("blue", queued, nil, "IDENTITY_CHANGED")
}

// A list shows salaries. A search that shows only names must not take that column away.
func TestWhereBesideANarrowQuery(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for _, c := range []struct {
			list tidewire.Query
			want string
		}{
			{payrollWhere("team = $team"), "ok"},
			{payrollWhere("team = $team AND owner IS NOT NULL AND id < 100"), "ok"},
			{payrollWhere("salary > $n"), "ok"},
			// These show each user other salaries, and the count would tell the rest.
			{ownPayroll, "WRITE_FORBIDDEN"},
			{teamPayroll, "WRITE_FORBIDDEN"},
			{payrollWhere("team IN VISIBLE team"), "WRITE_FORBIDDEN"},
			{payrollWhere("token = $token"), "WRITE_FORBIDDEN"},
			{payrollWhere("FALSE"), "WRITE_FORBIDDEN"},
		} {
			w.serveStaff(c.list)
			rename := func(where string) string {
				return w.declare(tidewire.Write{Entity: "person", Where: where, Update: object{"name": "x"}})
			}
			input := object{"ids": []int{1}, "n": 7001}
			if got := w.send("ann", rename("id IN $ids AND salary = $n"), input).verdict(); got != c.want {
				t.Errorf("beside %+v: got %s, want %s", c.list.Definition, got, c.want)
			}
			w.wantVerdict("ann", rename("token = $token"), object{"token": "secret"}, "WRITE_FORBIDDEN")
		}
	})
}
