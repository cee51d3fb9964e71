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

const inboxSchema = `CREATE TABLE notices (id integer PRIMARY KEY, owner integer, title varchar(50), views integer,
		read_at timestamp NULL, last_seen_at timestamp NULL, updated_at timestamp NULL);
	CREATE INDEX notices_owner ON notices (owner);
	CREATE TABLE plans (id integer PRIMARY KEY);
	CREATE TABLE sessions (id integer PRIMARY KEY, payload varchar(50));
	INSERT INTO notices (id, owner, title, views) VALUES (1, 1, 'a', 0), (2, 2, 'b', 0);
	INSERT INTO sessions VALUES (1, 'a')`

// openInbox returns a page beside notices of two owners.
func openInbox(t *testing.T, db *app.Database) *page {
	db.Exec(inboxSchema)
	if db.Kind == app.Postgres {
		db.Exec("ALTER TABLE notices REPLICA IDENTITY FULL")
	}
	return start(t, db, app.OpenOptions{}).connect("notices", "plans", "sessions")
}

var inbox = []statement{
	read("SELECT * FROM notices WHERE owner = 1"), read("SELECT * FROM plans"), read("SELECT * FROM sessions WHERE id = 1"),
}

// issuePage returns the answer for the inbox with some writes, and headers such as "Name: value".
func (s *site) issuePage(writes []string, headers ...string) (answer struct{ Ticket, Watch string }) {
	s.t.Helper()
	statements := append([]statement{}, inbox...)
	for _, write := range writes {
		statements = append(statements, read(write))
	}
	body, err := json.Marshal(map[string]any{"age_ms": 0, "statements": statements})
	check(s.t, err)
	_, data := s.request(http.MethodPost, "/v1/tickets", body, append(headers, "Tidewire-Page: 1")...)
	check(s.t, json.Unmarshal(data, &answer))
	return answer
}

const countView = "UPDATE notices SET views = views + 1 WHERE id = 1"

func TestAPageThatHasWrittenHearsOnlyOfOtherKindsOfChanges(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openInbox(t, db)
		insert := func(id string) string { return "INSERT INTO notices (id, owner) VALUES (" + id + ", 1)" }
		remove := func(id string) string { return "DELETE FROM notices WHERE id = " + id }
		for _, c := range []struct {
			own, other string
			isNews     bool
		}{
			{countView, countView, false},
			{countView, "UPDATE notices SET views = views + 1, updated_at = CURRENT_TIMESTAMP WHERE id = 1", false},
			{countView, "UPDATE notices SET last_seen_at = CURRENT_TIMESTAMP WHERE id = 1", false},
			{countView, "UPDATE notices SET title = 'other owner' WHERE id = 2", false},
			{countView, "INSERT INTO plans VALUES (1)", false},
			{countView, "UPDATE sessions SET payload = 'b'", false},
			{countView, "UPDATE notices SET title = 'c' WHERE id = 1", true},
			{countView, insert("3"), true},
			{countView, remove("3"), true},
			{insert("9"), insert("4"), false},
			{remove("9"), remove("4"), false},
			{"UPDATE notices SET read_at = CURRENT_TIMESTAMP WHERE owner = 1", insert("5"), true},
		} {
			answer := p.issuePage([]string{c.own})
			sid := p.subscribe(answer.Watch, "")
			db.Exec(c.other)
			p.settle()
			if got := p.reply(sid); answer.Ticket != "paused" || got.IsNews != c.isNews || p.isSignalled(sid) != c.isNews {
				t.Errorf("a page with %s gets the ticket %.10s, and %+v after %s", c.own, answer.Ticket, got, c.other)
			}
			p.send(map[string]any{"type": "unsubscribe", "sid": sid})
		}
	})
}

func TestTheFirstPageOfATableGetsAWatch(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec(inboxSchema)
	if answer := start(t, db, app.OpenOptions{}).issuePage([]string{countView}); answer.Watch == "" {
		t.Errorf("the page gets %+v", answer)
	}
}

