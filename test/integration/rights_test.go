package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

// checkpoint stops the next one that passes the armed point, until it is opened or the test is
// over.
type checkpoint struct {
	t *testing.T

	mu      sync.Mutex // guards armed
	armed   string
	reached chan struct{}
	open    chan struct{}
}

func newCheckpoint(t *testing.T) *checkpoint {
	return &checkpoint{t: t, reached: make(chan struct{}), open: make(chan struct{})}
}

func (p *checkpoint) arm(point string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.armed = point
}

func (p *checkpoint) pass(point string) {
	p.mu.Lock()
	stops := p.armed == point
	if stops {
		p.armed = ""
	}
	p.mu.Unlock()
	if stops {
		close(p.reached)
		select {
		case <-p.open:
		case <-p.t.Context().Done():
		}
	}
}

// slowDatabase stops at "read", when it has read and not yet answered.
type slowDatabase struct {
	*feed.Memory
	at *checkpoint
}

func (d slowDatabase) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.Memory.Read(ctx, func(s feed.Snapshot) error { return f(slowSnapshot{s, d.at}) })
}

type slowSnapshot struct {
	feed.Snapshot
	at *checkpoint
}

func (s slowSnapshot) Select(ctx context.Context, what feed.Select) ([]row.Row, error) {
	rows, err := s.Snapshot.Select(ctx, what)
	s.at.pass("read")
	return rows, err
}

// slowStreams stops at "read" too.
type slowStreams struct {
	stream.Store
	at *checkpoint
}

func (s slowStreams) Head(ctx context.Context, name string) (stream.Head, error) {
	h, err := s.Store.Head(ctx, name)
	s.at.pass("read")
	return h, err
}

// orgOf authenticates tokens "NAME/ORG".
func orgOf(token string) (*tidewire.Grant, error) {
	name, org, ok := strings.Cut(token, "/")
	if !ok {
		return nil, nil
	}
	return &tidewire.Grant{Actor: tidewire.Actor{ID: name, Claims: map[string]any{"org": org}}}, nil
}

func orgOfRequest(r *http.Request) (*tidewire.Grant, error) {
	token, _ := auth.Token(r)
	return orgOf(token)
}

// say sends a text on any connection, and hear returns everything that comes until the connection
// has answered a later question, or is closed.
func say(t *testing.T, conn *websocket.Conn, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	_ = conn.Write(ctx, websocket.MessageText, []byte(text)) // it may be closed
}

func hear(t *testing.T, conn *websocket.Conn, question, answer string) string {
	t.Helper()
	say(t, conn, question)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	var all strings.Builder
	for {
		_, b, err := conn.Read(ctx)
		if ctx.Err() != nil {
			t.Fatalf("no answer to %s after %s", question, all.String())
		}
		if err != nil {
			return all.String()
		}
		fmt.Fprintf(&all, "%s\n", b)
		if strings.Contains(string(b), answer) {
			return all.String()
		}
	}
}

