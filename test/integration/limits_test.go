package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sort"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// fillers are texts as JSON whose length changes when they are encoded again: for HTML, as ASCII,
// or as UTF-8.
var fillers = []string{"<", `\u0001`, "\u2028", `\"`, "😀", `\ud800`, `\u003c`}

// filled is a JSON string of n bytes, full of a filler.
func filled(filler string, n int) json.RawMessage {
	times, rest := (n-2)/len(filler), (n-2)%len(filler)
	return json.RawMessage(`"` + strings.Repeat(filler, times) + strings.Repeat("x", rest) + `"`)
}

// lowered are limits as near to each other as they may be.
var lowered = tidewire.Limits{QueueBytes: 160 << 10, FrameBytes: 158 << 10, PresenceBytes: 64}

// listener is a subscriber of some dialect.
type listener struct {
	name string
	read func() (json.RawMessage, error) // the data of the next message
}

func (s *server) listen(path string, compression websocket.CompressionMode, frames ...string) *websocket.Conn {
	s.t.Helper()
	o := &websocket.DialOptions{CompressionMode: compression}
	if path == "/v1/socket" {
		o.Subprotocols = []string{"tidewire.1"}
	}
	conn, _, err := websocket.Dial(s.t.Context(), "ws"+strings.TrimPrefix(s.http.URL, "http")+path, o)
	if err != nil {
		s.t.Fatal(err)
	}
	conn.SetReadLimit(-1)
	s.t.Cleanup(func() { _ = conn.CloseNow() })
	for _, f := range frames {
		if err := conn.Write(s.t.Context(), websocket.MessageText, []byte(f)); err != nil {
			s.t.Fatal(err)
		}
	}
	return conn
}

// listeners subscribe to a channel in every dialect, with and without compression, and, if it has a
// history, by reading that over HTTP.
func (s *server) listeners(channel string, history bool) []listener {
	s.t.Helper()
	var all []listener
	add := func(name, path string, compression websocket.CompressionMode, frames ...string) {
		conn := s.listen(path, compression, frames...)
		all = append(all, listener{name, func() (json.RawMessage, error) {
			ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
			defer cancel()
			for {
				_, b, err := conn.Read(ctx)
				if err != nil {
					return nil, err
				}
				var m struct {
					Type string
					Data json.RawMessage
				}
				if err := json.Unmarshal(b, &m); err != nil || m.Type == "message" || m.Type == "event" || m.Type == "skipped" {
					return m.Data, err
				}
			}
		}})
	}
	for name, compression := range map[string]websocket.CompressionMode{"plain": websocket.CompressionDisabled, "compressed": websocket.CompressionNoContextTakeover} {
		add("native "+name, "/v1/socket", compression, `{"type":"hello","protocol":1}`, fmt.Sprintf(`{"type":"subscribe","sid":"1","channel":%q}`, channel))
		add("go-ws "+name, "/ws", compression, fmt.Sprintf(`{"type":"subscribe","data":%q}`, channel))
	}
	testenv.Eventually(s.t, "all are subscribed", func() bool { return s.Subscribers(channel) == 4 })
	if history {
		offset := 0
		all = append(all, listener{"HTTP", func() (json.RawMessage, error) {
			req, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, fmt.Sprintf("%s/v1/channels/%s/messages?offset=%d&limit=1", s.http.URL, channel, offset), nil)
			req.Header.Set("Authorization", "Bearer "+apiKey)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return nil, err
			}
			defer func() { _ = resp.Body.Close() }()
			var page struct {
				Messages []struct{ Data json.RawMessage }
			}
			if err := json.NewDecoder(resp.Body).Decode(&page); err != nil || len(page.Messages) != 1 {
				return nil, fmt.Errorf("%s, %d messages: %w", resp.Status, len(page.Messages), err)
			}
			offset++
			return page.Messages[0].Data, nil
		}})
	}
	return all
}

