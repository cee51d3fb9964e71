package faults

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Three nodes serve channels and a live query while they are cut off, paused and killed, and while
// the engine and the change feed fail. During each fault, actors on every node are revoked in every
// way. Each message and row has a serial number that is drawn before it is published, and an actor
// must never get a number that was drawn after its revocation was confirmed. Revoked actors keep
// reconnecting and asking for the history. Bystanders must get the newest data after each fault.
// Shows C11.
func TestNothingIsDeliveredAfterItsRevocation(t *testing.T) {
	t.Parallel()
	engines := map[string]func(*testing.T) engine{"redis": durableRedisEngine}
	if testenv.Long() {
		engines["postgres"] = postgresEngine
		engines["nats"] = durableNATSEngine
	}
	for name, startEngine := range engines {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newRevocationWorld(t, startEngine(t))
			end := time.Now().Add(testenv.Convergence(t))
			for round := 0; round == 0 || time.Now().Before(end); round++ {
				for _, i := range w.rnd.Perm(len(revocationFaults)) {
					w.round(revocationFaults[i])
				}
			}
			w.check()
		})
	}
}

func durableRedisEngine(t *testing.T) engine {
	s := testenv.Redis(t, "--appendonly", "yes", "--appendfsync", "always")
	return engine{"redis://" + s.Addr, s}
}

func durableNATSEngine(t *testing.T) engine {
	s := testenv.JetStream(t)
	return engine{"nats://" + s.Addr, s}
}

// revocationFault hurts a node. It calls revoke, which returns when later data has been published.
type revocationFault struct {
	name string
	run  func(w *revocationWorld, victim *revocationNode, revoke func())
}

var revocationFaults = []revocationFault{
	{"engine silent", func(_ *revocationWorld, victim *revocationNode, revoke func()) {
		defer victim.engine.Hold(testenv.BothWays)()
		revoke()
	}},
	{"engine cut", func(_ *revocationWorld, victim *revocationNode, revoke func()) {
		defer victim.engine.Hold(testenv.BothWays)()
		revoke()
		victim.engine.Reset() // The notifications that were held back are lost.
	}},
	{"engine killed", func(w *revocationWorld, victim *revocationNode, revoke func()) {
		defer victim.engine.Hold(testenv.BothWays)()
		revoke()
		w.engine.server.Kill()
		w.engine.server.Start()
	}},
	{"node paused", func(_ *revocationWorld, victim *revocationNode, revoke func()) {
		_ = victim.cmd.Process.Signal(syscall.SIGSTOP)
		defer func() { _ = victim.cmd.Process.Signal(syscall.SIGCONT) }()
		revoke()
	}},
	{"node killed", func(_ *revocationWorld, victim *revocationNode, revoke func()) {
		victim.signal(syscall.SIGKILL)
		revoke()
		victim.start()
	}},
	{"feed silent", func(w *revocationWorld, victim *revocationNode, revoke func()) {
		defer victim.feed.Hold(testenv.BothWays)()
		revoke()
		w.awaitNewData(victim.bystander) // The node rereads its results.
	}},
	{"feed killed", func(w *revocationWorld, victim *revocationNode, revoke func()) {
		defer victim.feed.Hold(testenv.BothWays)()
		revoke()
		victim.feed.Reset()
	}},
}

// The ways to revoke an actor.
const (
	byDisconnect  = "disconnect"
	byUnsubscribe = "unsubscribe"
	byReauthorize = "reauthorize"
	byRow         = "row"
)

var revocationChannels = []string{"kept", "live"}

type revocationNode struct {
	*server
	engine, feed *testenv.Proxy
	bystander    *revocationActor
}

type revocationWorld struct {
	t      *testing.T
	rnd    *rand.Rand
	engine engine
	db     *sql.DB
	nodes  []*revocationNode
	actors []*revocationActor

	healthy   atomic.Pointer[revocationNode] // gets the backend's requests
	denied    sync.Map                       // the backend's guard: "actor name" of a channel or query
	serial    atomic.Int64
	published atomic.Int64 // the serial number up to which a message and a row have been written
	work      sync.WaitGroup
}

// revocationActor is a client that reconnects to one node until it is stopped.
type revocationActor struct {
	id, way, fault string
	stop           context.CancelFunc
	revokedAt      int64 // the last serial number before its revocation was confirmed

	kept, live, rows atomic.Int64 // the highest serial numbers that it got
}

func (a *revocationActor) hasAllAfter(serial int64) bool {
	return min(a.kept.Load(), a.live.Load(), a.rows.Load()) > serial
}