// Whatever moment of a subscription's life it is at which the rights of an actor are withdrawn:
// when the call has returned, nothing more reaches the actor.
//
// Shows S02 and S03.
func TestWithdrawnRightsEndEverySubscriptionAtEveryMoment(t *testing.T) {
	t.Parallel()
	const native, ws = `{"type":"hello","protocol":1}`, `{"type":"ping"}`
	for _, kind := range []struct{ name, subscribe, live, sync, synced string }{
		{"channel", `{"type":"subscribe","sid":"1","channel":"plain"}`, `"subscribed"`, native, `"welcome"`},
		{"history", `{"type":"subscribe","sid":"1","channel":"kept"}`, `"subscribed"`, native, `"welcome"`},
		{"roster", `{"type":"subscribe","sid":"1","channel":"plain","presence":{}}`, `"snapshot"`, native, `"welcome"`},
		{"list", `{"type":"subscribe","sid":"1","query":"board","input":{"list":"7"}}`, `"snapshot"`, native, `"welcome"`},
		{"go-ws", `{"type":"subscribe","data":"plain"}`, "", ws, `"pong"`},
		{"go-ws history", `{"type":"subscribe","data":"kept"}`, "", ws, `"pong"`},
	} {
		for _, stage := range []string{"guard", "read", "live"} {
			for how, withdraw := range map[string]func(*server){
				"reauthorize": func(s *server) { s.Reauthorize(s.t.Context(), "ann") },
				"disconnect":  func(s *server) { s.Disconnect(context.Background(), "ann") },
			} {
				if stage == "read" && strings.Contains("channel roster go-ws", kind.name) {
					continue // nothing is read for them
				}
				t.Run(kind.name+" "+stage+" "+how, func(t *testing.T) {
					t.Parallel()
					withdrawn := atomic.Bool{}
					at := newCheckpoint(t)
					guard := func(_ context.Context, a tidewire.Access) error {
						denied := withdrawn.Load() && a.Actor.ID == "ann"
						if a.Actor.ID == "ann" {
							at.pass("guard") // the answer is on its way
						}
						if denied {
							return tidewire.ErrDenied
						}
						return nil
					}
					db := cardsDB(t)
					s := start(t, tidewire.Options{
						Authenticate: orgOfRequest, Database: slowDatabase{db, at}, Streams: slowStreams{stream.NewMemory(stream.MemoryOptions{}), at},
					}, func(n *tidewire.Node) error {
						return errors.Join(
							n.Query(board(guard)),
							n.Channel("plain", tidewire.ChannelOptions{Guard: guard, Presence: true}),
							n.Channel("kept", tidewire.ChannelOptions{Guard: guard, History: &tidewire.History{}}),
						)
					})
					bob := s.connectAs("bob/red")
					bob.query("0", "board", `{"list":"0"}`, "")
					bob.want("snapshot")
					at.arm(stage)
					var conn *websocket.Conn
					if kind.sync == ws {
						var err error
						if conn, _, err = s.dialWS("ann/red"); err != nil {
							t.Fatal(err)
						}
					} else {
						conn = s.connectAs("ann/red").conn
					}
					switch {
					case stage != "live":
						say(t, conn, kind.subscribe)
						<-at.reached
					case kind.live != "":
						hear(t, conn, kind.subscribe, kind.live)
					default:
						say(t, conn, kind.subscribe)
						hear(t, conn, kind.sync, kind.synced)
					}
					withdrawn.Store(true)
					done := make(chan struct{})
					go func() {
						defer close(done)
						withdraw(s)
					}()
					select { // it may return, or wait for what is on its way: both are tried
					case <-done:
					case <-time.After(20 * time.Millisecond):
					}
					if stage != "live" {
						close(at.open)
					}
					<-done

					bob.query("1", "board", `{"list":"7"}`, "")
					bob.want("snapshot")
					for _, channel := range []string{"plain", "kept"} {
						if _, err := s.Publish(t.Context(), channel, "secret", tidewire.PublishOptions{}); err != nil {
							t.Fatal(err)
						}
					}
					db.Commit(card(1, "7", "secret", "red"))
					bob.readLive()
					db.Commit(card(2, "7", "secret", "red"))
					bob.readLive()
					if got := hear(t, conn, kind.sync, kind.synced); strings.Contains(got, "secret") {
						t.Errorf("after the rights were withdrawn came %s", got)
					}
				})
			}
		}
	}
}