// The largest message that is accepted reaches subscribers of every dialect, and one byte more
// reaches nobody: whatever it consists of, and whoever listens.
func TestTheLargestMessageReachesAllAndALargerOneNobody(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	for name, limits := range map[string]tidewire.Limits{"default": {QueueBytes: 1 << 20}, "lowered": lowered} {
		for _, channel := range []string{"open.c", "log.cc"} {
			t.Run(name+" "+channel, func(t *testing.T) {
				t.Parallel()
				history := strings.HasPrefix(channel, "log")
				s := startLog(t, tidewire.Options{Limits: limits, Compression: true}, tidewire.History{}, "")
				var ids atomic.Uint64 // of one length
				publish := func(channel string, data json.RawMessage) bool {
					t.Helper()
					_, err := s.Publish(t.Context(), channel, data, tidewire.PublishOptions{ID: fmt.Sprintf("%016x", ids.Add(1))})
					if err != nil && !errors.Is(err, &wire.Error{Code: wire.CodeMessageTooLarge}) {
						t.Fatal(err)
					}
					return err == nil
				}
				// Nobody listens to the channel on which the limit is looked for.
				other := strings.Replace(channel, "c", "x", 1)
				least := limits.QueueBytes - 2048
				limit := least + sort.Search(2048, func(n int) bool { return !publish(other, filled("<", least+n)) }) - 1
				if limit < least {
					t.Fatalf("%d bytes are refused", least)
				}
				all := s.listeners(channel, history)
				fillers := fillers
				if name == "default" {
					fillers = fillers[:testenv.Size(1, 2)]
				}
				for i, filler := range fillers {
					for _, n := range []int{limit - 1, limit, limit + 1} {
						data := filled(filler, n)
						accepted := publish(channel, data)
						if want := n <= limit; accepted != want {
							t.Errorf("%d bytes of %s: accepted %t, want %t", n, filler, accepted, want)
						}
						want := []string{fmt.Sprint(i*10 + n - limit + 1)} // a small one follows
						if _, err := s.Publish(t.Context(), channel, json.RawMessage(want[0]), tidewire.PublishOptions{}); err != nil {
							t.Fatal(err)
						}
						if accepted {
							want = []string{string(data), want[0]}
						}
						for _, l := range all {
							for _, want := range want {
								if got, err := l.read(); err != nil || string(got) != want {
									t.Fatalf("%d bytes of %s: %s got %.40s (%d bytes), %v, want %.40s", n, filler, l.name, got, len(got), err, want)
								}
							}
						}
					}
				}
			})
		}
	}
}

// A log may hold messages that were accepted when the limits were higher. Members are told of each
// once, and get all the others.
func TestMessageThatIsTooLargeByNowIsToldOnce(t *testing.T) {
	t.Parallel()
	store := stream.NewMemory(stream.MemoryOptions{})
	before := startLog(t, tidewire.Options{Streams: store, Limits: tidewire.Limits{QueueBytes: 2 << 20}}, tidewire.History{}, "")
	after := startLog(t, tidewire.Options{Streams: store, Limits: tidewire.Limits{QueueBytes: 512 << 10}}, tidewire.History{}, "")
	big := filled("x", 600<<10)
	epoch := ""
	for _, data := range []json.RawMessage{json.RawMessage("1"), big, json.RawMessage("3")} {
		epoch = before.publish("log.a", data).Epoch
	}
	wantLost := func(c *client, offset uint64) {
		t.Helper()
		if m := c.want("subscribed"); m.Recovered == nil || *m.Recovered || *m.Offset != offset || m.Epoch != epoch {
			t.Fatalf("got %+v, want that %d is lost", m, offset)
		}
	}
	c := after.connect()
	c.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","channel":"log.a","since":{"offset":0,"epoch":%q}}`, epoch))
	if m := c.want("subscribed"); m.Recovered == nil || !*m.Recovered {
		t.Fatalf("%+v", m)
	}
	c.wantNumbers(1, 1)
	wantLost(c, 2)
	c.wantNumbers(3, 3)
	// Live, from a node whose limits are higher.
	before.publish("log.a", 4)
	c.wantNumbers(4, 4)
	before.publish("log.a", big)
	wantLost(c, 5)
	before.publish("log.a", 6)
	c.wantNumbers(6, 6)
	if got := after.Stats().Connections; got != 1 {
		t.Errorf("%d connections, want 1", got)
	}
}

// Members within all limits cannot make a roster that is never sent, whatever characters they use.
func TestFullRosterArrives(t *testing.T) {
	t.Parallel()
	const members = 90
	for _, filler := range []string{"<", "\u2028"} {
		t.Run(filler, func(t *testing.T) {
			t.Parallel()
			s := start(t, tidewire.Options{})
			data := filled(filler, 1000)
			for range members {
				c := s.connect()
				c.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","channel":"open.room","presence":{"data":%s}}`, data),
					fmt.Sprintf(`{"type":"state","channel":"open.room","data":%s}`, data))
			}
			testenv.Eventually(t, "all are there", func() bool { return s.Roster("open.room").Total == members })
			_, o := s.observe("open.room")
			if o.total != members || len(o.members) != members {
				t.Errorf("the roster lists %d of %d, want %d", len(o.members), o.total, members)
			}
			for _, m := range o.members {
				if string(m.Data) != string(data) {
					t.Fatalf("the data of a member have %d bytes, want %d", len(m.Data), len(data))
				}
			}
		})
	}
}

