package relations_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// A total that needs no further read keeps any error for ever, such as a change that was applied
// twice or to a wrong old row. Each query reads another column, so the index of old rows is loaded
// again while the writers run.
func TestTotalsThatAreOpenedDuringWrites(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		db.addEntries(2*sqlinfo.MaxWatchedRows, "1, 1, 1")
		opened := make(chan struct{})
		var writers sync.WaitGroup
		for writer := range uint64(3) {
			r := testenv.NewRand(testenv.Seed(t), writer)
			write := func() {
				column := pick(r, "points", "person_id", "amount", "project_id")
				_ = db.try(fmt.Sprintf("UPDATE entries SET %s = %d WHERE id = %d", column, 1+r.IntN(3), 1001+r.IntN(20)))
			}
			writers.Go(func() {
				for i := 0; i < 1000 && !isClosed(opened); i++ {
					write()
				}
				for range 20 {
					write()
				}
			})
		}
		var entries []*live.Entry
		for _, column := range []string{"points", "person_id", "amount"} {
			entries = append(entries, must(e.try(query.Definition{Entity: "entry", Values: map[string]string{"s": "sum(" + column + ")"}}, "")))
		}
		close(opened)
		writers.Wait()
		for _, en := range entries {
			e.wantDatabase(db, en, "concurrent writes")
		}
	})
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