// A client that comes back with an old token subscribes and sends the new one: the list is of the
// new rights, also when the database was being read under the old ones.
//
// Shows S02 and S04.
func TestListThatIsBeingReadTakesTheNewRights(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	db := cardsDB(t)
	db.Commit(card(1, "7", "a", "red"), card(2, "7", "b", "blue"))
	q := board(tidewire.Public)
	q.Visible = "org = $actor.org"
	s := start(t, tidewire.Options{
		Authenticate: orgOfRequest, Database: slowDatabase{db, at},
		Reauthenticate: func(_ context.Context, token string) (*tidewire.Grant, error) { return orgOf(token) },
	}, func(n *tidewire.Node) error { return n.Query(q) })
	ann := s.connectAs("ann/red")
	ann.query("0", "board", `{"list":"0"}`, "") // now the engine follows the database
	ann.want("snapshot")
	ann.send(`{"type":"unsubscribe","sid":"0"}`)
	ann.want("unsubscribed")
	at.arm("read")
	ann.send(`{"type":"subscribe","sid":"1","query":"board","input":{"list":"7"}}`)
	<-at.reached
	ann.send(`{"type":"auth","token":"ann/blue"}`)
	ann.want("authenticated")
	close(at.open)
	if m := ann.readLive(); m.Type != "subscribed" {
		t.Fatalf("got %+v", m)
	}
	var l list
	l.apply(t, ann.readLive())
	if l.titles() != `{"id":2,"title":"b"}` {
		t.Errorf("ann is blue now and sees %s", l.titles())
	}
	db.Commit(card(3, "7", "red, committed later", "red"), card(4, "7", "blue, committed later", "blue"))
	l.apply(t, ann.readLive())
	if l.titles() != `{"id":2,"title":"b"} {"id":4,"title":"blue, committed later"}` {
		t.Errorf("ann is blue now and sees %s", l.titles())
	}
}

// Shows S03.
func TestConnectionThatIsBeingMadeIsDisconnectedToo(t *testing.T) {
	t.Parallel()
	for _, face := range []string{"native", "go-ws"} {
		at := newCheckpoint(t)
		at.arm("authenticated")
		s := start(t, tidewire.Options{Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			g, err := orgOfRequest(r)
			at.pass("authenticated")
			return g, err
		}})
		conns := make(chan *websocket.Conn, 1)
		go func() {
			var conn *websocket.Conn
			if face == "native" {
				conn, _, _ = s.dialRaw(withToken("ann/red"))
			} else {
				conn, _, _ = s.dialWS("ann/red")
			}
			conns <- conn
		}()
		<-at.reached
		s.Disconnect(context.Background(), "ann")
		close(at.open)
		conn := <-conns
		if conn == nil {
			continue // refused
		}
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
		defer cancel()
		if _, b, err := conn.Read(ctx); websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Errorf("%s: got %s, %v on a connection that was to be closed", face, b, err)
		}
	}
}

// A guard may find out that the rights of its actor have changed, and say so.
//
// Shows S03.
func TestGuardMayReauthorize(t *testing.T) {
	t.Parallel()
	var s *server
	asked := atomic.Int32{}
	s = start(t, tidewire.Options{Authenticate: orgOfRequest}, func(n *tidewire.Node) error {
		return n.Channel("a.*", tidewire.ChannelOptions{Guard: func(ctx context.Context, a tidewire.Access) error {
			if asked.Add(1) == 2 {
				s.Reauthorize(ctx, a.Actor.ID)
			}
			return nil
		}})
	})
	ann := s.connectAs("ann/red")
	ann.subscribe("1", "a.1")
	ann.subscribe("2", "a.2")
	testenv.Eventually(t, "both are asked about again", func() bool { return asked.Load() >= 4 })
}

// Also a guard that says so each time that it is asked.
//
// Shows S03.
func TestGuardsDoNotAskEachOtherForEver(t *testing.T) {
	t.Parallel()
	var s *server
	asked := atomic.Int32{}
	guard := func(ctx context.Context, a tidewire.Access) error {
		asked.Add(1)
		s.Reauthorize(ctx, a.Actor.ID)
		return nil
	}
	s = start(t, tidewire.Options{Authenticate: orgOfRequest}, func(n *tidewire.Node) error {
		return errors.Join(n.Channel("a.*", tidewire.ChannelOptions{Guard: guard, Write: true}), n.Object("doc", tidewire.ObjectOptions{Guard: guard, Write: true}))
	})
	ann := s.connectAs("ann/red")
	for i := range 3 {
		ann.subscribe(fmt.Sprint(i), fmt.Sprint("a.", i))
	}
	for range 2 { // one waits when the other is asked about
		go func() {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.http.URL+"/v1/objects/doc/channels/c/messages?wait=8000", nil)
			req.Header.Set("Authorization", "Bearer ann/red")
			if resp, err := http.DefaultClient.Do(req); err == nil {
				_ = resp.Body.Close()
			}
		}()
	}
	testenv.Eventually(t, "both wait", func() bool { return s.Objects().Stats().Waiters == 2 })
	s.Reauthorize(t.Context(), "ann")
	if n := asked.Load(); n > 50 {
		t.Errorf("guards were asked %d times about five things", n)
	}
}