// The largest frame that a client may send reaches everybody, is answered, and closes nothing. One
// byte more closes the publisher, and reaches nobody.
func TestTheLargestFrameOfAClientIsAnsweredAndReachesAll(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	for _, channel := range []string{"open.c", "log.c"} {
		t.Run(channel, func(t *testing.T) {
			t.Parallel()
			s := startLog(t, tidewire.Options{Limits: lowered, Compression: true}, tidewire.History{}, "")
			all := s.listeners(channel, false)
			id := strings.Repeat(`\u0001`, 64) // as long as an id may be in an answer
			for i, filler := range fillers {
				for _, n := range []int{lowered.FrameBytes - 1, lowered.FrameBytes, lowered.FrameBytes + 1} {
					c := s.connect()
					c.subscribe("1", channel)
					frame := fmt.Sprintf(`{"type":"publish","channel":%q,"id":"%s","data":}`, channel, id)
					data := filled(filler, n-len(frame))
					c.send(frame[:len(frame)-1] + string(data) + "}")
					var want []string
					if n <= lowered.FrameBytes {
						want = append(want, string(data))
						got := map[string]bool{}
						for range 2 {
							m, err := c.read()
							if err != nil {
								t.Fatalf("a frame of %d bytes of %s: %v", n, filler, err)
							}
							got[m.Type] = true
						}
						if !got["message"] || !got["published"] {
							t.Fatalf("a frame of %d bytes of %s: the publisher got %v", n, filler, got)
						}
					} else {
						c.wantClose(1009)
					}
					_ = c.conn.CloseNow()
					want = append(want, fmt.Sprint(i*10+n-lowered.FrameBytes+1))
					s.publish(channel, json.RawMessage(want[len(want)-1]))
					for _, l := range all {
						for _, want := range want {
							if got, err := l.read(); err != nil || string(got) != want {
								t.Fatalf("a frame of %d bytes of %s: %s got %.40s (%d bytes), %v, want %.40s", n, filler, l.name, got, len(got), err, want)
							}
						}
					}
				}
			}
		})
	}
}

func TestTheLargestStateReachesObserversAndALargerOneNobody(t *testing.T) {
	t.Parallel()
	const most = 1000
	s := start(t, tidewire.Options{Limits: tidewire.Limits{StateBytes: most}})
	c := s.connect()
	c.join("1", "open.room", "1")
	observer, _ := s.observe("open.room")
	for _, filler := range fillers {
		for _, n := range []int{most - 1, most + 1, most} {
			data := filled(filler, n)
			c.send(fmt.Sprintf(`{"type":"state","channel":"open.room","data":%s}`, data))
			if n > most {
				c.wantRefused("DATA_INVALID")
				continue
			}
			for _, who := range []*client{c, observer} {
				if m := who.want("state"); string(m.Data) != string(data) {
					t.Errorf("%d bytes of %s: got %.40s (%d bytes)", n, filler, m.Data, len(m.Data))
				}
			}
		}
	}
}

func TestTheLargestTextOfAnObjectReachesFollowersAndALargerOneNobody(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	s, _ := objectServer(t, tidewire.Options{}, object.Options{})
	f := s.follow(t.Context(), "o/log", "")
	seq := uint64(0)
	for _, filler := range []string{"<", "\x01", "\u2028", `"`, "😀", "\n"} {
		for _, n := range []int{object.MaxTextBytes - 1, object.MaxTextBytes + 1, object.MaxTextBytes} {
			text := strings.Repeat(filler, n/len(filler)) + strings.Repeat("x", n%len(filler))
			body, _ := json.Marshal(map[string]string{"text": text}) // as long as JSON can make it
			resp, answer := s.call("POST", "/v1/objects/o/log", "key-1", string(body))
			if accepted := resp.StatusCode == 200; accepted != (n <= object.MaxTextBytes) {
				t.Fatalf("%d bytes of %q: %s %.200s", n, filler, resp.Status, answer)
			} else if accepted {
				seq++
				f.want(seq, text)
			}
		}
	}
	var page struct{ Entries []struct{ Text string } }
	s.ask("GET", "o/log", "", 200, &page)
	if len(page.Entries) == 0 || len(page.Entries[0].Text) != object.MaxTextBytes-1 {
		t.Errorf("the page has %d entries", len(page.Entries))
	}
}

