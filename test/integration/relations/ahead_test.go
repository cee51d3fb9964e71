package relations_test

import (
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// startEvaluated returns a page with task 1 in the first lane, and a query for the second lane.
func startEvaluated(t *testing.T, second string) (projects, *rawPage) {
	testenv.Extend(t, timing.MaxLate)
	testenv.Extend(t, timing.RevokeAfter)
	task := tidewire.Entity{RowSecurity: true, EvaluatePolicies: true}
	l := startProjects(t, app.NewDatabase(t, app.Postgres), "project = $project", task)
	return l, l.openWith(second, 1, 2)
}

// stopFeed lets no commit reach the engine until the result is called.
func (l *lanes) stopFeed() (resume func()) {
	l.reads.delayed.Lock()
	resume = sync.OnceFunc(l.reads.delayed.Unlock)
	l.t.Cleanup(resume)
	return resume
}

// readAhead has the read for one commit find another, which the feed then withholds.
func (l projects) readAhead(delivered, withheld string) (resumeFeed func()) {
	resumeReads := l.stopReads()
	l.commitAndAwaitFeed(delivered)
	resumeFeed = l.stopFeed()
	l.Exec(withheld)
	before := l.reads.finished.Load()
	resumeReads()
	testenv.Eventually(l.t, "the read", func() bool { return l.reads.finished.Load() > before })
	return resumeFeed
}

func TestAReadThatIsAheadOfTheFeedSplitsNoMove(t *testing.T) {
	const there, back = "UPDATE task SET lane = 2 WHERE id = 10", "UPDATE task SET lane = 1 WHERE id = 10"
	const insert = "INSERT INTO task VALUES (12, 1, 2)"
	for name, c := range map[string]struct{ query, delivered, withheld string }{
		"a lookup misses the row":  {"counted", there, back},
		"a read misses the row":    {"policed", there, back},
		"a read finds another row": {"policed", insert, there},
		"a read loses another row": {"policed", insert, "UPDATE task SET lane = 1 WHERE id = 11"},
	} {
		t.Run(name, func(t *testing.T) {
			l, p := startEvaluated(t, c.query)
			h := newHoldingPage()
			l.Exec("INSERT INTO task VALUES (10, 1, 1), (11, 1, 2)")
			h.followMoves(p)
			resumeFeed := l.readAhead(c.delivered, c.withheld)
			l.Exec("SELECT pg_sleep(0.05)") // A result that does not wait has time to show.
			resumeFeed()
			h.followMoves(p)
		})
	}
}

func TestARevocationDoesNotWaitForTheFeedToPassItsRead(t *testing.T) {
	for name, revoke := range map[string]string{
		"of a membership": "DELETE FROM member WHERE id = 1",
		"of a row":        "UPDATE task SET project = 3 WHERE id = 11; INSERT INTO task VALUES (12, 1, 2)",
	} {
		for _, arrival := range []string{"before the read", "after the read"} {
			t.Run(name+" "+arrival, func(t *testing.T) {
				l, p := startEvaluated(t, "policed")
				h := newHoldingPage()
				l.Exec("INSERT INTO task VALUES (11, 1, 2)")
				h.followMoves(p)
				l.reads.probing.Lock()
				defer l.reads.probing.Unlock()
				if arrival == "before the read" {
					l.readAhead(revoke, "UPDATE task SET lane = 5 WHERE id = 4")
				} else {
					resumeFeed := l.readAhead("INSERT INTO task VALUES (13, 1, 2)", revoke)
					resumeFeed()
				}
				for len(h.lists[11]) > 0 {
					h.take(p.want(anyFrame)[0])
				}
			})
		}
	}
}
