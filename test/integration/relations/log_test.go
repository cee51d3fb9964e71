package relations_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

// reordered delivers the commit that follows one snapshot before the commit that precedes it, as if
// they had become visible in another order than that of the log.
type reordered struct {
	*database
	feed.Sink
	seen, missed string
	once         sync.Once
	holding      atomic.Bool
	held         *feed.Tx
}

func (r *reordered) Run(ctx context.Context, sink feed.Sink) error {
	r.Sink = sink
	return r.database.Run(ctx, r)
}

func (r *reordered) Commit(tx *feed.Tx) {
	if r.holding.Swap(false) {
		r.held = tx
		return
	}
	if r.Sink.Commit(tx); r.held != nil {
		r.Sink.Commit(r.held)
		r.held = nil
	}
}

func (r *reordered) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	first := false
	if r.once.Do(func() { first = true }); first {
		r.holding.Store(true)
		must(0, r.try(r.seen))
		must(0, r.Probe(ctx))
		defer func() { must(0, r.try(r.missed)) }()
	}
	return r.database.Read(ctx, func(s feed.Snapshot) error { return f(withoutPosition{s}) })
}

// withoutPosition hides where the real log stood at a snapshot, since the reordered log differs.
type withoutPosition struct{ feed.Snapshot }

func (s withoutPosition) Fence() feed.Fence { return struct{ feed.Fence }{s.Snapshot.Fence()} }

// In the log, a task enters a project after its member has left. The member never sees it.
func TestSnapshotThatIsNoPointOfTheLogIsNotShown(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(trackerDDL + "INSERT INTO members VALUES (1, 1, 1)")
		db.table("tasks")
		db.table("members")
		e := &engine{t: t, Engine: run(t, live.Options{
			Database: &reordered{database: db, seen: "INSERT INTO tasks VALUES (1, 1, 'secret')", missed: "DELETE FROM members"},
			Publish:  func(_ *live.Entry, f live.Frame) { t.Errorf("the first result was corrected by %s", f.Payload) },
		})}
		check(t, e.Declare(query.Definition{Name: "tasks", From: "tasks", Visible: "project_id IN (SELECT project_id FROM members WHERE user_id = $actor.id)"}))
		e.want(e.open("tasks", "", 1), "")
	})
}
