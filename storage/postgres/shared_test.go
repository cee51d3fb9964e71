package postgres_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/feedtest"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/stream"
)

// crew is several processes that follow one database through one log.
type crew struct {
	*env
	store *stream.Memory
}

func newCrew(t *testing.T) crew {
	t.Parallel()
	return crew{prepare(t, `CREATE TABLE items (id bigint PRIMARY KEY, body text); ALTER TABLE items REPLICA IDENTITY FULL`), stream.NewMemory(stream.MemoryOptions{})}
}

// join adds a process, which uses the log as store has it.
func (c crew) join(store stream.Store) (*feedtest.Recorder, func() error) {
	c.Helper()
	db := open(c, options(c, c.url))
	if _, err := db.Table(c.Context(), named("items")); err != nil {
		c.Fatal(err)
	}
	r := feedtest.NewRecorder()
	return r, r.Start(c, sharing{db, store})
}

// sees waits until a recorder has a row with this text, after so many resets.
func (c crew) sees(r *feedtest.Recorder, resets int, body string) {
	c.Helper()
	r.Until(c, body[:min(len(body), 20)], func(all []string, txs []*feed.Tx) bool {
		for _, tx := range txs {
			if v := tx.Changes[0].New[1]; len(all) >= resets && v.Text() == body {
				return true
			}
		}
		return false
	})
}

// Shows C16.
func TestOneProcessFollowsTheDatabaseForAll(t *testing.T) {
	c := newCrew(t)
	first, stop := c.join(c.store)
	second, _ := c.join(c.store)
	c.exec(`INSERT INTO items VALUES (1, 'one')`)
	long := strings.Repeat("long ", 400_000) // of several entries
	c.exec(`INSERT INTO items SELECT 2, repeat('long ', 400000)`)
	third, _ := c.join(c.store)
	c.exec(`INSERT INTO items VALUES (3, 'three')`)
	for _, r := range []*feedtest.Recorder{first, second} {
		c.sees(r, 1, "one")
		c.sees(r, 1, long)
		c.sees(r, 1, "three")
	}
	c.sees(third, 1, "three")
	if n := c.value(`SELECT count(*) FROM pg_replication_slots WHERE database = current_database()`); n != "1" {
		t.Errorf("%s slots for three processes", n)
	}
	_ = stop()
	for _, r := range []*feedtest.Recorder{second, third} {
		r.Until(t, "another leader", func(resets []string, _ []*feed.Tx) bool { return len(resets) == 2 })
	}
	c.exec(`INSERT INTO items VALUES (4, 'four')`)
	c.sees(second, 2, "four")
	c.sees(third, 2, "four")
}

// Processes of two versions share a log during an upgrade. Whoever changes these bytes gives the
// log another name: see feedOfMany in the root.
// Shows C14.
func TestEntriesOfTheSharedFeedStayAsTheyAre(t *testing.T) {
	t.Parallel()
	const written = "m" +
		"\x15B\x00\x00\x00\x00\x00\x00\x00\x0a\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x07" +
		"\x2bR\x00\x00\x00\x01public\x00t\x00f\x00\x02\x01id\x00\x00\x00\x00\x17\xff\xff\xff\xff\x01body\x00\x00\x00\x00\x19\xff\xff\xff\xff" +
		"\x14I\x00\x00\x00\x01N\x00\x02t\x00\x00\x00\x011t\x00\x00\x00\x01a" +
		"\x1aC\x00\x00\x00\x00\x00\x00\x00\x00\x0a\x00\x00\x00\x00\x00\x00\x00\x14\x00\x00\x00\x00\x00\x00\x00\x00"
	entries, err := postgres.SharedEntries(beginMessage(10, 7), relationMessage(), insertMessage("1", "a"), commitMessage(10, 20))
	if err != nil || len(entries) != 1 || string(entries[0]) != written {
		t.Errorf("the leader has written\n%q, want\n%q", entries, written)
	}
	s := &sink{}
	commit := string(commitMessage(30, 40))
	take := postgres.TakeShared(s)
	for _, entry := range []string{
		"b", written,
		"m\x15" + string(beginMessage(30, 8)) + "\x2br" + string(relationMessage()[1:]),      // as for those who came later
		"p" + string(insertMessage("2", "b"))[:9], "l" + string(insertMessage("2", "b"))[9:], // a message in two parts
		"m\x1a" + commit,
	} {
		if err := take([]byte(entry)); err != nil {
			t.Fatalf("%q: %v", entry, err)
		}
	}
	expect(t, s.tx(t), "insert public.t -> [1 a]")
	expect(t, s.tx(t), "insert public.t -> [2 b]")
	if err := take([]byte("?")); err == nil { // the feed begins anew
		t.Error("an unknown entry was taken")
	}
}

