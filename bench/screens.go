package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/gorilla/websocket"

	"github.com/tidewire/tidewire/internal/cli/load"
)

// noInput is the input of a query that has none.
const noInput = -1

// openingAtOnce is how many screens may be waiting for their first results.
const openingAtOnce = 50

// view is one subscription of a screen. Its id is never used again on that screen.
type view struct {
	id, query string
	input     int
}

// application is what the protocols must know about the queries of a screen.
type application struct {
	// input returns a view's input for Tidewire, as JSON.
	input      func(v view) string
	zeroTables zeroSchema
	// zeroRows computes a view from the rows that Zero has synced.
	zeroRows func(synced tableRows, v view, user int) []record
}

// screenProtocol is one connection's side of a server's protocol, with several subscriptions. It is
// not safe for concurrent use.
type screenProtocol interface {
	// connect returns where the client connects, and the frames to send at once. These, or a
	// later reply, open its first views.
	connect(addr string, views []view) (url string, subprotocols, say []string)
	// change returns the frames that end some views and open others.
	change(ended, opened []view) []string
	// receive keeps a frame, and decodes only as much of it as a measurement needs.
	receive(frame []byte) (update, error)
	// rows replays the frames so far, and returns the rows of each view.
	rows(views []view) ([][]record, error)
}

// update is what a frame means for a screen.
type update struct {
	opened []string // the ids of the views that have got a whole result
	text   []byte   // JSON with the rows that have arrived
	view   string   // the id of the view that the rows are for; empty means all

	reply      string // a frame to send, if any
	replyAfter time.Duration
}

// post is a message that was written during the run. Its body begins with its mark. In the wiki it
// is any new text, and its channel is the title or the list that it belongs to.
type post struct{ channel, id int }

const postMarker = "~p~"

func (p post) mark() string { return fmt.Sprintf("%s%d:%d ", postMarker, p.channel, p.id) }

// postsIn returns the posts whose marks are in a text.
func postsIn(text []byte) (posts []post) {
	for _, rest := range bytes.Split(text, []byte(postMarker))[1:] {
		channelText, idText, _ := bytes.Cut(upTo(rest, ' '), []byte(":"))
		channel, _ := strconv.Atoi(string(channelText)) // mark wrote both numbers
		id, _ := strconv.Atoi(string(idText))
		posts = append(posts, post{channel, id})
	}
	return posts
}

// screens is a set of clients, each with several subscriptions. Like those of an [audience], they
// store their frames, and decode the rows after the measurement.
type screens struct {
	server  *syncServer
	app     application
	all     []*screen // by user
	readers sync.WaitGroup
	atOnce  int // how many screens may wait for their first results; zero means openingAtOnce

	deliveries load.Histogram // from a post to each view that shows it
	openings   load.Histogram // from a subscription to its whole result
	waits      load.Histogram // from a screen's first subscription until it has all results

	received  atomic.Int64 // bytes, without those of documents
	opening   atomic.Int64 // views that wait for their result
	awaited   atomic.Int64 // deliveries that have not arrived
	lastFrame atomic.Int64 // when any screen last received one, in Unix microseconds
	reopened  atomic.Int64 // documents that the server asked to open again
	retries   atomic.Int64 // requests that a client had to send again
	closing   atomic.Bool
	firstErr  atomic.Pointer[error]
}

// screen is one user's client.
type screen struct {
	socket
	set *screens

	mu         sync.Mutex // guards below
	protocol   screenProtocol
	views      []view
	viewCount  int                  // how many it has had
	asked      map[string]time.Time // when each view that waits for its result was opened, by id
	waitsSince time.Time            // when asked last ceased to be empty
	deliveries []delivery           // that have not arrived
}

// delivery is a post that a view has to show.
type delivery struct {
	post
	view    view
	written time.Time
}

// open connects users with the given queries, and waits for all results.
func (s *screens) open(ctx context.Context, clients int, queries []string, inputOf func(user int, query string) int) error {
	atOnce := s.atOnce
	if atOnce == 0 {
		atOnce = openingAtOnce
	}
	for user := range clients {
		err := s.until(ctx, "room for another screen", func() bool { return s.opening.Load() < int64(atOnce*len(queries)) })
		if err != nil {
			return err
		}
		c := &screen{set: s, protocol: s.server.newScreen(s.app, user), asked: map[string]time.Time{}}
		for _, query := range queries {
			c.views = append(c.views, c.newViewLocked(query, inputOf(user, query)))
		}
		if err := c.connect(ctx, user); err != nil {
			return err
		}
		s.all = append(s.all, c)
	}
	return s.awaitAll(ctx)
}