const revocationConfig = `
addr: %s
auth: {jwt: {secret: %s}}
backend_keys: [{name: e2e, key: %s}]
app: {url: %q, secret: secret-of-the-backend, timeout: 30s}
database: %q
postgres: {replication_url: %q}
cluster: {engine: %q}
timing: {drain_window: 200ms}
limits: {accepts_per_second: 100000, accept_burst: 100000}
channels:
  - {pattern: kept, guard: app, history: {size: 1000}}
  - {pattern: live, guard: app}
queries:
  - name: notes
    from: notes
    guard: app
    visible: team IN (SELECT team FROM members WHERE actor = $actor.id)
    order: id DESC
    limit: 3
`

func newRevocationWorld(t *testing.T, shared engine) *revocationWorld {
	w := &revocationWorld{t: t, rnd: testenv.Rand(t), engine: shared}
	database := testenv.NewServer(t).URL
	var err error
	if w.db, err = sql.Open("pgx", database); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.db.Close() })
	w.exec("CREATE TABLE notes (id bigint PRIMARY KEY, team int, body text); CREATE TABLE members (actor text PRIMARY KEY, team int)")
	backend := httptest.NewServer(http.HandlerFunc(w.serveGuard))
	t.Cleanup(backend.Close)
	for range 3 {
		n := &revocationNode{server: &server{t: t, addr: "127.0.0.1:" + testenv.FreePort(t), conf: filepath.Join(t.TempDir(), "tidewire.yaml")}}
		var engineURL, feedURL string
		n.engine, engineURL = proxyFor(t, shared.url)
		n.feed, feedURL = proxyFor(t, database)
		text := fmt.Sprintf(revocationConfig, n.addr, tokenSecret, key, backend.URL, database, feedURL, engineURL)
		if err := os.WriteFile(n.conf, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = n.cmd.Process.Kill()
			_ = n.cmd.Wait()
		})
		n.start()
		w.nodes = append(w.nodes, n)
	}
	t.Cleanup(w.work.Wait) // The test's context has ended by then.
	w.healthy.Store(w.nodes[0])
	for _, n := range w.nodes {
		n.bystander = w.connect(n, "")
	}
	w.work.Go(w.publish)
	return w
}

// proxyFor returns a proxy for the host of a URL, and the URL that leads through it.
func proxyFor(t *testing.T, target string) (*testenv.Proxy, string) {
	p := testenv.NewProxy(t, target, testenv.ProxyOptions{})
	return p, p.URL
}

func (w *revocationWorld) exec(statement string, args ...any) {
	w.t.Helper()
	if _, err := w.db.Exec(statement, args...); err != nil {
		w.t.Fatal(err)
	}
}

// serveGuard lets nodes cache its answers, so that only a control command makes them ask again.
func (w *revocationWorld) serveGuard(out http.ResponseWriter, r *http.Request) {
	var request struct {
		Ask []struct {
			ID      json.RawMessage
			Actor   struct{ ID string }
			Channel string
		}
	}
	_ = json.NewDecoder(r.Body).Decode(&request) // A node may be killed while it asks.
	var answers []any
	for _, q := range request.Ask {
		answer := map[string]any{"id": q.ID, "allow": []string{"subscribe", "query"}, "for": "1h"}
		if _, denied := w.denied.Load(q.Actor.ID + " " + q.Channel); denied {
			answer = map[string]any{"id": q.ID, "refuse": "REVOKED"}
		}
		answers = append(answers, answer)
	}
	_ = json.NewEncoder(out).Encode(map[string]any{"answers": answers})
}

// post sends a request of the backend, and reports whether it was confirmed.
func (w *revocationWorld) post(path, body string) bool {
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.healthy.Load().addr+path, strings.NewReader(body))
	if err != nil {
		return false
	}
	r.Header.Set("Authorization", "Bearer "+key)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// publish writes a message to each channel and a row, again and again.
func (w *revocationWorld) publish() {
	ctx := w.t.Context()
	for tick := time.Tick(25 * time.Millisecond); ctx.Err() == nil; <-tick {
		serial := w.serial.Add(1)
		text := fmt.Sprintf("#%d#", serial)
		_, err := w.db.ExecContext(ctx, "INSERT INTO notes VALUES ($1, 1, $2)", serial, text)
		written := err == nil
		for _, channel := range revocationChannels {
			written = w.post("/v1/channels/"+channel+"/messages", `{"data":"`+text+`"}`) && written
		}
		if written {
			w.published.Store(serial)
		}
	}
}

func (w *revocationWorld) connect(n *revocationNode, way string) *revocationActor {
	a := &revocationActor{id: fmt.Sprint("actor", len(w.actors)), way: way}
	w.actors = append(w.actors, a)
	w.exec("INSERT INTO members VALUES ($1, 1)", a.id)
	token, err := auth.Sign([]byte(tokenSecret), auth.Identity{Subject: a.id, ExpiresAt: time.Now().Add(time.Hour)})
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(w.t.Context())
	a.stop = stop
	w.work.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			a.listen(ctx, n.addr, token)
		}
	})
	return a
}

var serialPattern = regexp.MustCompile(`#(\d+)#`)

