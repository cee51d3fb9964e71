package faults

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// The database fails over to a standby that lacks the newest commits, which clients have
// seen.
// Shows S27 and R09.
func TestListsSurviveAFailoverThatLosesCommits(t *testing.T) {
	t.Parallel()
	w, primary := postgresWorld(t)
	standby := testenv.NewServer(t, "timezone=UTC", "deadlock_timeout=20ms")
	standby.Stop()
	standby.Exec("rm", "-rf", "data")
	standby.Exec("pg_basebackup", "-d", primary.URL, "-D", "data", "-R", "-X", "stream", "-c", "fast")
	standby.Start()
	promoted, err := sql.Open("pgx", standby.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = promoted.Close() })
	u, err := url.Parse(standby.URL)
	if err != nil {
		t.Fatal(err)
	}
	w.run(1, 10, func() {
		if w.db == promoted { // once, in a long run
			return
		}
		for _, stmt := range []string{"ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()"} {
			if _, err := promoted.Exec(stmt); err != nil {
				t.Fatal(err)
			}
		}
		testenv.Eventually(t, "the standby receives no more", func() bool {
			var n int
			return promoted.QueryRow("SELECT count(*) FROM pg_stat_wal_receiver").Scan(&n) == nil && n == 0
		})
		before := w.commits.Load()
		// Each of the eight writers may still count a commit that the standby has received.
		testenv.Eventually(t, "commits that the standby lacks", func() bool { return w.commits.Load() > before+8 })
		w.pass(300*time.Millisecond, 500*time.Millisecond)
		primary.Kill()
		lost := w.commits.Load() - before
		standby.Exec("pg_ctl", "promote", "-w", "-D", "data")
		w.gate.Lock()
		w.db = promoted
		w.gate.Unlock()
		w.back.Redirect(u.Host)
		t.Logf("some %d commits were lost", lost)
	})
	w.server.signal(syscall.SIGTERM)
	w.noSlots()
}

// What the nodes share is in another PostgreSQL than the data, and is killed. Lists go on
// meanwhile, publishing is refused, and all is well when it is back.
// Shows S42.
func TestListsGoOnWithoutTheSharedEngine(t *testing.T) {
	t.Parallel()
	shared, data := testenv.NewServer(t), testenv.NewServer(t)
	db, err := sql.Open("pgx", data.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	insert := func(id int) {
		t.Helper()
		if _, err := db.Exec("INSERT INTO items VALUES ($1)", id); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := db.Exec("CREATE TABLE items(id bigint PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	s := newServer(t, fmt.Sprintf("cluster: {engine: %q}\ndatabase: %q\nqueries: [{name: items, from: items, guard: public}]\n", shared.URL, data.URL))
	s.start()
	t.Cleanup(func() { s.signal(syscall.SIGTERM) })

	c, err := client.New(client.Options{URL: "ws://" + s.addr, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.Run(ctx)
	}()
	t.Cleanup(func() { cancel(); <-done })
	var rows atomic.Int64
	if _, err := c.Query("items", nil, client.QueryOptions{OnChange: func(r client.Result) { rows.Store(int64(len(r.Rows))) }}); err != nil {
		t.Fatal(err)
	}
	has := func(n int64) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprintf("the list has %d rows", n), func() bool { return rows.Load() == n })
	}
	insert(1)
	has(1)
	connection := c.State().Connection

	shared.Kill()
	_, err = c.Publish(ctx, "room.a", 1, client.PublishOptions{})
	if err == nil {
		t.Error("a message was acknowledged that no other node can get")
	}
	insert(2)
	has(2)
	shared.Start()
	testenv.Eventually(t, "messages are taken again", func() bool {
		_, err := c.Publish(ctx, "room.a", 2, client.PublishOptions{})
		return err == nil
	})
	insert(3)
	has(3)
	if now := c.State().Connection; now != connection {
		t.Errorf("the client was moved from %s to %s", connection, now)
	}
}