// Who is due was found before others were renewed, which may take long: a client that sent a fresh
// token meanwhile stays.
//
// Shows S02 and P45.
func TestConnectionRenewedMeanwhileIsKept(t *testing.T) {
	t.Parallel()
	refreshing, renewed := make(chan struct{}), make(chan struct{})
	expired := time.Now()
	s := start(t, tidewire.Options{
		ReauthorizeInterval: 10 * time.Millisecond,
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			g, err := orgOfRequest(r)
			if g != nil && g.Actor.ID == "ann" {
				g.ExpiresAt = expired
				g.Refresh = func(context.Context) (*tidewire.Grant, error) {
					close(refreshing)
					<-renewed
					return nil, nil // the old token is worth nothing
				}
			}
			return g, err
		},
		Reauthenticate: func(_ context.Context, token string) (*tidewire.Grant, error) { return orgOf(token) },
	})
	ann := s.connectAs("ann/red")
	<-refreshing
	ann.send(`{"type":"auth","token":"ann/blue"}`)
	ann.want("authenticated")
	close(renewed)
	ann.subscribe("1", "open.a")
	s.stop()
	ann.wantClose(1012)
}

// A list may end between the moment at which it was read for a client and that at which the client
// joins it.
//
// Shows S14.
func TestListThatEndsWhileItIsHandedOverIsTold(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	at.arm("asked again")
	db := cardsDB(t)
	var s *server
	asked := atomic.Int32{}
	q := board(func(ctx context.Context, a tidewire.Access) error {
		if a.Actor.ID == "ann" {
			switch asked.Add(1) {
			case 1:
				s.Reauthorize(ctx, "ann")
			case 2: // the list is there, and waits for this answer
				at.pass("asked again")
			}
		}
		return nil
	})
	s = start(t, tidewire.Options{Authenticate: orgOfRequest, Database: db}, func(n *tidewire.Node) error { return n.Query(q) })
	ann, bob := s.connectAs("ann/red"), s.connectAs("bob/red")
	bob.query("1", "board", `{"list":"7"}`, "")
	bob.want("snapshot")
	ann.send(`{"type":"subscribe","sid":"1","query":"board","input":{"list":"7"}}`)
	<-at.reached
	bob.query("2", "board", `{"list":"8"}`, "") // meanwhile the list of ann comes
	bob.want("snapshot")
	db.Create(&row.Table{Name: cards, Key: []int{0}, Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int}}}})
	db.Lose("the table was altered")
	bob.await("the end", func(m message) bool { return m.Type == "unsubscribed" && m.Code == "DATABASE_UNAVAILABLE" })
	close(at.open)
	// It is "refused" instead of "unsubscribed" if the table was altered before ann's list came.
	ann.await("the end", func(m message) bool { return m.Code == "DATABASE_UNAVAILABLE" })
}

