package writes_test

import (
	"fmt"
	"math"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
)

var markRead = tidewire.Write{
	Entity: "marker", Upsert: object{"ticket_id": "$ticket", "user_id": "$user", "seen": "$seen", "note": "$note"},
	On: []string{"user_id", "ticket_id"}, InsertOnly: []string{"note"},
}

func TestUpsertInsertsOrUpdatesUnderTheRulesOfEach(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		mark := w.declare(markRead)
		inserted := w.wantVerdict("bob", mark, object{"ticket": 1, "user": "bob", "seen": 1, "note": "one"}, "ok")
		updated := w.wantVerdict("bob", mark, object{"ticket": 1, "user": "bob", "seen": 2, "note": "two"}, "ok")
		if inserted.Row["note"] != "one" || updated.Row != nil || updated.Records[0].ID != inserted.Records[0].ID || updated.Records[0].Row["seen"] != 2.0 {
			t.Errorf("the insert gives %+v, and the update %+v", inserted, updated)
		}
		// An update needs no value for a required column, and an insert does.
		w.wantVerdict("bob", mark, object{"ticket": 1, "user": "bob"}, "ok")
		if r := w.send("bob", mark, object{"ticket": 2, "user": "bob"}); r.Code == "" {
			t.Error("a row without a required column was inserted")
		}
		w.wantVerdict("bob", mark, object{"ticket": 1, "user": "bob", "seen": 95}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", mark, object{"ticket": 3, "user": "eve", "seen": 2}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", mark, object{"ticket": 4, "user": "eve", "seen": 2}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", mark, object{"ticket": nil, "user": "bob", "seen": 2}, "INPUT_INVALID")
		w.want("SELECT * FROM markers WHERE id > 1 ORDER BY id", "2, 3, 'eve', 1, 'first'; 3, 1, 'bob', 2, 'one'")
	})
}

func TestUpsertsAtOnceLeaveOneRow(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		count := w.declare(tidewire.Write{
			Entity: "marker", Upsert: object{"ticket_id": "$ticket", "user_id": "$actor.id"}, On: markRead.On, Increment: object{"seen": 1},
		})
		for ticket := range 5 {
			var all sync.WaitGroup
			for range 4 {
				all.Go(func() { w.wantVerdict("bob", count, object{"ticket": ticket}, "ok") })
			}
			all.Wait()
		}
		w.want("SELECT count(*), min(seen), max(seen) FROM markers WHERE user_id = 'bob'", "5, 4, 4")
	})
}

func TestIncrementsAddUp(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		vote := w.declare(tidewire.Write{Entity: "ticket", Increment: object{"votes": 1}})
		var all sync.WaitGroup
		for i := range 50 {
			all.Go(func() { w.wantVerdict([]string{"ann", "bob"}[i%2], vote, object{"id": 1}, "ok") })
		}
		all.Wait()
		w.want("SELECT votes FROM tickets WHERE id = 1", "50")

		add := w.declare(tidewire.Write{Entity: "ticket", Update: object{"title": "$title"}, Increment: object{"votes": "$by"}, Conflict: true})
		w.wantVerdict("ann", add, object{"id": 1, "by": 49, "title": "popular"}, "ok")
		w.wantVerdict("ann", add, object{"id": 1, "by": 1}, "WRITE_FORBIDDEN") // The rule checks the sum.
		for _, amount := range []any{nil, 1.5, "NaN", "many"} {
			if r := w.send("ann", add, object{"id": 1, "by": amount}); r.Code != "INPUT_INVALID" {
				t.Errorf("the amount %v gives %s", amount, r.verdict())
			}
		}
		w.want("SELECT title, votes FROM tickets WHERE id = 1", "'popular', 99")

		w.exec(fmt.Sprint("UPDATE tickets SET votes = ", math.MinInt64+1, " WHERE id = 2"))
		w.wantVerdict("ann", add, object{"id": 2, "by": -1}, "ok")
		w.wantVerdict("ann", add, object{"id": 2, "by": -1}, "MUTATION_REFUSED VALUE")
		w.want("SELECT votes FROM tickets WHERE id = 2", fmt.Sprint(math.MinInt64))
	})
}
