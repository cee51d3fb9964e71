package writes_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

var (
	committed = []tidewire.WebhookType{tidewire.WebhookCommitted}
	setNote   = tidewire.Write{Entity: "marker", Update: object{"note": "$note"}}
)

// backend skips events by their seq, as the guide says.
type backend struct {
	fail func(tidewire.WebhookEvent) error // set before the node runs; may be nil

	mu     sync.Mutex // guards below
	seq    uint64
	unread []tidewire.WebhookEvent
}

func (b *backend) receive(_ context.Context, batch tidewire.WebhookBatch) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range batch.Events {
		if e.Seq <= b.seq {
			continue
		}
		if b.fail != nil {
			if err := b.fail(e); err != nil {
				return err
			}
		}
		b.seq = e.Seq
		b.unread = append(b.unread, e)
	}
	return nil
}

func (w *world) nextEvent() (e tidewire.WebhookEvent) {
	w.t.Helper()
	testenv.Eventually(w.t, "an event", func() bool {
		w.backend.mu.Lock()
		defer w.backend.mu.Unlock()
		if len(w.backend.unread) == 0 {
			return false
		}
		e = w.backend.unread[0]
		w.backend.unread = w.backend.unread[1:]
		return true
	})
	return e
}

// wantEvent checks a part of the next event's JSON, without its quotes.
func (w *world) wantEvent(part string) {
	w.t.Helper()
	if got := strings.ReplaceAll(string(must(json.Marshal(w.nextEvent()))), `"`, ""); !strings.Contains(got, part) {
		w.t.Errorf("the event is %.900s, want %s", got, part)
	}
}

func (w *world) announce(def tidewire.Write) string {
	return w.declareWhole(tidewire.Mutation{Write: &def, Webhooks: committed})
}

func (w *world) eventTable() string {
	if w.kind == onSQLite || w.kind == onMySQL {
		return "_tidewire_events"
	}
	return "tidewire_meta.tidewire_events"
}

func TestCommittedEventsHaveOldAndNewRows(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		app.Run(t, w.node.Run)
		marker := func(seen int, note string) string {
			return fmt.Sprintf("{id:3,note:%s,seen:%d,ticket_id:9,user_id:ann}", note, seen)
		}
		change := func(old, row string) string { return "records:[{of:marker,id:3,old:" + old + ",row:" + row + "}]" }
		twice := tidewire.Step{Entity: "marker", Each: "$ids", Key: object{"id": "$item"}, Increment: object{"seen": 1}}
		for _, c := range []struct {
			def   tidewire.Write
			input object
			want  string
		}{
			{markRead, object{"ticket": 9, "user": "ann", "seen": 1}, change("null", marker(1, "null"))},
			{markRead, object{"ticket": 9, "user": "ann", "seen": 2}, change(marker(1, "null"), marker(2, "null"))},
			{setNote, object{"id": 3, "note": "a"}, change(marker(2, "null"), marker(2, "a"))},
			{setNote, object{"id": 3}, change(marker(2, "a"), marker(2, "a"))},
			{tidewire.Write{Steps: []tidewire.Step{twice}}, object{"ids": []int{3, 3, 3}}, change(marker(2, "a"), marker(5, "a"))},
			{tidewire.Write{Steps: []tidewire.Step{twice}}, object{"ids": []int{}}, "records:[]"},
			{tidewire.Write{Entity: "marker", Where: "id > 1", Decrement: object{"seen": 1}}, nil, change(marker(5, "a"), marker(4, "a"))},
			{tidewire.Write{Entity: "marker", Delete: true}, object{"id": 3}, change(marker(4, "a"), "null")},
			{
				tidewire.Write{Steps: []tidewire.Step{{Entity: "member", Key: object{"org_id": 1, "user_id": "bob"}, Delete: true}}},
				nil, "input:{},records:[{of:member,id:[1,bob],old:{org_id:1,role:member,user_id:bob},row:null}]",
			},
			// The user cannot see the new row, and the entity hides one of its columns.
			{tidewire.Write{Entity: "org", Insert: object{"name": "new"}}, nil, "old:null,row:{id:3,name:new}}]"},
			{tidewire.Write{SQL: []string{"UPDATE markers SET seen = 4 WHERE id = 1 RETURNING id"}, RowSecurity: w.kind == onPolicies}, nil, "result:[{id:1}]"},
			{setNote, object{"id": 1, "note": strings.Repeat("x", 200_000)}, "xx},records:[{of:marker,id:1}],truncated:true"},
		} {
			if c.def.SQL != nil && w.kind == onMySQL { // It has no RETURNING.
				continue
			}
			w.wantVerdict("ann", w.announce(c.def), c.input, "ok")
			w.wantEvent(c.want)
		}
	})
}

