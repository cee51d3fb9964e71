package relations_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// firstRows opens a query for user 1 in the background, and delivers its first rows or its error.
func (e *engine) firstRows(name string) <-chan string {
	first := make(chan string, 1)
	go func() {
		en, err := e.Acquire(e.t.Context(), name, nil, []byte(claimsOf(1)))
		if err != nil {
			first <- err.Error()
			return
		}
		rows := idsOf(en)
		en.Release()
		first <- rows
	}()
	return first
}

func TestFirstSnapshotIsNotBehindOtherQueries(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		check(t, e.DeclareOver("task", query.Definition{Name: "rows"}, nil),
			e.DeclareOver("task", query.Definition{Name: "nested", Include: map[string]query.Include{"n": {Count: "comment", By: "task_id"}}}, nil),
			e.DeclareOver("task", query.Definition{Name: "groups", Group: []string{"id"}}, nil))
		want := "10 20"
		for i, name := range []string{"rows", "nested", "groups"} {
			release := e.holdReads()
			first := e.firstRows(name)
			e.awaitHeldRead()
			db.exec(fmt.Sprintf("INSERT INTO tasks VALUES (%d, 1, '')", 21+i))
			want += fmt.Sprint(" ", 21+i)
			e.await(tasks, want)
			release()
			if got := <-first; got != want {
				t.Errorf("%s begins with %q, beside %q", name, got, want)
			}
		}
	})
}

func TestNewSubscriberWaitsForARereadButNotForever(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		release := e.holdReads()
		db.exec("UPDATE members SET project_id = 3 WHERE id = 2")
		e.awaitHeldRead()
		first := e.firstRows("tasks")
		e.await(tasks, "10")
		release()
		if got := <-first; got != "10 30" {
			t.Errorf("first rows %q, want 10 30", got)
		}
		if !testenv.Long() { // the rest takes a tenth of the read timeout
			return
		}
		e.holdReads()
		db.exec("DELETE FROM members WHERE id = 2")
		e.await(tasks, "10")
		if got := <-e.firstRows("tasks"); got != "10" {
			t.Errorf("first rows %q without a read, want 10", got)
		}
	})
}

// lagging is a database whose feed can be held back.
type lagging struct {
	feed.Database
	feed.Sink
	gate    sync.RWMutex
	sifting *sifting // may be nil
}

func (l *lagging) Run(ctx context.Context, sink feed.Sink) error {
	l.Sink = sink
	if l.sifting != nil {
		return l.Database.Run(ctx, siftingSink{l})
	}
	return l.Database.Run(ctx, l)
}

func (l *lagging) Unwrap() feed.Database { return l.Database }

// reset tells the engine that changes may have been lost, as the feed does between two commits.
func (l *lagging) reset() {
	l.gate.Lock()
	defer l.gate.Unlock()
	l.Reset("", "a test")
}

func (l *lagging) Commit(tx *feed.Tx) {
	l.gate.RLock()
	defer l.gate.RUnlock()
	l.Sink.Commit(tx)
}

func TestFirstSnapshotIsNotAheadOfTheFeed(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		createCounters(db)
		lag := &lagging{Database: db.Database}
		e := &engine{t: t, Engine: run(t, live.Options{Database: lag})}
		check(t, e.Declare(counters("debits")), e.Declare(counters("credits")))
		must(e.Compiled(t.Context(), "credits"))
		e.want(e.open("debits", "", 1), "0 1 2 3")
		lag.gate.Lock()
		release := sync.OnceFunc(lag.gate.Unlock)
		defer release()
		db.exec("DELETE FROM debits WHERE id > 0; DELETE FROM credits WHERE id > 0")
		probes, first := e.Stats().Probes, e.firstRows("credits")
		testenv.Eventually(t, "the read", func() bool { return len(first) > 0 || e.Stats().Probes > probes })
		select {
		case rows := <-first:
			t.Fatalf("%q was shown before the feed delivered it", rows)
		case <-time.After(50 * time.Millisecond):
		}
		release()
		if got := <-first; got != "0" {
			t.Errorf("first rows %q, want 0", got)
		}
	})
}

// createCounters creates two tables that [count] keeps equal.
func createCounters(db *database) {
	db.exec("CREATE TABLE owners (id integer PRIMARY KEY); INSERT INTO owners VALUES (0), (1), (2), (3)")
	db.table("owners")
	for _, name := range []string{"debits", "credits"} {
		db.exec(fmt.Sprintf("CREATE TABLE %s (id integer PRIMARY KEY, n integer); INSERT INTO %[1]s SELECT id, 0 FROM owners", name))
		db.table(name)
	}
}

func counters(table string) query.Definition {
	return query.Definition{Name: table, From: table, Visible: "id IN (SELECT id FROM owners)"}
}

// count runs a function beside four writers, each of which raises its own row of both tables.
func count(db *database, beside func()) {
	var writers sync.WaitGroup
	defer writers.Wait()
	for id := range 4 {
		writers.Go(func() {
			for range 8 {
				if err := db.try(fmt.Sprintf("UPDATE debits SET n = n + 1 WHERE id = %d; UPDATE credits SET n = n + 1 WHERE id = %[1]d", id)); err != nil {
					db.t.Error(err)
				}
			}
		})
	}
	beside()
}

// A query that is open all along has a frame for each commit, and so lists the points of the log.
func TestQueriesAgreeUnderConcurrentWriters(t *testing.T) {
	type state struct {
		commit uint64
		rows   string
	}
	onBoth(t, func(t *testing.T, db *database) {
		createCounters(db)
		var mu sync.Mutex
		states := map[*live.Entry][]state{}
		e := &engine{t: t, Engine: run(t, live.Options{
			Database: db.Database, Linger: -1, Settled: func(uint64, []*live.Entry) {},
			Publish: func(en *live.Entry, f live.Frame) {
				mu.Lock()
				defer mu.Unlock()
				states[en] = append(states[en], state{f.Commit, brief(en)})
			},
		})}
		check(t, e.Declare(counters("debits")), e.Declare(counters("credits")))
		debits := e.open("debits", "", 1)
		for range testenv.Size(4, 40) {
			start := state{rows: brief(debits)}
			var credits *live.Entry
			var before, first, after string
			count(db, func() {
				before, credits = brief(debits), e.open("credits", "", 1)
				first = brief(credits)
				e.settle(debits)
				after = brief(debits)
			})
			e.settle(debits, credits)
			credits.Release()
			mu.Lock()
			log, frames := append([]state{start}, states[debits]...), states[credits]
			clear(states)
			mu.Unlock()
			at := func(rows string) int { return slices.IndexFunc(log, func(s state) bool { return s.rows == rows }) }
			if at(first) < at(before) || at(first) > at(after) {
				t.Fatalf("the first snapshot %s is no point from %s to %s", first, before, after)
			}
			if n := len(log) - len(frames); n < 1 || n > at(first)+1 || !slices.Equal(frames, log[n:]) {
				t.Fatalf("the frames %v after %s are not the last commits of %v", frames, first, log)
			}
		}
	})
}
