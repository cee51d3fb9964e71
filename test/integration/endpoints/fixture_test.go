// Package endpoints_test follows an application's statements through tickets, on real databases.
package endpoints_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

func TestMain(m *testing.M) {
	timing.Lookups.Extend(testenv.Patience / 4) // A late lookup would signal everybody.
	timing.Descriptions.Extend(testenv.Patience / 4)
	os.Exit(testenv.M{M: m}.Run())
}

const backendKey = "the-key-of-the-backend"

// statement has a question mark for each parameter, on every database.
type statement struct {
	SQL    string `json:"sql"`
	Params []any  `json:"params"`
}

func read(sql string, params ...any) statement { return statement{sql, params} }

// site is a node beside a database.
type site struct {
	*app.Server
	t  *testing.T
	db *app.Database
}

// start runs a node whose limits never delay a test.
func start(t *testing.T, db *app.Database, open app.OpenOptions) *site {
	t.Helper()
	return startPaced(t, db, open, 1e6)
}

// startPaced runs a node that sends a number of signals a second.
func startPaced(t *testing.T, db *app.Database, open app.OpenOptions, signals int) *site {
	t.Helper()
	db.Exec("CREATE TABLE IF NOT EXISTS marks (id integer PRIMARY KEY, n integer)")
	if len(db.Rows("SELECT 1 FROM marks")) == 0 {
		db.Exec("INSERT INTO marks VALUES (1, 0)")
	}
	open.Logger = logOfFailure(t)
	opts := tidewire.Options{
		Logger:   open.Logger,
		Database: db.Open(open),
		Backend: auth.NewAPIKeys(map[string]auth.Identity{
			backendKey: {Subject: "app", Claims: map[string]any{"tidewire.role": "admin"}},
		}),
		Limits: tidewire.Limits{SignalsPerSecond: signals, FramesPerSecond: 1e6, FrameBurst: 1000},
	}
	s := &site{Server: app.Start(t, opts), t: t, db: db}
	// The start of the feed would signal the tickets that are issued before it.
	testenv.Eventually(t, "the feed", func() bool {
		status, _ := s.request(http.MethodGet, "/readyz", nil)
		return status == http.StatusOK
	})
	return s
}

// logOfFailure returns a logger whose lines are printed if the test fails. They show whether a
// reset of the feed has caused an unexpected signal.
func logOfFailure(t *testing.T) *slog.Logger {
	var lines testenv.Buffer
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the node's log:\n" + lines.String())
		}
	})
	return slog.New(slog.NewTextHandler(&lines, nil))
}

var mark = regexp.MustCompile(`\?`)

// native returns a statement as the database's driver takes it.
func (s *site) native(st statement) statement {
	if s.db.Kind == app.Postgres {
		n := 0
		st.SQL = mark.ReplaceAllStringFunc(st.SQL, func(string) string {
			n++
			return "$" + strconv.Itoa(n)
		})
	}
	return st
}

func (s *site) request(method, path string, body []byte, headers ...string) (status int, answer []byte) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.URL+path, bytes.NewReader(body))
	check(s.t, err)
	request.Header.Set("Authorization", "Bearer "+backendKey)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	response, err := s.HTTP.Client().Do(request)
	check(s.t, err)
	defer func() { _ = response.Body.Close() }()
	answer, err = io.ReadAll(response.Body)
	check(s.t, err)
	return response.StatusCode, answer
}

type issued struct {
	Ticket       string
	Whole, Timed []string
}

// issue returns the ticket of a request that begins now.
func (s *site) issue(statements ...statement) issued {
	s.t.Helper()
	return s.issueAged(0, statements...)
}

func (s *site) issueAged(ms int, statements ...statement) (answer issued) {
	s.t.Helper()
	var natives []statement
	for _, st := range statements {
		natives = append(natives, s.native(st))
	}
	body, err := json.Marshal(map[string]any{"age_ms": ms, "statements": natives})
	check(s.t, err)
	status, data := s.request(http.MethodPost, "/v1/tickets", body)
	if status != http.StatusOK {
		s.t.Fatalf("POST /v1/tickets: %d %s", status, data)
	}
	check(s.t, json.Unmarshal(data, &answer))
	return answer
}

