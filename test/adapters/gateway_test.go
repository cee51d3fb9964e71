//go:build unix

package adapters_test

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

// condition is how Tidewire appears to an adapter.
type condition string

const (
	healthy  condition = "healthy"
	direct   condition = "direct"    // It is healthy, and the gateway spends no time on notes.
	lagging  condition = "lagging"   // It answers after lag.
	tooLarge condition = "too large" // It answers with status 413.
	hanging  condition = "hanging"   // It does not answer before the adapter has left.
)

const lag = 100 * time.Millisecond

type statement struct {
	SQL    string `json:"sql"`
	Params []any  `json:"params"`
}

// registration is an adapter's request for a ticket, with Tidewire's answer.
type registration struct {
	header        http.Header
	AgeMs         float64 `json:"age_ms"`
	Statements    []statement
	Ticket, Watch string
	Whole, Timed  []string
}

// gateway stands between an adapter and Tidewire. It notes what passes, and imitates failures.
type gateway struct {
	*httptest.Server
	node http.Handler

	mu        sync.Mutex // guards below
	condition condition
	issued    map[string]registration // by ticket
	late      map[string]registration // by the ticket that they take back
	answer    string
	failures  []time.Time // when each request for a ticket arrived that was made to fail
}

func newGateway(t testing.TB, node http.Handler) *gateway {
	g := &gateway{node: node, condition: healthy, issued: map[string]registration{}, late: map[string]registration{}}
	g.Server = httptest.NewServer(g)
	t.Cleanup(g.stop)
	return g
}

func (g *gateway) stop() {
	g.CloseClientConnections()
	g.Close()
}

// become sets the condition, and forgets earlier failures.
func (g *gateway) become(c condition) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.condition = c
	g.failures = nil
}

func (g *gateway) failed() []time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failures
}

// takeAnswer returns the ticket that Tidewire has last given, once.
func (g *gateway) takeAnswer() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	answer := g.answer
	g.answer = ""
	return answer
}

// admit returns the condition that a request meets.
func (g *gateway) admit(r *http.Request) condition {
	g.mu.Lock()
	defer g.mu.Unlock()
	if (g.condition == tooLarge || g.condition == hanging) && r.Method == http.MethodPost {
		g.failures = append(g.failures, time.Now())
	}
	return g.condition
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // Tidewire rejects a part of a body.
	r.Body = io.NopCloser(bytes.NewReader(body))
	switch g.admit(r) {
	case tooLarge:
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	case hanging:
		<-r.Context().Done()
	case lagging:
		time.Sleep(lag)
		g.node.ServeHTTP(w, r)
	case direct:
		g.node.ServeHTTP(w, r)
	case healthy:
		answer := httptest.NewRecorder()
		g.node.ServeHTTP(answer, r)
		g.note(r.Header, body, answer.Body.Bytes())
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w) // The adapter may have left.
	}
}

func (g *gateway) note(header http.Header, request, answer []byte) {
	noted := registration{header: header}
	if json.Unmarshal(request, &noted) != nil || json.Unmarshal(answer, &noted) != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if ticket := header.Get("Tidewire-Late"); ticket != "" {
		g.late[ticket] = noted
		return
	}
	g.issued[noted.Ticket] = noted
	g.answer = noted.Ticket
}

// lateReportOf returns what an adapter has reported after it has given a page a ticket.
func (g *gateway) lateReportOf(ticket string) (report registration, isKnown bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	report, isKnown = g.late[ticket]
	return report, isKnown
}

// registrationOf returns the request for which Tidewire has issued a response's ticket.
func (g *gateway) registrationOf(t testing.TB, r response) registration {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	found, ok := g.issued[r.ticket()]
	if !ok || r.ticket() == "" {
		t.Fatalf("%s has status %d and the ticket %q, want one from Tidewire:\n%.2000s",
			r.Request.URL, r.StatusCode, r.ticket(), r.body)
	}
	return found
}