func TestEventOfALongListHasEachRowAsTheDatabaseDoes(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		app.Run(t, w.node.Run)
		name := w.announce(tidewire.Write{Steps: []tidewire.Step{{
			Entity: "marker", Each: "$all", On: markRead.On,
			Upsert: object{"ticket_id": "$item", "user_id": "$actor.id"}, Increment: object{"seen": 1},
		}}})
		tickets := []int{10, 11, 11, 10}
		for n := range 260 {
			tickets = append(tickets, 10+n)
		}
		w.wantVerdict("ann", name, object{"all": tickets}, "ok")
		var got []string
		for _, r := range w.nextEvent().Records {
			var row struct{ Seen int }
			check(json.Unmarshal(r.Row, &row))
			got = append(got, fmt.Sprintf("%s, '%s', %d", r.ID, r.Old, row.Seen))
		}
		w.want("SELECT id, 'null', seen FROM markers WHERE id > 2 ORDER BY id", strings.Join(got, "; "))
	})
}

func TestEventHasTheRowThatAWriteHides(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		check(w.node.Entity(tidewire.Entity{Name: "unnoted", From: "markers", Visible: "note IS NULL", Columns: []string{"id", "note"}, RowSecurity: w.kind == onPolicies}))
		app.Run(t, w.node.Run)
		w.wantVerdict("ann", w.announce(tidewire.Write{Entity: "unnoted", Update: object{"note": "a"}, MayHide: []string{"note"}}), object{"id": 1}, "ok")
		w.wantEvent("old:{id:1,note:null},row:{id:1,note:a}")
	})
}

func TestRejectedAndRepeatedWritesMakeNoEvent(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.declareWhole(tidewire.Mutation{
			Name: "add", Aliases: []string{"create"}, Webhooks: committed, Require: "$text <> 'no'",
			Write: &tidewire.Write{Entity: "item", Insert: object{"ticket_id": "$ticket", "text": "$text"}},
			Input: []tidewire.Input{{Name: "text", Max: 3}, {Name: "ticket", Default: 1}},
		})
		w.wantVerdict("eve", "add", object{"text": "a"}, "WRITE_FORBIDDEN")
		w.wantVerdict("ann", "add", object{"text": "no"}, "WRITE_FORBIDDEN")
		w.wantVerdict("ann", "add", object{"text": "long"}, "INPUT_INVALID")
		w.wantVerdict("ann", "add", object{"text": "bad"}, "MUTATION_REFUSED CHECK")
		failsAtCommit := w.announce(tidewire.Write{SQL: []string{"INSERT INTO items VALUES (9, 99, 'a')"}})
		w.wantVerdict("ann", failsAtCommit, nil, "MUTATION_REFUSED FOREIGN_KEY")
		batched := w.announce(setNote)
		var repeats sync.WaitGroup
		for range 3 {
			repeats.Go(func() {
				w.sendWithKey("ann", "create", "one", object{"text": "a"})
				w.sendWithKey("ann", batched, "two", object{"id": 1, "note": "a"})
			})
		}
		repeats.Wait()
		w.want("SELECT count(*) FROM "+w.eventTable(), "2")

		// A node that no longer declares the webhook delivers what is left.
		app.Run(t, w.newNode(slog.New(slog.DiscardHandler)).Run)
		w.wantEvent("mutation:add,input:{text:a,ticket:1}")
		w.wantEvent("type:committed,actor:ann")
	})
}

