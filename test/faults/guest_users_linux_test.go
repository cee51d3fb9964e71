package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/client/durable"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// guestUser has the channel and the comments of a project open. Ten users share a project.
type guestUser struct {
	id, token string
	project   int
	client    *client.Client
	comments  *client.LiveQuery
	message   atomic.Value // the last one, as a string
}

// guestUsers are the users of a guestWorld.
type guestUsers struct {
	*guestWorld
	all    []*guestUser
	rounds int
	leave  func()
}

func (w *guestWorld) addUsers(n int) *guestUsers {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	transport := &http.Transport{MaxIdleConnsPerHost: n}
	users := &guestUsers{guestWorld: w, leave: func() {
		cancel()
		running.Wait()
		transport.CloseIdleConnections()
	}}
	w.t.Cleanup(users.leave)
	for i := range n {
		u := &guestUser{id: fmt.Sprint("user", i), project: i / 10}
		var err error
		u.token, err = auth.Sign([]byte(tokenSecret), auth.Identity{Subject: u.id, ExpiresAt: time.Now().Add(time.Hour)})
		users.must(err)
		u.client, err = client.New(client.Options{
			URL: "ws://" + w.front.Addr, Token: constant(u.token), HTTPClient: &http.Client{Transport: transport},
			MinBackoff: 50 * time.Millisecond, MaxBackoff: time.Second, Logger: slog.New(slog.DiscardHandler),
		})
		users.must(err)
		refused := func(e *wire.Error) {
			if e.Retry == 0 {
				w.t.Errorf("%s was rejected for good: %v", u.id, e)
			}
		}
		_, err = u.client.Subscribe(fmt.Sprint("project.", u.project), client.SubscribeOptions{
			Presence: &client.Presence{Data: i}, Since: &client.Position{}, OnRefused: refused,
			OnMessage: func(m client.Message) { u.message.Store(string(m.Data)) },
		})
		users.must(err)
		u.comments, err = u.client.Query("comments", map[string]int{"project": u.project}, client.QueryOptions{OnRefused: refused})
		users.must(err)
		running.Go(func() { _ = u.client.Run(ctx) })
		users.all = append(users.all, u)
	}
	return users
}

func constant(token string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return token, nil }
}

func (us *guestUsers) must(err error) {
	us.t.Helper()
	if err != nil {
		us.t.Fatalf("round %d: %v", us.rounds, err)
	}
}

// work has all users write at once, and checks that every feature delivers.
func (us *guestUsers) work() {
	us.t.Helper()
	us.rounds++
	ctx, cancel := context.WithTimeout(us.t.Context(), testenv.Patience)
	defer cancel()
	text := fmt.Sprintf("round %03d", us.rounds)
	var writing sync.WaitGroup
	defer writing.Wait()
	for _, u := range us.all {
		writing.Go(func() {
			if _, err := u.client.Mutate(ctx, "comment", map[string]any{"project": u.project, "body": text}, client.MutateOptions{}); err != nil {
				us.t.Errorf("%s: the comment of %s: %v", text, u.id, err)
			}
		})
	}
	for project := range len(us.all) / 10 {
		us.someNode().publish(fmt.Sprint("project.", project), `"`+text+`"`)
	}
	us.streamReply(ctx, text)
	us.editDocument(ctx, text)
	writing.Wait()
	for _, u := range us.all {
		testenv.Eventually(us.t, text+": "+u.id+" has the message", func() bool { return u.message.Load() == `"`+text+`"` })
		testenv.Eventually(us.t, text+": "+u.id+" has ten new comments", func() bool {
			rows := u.comments.Rows()
			return len(rows) >= 10 && bytes.Contains(rows[9], []byte(text))
		})
	}
	if n := us.count("SELECT count(*) FROM comments WHERE body = $1", text); n != len(us.all) {
		us.t.Errorf("%s: %d comments are stored, want %d", text, n, len(us.all))
	}
}

// streamReply writes a stream on one node, and reads it as a user on another.
func (us *guestUsers) streamReply(ctx context.Context, text string) {
	us.t.Helper()
	name := fmt.Sprint("reply.0.", us.rounds)
	writer, err := durable.Create(ctx, durable.Options{URL: "http://" + us.someNode().addr, Token: constant(key)}, name)
	us.must(err)
	us.must(writer.Write(text))
	us.must(writer.Close())
	var got []json.RawMessage
	for value, err := range durable.Read(ctx, durable.Options{URL: "http://" + us.someNode().addr, Token: constant(us.all[0].token)}, name) {
		us.must(err)
		got = append(got, value)
	}
	if len(got) != 1 || string(got[0]) != `"`+text+`"` {
		us.t.Errorf("the stream has %s, want %q", got, text)
	}
}

// editDocument types on one node, and waits for the text on another.
func (us *guestUsers) editDocument(ctx context.Context, text string) {
	us.t.Helper()
	open := func(u *guestUser) *websocket.Conn {
		conn, _, err := websocket.Dial(ctx, "ws://"+us.someNode().addr+"/v1/yjs/notes.0", &websocket.DialOptions{
			HTTPHeader: http.Header{"Authorization": {"Bearer " + u.token}}, Subprotocols: []string{"tidewire.yjs"},
		})
		us.must(err)
		us.must(conn.Write(ctx, websocket.MessageBinary, []byte("\x00\x00\x01\x00"))) // an empty state vector
		_, _, err = conn.Read(ctx)
		us.must(err)
		return conn
	}
	reader, writer := open(us.all[0]), open(us.all[1])
	defer func() { _, _ = reader.CloseNow(), writer.CloseNow() }()
	// The Yjs client whose number is the round's inserts the text into the type "t".
	update := slices.Concat([]byte{1, 1, byte(us.rounds), 0, 4, 1, 1, 't', byte(len(text))}, []byte(text), []byte{0})
	us.must(writer.Write(ctx, websocket.MessageBinary, append([]byte{0, 2, byte(len(update))}, update...)))
	for {
		_, message, err := reader.Read(ctx)
		us.must(err)
		if bytes.Contains(message, []byte(text)) {
			return
		}
	}
}
