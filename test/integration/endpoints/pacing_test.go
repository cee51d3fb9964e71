package endpoints_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

// postTook asks for the ticket of the first team's tasks, and says how long the request has taken.
func (s *site) postTook(tookMs string) (status int, ticket string) {
	s.t.Helper()
	body := `{"age_ms": 0, "statements": [{"sql": "SELECT * FROM tasks WHERE team_id = 1"}]}`
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.URL+"/v1/tickets", strings.NewReader(body))
	check(s.t, err)
	request.Header.Set("Authorization", "Bearer "+backendKey)
	request.Header.Set("Tidewire-Route", "/tasks")
	request.Header.Set("Tidewire-Took-Ms", tookMs)
	response, err := s.HTTP.Client().Do(request)
	check(s.t, err)
	defer func() { _ = response.Body.Close() }()
	var answer issued
	check(s.t, json.NewDecoder(response.Body).Decode(&answer))
	return response.StatusCode, answer.Ticket
}

// The page takes 25 s, so that only one of its viewers has a turn during the test.
func TestTheViewersOfASlowPageWaitForTheirTurnsUnlessTheyAreHidden(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec(tracker)
	s := startPaced(t, db, app.OpenOptions{}, 0)
	p := s.connect("tasks")
	_, ticket := s.postTook("25000")
	subscribe := func(sid string, isHidden bool) {
		p.send(map[string]any{"type": "subscribe", "sid": sid, "ticket": ticket, "hidden": isHidden})
	}
	sids := map[string]string{"a": "a", "b": "b", "c": "c", "d": "d"}
	for sid := range sids {
		subscribe(sid, false)
	}
	subscribe("hidden", true)
	p.settle()
	db.Exec("UPDATE tasks SET title = 'new' WHERE id = 1")
	p.await("hidden")
	if got := p.signalled(sids); len(got) != 1 {
		t.Fatalf("the pages %v are signalled, want one", got)
	}

	testenv.Eventually(t, "word of the queue", func() bool { return p.reply("").Type == wire.TypeQueued })
	queued := p.reply("").For
	subscribe(queued, true)
	p.await(queued)
	if period := s.metric("period_seconds"); period <= 30 {
		t.Errorf("the period is %v s, in which the backend cannot serve the pages", period)
	}
	if spread := s.dial().spreadMs(); spread <= 30_000 {
		t.Errorf("the welcome has a spread of %d ms", spread)
	}
}

// spreadMs returns that of the page's welcome.
func (p *page) spreadMs() int64 {
	p.t.Helper()
	testenv.Eventually(p.t, "the welcome", func() bool { return p.reply("").Type == wire.TypeWelcome })
	return p.spread.Load()
}

func TestAMalformedTimeOfARequestIsRejected(t *testing.T) {
	t.Parallel()
	s := start(t, app.NewDatabase(t, app.SQLite), app.OpenOptions{})
	for took, want := range map[string]int{"2.4": 200, "0": 200, "99999999": 200, "-1": 400, "2,4": 400, "1s1": 400} {
		if got, _ := s.postTook(took); got != want {
			t.Errorf("%q gets status %d, want %d", took, got, want)
		}
	}
}