func TestGoFunctionsGetValidInputAndMakeEventsAfterAReload(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		m := tidewire.Mutation{Name: "echo", Guard: tidewire.Public, Webhooks: committed, Input: []tidewire.Input{{Name: "n", Default: 7}}}
		if file, ok := w.db.(*sqlite.Database); ok {
			m.Run = sqlite.Mutate(file, func(_ context.Context, _ *sqlite.Tx, _ *mutation.Call, in object) (any, error) { return in, nil })
		} else {
			pool := must(pgxpool.New(t.Context(), w.sql.Source))
			t.Cleanup(pool.Close)
			m.Run = postgres.Mutate(pool, func(_ context.Context, _ pgx.Tx, _ *mutation.Call, in object) (any, error) { return in, nil })
		}
		app.Run(t, w.node.Run)
		w.wantVerdict("ann", w.declare(setNote), object{"id": 1, "note": "a"}, "ok")
		if w.sql.Try("SELECT 1 FROM "+w.eventTable()) == nil {
			t.Error("the table exists before the webhook is declared")
		}
		next := w.newNode(slog.New(slog.DiscardHandler))
		check(next.Mutation(m))
		check(w.node.Redeclare(t.Context(), next, nil))
		w.wantVerdict("ann", "echo", nil, "ok")
		w.wantEvent("input:{n:7},result:{n:7}")
	})
}

func (w *world) awaitInResponse(path, part string) {
	w.t.Helper()
	testenv.Eventually(w.t, part+" in "+path, func() bool {
		request := httptest.NewRequest(http.MethodGet, path, nil)
		request.Header.Set("Authorization", "Bearer "+backendKey)
		recorder := httptest.NewRecorder()
		w.node.ServeHTTP(recorder, request)
		return strings.Contains(recorder.Body.String(), part)
	})
}

func TestOnlyARejectedEventIsSetAside(t *testing.T) {
	testenv.RealTime(t)
	onEach(t, func(t *testing.T, w *world) {
		var repaired atomic.Bool
		attempts := 0
		w.backend.fail = func(e tidewire.WebhookEvent) error {
			attempts++
			if attempts <= 4 {
				return &net.OpError{Op: "dial", Err: errors.New("connection refused")}
			}
			if strings.Contains(string(e.Input), "poison") && !repaired.Load() {
				return errors.New("the handler failed")
			}
			return nil
		}
		name := w.announce(setNote)
		for _, note := range []string{"first", "poison", "last"} {
			w.wantVerdict("ann", name, object{"id": 1, "note": note}, "ok")
		}
		app.Run(t, w.node.Run)
		w.wantEvent("note:first},records")
		w.wantEvent("note:last},records")
		w.awaitInResponse("/metrics", "tidewire_webhook_committed_set_aside 1")
		repaired.Store(true)
		w.exec("UPDATE " + w.eventTable() + " SET due = 0")
		w.wantEvent("note:poison},records")
		w.awaitInResponse("/metrics", "tidewire_webhook_committed_backlog 0")
	})
}

// While the handler fails for all events, none is to blame. Only the event that finds it working
// again overtakes the others.
func TestEventsKeepTheirPlacesWhileTheHandlerFailsForAll(t *testing.T) {
	testenv.RealTime(t)
	onEach(t, func(t *testing.T, w *world) {
		isRepaired := false
		w.backend.fail = func(e tidewire.WebhookEvent) error {
			isRepaired = isRepaired || strings.Contains(string(e.Input), "third")
			if !isRepaired {
				return errors.New("the handler's database is down")
			}
			return nil
		}
		name := w.announce(setNote)
		for _, note := range []string{"first", "second", "third", "fourth"} {
			w.wantVerdict("ann", name, object{"id": 1, "note": note}, "ok")
		}
		app.Run(t, w.node.Run)
		for _, note := range []string{"third", "first", "second", "fourth"} {
			w.wantEvent("note:" + note + "},records")
		}
	})
}