// What the server has to do about a connection does not wait for room among the commands of the
// client.
//
// Shows S02, S03 and S14.
func TestBusyClientIsAskedAboutAndTold(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	const burst, many, lanes = 64, 30, 20
	busy, free := make(chan struct{}, burst), make(chan struct{})
	asked := atomic.Int32{}
	s := start(t, tidewire.Options{
		Authenticate: orgOfRequest, Database: db, Limits: tidewire.Limits{FrameBurst: burst, FramesPerSecond: 1 << 20},
		Reauthenticate: func(_ context.Context, token string) (*tidewire.Grant, error) { return orgOf(token) },
	}, func(n *tidewire.Node) error {
		return errors.Join(n.Query(board(tidewire.Public)), n.Channel("slow.*", tidewire.ChannelOptions{Write: true, Guard: func(ctx context.Context, _ tidewire.Access) error {
			busy <- struct{}{}
			select {
			case <-free:
			case <-ctx.Done():
			}
			return nil
		}}), n.Channel("many.*", tidewire.ChannelOptions{Write: true, Guard: func(context.Context, tidewire.Access) error {
			asked.Add(1)
			return nil
		}}))
	})
	ann := s.connectAs("ann/red")
	ann.query("1", "board", `{"list":"7"}`, "")
	ann.want("snapshot")
	for i := 0; i < many; {
		ann.send(fmt.Sprintf(`{"type":"subscribe","sid":"m%d","channel":"many.%d"}`, i, i))
		if m, err := ann.read(); err != nil {
			t.Fatal(err)
		} else if m.Type == "subscribed" { // else it was too fast
			i++
		}
	}
	for i := range burst - 1 {
		ann.send(fmt.Sprintf(`{"type":"publish","channel":"slow.%d","data":1}`, i%lanes))
	}
	for range lanes {
		<-busy
	}
	for authenticated := false; !authenticated; { // there is room for this alone, and none for what follows
		ann.send(`{"type":"auth","token":"ann/red"}`)
		m, err := ann.read()
		for err == nil && m.Re == "publish" { // it was too fast
			m, err = ann.read()
		}
		if err != nil {
			t.Fatal(err)
		}
		authenticated = m.Type == "authenticated"
	}
	db.Create(&row.Table{Name: cards, Key: []int{0}, Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int}}}})
	db.Lose("the table was altered")
	if m := ann.want("unsubscribed"); m.SID != "1" || m.Code != "DATABASE_UNAVAILABLE" {
		t.Errorf("got %+v", m)
	}
	testenv.Eventually(t, "each guard is asked again", func() bool { return asked.Load() == 2*many })
	close(free)
	s.stop()
	ann.wantClose(1012)
}

// A list that was unsubscribed stays so, however the answer of the database and the command meet.
//
// Shows S44.
func TestUnsubscribedListNeverComesToLife(t *testing.T) {
	t.Parallel()
	const rounds, clients = 1_000, 4
	s := startBoard(t, tidewire.Options{Limits: tidewire.Limits{FramesPerSecond: 1 << 20, FrameBurst: 1 << 20}}, cardsDB(t), board(tidewire.Public))
	keeper := s.connect() // the list is there, and comes at once
	keeper.query("1", "board", `{"list":"7"}`, "")
	var all sync.WaitGroup
	for range clients {
		c := s.connect()
		all.Go(func() {
			for i := range rounds {
				c.send(fmt.Sprintf(`{"type":"subscribe","sid":"%d","query":"board","input":{"list":"7"}}`, i), fmt.Sprintf(`{"type":"unsubscribe","sid":"%d"}`, i))
				over := false
				for !over {
					m, err := c.read()
					if err != nil {
						t.Error(err)
						return
					}
					over = m.Type == "unsubscribed"
				}
			}
			if got := hear(t, c.conn, `{"type":"hello","protocol":1}`, `"welcome"`); strings.Contains(got, `"subscribed"`) {
				t.Errorf("after the last unsubscribed came %s", got)
			}
		})
	}
	all.Wait()
}

// A subscription that the client has left behind a slow command has no place any more, and may
// still get something.
//
// Shows S03.
func TestSubscriptionThatIsBeingLeftGetsNothingAfterReauthorize(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	at.arm("publish")
	denied := atomic.Bool{}
	s := start(t, tidewire.Options{Authenticate: orgOfRequest}, func(n *tidewire.Node) error {
		return n.Channel("room", tidewire.ChannelOptions{Write: true, Guard: func(_ context.Context, a tidewire.Access) error {
			at.pass(string(a.Action))
			if denied.Load() {
				return tidewire.ErrDenied
			}
			return nil
		}})
	})
	ann := s.connectAs("ann/red")
	ann.subscribe("1", "room")
	ann.send(`{"type":"publish","channel":"room","data":1}`, `{"type":"unsubscribe","sid":"1"}`, `{"type":"hello","protocol":1}`)
	<-at.reached
	ann.want("welcome") // so the unsubscribe was read
	denied.Store(true)
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Reauthorize(t.Context(), "ann")
		_, _ = s.Publish(t.Context(), "room", "secret", tidewire.PublishOptions{})
	}()
	select {
	case <-done:
	case <-time.After(20 * time.Millisecond):
	}
	close(at.open)
	<-done
	if got := hear(t, ann.conn, `{"type":"hello","protocol":1}`, `"welcome"`); strings.Contains(got, "secret") {
		t.Errorf("after Reauthorize had returned came %s", got)
	}
}

