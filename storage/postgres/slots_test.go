package postgres_test

import (
	"context"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/feedtest"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/stream"
)

// sparing follows a database with a slot of its own if it can.
type sparing struct {
	*postgres.Database
	store stream.Store
}

func (s sparing) Run(ctx context.Context, sink feed.Sink) error {
	return s.RunOrShare(ctx, s.store, "feed", sink)
}

func TestProcessesLeaveSlotsToOthersAndGiveThemUp(t *testing.T) {
	t.Parallel()
	e := &env{TB: t, url: testenv.NewServer(t, "max_replication_slots=3").URL}
	e.sql = connect(t, e.url)
	e.exec(`CREATE TABLE items (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body text)`)
	c := crew{e, stream.NewMemory(stream.MemoryOptions{})}
	type process struct {
		*postgres.Database
		changes *feedtest.Recorder
		stop    func() error
	}
	join := func() process {
		p := process{Database: open(t, options(t, e.url)), changes: feedtest.NewRecorder()}
		if _, err := p.Table(t.Context(), named("items")); err != nil {
			t.Fatal(err)
		}
		p.stop = p.changes.Start(t, sparing{p.Database, c.store})
		return p
	}
	wantSlots := func(when, want string) {
		t.Helper()
		if n := e.value(`SELECT count(*) FROM pg_replication_slots WHERE temporary`); n != want {
			t.Errorf("%s, the processes have %s slots, want %s", when, n, want)
		}
	}

	first, second, third := join(), join(), join()
	e.exec(`INSERT INTO items (body) VALUES ('one')`)
	for _, p := range []process{first, second, third} {
		c.sees(p.changes, 1, "one")
	}
	wantSlots("with three free", "2")

	// Other programs take the free slot, and that of the shared feed.
	_, _ = third.stop(), second.stop()
	testenv.Eventually(t, "the state of the slots", func() bool { return e.value(`SELECT count(*) FROM pg_replication_slots`) == "1" })
	e.exec(`SELECT pg_create_physical_replication_slot('a'), pg_create_physical_replication_slot('b')`)
	fourth := join()
	first.changes.Until(t, "the change to the shared feed", func(resets []string, _ []*feed.Tx) bool { return len(resets) >= 2 })
	e.exec(`INSERT INTO items (body) VALUES ('two')`)
	c.sees(first.changes, 2, "two")
	c.sees(fourth.changes, 1, "two")
	wantSlots("with one left", "1")
}

func TestSharedFeedWithoutASlotNamesTheObstacle(t *testing.T) {
	t.Parallel()
	e := &env{TB: t, url: testenv.NewServer(t, "max_replication_slots=1").URL, sink: &sink{}}
	e.sql = connect(t, e.url)
	e.exec(`SELECT pg_create_physical_replication_slot('a')`)
	db := open(t, options(t, e.url))
	run(t, sparing{db, stream.NewMemory(stream.MemoryOptions{})}, e.sink)
	obstacles := func() int {
		found, err := db.Obstacles(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(found)
	}
	testenv.Eventually(t, "an obstacle", func() bool { return obstacles() == 1 })
	e.exec(`SELECT pg_drop_replication_slot('a')`)
	e.sink.reset(t)
	if n := obstacles(); n != 0 {
		t.Errorf("a running feed has %d obstacles", n)
	}
}
