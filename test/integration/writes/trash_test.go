package writes_test

import (
	"crypto/rand"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
)

func TestFortyBuyersOfTenItemsBuyTen(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.addCards(1)
		buy := w.declare(steps(
			tidewire.Step{Entity: "card", Key: object{"id": 1}, Decrement: object{"stock": "$qty"}},
			tidewire.Step{Entity: "tag", Insert: object{"name": "order"}},
		))
		for _, input := range []object{{}, {"qty": nil}, {"qty": 0}, {"qty": -1}} {
			w.wantVerdict("ann", buy, input, "INPUT_INVALID at 0")
		}
		var buyers sync.WaitGroup
		for range 40 {
			buyers.Go(func() { w.send("ann", buy, object{"qty": 1}) })
		}
		buyers.Wait()
		w.want("SELECT stock, (SELECT count(*) FROM tags) FROM cards", "0, 10")
		w.wantVerdict("ann", buy, object{"qty": 1}, "MUTATION_REFUSED CHECK at 0")
	})
}

func TestAmountsThatCannotBeLeftOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	key, both := object{"id": "$id"}, object{"votes": "$n", "locked": 0}
	for _, c := range []struct {
		def           tidewire.Write
		require, want string
	}{
		{tidewire.Write{Entity: "ticket", Increment: object{"votes": "$n"}}, "", "ok"},
		{tidewire.Write{Entity: "ticket", Increment: object{"votes": "$n"}}, "$n IS NULL OR $n < 5", "INPUT_INVALID"},
		{tidewire.Write{Entity: "ticket", Decrement: object{"votes": "$n"}, Update: object{"locked": "$n"}}, "", "INPUT_INVALID"},
		{tidewire.Write{Entity: "ticket", Decrement: object{"votes": "$n"}}, "", "INPUT_INVALID"},
		// Its generated type makes the input optional.
		{tidewire.Write{Entity: "ticket", Increment: object{"votes": "$n"}, Update: object{"locked": "$n"}}, "", "ok"},
		{steps(tidewire.Step{Entity: "ticket", Key: key, Increment: object{"votes": "$n"}}), "", "INPUT_INVALID at 0"},
		{steps(tidewire.Step{Entity: "ticket", Key: key, Increment: both}), "", "ok"},
		{steps(tidewire.Step{Entity: "tag", Insert: object{"name": "a", "main": "$n"}}, tidewire.Step{Entity: "ticket", Key: key, Increment: both}), "", "INPUT_INVALID at 1"},
	} {
		name := rand.Text()
		check(w.node.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &c.def, Require: c.require}))
		w.wantVerdict("ann", name, object{"id": 1}, c.want)
	}
}

var trash = tidewire.Write{Entity: "card", Update: object{"trashed": "$now.ms", "owner": "$owner", "frozen": "$frozen"}, MayHide: []string{"trashed"}}

func TestMayHideExemptsOnlyItsColumnsFromVisible(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.addCards(6)
		const giveAway = "UPDATE cards SET owner = 'bob' WHERE id = 2;"
		switch w.kind {
		case onSQLite:
			w.exec("CREATE TRIGGER give AFTER UPDATE OF trashed ON cards WHEN NEW.id = 2 BEGIN " + giveAway + " END")
		case onMySQL:
			w.exec("CREATE TRIGGER give BEFORE UPDATE ON cards FOR EACH ROW SET NEW.owner = IF(NEW.id = 2, 'bob', NEW.owner)")
		default:
			w.exec(`CREATE FUNCTION give() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ` + giveAway + ` RETURN NULL; END $$;
				CREATE TRIGGER give AFTER UPDATE OF trashed ON cards FOR EACH ROW WHEN (NEW.id = 2) EXECUTE FUNCTION give()`)
		}
		name := w.declare(trash)
		w.wantVerdict("ann", w.declare(tidewire.Write{Entity: "card", Update: trash.Update}), object{"id": 1}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", name, object{"id": 1}, "RECORD_GONE")
		w.wantVerdict("ann", name, object{"id": 1, "owner": "bob"}, "WRITE_FORBIDDEN")
		w.wantVerdict("ann", name, object{"id": 1, "frozen": 1}, "WRITE_FORBIDDEN")
		w.wantVerdict("ann", name, object{"id": 2}, "WRITE_FORBIDDEN")
		if r := w.wantVerdict("ann", name, object{"id": 1, "owner": "ann"}, "ok"); len(r.Records) != 1 || r.Records[0].Row != nil {
			t.Errorf("the records are %v, want only a key", r.Records)
		}
		w.wantVerdict("ann", name, object{"id": 1}, "RECORD_GONE")
		all := w.declare(steps(tidewire.Step{Entity: "card", Each: "$ids", Key: object{"id": "$item"}, Update: trash.Update, MayHide: trash.MayHide}))
		w.wantVerdict("ann", all, object{"ids": []int{3, 4, 2, 5}}, "WRITE_FORBIDDEN at 0.2")
		w.wantVerdict("ann", all, object{"ids": []int{3, 4, 4}}, "RECORD_GONE at 0.2")
		w.wantVerdict("ann", all, object{"ids": []int{3, 4, 5}, "owner": "ann"}, "ok")
		w.want("SELECT id, owner FROM cards WHERE trashed IS NULL ORDER BY 1", "2, 'ann'; 6, 'ann'")
	})
}

func TestMayHideHandsARowOverWithinUpdateCheck(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.addCards(1)
		check(w.node.Entity(tidewire.Entity{
			Name: "task", From: "cards", Visible: "owner = $actor.id", Writable: []string{"owner"}, RowSecurity: w.kind == onPolicies,
			UpdateCheck: "owner IN (SELECT user_id FROM members WHERE org_id = 1)",
		}))
		assign := w.declare(tidewire.Write{Entity: "task", Update: object{"owner": "$to"}, MayHide: []string{"owner"}})
		w.wantVerdict("ann", assign, object{"id": 1, "to": "eve"}, "WRITE_FORBIDDEN")
		want := "ok"
		if w.kind == onPolicies { // The policy for SELECT still judges the real row.
			want = "WRITE_FORBIDDEN"
		}
		w.wantVerdict("ann", assign, object{"id": 1, "to": "bob"}, want)
	})
}

func TestUpsertOverAPartialIndexIgnoresTrashedNamesakes(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.addCards(2)
		w.exec("UPDATE cards SET name = 'a', trashed = 1")
		save := w.declare(tidewire.Write{
			Entity: "card", Upsert: object{"id": "$id", "name": "$name", "trashed": "$trashed"}, Increment: object{"stock": 1}, On: []string{"name"},
		})
		w.wantVerdict("ann", save, object{"id": 3, "name": "a", "trashed": 1}, "MUTATION_REFUSED VALUE")
		var writers sync.WaitGroup
		for _, id := range numbers(3, 4) {
			writers.Go(func() { w.wantVerdict("ann", save, object{"id": id, "name": "a"}, "ok") })
		}
		writers.Wait()
		w.wantVerdict("bob", save, object{"id": 9, "name": "a"}, "WRITE_FORBIDDEN")
		w.want("SELECT stock FROM cards ORDER BY id", "10; 10; 4")
	})
}