// Requests that wait for an object, or follow its log, end with the rights of their actor.
//
// Shows S03.
func TestWithdrawnRightsEndWhatWaitsForObjects(t *testing.T) {
	t.Parallel()
	for how, withdraw := range map[string]func(*server){
		"reauthorize": func(s *server) { s.Reauthorize(s.t.Context(), "ann") },
		"disconnect":  func(s *server) { s.Disconnect(context.Background(), "ann") },
	} {
		denied := atomic.Bool{}
		s := start(t, tidewire.Options{Authenticate: orgOfRequest}, func(n *tidewire.Node) error {
			return n.Object("doc", tidewire.ObjectOptions{Write: true, Guard: func(context.Context, tidewire.Access) error {
				if denied.Load() {
					return tidewire.ErrDenied
				}
				return nil
			}})
		})
		got := make(chan string, 2)
		for _, path := range []string{"log", "channels/c/messages?wait=8000"} {
			go func() {
				req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.http.URL+"/v1/objects/doc/"+path, nil)
				req.Header = http.Header{"Authorization": {"Bearer ann/red"}, "Accept": {"text/event-stream"}}
				resp, err := http.DefaultClient.Do(req)
				if err != nil {
					got <- err.Error()
					return
				}
				defer func() { _ = resp.Body.Close() }()
				b, _ := io.ReadAll(resp.Body)
				got <- fmt.Sprintf("%s of %s: %s", resp.Status, path, b)
			}()
		}
		testenv.Eventually(t, "both wait", func() bool { return s.Objects().Stats().Events == 2 && s.Objects().Stats().Waiters >= 1 })
		denied.Store(true)
		withdraw(s)
		err := s.Objects().Do(t.Context(), "doc", func(ctx context.Context, e *object.Event) error {
			_, published := e.Publish("c", "secret")
			_, appended := e.Append(ctx, "secret", "")
			return errors.Join(published, appended)
		})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if g := <-got; strings.Contains(g, "secret") {
				t.Errorf("after %s came %s", how, g)
			}
		}
	}
}

// A decision that takes long keeps the expired grant of nobody else.
//
// Shows S02.
func TestSlowRefreshHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{ReauthorizeInterval: 10 * time.Millisecond, Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
		g, err := orgOfRequest(r)
		if g != nil {
			g.ExpiresAt = time.Now().Add(2 * time.Second)
			if g.Actor.ID == "slow" {
				g.ExpiresAt = time.Now()
				g.Refresh = func(ctx context.Context) (*tidewire.Grant, error) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
			}
		}
		return g, err
	}})
	s.connectAs("slow/red")
	s.connectAs("bob/red").wantClose(1008)
}

// Where one guard takes too long, the connections about which others have said yes stay.
//
// Shows S03.
func TestReauthorizeClosesOnlyWhatWasNotDecided(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	slow := atomic.Bool{}
	s := start(t, tidewire.Options{Authenticate: orgOfRequest, CommandTimeout: 8 * time.Second}, func(n *tidewire.Node) error {
		return n.Channel("slow", tidewire.ChannelOptions{Guard: func(ctx context.Context, _ tidewire.Access) error {
			if slow.Load() {
				<-ctx.Done()
			}
			return nil
		}})
	})
	undecided := s.connectAs("ann/red")
	undecided.subscribe("1", "slow")
	var fine [20]*client
	for i := range fine {
		fine[i] = s.connectAs("ann/red")
		fine[i].subscribe("1", "open.a")
	}
	slow.Store(true)
	// The other twenty have to be decided within this time, also on a busy machine.
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	s.Reauthorize(ctx, "ann")
	for _, c := range fine {
		c.subscribe("2", "open.b") // it is there
	}
	s.stop()
	undecided.wantClose(1008)
}

