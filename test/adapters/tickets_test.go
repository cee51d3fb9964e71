//go:build unix

package adapters_test

import (
	"bufio"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

var ticketChecks = []check{
	{"uuid", signalsOnlyFor("/tasks/token?v="+tokenOf(3), 3)},
	{"list", signalsOnlyFor("/tasks/list?v=4,5", 5)},
	{"percent", signalsOnlyFor("/tasks/like?v=6", 6)},
	{"prepared", signalsForAPreparedStatement},
	{"middleware", signalsForAMiddleware},
	{"concurrent", keepsRequestsApart},
	{"headers", marksJSON},
	{"took", reportsItsTime},
	{"statuses", givesNoTicketToErrors},
	{"stream", passesAStream},
	{"size", timesALargeRequest},
	{"skip", leavesSkippedPathsAlone},
}

var signalsByInteger = signalsOnlyFor("/tasks/team?v=2", 2)

// rename changes the title of a task. It still begins as before.
func (s *site) rename(task int) {
	s.db.Exec(fmt.Sprintf("UPDATE tasks SET title = title || 'x' WHERE id = %d", task))
}

// signalsOnlyFor checks that a write to a task signals a path, and one to another team's does not.
func signalsOnlyFor(path string, task int) func(*testing.T, *site) {
	return func(t *testing.T, s *site) {
		if got := s.get(t, path, live); !strings.Contains(got.body, fmt.Sprintf(`"a%d`, task)) {
			t.Fatalf("status %d, and the body lacks task %d:\n%.2000s", got.StatusCode, task, got.body)
		}
		page := s.connect(t)
		sid := page.watch(path, live)
		equal(t, "timed", strings.Join(s.gateway.registrationOf(t, s.get(t, path, live)).Timed, ", "), "")
		s.rename(teams)
		equal(t, "signalled by another team", page.isSignalled(sid), false)
		s.rename(task)
		equal(t, "signalled by its own team", page.isSignalled(sid), true)
	}
}

func signalsForAPreparedStatement(t *testing.T, s *site) {
	// Some drivers prepare a statement only after several uses.
	for range 10 {
		s.get(t, "/tasks/prepared?v="+strconv.Itoa(teams), live)
	}
	signalsOnlyFor("/tasks/prepared?v=7", 7)(t, s)
}

func signalsForAMiddleware(t *testing.T, s *site) {
	page := s.connect(t)
	sid := page.watch("/tasks/team?v=1", live, "X-Member: 1")
	s.db.Exec("DELETE FROM members WHERE id = 2")
	equal(t, "signalled by another member", page.isSignalled(sid), false)
	s.db.Exec("DELETE FROM members WHERE id = 1")
	equal(t, "signalled by its own member", page.isSignalled(sid), true)
}

// fourDigits finds the teams of keepsRequestsApart, whether they are parameters or literals.
var fourDigits = regexp.MustCompile(`\b70\d\d\b`)

func keepsRequestsApart(t *testing.T, s *site) {
	responses := make([]response, 50)
	// The requests whose ticket was late are repeated together.
	testenv.Eventually(t, "a ticket for each request", func() bool {
		s.get(t, "/tasks/team?v=1", live)
		var requests sync.WaitGroup
		for i, earlier := range responses {
			if earlier.Response != nil && earlier.ticket() != "none" {
				continue
			}
			requests.Go(func() {
				var err error
				if responses[i], err = s.try(http.MethodGet, fmt.Sprint("/tasks/team?v=", 7000+i), live); err != nil {
					t.Error(err)
				}
			})
		}
		requests.Wait()
		if t.Failed() {
			t.FailNow()
		}
		return !slices.ContainsFunc(responses, func(r response) bool { return r.ticket() == "none" })
	})
	for i, got := range responses {
		statements := fmt.Sprint(s.gateway.registrationOf(t, got).Statements)
		equal(t, "the teams in "+statements, strings.Join(fourDigits.FindAllString(statements, -1), ","), fmt.Sprint(7000+i))
	}
}

func marksJSON(t *testing.T, s *site) {
	got := s.get(t, "/tasks/team?v=1", live)
	sent := s.gateway.registrationOf(t, got)
	equal(t, "Tidewire-Page", sent.header.Get("Tidewire-Page"), "")
	equal(t, "Tidewire-Route names the route", strings.Contains(sent.header.Get("Tidewire-Route"), "tasks"), true)
	equal(t, "no-store", got.lists("Cache-Control", "no-store"), true)
	equal(t, "CDN-Cache-Control", got.Header.Get("CDN-Cache-Control"), "")

	plain := s.get(t, "/tasks/team?v=1")
	equal(t, "the body without the header", plain.body, got.body)
	equal(t, "the ticket without the header", plain.ticket(), "")
	equal(t, "Vary has Tidewire-Live", plain.lists("Vary", "Tidewire-Live"), true)
	equal(t, "CDN-Cache-Control without the header", plain.Header.Get("CDN-Cache-Control"), "max-age=60")

	equal(t, "the ticket without a statement", s.get(t, "/plain", live).ticket(), "")
}

var oneDecimal = regexp.MustCompile(`^\d+(\.\d)?$`)

// The header and age_ms come from one reading of the clock, so they agree on any machine.
func reportsItsTime(t *testing.T, s *site) {
	const timeoutMs, roundingMs = 250, 1.1
	began := time.Now()
	sent := s.gateway.registrationOf(t, s.get(t, "/many?v=100&pad=1", live))
	elapsedMs := time.Since(began).Seconds() * 1000

	header := sent.header.Get("Tidewire-Took-Ms")
	if !oneDecimal.MatchString(header) {
		t.Fatalf("Tidewire-Took-Ms = %q, want a number with at most one decimal", header)
	}
	tookMs, err := strconv.ParseFloat(header, 64)
	must(t, err)
	recordedMs := sent.AgeMs - timeoutMs
	least, most := recordedMs-roundingMs, recordedMs+roundingMs
	if s.countsStartUp {
		least, most = recordedMs, elapsedMs
	}
	if tookMs < least || tookMs > most {
		t.Errorf("Tidewire-Took-Ms = %v with age_ms %v, want %.1f to %.1f", tookMs, sent.AgeMs, least, most)
	}
}

// lists reports whether a header has an element.
func (r response) lists(header, element string) bool {
	elements := strings.Split(strings.Join(r.Header.Values(header), ","), ",")
	return slices.ContainsFunc(elements, func(e string) bool { return strings.EqualFold(strings.TrimSpace(e), element) })
}

func givesNoTicketToErrors(t *testing.T, s *site) {
	for _, status := range []int{http.StatusFound, http.StatusForbidden, http.StatusInternalServerError} {
		got := s.get(t, fmt.Sprint("/status?v=", status), live)
		equal(t, "status", got.StatusCode, status)
		equal(t, fmt.Sprint("the ticket of ", status), got.ticket(), "")
	}
	unchanged := s.get(t, "/status?v=304", live)
	equal(t, "status", unchanged.StatusCode, http.StatusNotModified)
	s.gateway.registrationOf(t, unchanged)
}

func passesAStream(t *testing.T, s *site) {
	for _, headers := range [][]string{nil, {live}} {
		stream, err := s.open(http.MethodGet, "/stream?v=1", headers...)
		must(t, err)
		line, err := bufio.NewReader(stream.Body).ReadString('\n')
		must(t, err)
		must(t, stream.Body.Close())
		equal(t, "the first line", line, "data: 1\n")
		equal(t, "ticket", stream.Header.Get("Tidewire-Ticket"), "")
	}
}

func timesALargeRequest(t *testing.T, s *site) {
	if testenv.Race {
		t.Skip("with the race detector, the node analyzes 1 MiB for longer than an adapter waits")
	}
	small := s.gateway.registrationOf(t, s.get(t, "/many?v=3&pad=900", live))
	equal(t, "the timer for 3 statements", len(small.Timed) > 0, false)
	large := s.gateway.registrationOf(t, s.get(t, "/many?v=1200&pad=900", live))
	equal(t, "the timer for over 1 MiB", len(large.Timed) > 0, true)
}

func leavesSkippedPathsAlone(t *testing.T, s *site) {
	for _, headers := range [][]string{nil, {refresh}} {
		got := s.get(t, "/skipped/page?v=1", headers...)
		equal(t, "body", got.body, pageOf("a1"))
		equal(t, "ticket", got.ticket(), "")
	}
}