func TestOnlyATimeOfActivityKeepsAPageLive(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openInbox(t, db)
		for column, isPaused := range map[string]bool{"read_at": true, "last_seen_at": false} {
			ticket := p.issuePage([]string{"UPDATE notices SET " + column + " = CURRENT_TIMESTAMP WHERE id = 1"}).Ticket
			if (ticket == "paused") != isPaused {
				t.Errorf("a page that sets %s has the ticket %.10s", column, ticket)
			}
		}
	})
}

func TestAPageWhoseEffectIsUnknownGetsNoWatch(t *testing.T) {
	t.Parallel()
	p := openInbox(t, app.NewDatabase(t, app.SQLite))
	for name, answer := range map[string]struct{ Ticket, Watch string }{
		"mail":        p.issuePage([]string{countView}, "Tidewire-Acted: mail"),
		"a procedure": p.issuePage([]string{countView, "CALL"}),
	} {
		if answer.Ticket != "paused" || answer.Watch != "" {
			t.Errorf("a page with %s gets %+v", name, answer)
		}
	}
	p.issuePage(nil, "Tidewire-Acted: secret", "Tidewire-Route: /setup")
	if _, routes := p.request(http.MethodGet, "/v1/endpoints", nil); !strings.Contains(string(routes), "shows a secret") {
		t.Errorf("the routes do not name the cause: %s", routes)
	}
}

func TestALateWriteTurnsItsPageIntoAWatcher(t *testing.T) {
	t.Parallel()
	for name, isSubscribed := range map[string]bool{"before the page subscribes": false, "afterwards": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openInbox(t, app.NewDatabase(t, app.SQLite))
			ticket := p.issuePage(nil).Ticket
			other := p.subscribe(p.issuePage(nil).Ticket, "")
			report := func() { p.issuePage([]string{countView}, "Tidewire-Late: "+ticket) }
			var sid string
			if isSubscribed {
				sid = p.subscribe(ticket, "")
				p.settle()
				report()
			} else {
				report()
				sid = p.subscribe(ticket, "")
			}
			testenv.Eventually(t, "word of the pause", func() bool { return p.reply("").Type == wire.TypePaused })
			// A second report has a further write.
			const logVisit = "INSERT INTO notices (id, owner) VALUES (3, 1)"
			p.issuePage([]string{countView, logVisit}, "Tidewire-Late: "+ticket)
			p.settle()
			p.db.Exec(countView + "; " + logVisit)
			p.settle()
			if p.reply("").For != sid || p.isSignalled(sid) || !p.isSignalled(other) {
				t.Fatalf("the page has got %+v and %+v, and the other one %+v", p.reply(""), p.reply(sid), p.reply(other))
			}
			p.db.Exec("UPDATE notices SET title = 'c' WHERE id = 1")
			if !p.await(sid).IsNews {
				t.Error("a new title is no news")
			}
		})
	}
}

func TestALateEffectEndsItsPageWithoutNews(t *testing.T) {
	t.Parallel()
	p := openInbox(t, app.NewDatabase(t, app.SQLite))
	mailed, seen := p.issuePage(nil).Ticket, p.issuePage(nil).Ticket
	p.issuePage(nil, "Tidewire-Late: "+mailed, "Tidewire-Acted: mail")
	p.issuePage([]string{"UPDATE notices SET last_seen_at = CURRENT_TIMESTAMP"}, "Tidewire-Late: "+seen)
	sids := []string{p.subscribe(mailed, ""), p.subscribe(seen, "")}
	p.settle()
	if p.reply("").For != sids[0] || !p.isSignalled(sids[0]) || p.reply(sids[0]).IsNews || p.isSignalled(sids[1]) {
		t.Errorf("the pages have got %+v, %+v and %+v", p.reply(""), p.reply(sids[0]), p.reply(sids[1]))
	}
}
