package writes_test

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// onPostgreSQL runs a test with hand-written rules and with policies, behind a meter. The node
// does not look for migrations meanwhile, which would add round trips to a slow run.
func onPostgreSQL(t *testing.T, f func(t *testing.T, w *world, meter *testenv.Meter)) {
	testenv.Extend(t, timing.Checks)
	testenv.Extend(t, timing.WriteRules)
	for _, kind := range []string{onPostgres, onPolicies} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var meter *testenv.Meter
			w := newWorld(t, kind, func(url string) string {
				meter = testenv.NewMeter(t, url)
				return meter.URL
			})
			f(t, w, meter)
		})
	}
}

// addCards adds a table with the cards 1 to n of ann. Its entity "card" hides trashed ones, and
// those of other users, who may be sent one. A frozen card cannot be changed.
func (w *world) addCards(n int) {
	index := "CREATE UNIQUE INDEX live_names ON cards (name) WHERE trashed IS NULL /* where else */;"
	if w.kind == onMySQL { // It has no partial indexes.
		index = ""
	}
	cards := fmt.Sprintf("WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) INSERT INTO cards (id) SELECT i FROM n", n)
	w.exec(`CREATE TABLE cards (id INTEGER PRIMARY KEY, owner TEXT NOT NULL DEFAULT 'ann', name TEXT, secret TEXT,
			stock INTEGER NOT NULL DEFAULT 10 CHECK (stock >= 0), frozen INTEGER NOT NULL DEFAULT 0, trashed BIGINT, body TEXT);` + index + cards)
	card := tidewire.Entity{
		Name: "card", From: "cards", Visible: "owner = $actor.id AND trashed IS NULL", Insert: "frozen = 0", Write: "frozen = 0",
		Writable: []string{"owner", "name", "stock", "frozen", "trashed", "body"}, Columns: []string{"owner", "name", "stock", "frozen", "body"},
	}
	if w.kind == onPolicies {
		w.exec(`GRANT ALL ON cards TO app_user; ALTER TABLE cards ENABLE ROW LEVEL SECURITY;
			CREATE POLICY reads ON cards FOR SELECT USING (owner = me()); CREATE POLICY inserts ON cards FOR INSERT WITH CHECK (frozen = 0);
			CREATE POLICY updates ON cards FOR UPDATE USING (frozen = 0); CREATE POLICY deletes ON cards FOR DELETE USING (frozen = 0)`)
		card.RowSecurity = true
		card.Visible, card.Insert, card.Write = "trashed IS NULL", "TRUE", ""
	}
	check(w.node.Entity(card))
}

func numbers(from, n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = from + i
	}
	return all
}

func steps(all ...tidewire.Step) tidewire.Write { return tidewire.Write{Steps: all} }

func TestListsTakeFewRoundTripsAndLocksInEveryForm(t *testing.T) {
	onPostgreSQL(t, func(t *testing.T, w *world, meter *testenv.Meter) {
		w.addCards(1)
		w.exec(`CREATE FUNCTION few_locks() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				IF (SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'transactionid') > 4 THEN RAISE 'too many locks'; END IF;
				RETURN NULL; END $$;
			CREATE TRIGGER few_locks AFTER INSERT ON cards FOR EACH ROW WHEN (NEW.id % 50 = 0) EXECUTE FUNCTION few_locks()`)
		values := object{"id": "$item.id", "stock": "$item.stock", "frozen": "$item.frozen", "name": "$item.name", "body": "$new.uuid"}
		forOthers := object{"id": "$item.id", "stock": "$item.stock", "frozen": "$item.frozen", "name": "$item.name", "owner": "bob"}
		changes := object{"stock": "$item.stock", "frozen": "$item.frozen", "name": "$item.name"}
		for _, form := range []struct {
			name string
			step tidewire.Step
			from int
		}{
			{"inserts", tidewire.Step{Insert: values}, 100},
			{"unreadable inserts", tidewire.Step{Insert: forOthers}, 400},
			{"updates", tidewire.Step{Key: object{"id": "$item.id"}, Update: changes}, 100},
			{"upserts", tidewire.Step{Upsert: values}, 150},
			{"partial upserts", tidewire.Step{Upsert: values, On: []string{"name"}}, 200},
		} {
			form.step.Entity, form.step.Each = "card", "$items"
			def, name := steps(openTicket.Steps[0], form.step), rand.Text()
			check(w.node.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &def, Require: "$org IN VISIBLE org"}))
			send := func(n int, last object, want string) int64 {
				var items []object
				for _, id := range numbers(form.from, n) {
					items = append(items, object{"id": id, "name": fmt.Sprint("card ", id), "stock": 1, "frozen": 0})
				}
				maps.Copy(items[n-1], last)
				meter.RoundTrips.Store(0)
				w.wantVerdict("ann", name, object{"org": 1, "items": items}, want)
				return meter.RoundTrips.Load()
			}
			send(2, object{"stock": "x"}, "INPUT_INVALID at 1.1") // This reads the catalog.
			trips := []int64{
				send(100, object{"stock": -1}, "MUTATION_REFUSED CHECK at 1.99"),
				send(100, object{"frozen": 1}, "WRITE_FORBIDDEN at 1.99"),
				send(100, nil, "ok"),
			}
			t.Logf("%s: %v round trips", form.name, trips)
			if slices.Max(trips) > 30 {
				t.Errorf("%s take too many", form.name)
			}
		}
		w.want("SELECT count(*), count(DISTINCT body) FROM cards WHERE stock = 1", "300, 200")
	})
}

