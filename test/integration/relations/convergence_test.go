package relations_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// transaction returns random writes to several tables.
func (w *world) transaction(r *rand.Rand) string {
	var all []string
	for range pick(r, 1, 1, 2, 4) {
		table, where := pick(r, w.names...), " WHERE "+pick(r, "id", "id", "a")+" = "+value(r)
		update := "UPDATE " + table + " SET "
		all = append(all, pick(r,
			w.insert(r, table), w.insert(r, table), w.insert(r, table), "DELETE FROM "+table+where,
			update+pick(r, "a", "b")+" = "+nullable(r)+where, update+pick(r, "id", "u")+" = "+value(r)+where, update+fmt.Sprint("n = ", r.IntN(100))+where,
			"SAVEPOINT s; DELETE FROM "+table+"; ROLLBACK TO s; RELEASE s",
		))
	}
	return w.spell(strings.Join(all, "; "))
}

// After concurrent writers, late reads and killed connections, each actor has the right result.
// TIDEWIRE_TEST_CONVERGENCE is the minutes of a longer run.
func TestRandomRulesUnderConcurrentWriters(t *testing.T) {
	soak := testenv.Convergence(t)
	onBoth(t, func(t *testing.T, db *database) {
		db = inOtherZone(db)
		r, e, i := testenv.Rand(t), start(db), 0
		defer func() { t.Logf("%d schemas", i) }()
		for end := time.Now().Add(soak); i < testenv.Size(1, 3) || time.Now().Before(end); i++ {
			converge(t, db, e, newWorld(db, r, fmt.Sprint("w", i)))
		}
	})
}

func converge(t *testing.T, db *database, e *engine, w *world) {
	for _, rule := range w.catalog.Rules {
		check(t, e.DeclareRule(rule))
	}
	for _, name := range w.names {
		check(t, e.DeclareEntity(live.Entity{Name: name, From: name, Visible: w.catalog.Entities[name].Visible}), e.DeclareEntity(live.Entity{Name: "all " + name, From: name}))
	}
	oracles := map[*live.Entry]query.Statement{}
	actors := map[*live.Entry]int{}
	twins := map[*live.Entry]string{}
	var entries []*live.Entry
	for i := range testenv.Size(4, 8) {
		def := w.query(fmt.Sprint(w.names[0], "q", i)).Definition
		def.Limit = pick(w.Rand, 0, 2)
		if i%2 == 1 {
			def.Where, def.Include = pick(w.Rand, def.Where, "n < 90"), w.includes(3)
		}
		over := def
		over.From = ""
		check(t, e.DeclareOver("all "+def.From, over, nil))
		for en, sql := range w.twins(e, def, i) {
			defer en.Release()
			twins[en] = sql
		}
		for actor := range 2 {
			en := e.open(def.Name, "", actor)
			defer en.Release()
			entries, oracles[en], actors[en] = append(entries, en), w.oracle(def, actor), actor
		}
	}
	var pinned []*live.Entry
	for i := range 3 {
		def, plain := w.pinnedQuery(fmt.Sprint(w.names[0], "p", i))
		if i > 0 {
			def.Include = w.includes(3)
		}
		def.From = ""
		check(t, e.DeclareOver("all "+plain.From, def, nil))
		for actor := range 3 {
			en := e.open(def.Name, pinnedInput, actor)
			defer en.Release()
			pinned = append(pinned, en)
			oracles[en] = w.oracle(plain, actor)
			actors[en] = actor
		}
	}
	entries = append(entries, pinned...)
	for round := range testenv.Size(8, 12) {
		release := func() {}
		if round%5 == 3 {
			release = e.holdReads()
		}
		var writers sync.WaitGroup
		for range pick(w.Rand, 1, 4) {
			r := testenv.NewRand(w.Uint64(), 0)
			writers.Go(func() {
				for range 1 + r.IntN(3) {
					_ = db.try(w.transaction(r)) // may violate a key, or deadlock
				}
			})
		}
		if db.Engine() == row.PostgreSQL && round == 6 {
			db.exec("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'tidewire'")
		}
		if writers.Wait(); round%5 == 3 {
			time.Sleep(200 * time.Millisecond) // revocations run ahead of the reads
		}
		release()
		if db.Engine() == row.PostgreSQL && round == 10 {
			db.exec("TRUNCATE " + pick(w.Rand, w.names...))
		}
		e.settle(entries...)
		compareTwins(t, w.reference, e, twins)
		o := &oracle{w, w.reference, map[string][]row.Row{}}
		for _, en := range entries {
			if round == 0 && !slices.Contains(pinned, en) {
				compareExplanations(t, w.reference, e, w, en, actors[en])
			}
			q := en.Query()
			if round%4 == 0 && db.Engine() == row.MySQL && !slices.Contains(pinned, en) {
				w.compareReadsOnOneConnection(db, q)
			}
			want := o.objects(q.Table, oracles[en].SQL, q.Definition.Include, actors[en])
			if d := cmp.Diff(want, rowsOf[map[string]any](en)); d != "" {
				t.Fatalf("round %d: %s\n%+v\n%s", round, oracles[en].SQL, q.Definition.Include, d)
			}
		}
	}
}
