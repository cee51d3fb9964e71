//go:build unix

package adapters_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

var failureChecks = []check{
	{"refusing and slow", pausesAfterFailures},
	{"dead", outlivesTheServer},
}

// script returns the page's script, once the adapter has it.
func (s *site) script(t *testing.T) (got response) {
	t.Helper()
	testenv.Eventually(t, "the script", func() bool {
		got = s.once(t, "/_tidewire.js")
		return got.StatusCode != http.StatusServiceUnavailable
	})
	equal(t, "the script's status", got.StatusCode, http.StatusOK)
	return got
}

// servesWithoutTickets checks that a page and JSON are complete, and have the ticket none.
func servesWithoutTickets(t *testing.T, s *site) {
	t.Helper()
	page := s.once(t, "/page/plain?v=1")
	hasTags(t, page, pageOf("a1"))
	equal(t, "the page's ticket", page.ticket(), "none")
	data := s.once(t, "/tasks/team?v=1", live)
	equal(t, "the status of JSON", data.StatusCode, http.StatusOK)
	equal(t, "the ticket of JSON", data.ticket(), "none")
	if t.Failed() {
		t.FailNow()
	}
}

// awaitFailure sends requests until the adapter has asked for a ticket in vain, and returns when.
func awaitFailure(t *testing.T, s *site, c condition) time.Time {
	t.Helper()
	s.gateway.become(c)
	pace := time.Tick(100 * time.Millisecond)
	testenv.Eventually(t, "a request for a ticket", func() bool {
		<-pace
		servesWithoutTickets(t, s)
		return len(s.gateway.failed()) > 0
	})
	return s.gateway.failed()[0]
}

// The slow server never answers, so any response shows that the adapter has a timeout.
func pausesAfterFailures(t *testing.T, s *site) {
	defer s.gateway.become(healthy)
	refused := awaitFailure(t, s, refusing)
	late := awaitFailure(t, s, slow)
	// A busy machine can only lengthen the pause. A store may count it in whole seconds.
	if pause := late.Sub(refused); pause < 4*time.Second {
		t.Errorf("the adapter asked again after %v, want 5 s", pause)
	}
}

func outlivesTheServer(t *testing.T, s *site) {
	s.gateway.registrationOf(t, s.get(t, "/page/plain?v=1"))
	script := s.script(t)
	s.gateway.stop()
	servesWithoutTickets(t, s)
	equal(t, "the ticket of a page that writes", s.once(t, "/page/count?v=9").ticket(), "paused")
	equal(t, "the ticket of a refresh that writes", s.once(t, "/page/seen?v=9", refresh).ticket(), "none")
	equal(t, "the script is kept", s.once(t, "/_tidewire.js").body == script.body, true)
}
