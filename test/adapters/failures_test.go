//go:build unix

package adapters_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

var failureChecks = []check{
	{"lagging", pausesForASlowServer},
	{"too large", pausesAfterAnyStatus},
	{"start in an outage", startsInAnOutage},
}

// servesWithoutTickets checks that a page and JSON are complete, and have the ticket none.
func servesWithoutTickets(t *testing.T, s *site) {
	t.Helper()
	page := s.once(t, "/page/plain?v=1")
	hasTagsAt(t, page, markedPageOf("a1"), s.root)
	equal(t, "the page's ticket", page.ticket(), "none")
	data := s.once(t, "/tasks/team?v=1", live)
	equal(t, "the status of JSON", data.StatusCode, http.StatusOK)
	equal(t, "the ticket of JSON", data.ticket(), "none")
	if t.Failed() {
		t.FailNow()
	}
}

// pausesAfter checks that an adapter which has met a failure does not ask again at once.
func pausesAfter(t *testing.T, s *site, c condition) {
	t.Helper()
	s.gateway.become(c)
	defer s.gateway.become(healthy)
	pace := time.Tick(100 * time.Millisecond)
	testenv.Eventually(t, "a request for a ticket", func() bool {
		<-pace
		servesWithoutTickets(t, s)
		return len(s.gateway.failed()) > 0
	})
	servesWithoutTickets(t, s)
	// A busy machine can only lengthen the pause. A store may count it in whole seconds.
	if asked := s.gateway.failed(); len(asked) > 1 && asked[1].Sub(asked[0]) < 4*time.Second {
		t.Errorf("the adapter asked again after %v, want 5 s", asked[1].Sub(asked[0]))
	}
}

// The check uses a process of its own, so that no later one waits for the end of its pause.
func pausesAfterAnyStatus(t *testing.T, s *site) {
	pausesAfter(t, s.another(t), tooLarge)
}

// Each answer comes well before the timeout. The requests keep all of the fixture's workers busy.
func pausesForASlowServer(t *testing.T, s *site) {
	if !s.hasWorkers {
		t.Skip("a wait occupies no worker")
	}
	s.get(t, "/tasks/team?v=1", live)
	s.gateway.become(lagging)
	defer s.gateway.become(healthy)
	// On a busy machine, a timeout may cause a pause first. Only the log tells the two apart.
	testenv.Eventually(t, "a pause for slow answers", func() bool {
		var visitors sync.WaitGroup
		for range maxWorkers {
			visitors.Go(func() {
				for range 4 {
					if _, err := s.try(http.MethodGet, "/tasks/team?v=1", live); err != nil {
						t.Error(err)
					}
				}
			})
		}
		visitors.Wait()
		return strings.Contains(s.output.String(), "slow answers")
	})
}

// The server never answers, so any response shows that the adapter has a timeout.
func startsInAnOutage(t *testing.T, s *site) {
	s.gateway.become(hanging)
	defer s.gateway.become(healthy)
	mounted := s.another(t, "FIXTURE_ROOT=/app")
	mounted.root = "/app"
	servesTheScript(t, mounted)
	pausesAfter(t, mounted, hanging)
}
