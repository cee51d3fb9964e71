package writes_test

import (
	"context"
	"net/url"
	"strings"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// A write to these tables has passed its rules when it waits at the gate.
const gatedTables = `
CREATE TABLE crew (id text PRIMARY KEY, org integer DEFAULT 1, role text DEFAULT 'owner', nick text);
CREATE TABLE bookings (id text PRIMARY KEY, show integer DEFAULT 1);
INSERT INTO crew (id) VALUES ('ann'), ('bob');
CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS
	'BEGIN PERFORM pg_advisory_xact_lock_shared(7); RETURN NULL; END';
CREATE TRIGGER gate AFTER UPDATE OR DELETE ON crew FOR EACH ROW EXECUTE FUNCTION gate();
CREATE TRIGGER gate AFTER INSERT ON bookings FOR EACH ROW EXECUTE FUNCTION gate()`

const ownsOrg = "org IN (SELECT org FROM crew WHERE id = $actor.id AND role = 'owner')"

// writeAtOnce has Ann write Bob's row, and Bob Ann's before she commits. It counts the successes.
func (w *world) writeAtOnce(name string) (succeeded int) {
	gate := w.sql.Begin("SELECT pg_advisory_xact_lock(7)")
	var writes sync.WaitGroup
	verdicts := make([]string, 2)
	for i, users := range [][2]string{{"ann", "bob"}, {"bob", "ann"}} {
		writes.Go(func() { verdicts[i] = w.send(users[0], name, object{"id": users[1]}).verdict() })
		testenv.Eventually(w.t, "the write of "+users[0]+" waits", func() bool {
			return len(w.rows(`SELECT 1 FROM pg_stat_activity
				WHERE datname = current_database() AND wait_event_type = 'Lock'`)) > i
		})
	}
	check(gate.Commit())
	writes.Wait()
	return strings.Count(strings.Join(verdicts, " "), "ok")
}

// Two owners must not remove each other, and two users must not both book the last seat.
func TestRuleHoldsUnderSimultaneousWrites(t *testing.T) {
	t.Parallel()
	const isFree = "(SELECT count(*) FROM bookings b WHERE b.show = bookings.show) < 1"
	ofOwners := tidewire.Entity{From: "crew", Visible: "TRUE", Write: ownsOrg}
	forOwners := tidewire.Entity{From: "crew", Visible: ownsOrg, Write: "id <> $actor.id"}
	seats := tidewire.Entity{From: "bookings", Visible: "TRUE", Insert: isFree}
	remove := tidewire.Write{Delete: true}
	for name, c := range map[string]struct {
		entity tidewire.Entity
		def    tidewire.Write
		want   int
	}{
		"removal":         {ofOwners, remove, 1},
		"demotion":        {ofOwners, tidewire.Write{Update: object{"role": "guest"}}, 1},
		"rule in visible": {forOwners, remove, 1},
		"last seat":       {seats, tidewire.Write{Insert: object{"id": "$id"}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, onPostgres, nil)
			w.exec(gatedTables)
			c.entity.Name, c.def.Entity = "gated", "gated"
			check(w.node.Entity(c.entity))
			if got := w.writeAtOnce(w.declare(c.def)); got != c.want {
				t.Errorf("%d writes have succeeded, want %d", got, c.want)
			}
		})
	}
}

// The row that allows the write is the one that it changes, so the lock must not skip that row.
func TestOwnerMayStepDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.exec(gatedTables)
	check(w.node.Entity(tidewire.Entity{Name: "crew", From: "crew", Visible: "TRUE", Write: ownsOrg}))
	demote := w.declare(tidewire.Write{Entity: "crew", Update: object{"role": "guest"}})
	w.wantVerdict("ann", demote, object{"id": "ann"}, "ok")
	w.wantVerdict("ann", demote, object{"id": "bob"}, "WRITE_FORBIDDEN")
}

func TestNodeDoesNotStartWithoutTheGrantForALock(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.exec(gatedTables + `; CREATE PUBLICATION tidewire FOR ALL TABLES;
		CREATE ROLE no_locks LOGIN REPLICATION;
		GRANT SELECT ON orgs TO no_locks; GRANT ALL ON crew TO no_locks`)
	asRole := func(address string) string {
		u := must(url.Parse(address))
		u.User = url.User("no_locks")
		return u.String()
	}
	w.node = app.NewNode(t, tidewire.Options{Database: w.sql.Open(app.OpenOptions{Through: asRole}), Judged: true})
	const inOrg = "org IN (SELECT id FROM orgs)"
	check(w.node.Entity(tidewire.Entity{Name: "crew", From: "crew", Visible: inOrg, Write: ownsOrg}))
	w.declare(tidewire.Write{Entity: "crew", Delete: true})
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	const want = `GRANT UPDATE ON "public"."orgs" TO no_locks`
	if err := w.node.Run(ctx); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Run = %v, want %s", err, want)
	}
}