func TestCommittedAddsAtMostOneRoundTrip(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{onPostgres, onPolicies} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var meter *testenv.Meter
			w := newWorld(t, kind, func(url string) string {
				meter = testenv.NewMeter(t, url)
				return meter.URL
			})
			w.exec("INSERT INTO markers SELECT n, n, 'ann', 1 FROM generate_series(10, 200) AS n")
			if kind == onPolicies { // The event then needs a column that the role's own read lacks.
				w.exec("REVOKE SELECT ON items FROM app_user; GRANT SELECT (id, ticket_id) ON items TO app_user")
			}
			next := 10
			// The least of some writes leaves out those that also read the catalog.
			count := func(m tidewire.Mutation, input func() object) int64 {
				name := w.declareWhole(m)
				var counts []int64
				for range 4 {
					next++
					meter.RoundTrips.Store(0)
					w.wantVerdict("ann", name, input(), "ok")
					counts = append(counts, meter.RoundTrips.Load())
				}
				return slices.Min(counts)
			}
			byKey := func() object { return object{"id": next} }
			update := tidewire.Write{Entity: "marker", Update: object{"note": "a"}}
			for _, c := range []struct {
				name, require string
				def           tidewire.Write
				input         func() object
			}{
				{"insert", "", tidewire.Write{Entity: "ticket", Insert: object{"org_id": 1}}, func() object { return nil }},
				{"update", "", update, byKey},
				{"update with require", "$id > 0", update, byKey},
				{"unreadable update with require", "$id IN VISIBLE item", tidewire.Write{Entity: "item", Update: object{"text": "a"}}, func() object { return object{"id": 1} }},
				{"insert with require", "1 IN VISIBLE org", tidewire.Write{Entity: "ticket", Insert: object{"org_id": 1}}, func() object { return nil }},
				{"delete with require", "$id IN WRITABLE marker", tidewire.Write{Entity: "marker", Delete: true}, byKey},
				{"steps with require", "$org IN VISIBLE org", openTicket, func() object { return object{"org": 1, "items": texts("a", "b", "c")} }},
				{"delete", "", tidewire.Write{Entity: "marker", Delete: true}, byKey},
				{"upsert", "", markRead, func() object { return object{"ticket": -next, "user": "ann", "seen": 1} }},
				{"steps", "", openTicket, func() object { return object{"org": 1, "items": texts("a", "b", "c")} }},
				{"where", "", tidewire.Write{Entity: "marker", Where: "id > $id", Update: update.Update}, func() object { return object{"id": 190} }},
				{"sql", "", tidewire.Write{SQL: []string{"DELETE FROM markers WHERE id = $id"}}, byKey},
			} {
				without := count(tidewire.Mutation{Write: &c.def, Require: c.require}, c.input)
				with := count(tidewire.Mutation{Write: &c.def, Require: c.require, Webhooks: committed}, c.input)
				t.Logf("%s: %d round trips, against %d", c.name, with, without)
				if with > without+1 {
					t.Errorf("%s takes too many", c.name)
				}
			}
		})
	}
}

func TestCommittedChangesNoResponseOfAWriteWithRequire(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		before := w.dump()
		values := object{"id": "$id", "ticket_id": "$id", "user_id": "ann", "seen": "$seen"}
		for index, def := range []tidewire.Write{{Update: object{"note": "a"}}, {Update: object{"seen": "$seen"}}, {Insert: values}, {Upsert: values}, {Delete: true}} {
			if !w.runsCase(index) {
				continue
			}
			def.Entity = "marker"
			var responses [2]string
			for i, hooks := range [][]tidewire.WebhookType{nil, committed} {
				name := w.declareWhole(tidewire.Mutation{Write: &def, Require: "$seen > 0", Webhooks: hooks})
				for n, input := range []object{{"id": 1, "seen": 0}, {"id": 1, "seen": 5}, {"id": 1, "seen": 95}, {"id": 2, "seen": 5}, {"id": 9, "seen": 5}} {
					for range 2 {
						r := w.sendWithKey("ann", name, fmt.Sprint(name, n), input)
						responses[i] += fmt.Sprintln(r.verdict(), r.Repeated, r.Row, r.Records)
					}
					if n == 1 { // The next write meets a table that has changed.
						w.exec("ALTER TABLE markers ADD COLUMN extra int")
					}
				}
				w.exec("ALTER TABLE markers DROP COLUMN extra")
				w.restore(before)
			}
			if responses[0] != responses[1] {
				t.Errorf("with the webhook, %+v gives\n%swant\n%s", def, responses[1], responses[0])
			}
		}
	})
}

func TestCommittedEventsArriveSoon(t *testing.T) {
	testenv.SpeedOnly(t)
	for _, kind := range []string{onSQLite, onPostgres} {
		w := newWorld(t, kind, nil)
		arrived := make(chan time.Duration, 1)
		w.backend.fail = func(e tidewire.WebhookEvent) error {
			arrived <- time.Since(e.Time)
			return nil
		}
		name := w.announce(setNote)
		app.Run(t, w.node.Run)
		var delays []time.Duration
		for range 200 {
			w.wantVerdict("ann", name, object{"id": 1, "note": "a"}, "ok")
			delays = append(delays, <-arrived)
		}
		slices.Sort(delays)
		t.Logf("%s: median %v, 95th percentile %v, most %v", kind, delays[100], delays[190], delays[199])
		if delays[190] > 100*time.Millisecond {
			testenv.TooSlow(t, "events take more than 100 ms")
		}
	}
}