// A list that is accepted comes, and one that is too large is refused, also right at the limit.
func TestTheLargestListArrivesAndALargerOneIsRefused(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	s := startBoard(t, tidewire.Options{Limits: lowered}, db, board(tidewire.Public))
	id := int64(0)
	// ask returns the bytes of the snapshot of a list with one title, or 0 if it is refused.
	ask := func(title string) int {
		t.Helper()
		id++
		db.Commit(card(id, fmt.Sprintf("%04d", id), title, ""))
		c := s.connect()
		defer func() { _ = c.conn.CloseNow() }()
		c.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","query":"board","input":{"list":"%04d"}}`, id))
		m, err := c.read()
		if err != nil {
			t.Fatal(err)
		}
		if m.Type == "refused" && m.Code == "RESULT_TOO_LARGE" {
			return 0
		}
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
		defer cancel()
		_, b, err := c.conn.Read(ctx)
		if err != nil || !strings.Contains(string(b[:40]), `"snapshot"`) {
			t.Fatalf("a title of %d bytes: got %.100s, %v, want the snapshot", len(title), b, err)
		}
		return len(b)
	}
	for _, filler := range []string{"<", "\x01", "\u2028", `"`, "😀"} {
		none, hundred := ask(""), ask(strings.Repeat(filler, 100))
		each := (hundred - none) / 100
		times := (lowered.QueueBytes - 1024 - none - 20) / each
		arrived, refused := 0, 0
		for more := 0; more <= 40; more += 4 {
			if ask(strings.Repeat(filler, times)+strings.Repeat("x", more)) > 0 {
				arrived++
			} else {
				refused++
			}
		}
		if arrived == 0 || refused == 0 {
			t.Errorf("%q: %d lists around the limit arrived, %d were refused", filler, arrived, refused)
		}
	}
}

// A commit that changes every row of a list makes a patch that is larger than the list: who has the
// list gets it anew.
func TestPatchLargerThanAQueueIsASnapshot(t *testing.T) {
	t.Parallel()
	const rows = 4500
	db := cardsDB(t)
	q := board(tidewire.Public)
	q.Limit = 0
	s := startBoard(t, tidewire.Options{Limits: lowered}, db, q)
	change := func(title string) {
		writes := make([]feed.Write, rows)
		for i := range writes {
			writes[i] = card(int64(i), "7", title, "")
		}
		db.Commit(writes...)
	}
	change("a")
	c := s.connect()
	c.query("1", "board", `{"list":"7"}`, "")
	var l list
	l.apply(t, c.readLive())
	change("b")
	m := c.readLive()
	if m.Type != "snapshot" {
		t.Fatalf("got %s %s, want a snapshot", m.Type, m.Code)
	}
	if l.apply(t, m); len(l.rows) != rows || !strings.Contains(l.rows[0], `"b"`) {
		t.Errorf("the list has %d rows, the first %s", len(l.rows), l.rows[0])
	}
	db.Commit(card(0, "7", "c", ""))
	if m := c.readLive(); m.Type != "patch" {
		t.Errorf("got %s, want a patch", m.Type)
	}
}

func TestBatchWithAMessageTooLargeForTheHistoryPublishesNone(t *testing.T) {
	t.Parallel()
	s := startLog(t, tidewire.Options{Limits: tidewire.Limits{FrameBytes: 2 << 20, QueueBytes: 4 << 20}}, tidewire.History{}, "")
	body := fmt.Sprintf(`{"messages":[{"channel":"log.a","data":1},{"channel":"log.a","data":%s}]}`, filled("x", stream.MaxEntryBytes))
	resp, answer := s.call("POST", "/v1/messages", apiKey, body)
	if resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("%s %.200s, want 413", resp.Status, answer)
	}
	if h, err := s.History(t.Context(), "log.a", tidewire.HistorySince{Last: 10}, 0); err != nil || len(h.Messages) != 0 {
		t.Errorf("%d messages were published, %v, want 0", len(h.Messages), err)
	}
}

// What a client sends faster than it can be done waits within bounds of bytes, and the rest is
// refused.
//
// Shows S06.
func TestCommandsInProgressAreBoundedInBytes(t *testing.T) {
	t.Parallel()
	at := newCheckpoint(t)
	at.arm("publish")
	s := start(t, tidewire.Options{}, func(n *tidewire.Node) error {
		return n.Channel("slow", tidewire.ChannelOptions{Write: true, Guard: func(_ context.Context, a tidewire.Access) error {
			at.pass(string(a.Action))
			return nil
		}})
	})
	c := s.connect()
	frame := fmt.Sprintf(`{"type":"publish","channel":"slow","id":"p","data":%s}`, filled("x", 200<<10))
	const sent, fit = 15, (1 << 20) / (200 << 10)
	for range sent {
		c.send(frame)
	}
	for range sent - fit {
		c.wantRefused("FRAME_RATE_LIMIT")
	}
	close(at.open)
	for range fit {
		c.want("published")
	}
	c.send(frame) // there is room again
	c.want("published")
}