// reconnect brings the users back evenly over [reconnectWindow], however slow the server is. Each
// asks to continue its results. returning, if not nil, is called for each user first.
func (s *screens) reconnect(ctx context.Context, returning func(user int)) error {
	var all sync.WaitGroup
	errs := make([]error, len(s.all))
	start := time.Now()
	for user, c := range s.all {
		time.Sleep(time.Until(start.Add(reconnectWindow * time.Duration(user) / time.Duration(len(s.all)))))
		c.mu.Lock()
		for _, v := range c.views {
			c.markAskedLocked(v.id)
		}
		c.mu.Unlock()
		if returning != nil {
			returning(user)
		}
		all.Go(func() { errs[user] = c.connect(ctx, user) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return s.awaitAll(ctx)
}

// dial connects to a server. It tries again each second while the server limits new connections.
func dial(ctx context.Context, url string, subprotocols []string) (*websocket.Conn, error) {
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
		conn, response, err := (&websocket.Dialer{Subprotocols: subprotocols}).DialContext(ctx, url, nil)
		if response == nil || response.Header.Get("Retry-After") == "" || time.Now().After(deadline) {
			return conn, err
		}
	}
}

// connect dials the server, and subscribes to the screen's views.
func (c *screen) connect(ctx context.Context, user int) error {
	s := c.set
	url, subprotocols, say := c.protocol.connect(s.server.addr, c.views)
	conn, err := dial(ctx, url, subprotocols)
	if err != nil {
		return err
	}
	c.conn = conn
	s.readers.Go(func() { s.fail(fmt.Errorf("user %d: %w", user, c.read())) })
	if err := c.sendAll(say); err != nil {
		_ = conn.Close() // This ends the reader.
		return err
	}
	return nil
}

// openEach lets the first users open one view each, and waits for all results.
func (s *screens) openEach(ctx context.Context, users int, open func(user int) error) error {
	for user := range users {
		if err := s.until(ctx, "room for another view", func() bool { return s.opening.Load() < openingAtOnce }); err != nil {
			return err
		}
		if err := open(user); err != nil {
			return err
		}
	}
	return s.awaitAll(ctx)
}

// fail makes all waits return a client's error, unless the screens are being closed.
func (s *screens) fail(err error) {
	if !s.closing.Load() {
		s.firstErr.CompareAndSwap(nil, &err)
	}
}

func (s *screens) close() {
	s.closing.Store(true)
	for _, c := range s.all {
		_ = c.conn.Close()
	}
	s.readers.Wait()
}

// until waits for a condition, and fails as soon as a client does.
func (s *screens) until(ctx context.Context, what string, done func() bool) error {
	err := until(ctx, what, patience, func() bool { return s.firstErr.Load() != nil || done() })
	if failed := s.firstErr.Load(); failed != nil {
		return *failed
	}
	return err
}

// awaitAll waits until every view has its result and all posts.
func (s *screens) awaitAll(ctx context.Context) error {
	err := s.until(ctx, "all clients are current", func() bool { return s.opening.Load() == 0 && s.awaited.Load() == 0 })
	if err != nil {
		return fmt.Errorf("%w (%d results and %d deliveries are missing)", err, s.opening.Load(), s.awaited.Load())
	}
	return nil
}

// awaitSilence waits until no frame has arrived for a while. Only posts and openings are awaited
// one by one, so this covers the effects of the other actions.
func (s *screens) awaitSilence(ctx context.Context) error {
	return s.until(ctx, "the last frame", func() bool { return time.Since(time.UnixMicro(s.lastFrame.Load())) > 200*time.Millisecond })
}

// findUser returns a random user who can do an action. An overloaded server may leave all users
// waiting for a result. The rate of actions then falls.
func (s *screens) findUser(ctx context.Context, random *rand.Rand, action string, can func(user int) bool) (int, error) {
	user := random.IntN(len(s.all))
	err := s.until(ctx, "a user who can "+action, func() bool {
		for range s.all {
			if can(user) {
				return true
			}
			user = (user + 1) % len(s.all)
		}
		return false
	})
	return user, err
}

// expect notes a post that is about to be written, for those views of some people that will show
// it.
func (s *screens) expect(p post, people []int, shows func(user int, v view) bool) {
	now := time.Now()
	for _, user := range people {
		if user < len(s.all) {
			s.all[user].expect(p, now, func(v view) bool { return shows(user, v) })
		}
	}
}

func (c *screen) expect(p post, now time.Time, shows func(view) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range c.views {
		if _, opening := c.asked[v.id]; !opening && shows(v) {
			c.deliveries = append(c.deliveries, delivery{p, v, now})
			c.set.awaited.Add(1)
		}
	}
}

// abandon stops waiting for some deliveries. They count with the time that they have taken.
func (c *screen) abandon(abandoned func(delivery) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endDeliveriesLocked(time.Now(), abandoned)
}

func (c *screen) newViewLocked(query string, input int) view {
	c.viewCount++
	v := view{id: strconv.Itoa(c.viewCount), query: query, input: input}
	c.markAskedLocked(v.id)
	return v
}

// markAskedLocked notes that a view waits for its result.
func (c *screen) markAskedLocked(id string) {
	now := time.Now()
	if len(c.asked) == 0 {
		c.waitsSince = now
	}
	c.asked[id] = now
	c.set.opening.Add(1)
}

func (c *screen) isOpening() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.asked) > 0
}