// What an actor has sent before it was disconnected, and what waits still, is not done.
//
// Shows S03.
func TestNothingOfADisconnectedActorIsPublished(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	at.arm("publish")
	s := start(t, tidewire.Options{Authenticate: orgOfRequest}, func(n *tidewire.Node) error {
		return n.Channel("room", tidewire.ChannelOptions{Write: true, Guard: func(_ context.Context, a tidewire.Access) error {
			at.pass(string(a.Action))
			return nil
		}})
	})
	bob, eve := s.connectAs("bob/red"), s.connectAs("eve/red")
	bob.subscribe("1", "room")
	for range 10 {
		eve.send(`{"type":"publish","channel":"room","data":"eve"}`)
	}
	eve.send(`{"type":"hello","protocol":1}`)
	eve.want("welcome") // so all were read
	<-at.reached
	s.Disconnect(context.Background(), "eve")
	close(at.open)
	testenv.Eventually(t, "eve has gone", func() bool { return s.Stats().Connections == 1 })
	s.stop()
	of := 0
	for {
		m, err := bob.read()
		if err != nil {
			break
		}
		if m.Type == "message" {
			of++
		}
	}
	if of > 1 { // one was under way
		t.Errorf("%d messages of eve came after Disconnect", of)
	}
}

// A client that leaves a channel has room for another at once, whatever else it is near its limits.
//
// Shows S06.
func TestPlaceThatWasLeftIsFreeAtOnce(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	at.arm("publish")
	s := start(t, tidewire.Options{Database: cardsDB(t), Limits: tidewire.Limits{ChannelsPerConnection: 1, LiveQueriesPerConnection: 1}}, func(n *tidewire.Node) error {
		return errors.Join(n.Query(board(tidewire.Public)), n.Channel("slow", tidewire.ChannelOptions{Write: true, Guard: func(_ context.Context, a tidewire.Access) error {
			at.pass(string(a.Action))
			return nil
		}}))
	})
	c := s.connect()
	c.query("q", "board", `{"list":"7"}`, "")
	c.want("snapshot")
	c.subscribe("1", "slow")
	c.send(`{"type":"publish","channel":"slow","data":1}`, `{"type":"unsubscribe","sid":"1"}`, `{"type":"subscribe","sid":"2","channel":"open.b"}`)
	c.want("subscribed")
	close(at.open)
}

// A connection may be lost while commands of its client still wait. The client is disconnected all
// the same: nothing more of it is published, and it has no grace in rosters.
//
// Shows S03.
func TestActorWhoseConnectionIsClosingIsDisconnectedToo(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	at.arm("publish")
	s := start(t, tidewire.Options{Authenticate: orgOfRequest, PresenceGrace: time.Minute}, func(n *tidewire.Node) error {
		return n.Channel("room", tidewire.ChannelOptions{Write: true, Presence: true, Guard: func(_ context.Context, a tidewire.Access) error {
			at.pass(string(a.Action))
			return nil
		}})
	})
	bob, eve := s.connectAs("bob/red"), s.connectAs("eve/red")
	bob.subscribe("1", "room")
	eve.join("1", "room", `{}`)
	for range 10 {
		eve.send(`{"type":"publish","channel":"room","data":"eve"}`)
	}
	eve.send(`{"type":"hello","protocol":1}`)
	eve.want("welcome") // so all were read
	<-at.reached
	_ = eve.conn.CloseNow()
	testenv.Eventually(t, "eve is lost", func() bool { return s.Subscribers("room") == 1 })
	s.Disconnect(context.Background(), "eve")
	close(at.open)
	testenv.Eventually(t, "the roster is empty", func() bool { return s.Roster("room").Total == 0 })
	s.stop()
	of := 0
	for m, err := bob.read(); err == nil; m, err = bob.read() {
		if m.Type == "message" {
			of++
		}
	}
	if of > 1 { // one was under way
		t.Errorf("%d messages of eve came after Disconnect", of)
	}
}