// A store that does not answer, and clients that wait for it, hold up no channel that does not use
// it.
//
// Shows H03.
func TestStoreThatHangsStopsOnlyItsChannels(t *testing.T) {
	t.Parallel()
	store := hangingStore{stream.NewMemory(stream.MemoryOptions{}), make(chan struct{}), new(atomic.Int32)}
	s := start(t, tidewire.Options{Streams: store, CommandTimeout: time.Minute}, func(n *tidewire.Node) error {
		return n.Channel("log.*", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, History: &tidewire.History{}})
	})
	t.Cleanup(func() { close(store.answers) }) // before the node stops
	for range 10 {
		c := s.connect()
		for i := range 64 {
			c.send(fmt.Sprintf(`{"type":"publish","channel":"log.%d","data":1}`, i))
		}
	}
	testenv.Eventually(t, "many wait", func() bool { return store.waiting.Load() >= 300 })
	other := s.connect()
	began := time.Now()
	other.send(`{"type":"publish","channel":"open.a","id":"p","data":1}`)
	other.want("published")
	if d := time.Since(began); d > 20*time.Second {
		testenv.TooSlow(t, "a publish on another channel took %s", d)
	}
}

// Commands that wait for a store which hangs, one after another, do not keep a node from stopping.
//
// Shows S30.
func TestNodeStopsWhileItsStoreHangs(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	store := hangingStore{stream.NewMemory(stream.MemoryOptions{}), nil, new(atomic.Int32)}
	s := start(t, tidewire.Options{Streams: store, CommandTimeout: time.Second}, kept)
	c := s.connect()
	for range 60 {
		c.send(`{"type":"publish","channel":"kept.a","data":1}`)
	}
	testenv.Eventually(t, "the first waits", func() bool { return store.waiting.Load() > 0 })
	began := time.Now()
	s.stop()
	if d := time.Since(began); d > 20*time.Second {
		testenv.TooSlow(t, "the node has stopped after %s", d)
	}
}

// A guard does not answer about some rooms, and as many questions wait for it as may. Rights that
// it withdraws end all the same, and what needs no answer goes on.
//
// Shows S03 and H03.
func TestGuardThatHangsKeepsNoRights(t *testing.T) {
	t.Parallel()
	answers := make(chan struct{})
	var waiting atomic.Int32
	var withdrawn atomic.Bool
	s := start(t, tidewire.Options{Authenticate: bearer, CommandTimeout: time.Minute}, func(n *tidewire.Node) error {
		return n.Channel("room.*", tidewire.ChannelOptions{Write: true, Guard: func(_ context.Context, a tidewire.Access) error {
			if a.Channel != "room.secret" {
				waiting.Add(1)
				<-answers
			}
			if a.Actor.ID == "ann" && withdrawn.Load() {
				return tidewire.ErrDenied
			}
			return nil
		}})
	})
	t.Cleanup(func() { close(answers) }) // before the node stops
	ann := s.connectAs("ok-ann")
	ann.subscribe("1", "room.secret")
	for range 200 {
		c := s.connectAs("ok-bob")
		for i := range 32 {
			c.send(fmt.Sprintf(`{"type":"subscribe","sid":"%d","channel":"room.%d"}`, i, i))
		}
	}
	testenv.Eventually(t, "many wait", func() bool { return waiting.Load() >= 6000 })
	ann.send(`{"type":"publish","channel":"open.a","id":"p","data":1}`)
	ann.want("published")
	withdrawn.Store(true)
	s.Reauthorize(t.Context(), "ann")
	if m := ann.want("unsubscribed"); m.Code != string(wire.CodeTopicForbidden) {
		t.Errorf("unsubscribed with %s", m.Code)
	}
}

// hangingStore answers no append until it is told to.
type hangingStore struct {
	stream.Store
	answers chan struct{}
	waiting *atomic.Int32
}

func (h hangingStore) Append(ctx context.Context, name string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	h.waiting.Add(1)
	select {
	case <-h.answers:
	case <-ctx.Done():
		return stream.Appended{}, ctx.Err()
	}
	return h.Store.Append(ctx, name, data, o)
}
