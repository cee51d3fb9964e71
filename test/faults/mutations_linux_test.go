package faults

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Two servers on one database are killed, connections are cut on both sides, and several programs
// write through their outboxes all the while. Each write is done once, and those of a program in
// their order.
//
// Shows L01, L21, L22 and S36.
func TestWritesAreDoneOnceWhateverIsKilled(t *testing.T) {
	t.Parallel()
	rnd := testenv.Rand(t)
	pg := testenv.NewServer(t)
	sql, err := pgx.Connect(t.Context(), pg.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sql.Close(context.Background()) }()
	// A write takes a moment, so that kills meet it in the middle.
	if _, err := sql.Exec(t.Context(), `CREATE TABLE done (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, writer text, number int)`); err != nil {
		t.Fatal(err)
	}
	config := `timing: {drain_window: 100ms, command_timeout: 5s}
limits: {frames_per_second: 10000, frame_burst: 10000}
database: ` + pg.URL + `
mutations:
  - name: write
    guard: public
    sql: ["INSERT INTO done (writer, number) VALUES ($writer, $number)", "SELECT pg_sleep(0.001 * $ms::float)"]
`
	servers := []*server{newServer(t, config), newServer(t, config)}
	var up [2]atomic.Bool
	for i := range servers {
		servers[i].start()
		up[i].Store(true)
	}
	front := testenv.NewProxy(t, "", testenv.ProxyOptions{})
	front.Balance(func() string {
		i := rnd.IntN(2)
		if !up[i].Load() {
			i = 1 - i
		}
		return servers[i].addr
	})

	const writers, writes = 4, 250
	var all, enqueuing sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	boxes := make([]*client.Outbox, writers)
	for w := range writers {
		box, err := client.OpenOutbox(filepath.Join(t.TempDir(), "outbox.log"))
		if err != nil {
			t.Fatal(err)
		}
		boxes[w] = box
		c, err := client.New(client.Options{URL: "ws://" + front.Addr, Outbox: box, Logger: slog.New(slog.DiscardHandler), MaxBackoff: 50 * time.Millisecond, MinBackoff: time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		all.Go(func() { _ = c.Run(ctx) })
		enqueuing.Go(func() {
			for n := range writes {
				if _, err := c.Enqueue("write", map[string]any{"writer": fmt.Sprint(w), "number": n, "ms": rnd.IntN(3)}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	waiting := func() (n int) {
		for _, b := range boxes {
			n += len(b.Waiting())
		}
		return n
	}
	hurts := 0
	for ; hurts < 200 && waiting() > 0 || hurts < 10; hurts++ {
		switch i := rnd.IntN(2); rnd.IntN(5) {
		case 0:
			up[i].Store(false)
			servers[i].signal(syscall.SIGKILL)
			servers[i].start()
			up[i].Store(true)
		case 1, 2:
			if _, err := sql.Exec(t.Context(), `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND backend_type = 'client backend' AND random() < 0.5`); err != nil {
				t.Fatal(err)
			}
		default:
			front.Reset()
		}
	}
	enqueuing.Wait() // an outbox is also empty when its writer is slower than the server
	testenv.EventuallyWithin(t, 3*time.Minute, "empty outboxes", func() bool { return waiting() == 0 })
	cancel()
	all.Wait()
	for w, b := range boxes {
		if failed := b.Failed(); len(failed) > 0 {
			t.Errorf("%d writes failed, the first: %v", len(failed), failed[0].Refused)
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		rows, err := sql.Query(t.Context(), `SELECT number FROM done WHERE writer = $1 ORDER BY n`, fmt.Sprint(w))
		var numbers []int
		if err == nil {
			numbers, err = pgx.CollectRows(rows, pgx.RowTo[int])
		}
		if err != nil {
			t.Fatal(err)
		}
		for i, n := range numbers {
			if n != i {
				t.Fatalf("writer %d: place %d has write %d; there are %d of %d", w, i, n, len(numbers), writes)
			}
		}
		if len(numbers) != writes {
			t.Errorf("writer %d: %d of %d writes were done", w, len(numbers), writes)
		}
	}
	t.Logf("%d times hurt", hurts)
	for _, s := range servers {
		s.signal(syscall.SIGTERM)
	}
}