// Shows S03.
func TestObjectRequestThatIsBeingAdmittedIsDisconnectedToo(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	at.arm("guard")
	s := start(t, tidewire.Options{Authenticate: orgOfRequest}, func(n *tidewire.Node) error {
		return n.Object("doc", tidewire.ObjectOptions{Write: true, Guard: func(context.Context, tidewire.Access) error {
			at.pass("guard")
			return nil
		}})
	})
	got := make(chan string, 1)
	go func() {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.http.URL+"/v1/objects/doc/channels/c/messages?wait=3000", nil)
		req.Header.Set("Authorization", "Bearer ann/red")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			got <- err.Error()
			return
		}
		defer func() { _ = resp.Body.Close() }()
		b, _ := io.ReadAll(resp.Body)
		got <- string(b)
	}()
	<-at.reached
	s.Disconnect(context.Background(), "ann")
	close(at.open)
	for {
		err := s.Objects().Do(t.Context(), "doc", func(_ context.Context, e *object.Event) error {
			_, err := e.Publish("c", "secret")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		select {
		case g := <-got:
			if strings.Contains(g, "secret") {
				t.Errorf("after Disconnect had returned came %s", g)
			}
			return
		default:
		}
	}
}

// Shows S03.
func TestReauthorizeAsksAboutObjectsSideBySide(t *testing.T) {
	t.Parallel()
	const objects = 10
	var held atomic.Bool
	var asking atomic.Int32
	answer := make(chan struct{})
	s := start(t, tidewire.Options{Authenticate: orgOfRequest, CommandTimeout: time.Hour}, func(n *tidewire.Node) error {
		return n.Object("doc.*", tidewire.ObjectOptions{Write: true, Guard: func(context.Context, tidewire.Access) error {
			if held.Load() {
				asking.Add(1)
				<-answer
			}
			return nil
		}})
	})
	for i := range objects {
		go func() {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.http.URL+fmt.Sprintf("/v1/objects/doc.%d/channels/c/messages?wait=3600000", i), nil)
			req.Header.Set("Authorization", "Bearer ann/red")
			if resp, err := http.DefaultClient.Do(req); err == nil {
				_ = resp.Body.Close()
			}
		}()
	}
	testenv.Eventually(t, "all wait", func() bool { return s.Objects().Stats().Waiters == objects })
	held.Store(true)
	var reauthorizing sync.WaitGroup
	defer reauthorizing.Wait()
	defer close(answer)
	reauthorizing.Go(func() { _ = s.Reauthorize(t.Context(), "ann") })
	testenv.Eventually(t, "all guards are asked before one has answered", func() bool { return asking.Load() == objects })
}

// Shows S07.
func TestTenantMayUseTheNode(t *testing.T) {
	t.Parallel()
	var s *server
	s = start(t, tidewire.Options{Authenticate: orgOfRequest, Limits: tidewire.Limits{SubscriptionsPerTenant: 5}, Tenant: func(a tidewire.Actor) string {
		done := make(chan bool)
		go func() { s.Disconnect(context.Background(), "somebody else"); close(done) }()
		select {
		case <-done:
		case <-time.After(20 * time.Second):
			t.Error("Disconnect waits for the lock under which Tenant runs")
		}
		return "x"
	}})
	s.connectAs("ann/red").subscribe("1", "open.a")
}

// A client whose token expires comes back with a fresh one. Others do not see it leave.
//
// Shows S11.
func TestExpiredTokenIsNotSeenInTheRoster(t *testing.T) {
	t.Parallel()
	var expires atomic.Bool
	s := start(t, tidewire.Options{ReauthorizeInterval: 20 * time.Millisecond, PresenceGrace: time.Minute, Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
		g, err := orgOfRequest(r)
		if expires.Load() {
			g.ExpiresAt = time.Now().Add(2 * time.Second)
		}
		return g, err
	}})
	watch := s.connectAs("bob/red")
	watch.send(`{"type":"subscribe","sid":"o","channel":"open.room","presence":{"observe":true}}`)
	watch.want("subscribed")
	expires.Store(true)
	ann := s.connectAs("ann/red")
	ann.join("1", "open.room", `{}`)
	ann.wantClose(1008)
	expires.Store(false)
	s.connectAs("ann/red").join("1", "open.room", `{}`)
	s.stop()
	for {
		m, err := watch.read()
		if err != nil {
			return
		}
		if len(m.Leaves) > 0 {
			t.Fatalf("others saw %v leave while its token was renewed", m.Leaves)
		}
	}
}