// listen reads raw frames, because a client library could hide a leak. It returns when the
// connection ends or the server asks for a retry.
func (a *revocationActor) listen(ctx context.Context, addr, token string) {
	conn, _, err := websocket.Dial(ctx, "ws://"+addr+"/v1/socket", &websocket.DialOptions{
		Subprotocols: []string{"tidewire.1"}, HTTPHeader: http.Header{"Authorization": {"Bearer " + token}},
	})
	if err != nil {
		return
	}
	defer func() { _ = conn.CloseNow() }()
	for _, frame := range []string{
		`{"type":"hello","protocol":1}`,
		`{"type":"subscribe","sid":"k","channel":"kept","since":{"last":20}}`,
		`{"type":"subscribe","sid":"l","channel":"live"}`,
		`{"type":"subscribe","sid":"q","query":"notes","input":{}}`,
	} {
		_ = conn.Write(ctx, websocket.MessageText, []byte(frame)) // A failure shows at the next read.
	}
	for {
		var frame struct {
			Channel      string
			RetryAfterMs int
		}
		_, data, err := conn.Read(ctx)
		if err != nil || json.Unmarshal(data, &frame) != nil || frame.RetryAfterMs > 0 {
			return
		}
		highest := map[string]*atomic.Int64{"kept": &a.kept, "live": &a.live, "": &a.rows}[frame.Channel]
		for _, match := range serialPattern.FindAllSubmatch(data, -1) {
			serial, _ := strconv.ParseInt(string(match[1]), 10, 64) // The pattern has only digits.
			highest.Store(max(highest.Load(), serial))
		}
	}
}

// awaitNewData waits until actors have data of every kind that is published after the call.
func (w *revocationWorld) awaitNewData(actors ...*revocationActor) {
	w.t.Helper()
	now := w.serial.Load()
	for _, a := range actors {
		testenv.Eventually(w.t, a.id+" gets new data", func() bool { return a.hasAllAfter(now) })
	}
}

// revoke takes an actor's access away as an application would, and returns when that is confirmed.
func (w *revocationWorld) revoke(a *revocationActor) {
	commands := []string{a.way}
	denied := append([]string{"notes"}, revocationChannels...)
	switch a.way {
	case byRow:
		w.exec("DELETE FROM members WHERE actor = $1", a.id)
		commands, denied = nil, nil
	case byUnsubscribe:
		commands, denied = []string{"unsubscribe?channel=kept", "unsubscribe?channel=live"}, revocationChannels
	}
	for _, name := range denied {
		w.denied.Store(a.id+" "+name, true)
	}
	for _, command := range commands {
		testenv.Eventually(w.t, command+" is confirmed", func() bool { return w.post("/v1/actors/"+a.id+"/"+command, "") })
	}
	a.revokedAt = w.serial.Load()
}

// round revokes new actors on every node during a fault.
func (w *revocationWorld) round(fault revocationFault) {
	earlier := slices.Clone(w.actors[len(w.nodes):])
	var actors, bystanders []*revocationActor
	for _, n := range w.nodes {
		bystanders = append(bystanders, n.bystander)
		for _, way := range []string{byDisconnect, byUnsubscribe, byReauthorize, byRow} {
			actors = append(actors, w.connect(n, way))
		}
	}
	order := w.rnd.Perm(len(w.nodes))
	w.healthy.Store(w.nodes[order[1]])
	w.awaitNewData(actors...)
	began := time.Now()
	fault.run(w, w.nodes[order[0]], func() {
		for _, i := range w.rnd.Perm(len(actors)) {
			actors[i].fault = fault.name
			w.revoke(actors[i])
		}
		// The long form also has faults so long that the others take the node for dead.
		least := time.Duration(testenv.Size(0, w.rnd.IntN(3))) * 7 * time.Second
		enough := w.serial.Load() + 10
		testenv.Eventually(w.t, "later data is published", func() bool { return w.published.Load() > enough && time.Since(began) >= least })
	})
	w.awaitNewData(bystanders...)
	w.t.Logf("%s on node %d: over after %s", fault.name, order[0], time.Since(began).Round(time.Millisecond))
	for _, a := range earlier { // They have had one more fault in which to get something.
		a.stop()
	}
}

func (w *revocationWorld) check() {
	revoked := w.actors[len(w.nodes):]
	for _, a := range revoked {
		got := map[string]int64{}
		if a.way != byRow {
			got["kept message"] = a.kept.Load()
			got["live message"] = a.live.Load()
		}
		if a.way != byUnsubscribe {
			got["row"] = a.rows.Load()
		}
		for kind, serial := range got {
			if serial > a.revokedAt {
				w.t.Errorf("%s: %s was revoked by %s at %d, and got %s %d", a.fault, a.id, a.way, a.revokedAt, kind, serial)
			}
		}
	}
	w.t.Logf("%d revocations among %d serial numbers", len(revoked), w.serial.Load())
}