// metric returns the value of a metric of live endpoints.
func (s *site) metric(name string) float64 {
	s.t.Helper()
	families, err := s.Metrics().Gather()
	check(s.t, err)
	for _, f := range families {
		if f.GetName() == "tidewire_endpoint_"+name {
			return f.GetMetric()[0].GetCounter().GetValue() + f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	s.t.Fatalf("no metric %s", name)
	return 0
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// page is a connection that subscribes with tickets.
type page struct {
	*site
	conn *websocket.Conn
	sids int
	// spread is the spreadMs of its welcome.
	spread atomic.Int64

	mu      sync.Mutex
	replies map[string]wire.Reply // the last one for each sid
	arrival chan struct{}
}

// connect opens a page. It returns when the node follows some tables, and the marks.
func (s *site) connect(tables ...string) *page {
	s.t.Helper()
	p := s.dial()
	for _, table := range append(tables, "marks") {
		testenv.Eventually(s.t, "following "+table, func() bool {
			return len(s.issue(read("SELECT * FROM "+table)).Whole) == 1
		})
	}
	p.settle()
	return p
}

// dial opens a page, and waits for nothing.
func (s *site) dial() *page {
	s.t.Helper()
	conn, _, err := app.Dial(s.t, s.URL, websocket.DialOptions{})
	check(s.t, err)
	p := &page{site: s, conn: conn, replies: map[string]wire.Reply{}, arrival: make(chan struct{}, 1)}
	go func() {
		for {
			var reply struct {
				wire.Reply
				SpreadMs int64 `json:"spreadMs"`
			}
			if wsjson.Read(s.t.Context(), conn, &reply) != nil {
				return
			}
			if reply.Type == wire.TypeWelcome {
				p.spread.Store(reply.SpreadMs)
			}
			p.mu.Lock()
			p.replies[reply.SID] = reply.Reply
			p.mu.Unlock()
			select {
			case p.arrival <- struct{}{}:
			default:
			}
		}
	}()
	p.send(map[string]any{"type": "hello", "protocol": wire.Version})
	return p
}

func (p *page) send(command map[string]any) {
	p.t.Helper()
	check(p.t, wsjson.Write(p.t.Context(), p.conn, command))
}

// subscribe returns the sid.
func (p *page) subscribe(ticket, after string) string {
	p.t.Helper()
	p.sids++
	sid := fmt.Sprint("s", p.sids)
	p.send(map[string]any{"type": "subscribe", "sid": sid, "ticket": ticket, "after": after})
	return sid
}

// watch subscribes to a request that begins now.
func (p *page) watch(statements ...statement) string {
	p.t.Helper()
	return p.subscribe(p.issue(statements...).Ticket, "")
}

func (p *page) reply(sid string) wire.Reply {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replies[sid]
}

func (p *page) isSignalled(sid string) bool { return p.reply(sid).Type == wire.TypeChanged }

// await returns the signal of a subscription.
func (p *page) await(sid string) wire.Reply {
	p.t.Helper()
	patience := time.After(testenv.Patience)
	for p.reply(sid).Type == "" {
		select {
		case <-p.arrival:
		case <-patience:
			p.t.Fatalf("no signal for %s", sid)
		}
	}
	if !p.isSignalled(sid) {
		p.t.Fatalf("%s got %+v, want a signal", sid, p.reply(sid))
	}
	return p.reply(sid)
}

// settle returns when the page has all signals for the earlier commits and subscriptions. The feed
// delivers the new mark after those commits, and the second signal is sent after all of theirs.
func (p *page) settle() {
	p.t.Helper()
	n := p.db.Column("SELECT n + 1 FROM marks")[0]
	// The ticket names the new value, so that the previous mark cannot signal it if that is late.
	marked := p.watch(read("SELECT * FROM marks WHERE n = " + n))
	p.db.Exec("UPDATE marks SET n = " + n)
	p.await(marked)
	p.await(p.subscribe("none", ""))
}

// signalled settles, and returns the sorted names of those subscriptions that have had a signal.
func (p *page) signalled(sids map[string]string) []string {
	p.t.Helper()
	p.settle()
	names := []string{}
	for name, sid := range sids {
		if p.isSignalled(sid) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