// replace gives another input to those of the queries that the screen has. None may be opening.
func (c *screen) replace(input int, queries ...string) error {
	var ended, opened []view
	c.mu.Lock()
	for i, old := range c.views {
		if slices.Contains(queries, old.query) {
			c.views[i] = c.newViewLocked(old.query, input)
			ended = append(ended, old)
			opened = append(opened, c.views[i])
		}
	}
	// Deliveries that the user no longer waits for count with the time that they have taken.
	c.endDeliveriesLocked(time.Now(), func(d delivery) bool { return slices.Contains(ended, d.view) })
	say := c.protocol.change(ended, opened)
	c.mu.Unlock()
	return c.sendAll(say)
}

// push opens a further view.
func (c *screen) push(query string, input int) error {
	c.mu.Lock()
	v := c.newViewLocked(query, input)
	c.views = append(c.views, v)
	say := c.protocol.change(nil, []view{v})
	c.mu.Unlock()
	return c.sendAll(say)
}

// pop ends the view of the last push. It must be current.
func (c *screen) pop() error {
	c.mu.Lock()
	last := len(c.views) - 1
	say := c.protocol.change(c.views[last:], nil)
	c.views = c.views[:last]
	c.mu.Unlock()
	return c.sendAll(say)
}

// markOpenedLocked notes that a view has got a whole result.
func (c *screen) markOpenedLocked(id string, now time.Time) {
	if asked, ok := c.asked[id]; ok {
		delete(c.asked, id)
		c.set.openings.Add(now.Sub(asked))
		if len(c.asked) == 0 {
			c.set.waits.Add(now.Sub(c.waitsSince))
		}
		c.set.opening.Add(-1)
	}
}

func (c *screen) endDeliveriesLocked(now time.Time, ended func(delivery) bool) {
	var remaining []delivery
	for _, d := range c.deliveries {
		if !ended(d) {
			remaining = append(remaining, d)
			continue
		}
		c.set.deliveries.Add(now.Sub(d.written))
		c.set.awaited.Add(-1)
	}
	c.deliveries = remaining
}

// read handles frames until the connection or a subscription ends.
func (c *screen) read() error {
	ended := make(chan struct{})
	defer close(ended)
	c.set.readers.Go(func() { c.sendHeartbeats(c.set.server.heartbeat(), ended) })
	for {
		_, frame, err := c.conn.ReadMessage()
		if err != nil {
			return err
		}
		u, err := c.receive(frame, time.Now())
		if err != nil {
			return err
		}
		if u.replyAfter > 0 {
			c.set.retries.Add(1)
		}
		if u.reply != "" {
			time.AfterFunc(u.replyAfter, func() { _ = c.send(u.reply) }) // this loop reports a broken connection
		}
	}
}

func (c *screen) receive(frame []byte, now time.Time) (update, error) {
	c.set.lastFrame.Store(now.UnixMicro())
	c.set.received.Add(int64(len(frame)))
	c.mu.Lock()
	defer c.mu.Unlock()
	u, err := c.protocol.receive(frame)
	if err != nil {
		return u, err
	}
	for _, id := range u.opened {
		c.markOpenedLocked(id, now)
	}
	if len(c.deliveries) == 0 {
		return u, nil
	}
	// A view that has a post is also past the earlier ones of that channel.
	for _, p := range postsIn(u.text) {
		c.endDeliveriesLocked(now, func(d delivery) bool {
			return d.channel == p.channel && d.id <= p.id && (u.view == "" || u.view == d.view.id)
		})
	}
	return u, nil
}

// verify fails unless every view has the rows that want returns. The last frames may still be on
// their way, so a screen that differs gets some time.
func (s *screens) verify(ctx context.Context, want func(user int, v view) ([]record, error)) error {
	for user, c := range s.all {
		wanted := make([][]record, len(c.views))
		for i, v := range c.views {
			rows, err := want(user, v)
			if err != nil {
				return err
			}
			wanted[i] = rows
		}
		if err := c.verify(ctx, wanted); err != nil {
			return fmt.Errorf("user %d: %w", user, err)
		}
	}
	return nil
}

func (c *screen) verify(ctx context.Context, wanted [][]record) error {
	sameRows := func(a, b []record) bool { return slices.EqualFunc(a, b, sameRecord) }
	var got [][]record
	var replayErr error
	err := until(ctx, "the database's rows", 30*time.Second, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		got, replayErr = c.protocol.rows(c.views)
		return replayErr != nil || slices.EqualFunc(got, wanted, sameRows)
	})
	if replayErr != nil {
		return replayErr
	}
	for i, rows := range got {
		if !sameRows(rows, wanted[i]) {
			fmt.Fprintf(os.Stderr, "-database +client:\n%s", cmp.Diff(wanted[i], rows, cmpopts.EquateEmpty()))
			return fmt.Errorf("the query %s differs from the database", c.views[i].query)
		}
	}
	return err
}
