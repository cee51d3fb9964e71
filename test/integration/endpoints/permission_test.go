package endpoints_test

import (
	"net/http"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

func TestATicketPermitsOnlySubscriptionsToTickets(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE notes (id integer PRIMARY KEY)")
	s := &site{t: t, db: db, Server: app.Start(t, tidewire.Options{
		Database: db.Open(app.OpenOptions{}),
		Backend:  auth.NewAPIKeys(map[string]auth.Identity{backendKey: {Subject: "app"}}),
		Cookies:  true,
		Authenticate: func(*http.Request) (*tidewire.Grant, error) {
			t.Error("the node has looked at the cookies of a socket with a ticket")
			return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann"}}, nil
		},
	})}
	check(t, s.Channel("news", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true}))
	ticket := s.issue(read("SELECT * FROM notes")).Ticket

	// dial returns a function that sends a command, and returns the next frame.
	dial := func(ticket string) func(command map[string]any) map[string]any {
		conn, _, err := app.Dial(t, s.URL, websocket.DialOptions{
			Subprotocols: []string{"tidewire.1", "tidewire.ticket." + ticket},
			HTTPHeader:   http.Header{"Origin": {"https://other.test"}, "Cookie": {"session=ann"}},
		})
		check(t, err)
		return func(command map[string]any) (frame map[string]any) {
			if command != nil {
				check(t, wsjson.Write(t.Context(), conn, command))
			}
			check(t, wsjson.Read(t.Context(), conn, &frame))
			return frame
		}
	}

	for _, unreadable := range []string{"none", "", ticket[:len(ticket)-4] + "AAAA"} {
		if got := dial(unreadable)(nil); got["code"] != string(wire.CodeSocketUnauthenticated) {
			t.Errorf("the ticket %q got %v, want a refusal", unreadable, got)
		}
	}

	ask := dial(ticket)
	welcome := ask(map[string]any{"type": "hello", "protocol": wire.Version})
	if welcome["tickets"] != true || welcome["actor"] != nil || welcome["identity"] != nil {
		t.Errorf("the welcome is %v, want one for tickets and without a user", welcome)
	}
	for _, command := range []map[string]any{
		{"type": "subscribe", "sid": "1", "channel": "news"},
		{"type": "subscribe", "sid": "1", "query": "notes"},
		{"type": "publish", "id": "1", "channel": "news", "data": 1},
		{"type": "auth", "token": "token"},
		{"type": "reach", "id": "1"},
	} {
		if got := ask(command); got["code"] != string(wire.CodeTopicForbidden) {
			t.Errorf("%v got %v, want a refusal", command, got)
		}
	}
	// The table joins the feed only now, which signals its first ticket.
	if got := ask(map[string]any{"type": "subscribe", "sid": "1", "ticket": ticket}); got["type"] != wire.TypeChanged {
		t.Errorf("the subscription got %v, want a signal", got)
	}
}