// waitsForLock waits until a statement of this database does.
func (w *world) waitsForLock() {
	testenv.Eventually(w.t, "a write waits for a lock", func() bool {
		return len(w.rows("SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'")) > 0
	})
}

func TestListLocksInKeyOrderAndWritesInItsOwn(t *testing.T) {
	onPostgreSQL(t, func(t *testing.T, w *world, _ *testenv.Meter) {
		w.addCards(3)
		take := w.declare(steps(tidewire.Step{Entity: "card", Each: "$ids", Key: object{"id": "$item"}, Decrement: object{"stock": 1}}))
		other := must(w.sql.SQL.Begin())
		must(other.Exec("SELECT FROM cards WHERE id = 1 FOR UPDATE"))
		var r response
		var sent sync.WaitGroup
		sent.Go(func() { r = w.wantVerdict("ann", take, object{"ids": []int{3, 2, 3, 3, 1}}, "ok") })
		w.waitsForLock()
		if _, err := other.Exec("SELECT FROM cards FOR UPDATE NOWAIT"); err != nil {
			t.Errorf("the list holds a later row while it waits for the first: %v", err)
		}
		check(other.Rollback())
		sent.Wait()
		var got []any
		for _, record := range r.Records {
			got = append(got, record.ID, record.Row["stock"])
		}
		if want := "[3 9 2 9 3 8 3 7 1 9]"; fmt.Sprint(got) != want {
			t.Errorf("the ids and stocks are %v, want %s", got, want)
		}
	})
}

func TestListBeyondItsBudgetChangesNothing(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.addCards(1000)
		fill := w.declare(steps(tidewire.Step{Entity: "card", Each: "$ids", Key: object{"id": "$item"}, Update: object{"body": "$body", "stock": 1}}))
		body := strings.Repeat("x", 200_000)
		w.wantVerdict("ann", fill, object{"ids": numbers(1, 1000), "body": body}, "MUTATION_REFUSED RESULT_TOO_LARGE at 0")
		w.want("SELECT count(body) FROM cards", "0")
		w.wantVerdict("ann", fill, object{"ids": numbers(2, 70), "body": body}, "ok")
		// The first row is small, and so says nothing of the others.
		r := w.wantVerdict("ann", fill, object{"ids": numbers(1, 71)}, "ok")
		if len(r.Records) != 71 || r.Records[70].Row["body"] != body {
			t.Errorf("the response has %d records, or lacks a row", len(r.Records))
		}
	})
}

func TestListOfUnreadableRowsGetsItsGeneratedKeys(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPolicies, nil)
	for table, key := range map[string]string{"random": "uuid DEFAULT gen_random_uuid()", "numbered": "int GENERATED ALWAYS AS IDENTITY"} {
		w.exec(fmt.Sprintf(`CREATE TABLE %[1]s (id %[2]s PRIMARY KEY, n int); GRANT ALL ON %[1]s TO app_user; ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY;
			CREATE POLICY rows ON %[1]s USING (n < 3) WITH CHECK (true)`, table, key))
	}
	for _, table := range []string{"random", "numbered"} {
		check(w.node.Entity(tidewire.Entity{Name: table, From: table, RowSecurity: true, Writable: []string{"n"}}))
		add := w.declare(steps(tidewire.Step{Entity: table, Each: "$all", Insert: object{"n": "$item"}}))
		var ids []string
		for _, record := range w.wantVerdict("ann", add, object{"all": numbers(0, 20)}, "ok").Records {
			ids = append(ids, literal(fmt.Sprint(record.ID)))
		}
		w.want("SELECT id::text FROM "+table+" ORDER BY n", strings.Join(ids, "; "))
	}
}

func TestListFiresTriggersOnceAndNeverForAForbiddenItem(t *testing.T) {
	onPostgreSQL(t, func(_ *testing.T, w *world, _ *testenv.Meter) {
		w.addCards(6)
		w.exec(`UPDATE cards SET frozen = 1 WHERE id = 6; CREATE SEQUENCE fired;
			CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN PERFORM nextval('fired'); RETURN NULL; END $$;
			CREATE TRIGGER fire AFTER UPDATE ON cards FOR EACH ROW WHEN (NEW.id > 4) EXECUTE FUNCTION fire()`)
		thaw := w.declare(steps(tidewire.Step{Entity: "card", Each: "$ids", Key: object{"id": "$item"}, Update: object{"frozen": 0}}))
		w.wantVerdict("ann", thaw, object{"ids": numbers(1, 5)}, "ok")
		w.wantVerdict("ann", thaw, object{"ids": []int{1, 2, 6}}, "WRITE_FORBIDDEN at 0.2")
		w.want("SELECT nextval('fired')", "2")
	})
}
