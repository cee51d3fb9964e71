package integration_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/ncruces/go-sqlite3"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func (c *client) wantGapAt(offset uint64) (epoch string) {
	c.t.Helper()
	m := c.want("subscribed")
	if m.Recovered == nil || *m.Recovered || *m.Offset != offset {
		c.t.Fatalf("got %+v at %d, want a gap at %d", m, *m.Offset, offset)
	}
	return m.Epoch
}

func TestFirstMessageAfterAPostgresCrashIsDelivered(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db := testenv.NewServer(t)
	store, err := pglog.New(pglog.Options{URL: db.URL, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- store.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-done
		store.Close()
	})
	s := startLog(t, tidewire.Options{Streams: store}, tidewire.History{}, "")
	c := s.connect()
	c.subscribe("1", "log.a")
	s.publish("log.a", 1)
	s.publish("log.a", 2)
	c.wantNumbers(1, 2)
	db.Kill()
	db.Start()
	testenv.Eventually(t, "publishing works again", func() bool {
		_, err := s.Publish(ctx, "log.a", 1, tidewire.PublishOptions{ID: "first"})
		return err == nil
	})
	c.wantGapAt(0)
	c.wantNumbers(1, 1)
}

func TestSubscribersGetExactlyTheNewMessagesAfterARestore(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "history.db")
	store, err := sqlite.OpenStream(path, sqlite.StreamOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	transfer := func(f func(*sqlite3.Conn, string, string) error) {
		db, err := sqlite3.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f(db, "main", path+".backup"), db.Close()); err != nil {
			t.Fatal(err)
		}
	}
	s := startLog(t, tidewire.Options{Streams: store}, tidewire.History{}, "")
	publish := func(from, to int) {
		for i := from; i <= to; i++ {
			s.publish("log.a", i)
		}
	}
	publish(1, 2)
	transfer((*sqlite3.Conn).Backup)
	publish(3, 5)
	c := s.connect()
	c.send(`{"type":"subscribe","sid":"1","channel":"log.a","since":{"last":1}}`)
	epoch := c.want("subscribed").Epoch
	c.wantNumbers(5, 5)
	for range 2 {
		transfer((*sqlite3.Conn).Restore)
		publish(3, 7)
		// A subscriber that is still catching up can read the restored log before the next write
		// has given it a new epoch. It is then told of both steps.
		previous := epoch
		epoch = c.wantGapAt(2)
		if epoch == previous {
			epoch = c.wantGapAt(2)
		}
		c.wantNumbers(3, 7)
	}
}
