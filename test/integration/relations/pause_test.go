package relations_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestPausedResultsStandAtOneCommit(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		createCounters(db)
		var mu sync.Mutex
		unsettled := map[uint64]bool{}
		e := &engine{t: t, Engine: run(t, live.Options{
			Database: db.Database,
			Publish:  func(_ *live.Entry, f live.Frame) { mu.Lock(); defer mu.Unlock(); unsettled[f.Commit] = true },
			Settled:  func(commit uint64, _ []*live.Entry) { mu.Lock(); defer mu.Unlock(); delete(unsettled, commit) },
		})}
		check(t, e.Declare(counters("debits")), e.Declare(counters("credits")))
		debits, credits := e.open("debits", "", 1), e.open("credits", "", 1)
		for range 6 {
			ctx, resume := context.WithTimeout(t.Context(), testenv.Patience)
			var paused string
			count(db, func() {
				check(t, e.Pause(ctx, debits, credits))
				mu.Lock()
				defer mu.Unlock()
				if paused = brief(debits); len(unsettled) > 0 {
					t.Errorf("commits %v are not settled", unsettled)
				}
			})
			if e.settle(); brief(credits) != paused {
				t.Errorf("credits %s, debits %s", brief(credits), paused)
			}
			resume()
		}
		check(t, e.Pause(t.Context(), credits))
		db.exec("DELETE FROM debits; DELETE FROM credits")
		e.want(debits, "")
		credits.Fail(errors.New("ended while paused"))
		testenv.Eventually(t, "the last commit to settle", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(unsettled) == 0 && e.Stats().Pending == 0
		})
	})
}

func TestFirstSnapshotAgreesAtTheClient(t *testing.T) {
	testenv.Extend(t, timing.MaxAlign)
	aloneOnBoth(t, func(t *testing.T, db *database) {
		createCounters(db)
		node := serve(t, db)
		credits := counters("credits")
		credits.Where = "n >= $least"
		check(t, node.Query(tidewire.Query{Definition: counters("debits"), Guard: tidewire.Public}), node.Query(tidewire.Query{Definition: credits, Guard: tidewire.Public}))
		for round := range 12 {
			c := app.NewClient(t, client.Options{URL: node.URL})
			disconnect := app.Run(t, c.Run)
			debits := must(c.Query("debits", nil, client.QueryOptions{}))
			testenv.Eventually(t, "the commits of the last round", func() bool {
				return strings.Count(fmt.Sprintf("%s", debits.Rows()), fmt.Sprintf(`"n":%d}`, 8*round)) == 4
			})
			count(db, func() {
				for i := range 5 {
					first := make(chan [2]string, 1)
					var once sync.Once
					must(c.Query("credits", map[string]int{"least": -i}, client.QueryOptions{OnChange: func(r client.Result) {
						once.Do(func() { first <- [2]string{fmt.Sprintf("%s", r.Rows), fmt.Sprintf("%s", debits.Rows())} })
					}}))
					select {
					case rows := <-first:
						if rows[0] != rows[1] {
							t.Errorf("credits %s, debits %s", rows[0], rows[1])
						}
					case <-time.After(testenv.Patience):
						t.Fatal("no snapshot")
					}
				}
			})
			disconnect()
		}
	})
}
