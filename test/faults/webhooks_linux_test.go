package faults

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	webhookJWTSecret = "a secret of at least thirty-two bytes"
	partitions       = 16
	people           = 12 // residents, and guests in each round
)

var webhookEngines = map[string]func(*testing.T) engine{"PostgreSQL": postgresEngine, "Redis": redisEngine, "NATS": natsEngine}

// startNodes starts servers that have the same settings. They are killed at the end of the test.
func startNodes(t *testing.T, count int, settings string) (nodes []*server) {
	t.Helper()
	for range count {
		s := &server{t: t, addr: fmt.Sprint("127.0.0.1:", freePort(t)), conf: filepath.Join(t.TempDir(), "tidewire.yaml")}
		text := fmt.Sprintf("addr: %s\nbackend_keys: [{name: e2e, key: %s, role: admin}]\n%s", s.addr, key, settings)
		if err := os.WriteFile(s.conf, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s.start()
		t.Cleanup(func() {
			if s.cmd.ProcessState == nil {
				s.signal(syscall.SIGKILL)
			}
		})
		nodes = append(nodes, s)
	}
	return nodes
}

// webhookTotals sums the state of webhooks over the nodes of a server's cluster.
func (s *server) webhookTotals() (owned, backlog int) {
	var list struct {
		Items []struct {
			Webhooks struct{ Partitions, Backlog int }
		}
	}
	_ = s.get("/v1/nodes", &list) // The callers ask again.
	for _, n := range list.Items {
		owned += n.Webhooks.Partitions
		backlog += n.Webhooks.Backlog
	}
	return owned, backlog
}

// webhookBackend is the process of [serveWebhooks].
type webhookBackend struct {
	t             *testing.T
	addr, journal string
	cmd           *exec.Cmd
}

func (b *webhookBackend) start() {
	b.cmd = exec.Command(os.Args[0])
	b.cmd.Env = append(os.Environ(), webhookAddrVariable+"="+b.addr, webhookJournalVariable+"="+b.journal)
	b.cmd.Stderr = os.Stderr
	if err := b.cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
}

func (b *webhookBackend) kill() {
	_ = b.cmd.Process.Kill()
	_ = b.cmd.Wait()
}

func (b *webhookBackend) batches() []tidewire.WebhookBatch {
	batches, err := readJournal(b.journal)
	if err != nil {
		b.t.Fatal(err)
	}
	return batches
}

// newest returns the time of the newest event.
func (b *webhookBackend) newest() (at time.Time) {
	for _, batch := range b.batches() {
		if last := batch.Events[len(batch.Events)-1]; last.Time.After(at) {
			at = last.Time
		}
	}
	return at
}

// history returns the types of the events that the backend has acted on, by "channel/actor".
func (b *webhookBackend) history() (types map[string][]tidewire.WebhookType, events int) {
	types = map[string][]tidewire.WebhookType{}
	for _, batch := range b.batches() {
		for _, e := range batch.Events {
			types[e.Channel+"/"+e.Actor] = append(types[e.Channel+"/"+e.Actor], e.Type)
			events++
		}
	}
	return types, events
}

// visit connects an actor and joins a room of its own, until leave is called or the test ends.
func visit(t *testing.T, addr, actor string) (leave func()) {
	t.Helper()
	token, err := auth.Sign([]byte(webhookJWTSecret), auth.Identity{Subject: actor, ExpiresAt: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Options{
		URL: "ws://" + addr, Header: http.Header{"Authorization": {"Bearer " + token}},
		MinBackoff: 20 * time.Millisecond, MaxBackoff: 500 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if err == nil {
		_, err = c.Subscribe("room."+actor, client.SubscribeOptions{Presence: &client.Presence{}})
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) })
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// Shows D12, D13 and D14.
func TestWebhooksSurviveKillsOnSQLite(t *testing.T) {
	t.Parallel()
	webhooksSurviveKills(t, 1, "streams: {channels: 'sqlite:history.db'}\ntiming: {presence_grace: 5s}\n")
}

// Shows D12, D13, D14 and D15.
func TestWebhooksSurviveKillsInACluster(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, open := range webhookEngines {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shared := open(t)
			b := webhooksSurviveKills(t, 3, fmt.Sprintf("cluster: {engine: '%s'}\n", shared.url))
			before := len(b.batches())
			shared.server.Kill()
			shared.server.Start()
			// The engine has lost its logs, so each partition begins again with the residents.
			want := map[tidewire.WebhookType]int{
				tidewire.WebhookReset: partitions, tidewire.WebhookConnected: people, tidewire.WebhookOccupied: people, tidewire.WebhookJoined: people,
			}
			testenv.Eventually(t, "resets, and all that is there", func() bool {
				got := map[tidewire.WebhookType]int{}
				for _, batch := range b.batches()[before:] {
					for _, e := range batch.Events {
						got[e.Type]++
					}
				}
				return reflect.DeepEqual(got, want)
			})
		})
	}
}

// In each round the backend is killed, guests arrive, and their node is killed with its backlog.
// Guests do not come back, and residents do. The backend must act exactly once on each event.
func webhooksSurviveKills(t *testing.T, count int, settings string) *webhookBackend {
	b := &webhookBackend{t: t, addr: fmt.Sprint("127.0.0.1:", freePort(t)), journal: filepath.Join(t.TempDir(), "journal")}
	b.start()
	t.Cleanup(b.kill)
	nodes := startNodes(t, count, settings+fmt.Sprintf(`auth: {jwt: {secret: %s}}
app: {url: "http://%s", secret: app-secret-0123456789, webhooks: [connected, disconnected]}
channels: [{pattern: "room.*", guard: authenticated, write: true, presence: true, webhooks: [joined, left, occupied, vacated]}]
`, webhookJWTSecret, b.addr))

	want, events := map[string][]tidewire.WebhookType{}, 0
	expect := func(subject string, event tidewire.WebhookType) {
		want[subject] = append(want[subject], event)
		events++
	}
	expectOf := func(actor string, connection, channel, member tidewire.WebhookType) {
		expect("/"+actor, connection)
		expect("room."+actor+"/", channel)
		expect("room."+actor+"/"+actor, member)
	}
	await := func(what string) {
		t.Helper()
		testenv.EventuallyWithin(t, 3*time.Minute, what, func() bool {
			_, acted := b.history()
			total, backlog := nodes[0].webhookTotals()
			return acted >= events && total == partitions && backlog == 0
		})
		if got, _ := b.history(); !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: the backend acted on\n%v, want\n%v", what, got, want)
		}
	}

	front := testenv.NewProxy(t, "", testenv.ProxyOptions{})
	rnd := testenv.Rand(t)
	front.Balance(func() string { return nodes[rnd.IntN(count)].addr })
	for range partitions {
		expect("/", tidewire.WebhookReset)
	}
	for i := range people {
		actor := fmt.Sprint("resident", i)
		visit(t, front.Addr, actor)
		expectOf(actor, tidewire.WebhookConnected, tidewire.WebhookOccupied, tidewire.WebhookJoined)
	}
	await("the residents arrive")

	for round := range testenv.Size(1, 2) {
		victim := nodes[round%count]
		b.kill()
		var leaves []func()
		for i := range people {
			actor := fmt.Sprint("guest", round, "-", i)
			leaves = append(leaves, visit(t, victim.addr, actor))
			expectOf(actor, tidewire.WebhookConnected, tidewire.WebhookOccupied, tidewire.WebhookJoined)
			expectOf(actor, tidewire.WebhookDisconnected, tidewire.WebhookVacated, tidewire.WebhookLeft)
		}
		testenv.Eventually(t, "the guests are in the backlog", func() bool {
			_, backlog := victim.webhookTotals()
			return backlog >= 3*people
		})
		victim.signal(syscall.SIGKILL)
		killed := time.Now()
		for _, leave := range leaves {
			leave()
		}
		b.start()
		victim.start()
		// The backend dies once more, while the backlog is being delivered.
		testenv.Eventually(t, "deliveries resume", func() bool {
			_, acted := b.history()
			return acted > events-6*people
		})
		b.kill()
		b.start()
		await("the guests are gone")
		t.Logf("round %d: the last event was recorded %s after the kill", round, b.newest().Sub(killed).Round(100*time.Millisecond))
	}
	return b
}
