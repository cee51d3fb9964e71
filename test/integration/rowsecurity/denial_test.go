package rowsecurity_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

// refusingStrangers returns a policy of docs whose helper runs a statement for those without a
// team.
func refusingStrangers(statement string) string {
	return `CREATE FUNCTION my_team() RETURNS int STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
		DECLARE mine int; BEGIN
			SELECT team INTO mine FROM members WHERE who = auth.uid();
			IF mine IS NULL THEN ` + statement + `; END IF;
			RETURN mine;
		END $$;
		CREATE POLICY p ON docs USING (team = my_team());`
}

func (d *database) serveLogged(decl declarations) (*server, *testenv.Buffer) {
	log := &testenv.Buffer{}
	s := &server{t: d.t, db: app.OpenPostgres(d.t, postgres.Options{URL: d.url})}
	s.Node = s.declare(decl, slog.New(slog.NewTextHandler(log, nil)))
	s.url = app.Serve(d.t, s.Node, "").URL
	return s, log
}

// wantEmptied waits for a refusal, which must have taken the rows.
func (r *result) wantEmptied(code wire.Code) {
	r.u.t.Helper()
	testenv.Eventually(r.u.t, "the refusal", r.refused)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refusal.Code != code || r.text() != "[]" || r.Live() {
		r.u.t.Fatalf("refused with %v, rows %s, live: %t; want %s and no rows", r.refusal, r.text(), r.Live(), code)
	}
	r.refusal = nil
}

func (s *server) request(method, path, body string, header http.Header) *http.Response {
	ctx, cancel := context.WithTimeout(s.t.Context(), testenv.Patience)
	s.t.Cleanup(cancel)
	request := must(http.NewRequestWithContext(ctx, method, s.url+path, strings.NewReader(body)))
	request.Header = header
	request.Close = true
	response := must(http.DefaultClient.Do(request))
	s.t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

func TestExceptionOfAPolicyEmptiesTheResultUntilItsCauseIsGone(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]string{
		"raise":  "RAISE 'no team'",
		"strict": "SELECT team INTO STRICT mine FROM members WHERE who = auth.uid()",
		"data":   "mine := 1 / coalesce(mine, 0)",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, teams+refusingStrangers(statement)+"INSERT INTO members (team, who) VALUES (2, '"+uuid(7)+"')")
			s, log := d.serveLogged(docs(over("docs", query.Definition{Name: "total", Values: map[string]string{"id": "count(*)"}})))
			u := s.user(1)
			results := []*result{u.follow("docs", nil), u.follow("total", nil)}
			colleague := s.user(7).follow("docs", nil)
			for _, r := range results {
				r.wantIDs("1")
			}
			d.exec("DELETE FROM members WHERE who = '" + uuid(1) + "'")
			results = append(results, s.user(1).follow("docs", nil))
			for _, r := range results {
				r.wantEmptied(wire.CodeTopicForbidden)
			}
			d.exec("INSERT INTO docs VALUES (9, 2, 'new')")
			colleague.wantIDs("2 9")
			read := "/v1/queries/docs?actor=" + url.QueryEscape(fmt.Sprintf(`{"id":%q}`, uuid(1)))
			if got := s.request(http.MethodGet, read, "", http.Header{"Authorization": {"Bearer " + backendKey}}); got.StatusCode != http.StatusForbidden {
				t.Errorf("a backend's read as the user: %s", got.Status)
			}
			d.exec("INSERT INTO members (team, who) VALUES (1, '" + uuid(1) + "')")
			for _, r := range results {
				r.wantIDs("1")
				if !r.Live() {
					t.Error("the result is not live again")
				}
			}
			if text := log.String(); strings.Contains(text, "level=ERROR") {
				t.Errorf("the log has errors:\n%s", text)
			}
		})
	}
}

func TestDenialEndsWithTheRowOrTheClaimThatCausedIt(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+`CREATE FUNCTION harmless(title text) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
		IF title = auth.jwt() ->> 'fears' THEN RAISE 'feared'; END IF; RETURN true; END $$;`+policy("docs", "harmless(title)"))
	s := d.serve(docs(over("docs", query.Definition{Name: "team", Where: "team = 1"})))
	u := s.user(1, "fears", "spiders")
	r := u.follow("team", nil)
	r.wantIDs("1")
	d.exec("INSERT INTO docs VALUES (9, 1, 'spiders')")
	r.wantEmptied(wire.CodeTopicForbidden)
	s.refresh(u, "fears", "nothing")
	r.awaitIDs("1 9")
	s.refresh(u, "fears", "spiders")
	r.wantEmptied(wire.CodeTopicForbidden)
	d.exec("DELETE FROM docs WHERE id = 9")
	r.wantIDs("1")
}

func TestErrorThatMayBeThatOfAPolicyTakesTheRows(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+refusingStrangers("mine := 1 / coalesce(mine, 0)"))
	r := d.serve(docs(asRole("statement", "SELECT id FROM docs"))).user(1).follow("statement", nil)
	r.wantIDs("1")
	d.exec("DELETE FROM members")
	r.wantEmptied(wire.CodeDatabaseUnavailable)
}

