package relations_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestUnreadCountsFollowMessagesAndTheMark(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		db.exec("CREATE TABLE marks (id integer PRIMARY KEY, seen integer); INSERT INTO marks VALUES (10, 100)")
		marks := must(e.try(query.Definition{From: "marks", Columns: keyOnly, Include: map[string]query.Include{
			"unread": {Count: "comment", By: "task_id", Where: "id > parent.seen"},
		}}, ""))
		for _, step := range []struct {
			sql    string
			unread int
		}{
			{"INSERT INTO comments VALUES (99, 10), (101, 10), (102, 10), (103, 10), (200, 20)", 3},
			{"DELETE FROM comments WHERE id IN (99, 102)", 2},
			{"UPDATE marks SET seen = 103", 0},
			{"INSERT INTO comments VALUES (104, 10), (105, 10); UPDATE marks SET seen = 104", 1},
			{"UPDATE marks SET seen = 0", 5},
		} {
			db.exec(step.sql)
			e.wantRows(marks, fmt.Sprintf("[{id:10,unread:%d}]", step.unread))
		}
	})
}

func TestParentStaysUntilItsLastMatchingChildLeaves(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		db.exec("INSERT INTO comments VALUES (101, 10)")
		discussed := must(e.try(query.Definition{Entity: "task", Where: "EXISTS (SELECT 1 FROM comments WHERE task_id = tasks.id)"}, ""))
		db.exec("DELETE FROM comments WHERE id = 100")
		e.want(discussed, "10")
		if frames := e.frames(discussed); len(frames) > 0 {
			t.Errorf("frames %q, want none", frames)
		}
		db.exec("DELETE FROM comments WHERE id = 101")
		e.want(discussed, "")
	})
}

func TestSiblingIncludesOfOneEntityStayApart(t *testing.T) {
	withTracker(t, func(_ *testing.T, db *database, e *engine, _ *live.Entry) {
		board := must(e.try(query.Definition{Entity: "task", Columns: keyOnly, Include: map[string]query.Include{
			"a": {Many: "comment", By: "task_id", Where: "id < 150", Columns: keyOnly}, "b": {Many: "comment", By: "task_id", Where: "id > 100", Columns: keyOnly},
		}}, ""))
		db.exec("INSERT INTO comments VALUES (101, 10), (200, 20)")
		e.wantRows(board, "[{a:[{id:100},{id:101}],b:[{id:101}],id:10},{a:[],b:[{id:200}],id:20}]")
		db.exec("UPDATE comments SET task_id = 30 - task_id WHERE id IN (101, 200)")
		e.wantRows(board, "[{a:[{id:100}],b:[{id:200}],id:10},{a:[{id:101}],b:[{id:101}],id:20}]")
	})
}

func TestIdleResultsCauseNoStatement(t *testing.T) {
	testenv.RealTime(t)
	withTracker(t, func(t *testing.T, _ *database, e *engine, tasks *live.Entry) {
		check(t, e.DeclareEntity(listing))
		e.settle(tasks, must(e.try(overview, "")), must(e.try(byProject, "")), must(e.try(taskSQL, "")))
		before := e.Stats()
		time.Sleep(1200 * time.Millisecond) // longer than the engine's tick
		if after := e.Stats(); after.Selects != before.Selects || after.Probes != before.Probes {
			t.Errorf("statistics went from %+v to %+v", before, after)
		}
	})
}

// The feed loses its place between a change of permissions and the end of its read.
func TestFeedRestartsDuringAChangeOfPermissions(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		createCounters(db)
		lossy := &restarting{Database: db.Database}
		e := start(&database{Database: lossy, t: t, try: db.try})
		check(t, e.Declare(counters("debits")))
		debits := e.open("debits", "", 1)
		release := e.holdReads()
		db.exec("DELETE FROM owners WHERE id < 2")
		e.awaitHeldRead()
		lossy.lose.Store(true)
		db.exec("UPDATE owners SET id = 0 WHERE id = 3")
		e.settle()
		release()
		e.want(debits, "0 2")
	})
}

// restarting is a database whose feed can deliver a reset in the place of its next transaction.
type restarting struct {
	feed.Database
	feed.Sink
	lose atomic.Bool
}

func (r *restarting) Run(ctx context.Context, sink feed.Sink) error {
	r.Sink = sink
	return r.Database.Run(ctx, r)
}

func (r *restarting) Commit(tx *feed.Tx) {
	if r.lose.Swap(false) {
		r.Reset(tx.Position, "restarted")
	} else {
		r.Sink.Commit(tx)
	}
}

func (r *restarting) Unwrap() feed.Database { return r.Database }