// A log that lost its entries leaves nobody with a part of the commits.
// Shows C16.
func TestAGapInTheSharedFeedIsAReset(t *testing.T) {
	c := newCrew(t)
	first, _ := c.join(c.store)
	second, _ := c.join(c.store)
	c.exec(`INSERT INTO items VALUES (1, 'one')`)
	c.sees(first, 1, "one")
	c.sees(second, 1, "one")
	if err := c.store.Reset(t.Context(), "feed"); err != nil {
		t.Fatal(err)
	}
	c.exec(`INSERT INTO items VALUES (2, 'two')`) // the leader finds the log elsewhere
	for _, r := range []*feedtest.Recorder{first, second} {
		r.Until(t, "a reset", func(resets []string, _ []*feed.Tx) bool { return len(resets) > 1 })
	}
	testenv.Eventually(t, "the state of the slots", func() bool {
		return c.value(`SELECT count(*) FROM pg_replication_slots WHERE database = current_database() AND active`) == "1"
	})
	n := 10
	for _, r := range []*feedtest.Recorder{first, second} {
		testenv.Eventually(t, "the state of the feed", func() (found bool) { // the feed may begin anew once more
			n++
			c.exec(fmt.Sprintf(`INSERT INTO items VALUES (%d, 'more')`, n))
			r.Until(t, "nothing", func(_ []string, txs []*feed.Tx) bool { found = len(txs) > 0; return true })
			return found
		})
	}
}

// Logs that live in the database, and are published with all of its tables, do not feed themselves.
func TestLogsInTheDatabaseDoNotComeBack(t *testing.T) {
	t.Parallel()
	c := crew{env: prepare(t, `CREATE TABLE items (id bigint PRIMARY KEY, body text); ALTER TABLE items REPLICA IDENTITY FULL; CREATE PUBLICATION tidewire FOR ALL TABLES`)}
	store, err := pglog.New(pglog.Options{URL: c.url, Durable: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = store.Run(ctx) })
	t.Cleanup(running.Wait)
	t.Cleanup(stop)
	testenv.Eventually(t, "the store answers", func() bool { return store.Check(t.Context()) == nil })
	r, _ := c.join(store)
	for i := range 5 {
		c.exec(fmt.Sprintf(`INSERT INTO items VALUES (%d, 'row %[1]d')`, i))
		c.sees(r, 1, fmt.Sprint("row ", i))
	}
	page, err := stream.Last(t.Context(), store, "feed", 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range page.Entries { // each that came back would be twice as long
		if len(e.Data) > 1000 {
			t.Errorf("entry %d has %d bytes", e.Offset, len(e.Data))
		}
	}
}

// stuck is a store whose appends hang, as those of a frozen process do.
type stuck struct {
	stream.Store
	on atomic.Bool
}

func (s *stuck) Append(ctx context.Context, name string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	if s.on.Load() {
		<-ctx.Done()
		return stream.Appended{}, ctx.Err()
	}
	return s.Store.Append(ctx, name, data, o)
}

// Shows C16.
func TestALeaderThatSaysNothingIsReplaced(t *testing.T) {
	testenv.Rare(t)
	c := newCrew(t)
	frozen := &stuck{Store: c.store}
	_, _ = c.join(frozen)
	second, _ := c.join(c.store)
	c.exec(`INSERT INTO items VALUES (1, 'one')`)
	c.sees(second, 1, "one")
	frozen.on.Store(true)
	c.exec(`INSERT INTO items VALUES (2, 'two')`)
	second.Until(t, "another leader", func(resets []string, _ []*feed.Tx) bool { return len(resets) == 2 })
	c.exec(`INSERT INTO items VALUES (3, 'three')`)
	c.sees(second, 2, "three")
}

// Two clusters with logs of their own follow one database.
// Shows C16.
func TestClustersFollowOneDatabaseApart(t *testing.T) {
	c := newCrew(t)
	blue, _ := c.join(c.store)
	green, _ := c.join(stream.NewMemory(stream.MemoryOptions{}))
	c.exec(`INSERT INTO items VALUES (1, 'one')`)
	c.sees(blue, 1, "one")
	c.sees(green, 1, "one")
}

// A process that comes late does not know the partitions as the server has described them. What it
// still has to read of the log may be older than what the catalog says of them.
// Shows C16 and R11.
func TestOldRowsOfAPartitionAreNotTakenForWhole(t *testing.T) {
	t.Parallel()
	c := crew{prepare(t, `CREATE TABLE items (id bigint PRIMARY KEY, body text) PARTITION BY RANGE (id);
		CREATE TABLE part PARTITION OF items FOR VALUES FROM (0) TO (100); ALTER TABLE items REPLICA IDENTITY FULL;
		CREATE PUBLICATION tidewire FOR TABLE items WITH (publish_via_partition_root)`), stream.NewMemory(stream.MemoryOptions{})}
	first, _ := c.join(c.store)
	c.exec(`INSERT INTO items VALUES (1, 'one')`)
	c.sees(first, 1, "one")
	late, s := open(t, options(t, c.url)), &sink{block: make(chan struct{})}
	if _, err := late.Table(t.Context(), named("items")); err != nil {
		t.Fatal(err)
	}
	run(t, sharing{late, c.store}, s)
	s.reset(t)
	c.exec(`INSERT INTO items VALUES (2, 'two')`)
	s.tx(t) // it is still here
	c.exec(`DELETE FROM items WHERE id = 1`)
	first.Until(t, "the deletion", func(_ []string, txs []*feed.Tx) bool { return len(txs) == 3 })
	c.exec(`ALTER TABLE part REPLICA IDENTITY FULL`)
	if _, err := late.Table(t.Context(), named("items")); err != nil {
		t.Fatal(err)
	}
	close(s.block)
	expect(t, s.tx(t), "delete public.items [1 ABSENT]")
}
