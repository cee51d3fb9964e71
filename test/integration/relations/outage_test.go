package relations_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// delayed is a database whose feed can stand still, and then delivers everything late.
type delayed struct {
	feed.Database
	gate *sync.Mutex
}

type delayedSink struct {
	feed.Sink
	gate *sync.Mutex
}

func (d delayed) Run(ctx context.Context, sink feed.Sink) error {
	return d.Database.Run(ctx, delayedSink{sink, d.gate})
}

func (d delayed) Unwrap() feed.Database { return d.Database }

func (s delayedSink) Commit(tx *feed.Tx) {
	s.gate.Lock()
	defer s.gate.Unlock()
	s.Sink.Commit(tx)
}

// Results are read ahead of the feed during the outage, so they later receive old transactions.
func TestResultsFollowTheDatabaseDuringAndAfterADelayOfTheFeed(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		rng := testenv.NewRand(testenv.Seed(t), 1)
		db.exec(trackerDDL + "INSERT INTO projects (id) VALUES (0), (1), (2)")
		tasks, comments := db.table("tasks"), db.table("comments")
		var gate sync.Mutex
		e := &engine{t: t}
		e.Engine = run(t, live.Options{Database: delayed{db.Database, &gate}, StaleAfter: 400 * time.Millisecond, Debounce: time.Millisecond})
		declareTracker(t, e.Engine)
		counted := query.Definition{Name: "counted", Include: map[string]query.Include{"n": {Count: "comment", By: "task_id"}}}
		check(t, e.DeclareOver("task", counted, nil))
		entries := []*live.Entry{e.open("tasks", "", 1), e.open("comments", "", 1), e.open("counted", "", 1)}

		const visible = "SELECT t.id FROM tasks t JOIN members m ON m.project_id = t.project_id WHERE m.user_id = 1"
		agree := func(stale bool) func() bool {
			wantTasks := ids(db.rows(tasks, query.Statement{SQL: "SELECT * FROM tasks WHERE id IN (" + visible + ") ORDER BY id"}))
			wantComments := db.rows(comments, query.Statement{SQL: "SELECT * FROM comments WHERE task_id IN (" + visible + ") ORDER BY id"})
			return func() bool {
				total := 0
				for _, r := range rowsOf[struct{ N int }](entries[2]) {
					total += r.N
				}
				for _, en := range entries {
					if en.Stale() != stale {
						return false
					}
				}
				return idsOf(entries[0]) == wantTasks && idsOf(entries[1]) == ids(wantComments) && total == len(wantComments)
			}
		}
		write := func() {
			for range 12 {
				id, other := rng.IntN(6), rng.IntN(3)
				db.exec([]string{
					fmt.Sprintf("DELETE FROM members WHERE id = %d", other),
					fmt.Sprintf("DELETE FROM members WHERE id = %d; INSERT INTO members VALUES (%[1]d, 1, %[1]d)", other),
					fmt.Sprintf("DELETE FROM tasks WHERE id = %d; INSERT INTO tasks VALUES (%[1]d, %d, '')", id, other),
					fmt.Sprintf("DELETE FROM comments WHERE id = %d; INSERT INTO comments VALUES (%[1]d, %d)", id, rng.IntN(6)),
				}[rng.IntN(4)])
			}
		}
		for range testenv.Size(1, 5) {
			func() {
				gate.Lock()
				defer gate.Unlock()
				db.exec("UPDATE projects SET name = coalesce(name, '') || 'x'") // the feed stops at this one
				for range 2 {
					write()
					testenv.Eventually(t, "stale results that equal the database", agree(true))
				}
			}()
			write()
			testenv.Eventually(t, "current results that equal the database", agree(false))
		}
	})
}
