package live

import (
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// A timer that has fired may get the entry's lock only after the next wait has begun.
func TestTheTimerOfAnEarlierFetchDoesNotShortenTheNext(t *testing.T) {
	testenv.Extend(t, timing.RevokeAfter)
	en := &Entry{e: New(Options{}), plan: &plan{restricted: true, q: &query.Query{}}}
	en.read = readState{phase: readRunning, intake: holding}
	d := &dependent{en: en}
	en.current.Store(new(strategy(d)))
	d.fetch.found = []*nest.Group{}
	revocation := &nest.Update{Changes: []nest.Change{{Latest: row.Row{}}}}
	en.mu.Lock()
	d.awaitFetchLocked(job{hit: hit{kind: hitIncludes, includes: revocation}})
	defer d.fetch.timer.Stop()
	en.mu.Unlock()

	d.checkWaitingJobs()

	if en.isDropping() {
		t.Error("the entry has given up a fetch that has just begun")
	}
}