func TestPassingErrorOfAPolicyKeepsTheRows(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"deadlock_detected", "query_canceled"} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, teams+refusingStrangers("IF auth.uid() = '"+uuid(1)+"' THEN RAISE "+code+"; END IF"))
			s, log := d.serveLogged(docs())
			r := s.user(1).follow("docs", nil)
			r.wantIDs("1")
			d.exec("DELETE FROM members")
			testenv.Eventually(t, "two failed reads", func() bool { return strings.Count(log.String(), "keep the last result") > 1 })
			if len(r.Rows()) != 1 || r.refused() {
				t.Errorf("rows %s, refused: %t", r.text(), r.refused())
			}
		})
	}
}

func TestPolicyThatAlwaysRaisesForAnonymousActorsLeavesTheOthersAlone(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+`CREATE FUNCTION sign_in() RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN RAISE insufficient_privilege; END $$;
		CREATE POLICY guests ON docs TO anon USING (team = sign_in());
		CREATE POLICY users ON docs TO authenticated USING (team = 1)`)
	s := d.serve(docs())
	s.user(1).follow("docs", nil).wantIDs("1")
	s.user(0).follow("docs", nil).wantIDs("")
}

// nextSnapshot returns the id and the number of rows of the next snapshot in an event stream, or -1
// at its end.
func nextSnapshot(events *bufio.Scanner) (id string, rows int) {
	for events.Scan() {
		var frame struct {
			Type, Epoch string
			Version     int
			Rows        []any
		}
		if json.Unmarshal([]byte(strings.TrimPrefix(events.Text(), "data:")), &frame) == nil && frame.Type == "snapshot" {
			return fmt.Sprint(frame.Version, "@", frame.Epoch), len(frame.Rows)
		}
	}
	return "", -1
}

// An event stream stands for the clients that only apply frames.
func TestRefusedRoleLosesItsRowsAlsoWhenItResumes(t *testing.T) {
	t.Parallel()
	s := newDatabase(t, teams+policy("docs", "translatable(team)")).serve(docs())
	u := s.user(1)
	r := u.follow("docs", nil)
	r.wantIDs("1")
	open := func(last string) *http.Response {
		return s.request(http.MethodGet, "/v1/queries/docs/events", "", http.Header{"X-Claims": {canonical(u.claims)}, "Last-Event-Id": {last}})
	}
	events := bufio.NewScanner(open("").Body)
	withRows, rows := nextSnapshot(events)
	if rows != 1 {
		t.Fatalf("the stream begins with %d rows", rows)
	}
	s.refresh(u, "role", "viewer")
	r.wantEmptied(wire.CodeTopicForbidden)
	for _, stream := range []*bufio.Scanner{events, bufio.NewScanner(open(withRows).Body)} {
		emptied, rows := nextSnapshot(stream)
		if again := open(emptied); rows != 0 || again.StatusCode != http.StatusForbidden {
			t.Errorf("the stream ends with %d rows, and the next gets %s", rows, again.Status)
		}
	}
}

func TestNothingOvertakesARevocationThatThePublicationLeavesOut(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{"row", "message"} {
		t.Run(secret, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, teams+policy("docs", "translatable(team)"))
			decl := docs()
			decl.writes = map[string]tidewire.Write{"remove": {Entity: "docs", Delete: true}}
			decl.channels = map[string]*tidewire.RowGuard{"doc.{id}": {Entity: "docs"}}
			s := d.serve(decl)
			u := s.user(1)
			var received testenv.Buffer
			must(u.Query("docs", nil, client.QueryOptions{OnChange: func(r client.Result) { fmt.Fprintf(&received, "%s", r.Rows) }}))
			channel := must(u.Subscribe("doc.1", client.SubscribeOptions{OnMessage: func(m client.Message) { fmt.Fprintf(&received, "%s", m.Data) }}))
			r := u.follow("docs", nil)
			r.wantIDs("1")
			testenv.Eventually(t, "the subscription", channel.Live)

			d.exec("ALTER PUBLICATION tidewire SET (publish = 'insert, update')")
			d.exec("DELETE FROM members")
			if secret == "row" {
				d.exec("INSERT INTO docs VALUES (9, 1, 'secret')")
			} else {
				must(s.Publish(t.Context(), "doc.1", "secret", tidewire.PublishOptions{}))
			}
			testenv.Eventually(t, "the end of the subscription", func() bool { return !channel.Live() })
			if got := received.String(); strings.Contains(got, "secret") {
				t.Errorf("the removed member got %s", got)
			}
			r.wantEmptied(wire.CodeDatabaseUnavailable)

			d.exec("ALTER TABLE docs ADD note text") // The write has to describe the table again.
			header := http.Header{"X-Claims": {canonical(u.claims)}, "Idempotency-Key": {"0123456789abcdef"}, "Content-Type": {"application/json"}}
			if got := s.request(http.MethodPost, "/v1/mutations/remove", `{"input":{"id":1}}`, header); got.StatusCode != http.StatusServiceUnavailable {
				t.Errorf("a write gets %s", must(io.ReadAll(got.Body)))
			}
		})
	}
}
