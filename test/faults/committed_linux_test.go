package faults

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// poisoned is the order whose event the backend always rejects.
const poisoned = "7"

// orderBackend skips events by their seq.
type orderBackend struct {
	mu      sync.Mutex // guards below
	down    bool
	hold    func(r *http.Request) // is called for the next request, before it is handled
	seq     uint64
	handled []string
}

func (b *orderBackend) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *orderBackend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var batch tidewire.WebhookBatch
	if json.NewDecoder(r.Body).Decode(&batch) != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	var hold func(*http.Request)
	b.locked(func() { hold, b.hold = b.hold, nil })
	if hold != nil {
		hold(r)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.down {
		panic(http.ErrAbortHandler)
	}
	for _, e := range batch.Events {
		if e.Seq <= b.seq {
			continue
		}
		if string(e.Records[0].ID) == poisoned {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		b.seq = e.Seq
		b.handled = append(b.handled, string(e.Records[0].ID))
	}
}

// holdNext holds the next request until release is called. sender gets the index of its node.
func (b *orderBackend) holdNext(t *testing.T) (sender <-chan int, release func()) {
	arrived, released := make(chan int, 1), make(chan struct{})
	b.locked(func() {
		b.hold = func(r *http.Request) {
			arrived <- int(r.URL.Path[1] - '0')
			select {
			case <-released:
			case <-t.Context().Done():
			}
		}
	})
	return arrived, func() { close(released) }
}

// order sends a write, and reports whether it has got a final answer.
func (s *server) order(id int) bool {
	request := httptest.NewRequest(http.MethodPost, "http://"+s.addr+"/v1/mutations/order", strings.NewReader(fmt.Sprintf(`{"input":{"id":%d}}`, id)))
	request.RequestURI = ""
	request.Close = true
	request.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {fmt.Sprint("the-key-of-the-order-number-", id)}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	return response.StatusCode == http.StatusOK || response.StatusCode == http.StatusForbidden
}

// Three nodes write while the backend is down, and are killed. Then a sender is killed during a
// request, and another is paused. Every fifth write is rejected, and each is sent twice.
func TestCommittedEventsSurviveKillsPausesAndPoison(t *testing.T) {
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec("CREATE TABLE orders (id INTEGER PRIMARY KEY CHECK (id % 5 <> 0))")
		database, events := db.Source+"\npostgres: {connections: 7}", "tidewire_meta.tidewire_events"
		if db.Kind == app.SQLite {
			database, events = "sqlite:"+db.Source, "_tidewire_events"
		}
		backend := &orderBackend{down: true}
		listener := httptest.NewServer(backend)
		t.Cleanup(listener.Close)
		var nodes []*server
		for i := range 3 {
			nodes = append(nodes, newServer(t, fmt.Sprintf(`database: %s
app: {url: "%s/%d", secret: a-secret-of-more-than-thirty-two-bytes, timeout: 25s}
timing: {drain_window: 100ms}
entities: [{name: order, from: orders}]
mutations: [{name: order, entity: order, insert: {id: $id}, webhooks: [committed], guard: public}]
`, database, listener.URL, i)))
			nodes[i].start()
			defer nodes[i].signal(syscall.SIGKILL)
		}
		order := func(node, id int) { testenv.Eventually(t, "an answer", func() bool { return nodes[node%3].order(id) }) }
		expireLease := func() { db.Exec("UPDATE " + events + "_lease SET expires = 1") }
		awaitDelivery := func() {
			testenv.Eventually(t, "only the poison left", func() bool {
				return slices.Equal(db.Column("SELECT CASE WHEN deferrals > 0 THEN 'aside' ELSE 'due' END FROM "+events), []string{"aside"})
			})
		}
		for i, node := range nodes {
			var writers sync.WaitGroup
			for id := range 20 {
				writers.Go(func() { node.order(20*i + id) })
			}
			order(i, 20*i+1)
			node.signal(syscall.SIGKILL)
			writers.Wait()
			node.start()
		}
		backend.locked(func() { backend.down = false })
		expireLease()
		for id := range 60 {
			order(id, id)
		}
		awaitDelivery()
		db.Exec("UPDATE " + events + " SET due = 2 * due") // The poison stays aside however long this takes.

		sender, release := backend.holdNext(t)
		order(0, 61)
		killed := nodes[<-sender]
		killed.signal(syscall.SIGKILL)
		killed.start()
		awaitDelivery() // The lease expires by itself.
		release()

		// A process that is paused with SQLite's write lock would stop all others.
		if db.Kind == app.Postgres {
			sender, release = backend.holdNext(t)
			order(0, 62)
			paused := <-sender
			signal := func(s syscall.Signal) {
				if err := nodes[paused].cmd.Process.Signal(s); err != nil {
					t.Fatal(err)
				}
			}
			signal(syscall.SIGSTOP)
			expireLease()
			order(paused+1, 63)
			awaitDelivery()
			release()
			signal(syscall.SIGCONT)
			order(paused, 64)
			awaitDelivery()
		}

		want := slices.Sorted(slices.Values(db.Column("SELECT id FROM orders WHERE id <> " + poisoned)))
		backend.locked(func() {
			if got := slices.Sorted(slices.Values(backend.handled)); !slices.Equal(got, want) || len(got) < 48 {
				t.Errorf("the backend has handled %v, want %v", got, want)
			}
		})
	})
}
