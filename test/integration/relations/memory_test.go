package relations_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // The first only moves the contents of pools to their reserve.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The test measures the heap, so it does not run in parallel. The keys are texts, because a text
// from PostgreSQL's feed is a part of the message with the whole row.
func TestMemoryHoldsOnlyTheColumnsThatAreRead(t *testing.T) {
	testenv.Slow(t)
	const folders, mailsEach, bodyBytes = 20, 10, 50_000
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(`CREATE TABLE folder (id integer PRIMARY KEY);
		CREATE TABLE tag (name text PRIMARY KEY);
		CREATE TABLE mail (id text PRIMARY KEY, folder_id integer REFERENCES folder, tag text REFERENCES tag, price numeric, body text);
		INSERT INTO tag VALUES ('new')`)
	for _, name := range []string{"folder", "tag", "mail"} {
		db.table(name)
	}
	e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, RecentBytes: 64 << 10})}
	check(t,
		e.DeclareEntity(live.Entity{Name: "folder", From: "folder"}),
		e.DeclareEntity(live.Entity{Name: "tag", From: "tag"}),
		e.DeclareEntity(live.Entity{Name: "mail", From: "mail", Columns: []string{"id", "folder_id", "tag", "price"}}),
		e.DeclareOver("folder", query.Definition{Name: "includes", Order: "id", Include: map[string]query.Include{
			"count": {Count: "mail", By: "folder_id"},
			"mails": {Many: "mail", By: "folder_id", Order: "price"},
			"tags":  {Many: "tag", Through: "mail (folder_id, tag)"},
		}}, nil),
		e.DeclareOver("mail", query.Definition{Name: "window", Order: "price"}, nil),
		e.DeclareOver("mail", query.Definition{Name: "read", Order: "price DESC"}, nil),
		e.DeclareOver("mail", query.Definition{Name: "totals", Where: "tag = $tag", Values: map[string]string{"n": "count(*)", "most": "max(price)"}}, nil),
	)
	entries := []*live.Entry{e.open("includes", "{}", 1), e.open("window", "{}", 1), e.open("totals", `{"tag":"new"}`, 1)}
	before := liveHeap()
	for folder := range folders {
		db.exec(fmt.Sprintf(`INSERT INTO folder VALUES (%d);
			INSERT INTO mail SELECT '%[1]d.' || i, %[1]d, 'new', %[1]d * 100 + i, repeat('x', %d) FROM generate_series(1, %d) i`, folder, bodyBytes, mailsEach))
		e.settle(entries...)
	}
	read := e.open("read", "{}", 1)
	if n := len(strings.Fields(idsOf(read))); n != folders*mailsEach || rowsOf[struct{ N int }](entries[2])[0].N != n {
		t.Fatalf("%d mails are shown, and the totals are %s", n, entries[2].Snapshot().Payload)
	}
	const written = folders * mailsEach * bodyBytes
	grown := liveHeap() - before
	t.Logf("%d bytes of hidden values let the heap grow by %d", written, grown)
	if grown > written/3 {
		t.Errorf("the heap has grown by more than %d bytes", written/3)
	}
}

// The test measures the heap, so it does not run in parallel.
func TestRelatedBytesFollowTheHeap(t *testing.T) {
	testenv.Rare(t)
	db := openPostgres(t, testenv.Postgres(t))
	s := openShop(t, db, live.Options{Linger: -1})
	db.exec(`INSERT INTO orders SELECT generate_series(3, 100); INSERT INTO line SELECT i, 1 + i % 100, 1 + i % 2, i FROM generate_series(2, 5000) i;
		CREATE INDEX ON line (order_id)`)
	check(t,
		s.DeclareOver("order", query.Definition{Name: "inner", Where: "id IN (SELECT order_id FROM line WHERE n < 3000 AND tag_id = $tag)"}, nil),
		s.DeclareOver("line", query.Definition{Name: "many", Group: []string{"n"}, Values: map[string]string{"rows": "count(*)"}}, nil),
	)
	s.settle()
	for name, inputs := range map[string][]string{"orders": {""}, "inner": {`{"tag":1}`, `{"tag":2}`}, "many": {""}} {
		before := liveHeap()
		var entries []*live.Entry
		for _, input := range inputs {
			entries = append(entries, s.open(name, input, 1))
		}
		grown, counted := liveHeap()-before, s.Stats().Related
		t.Logf("%s: the heap has grown by %d bytes, and %d are counted", name, grown, counted)
		if counted < grown/5 || counted > 2*grown {
			t.Errorf("%s: the count is far from the heap", name)
		}
		db.exec("UPDATE line SET n = n + 1 WHERE id < 50")
		s.settle(entries...)
		for _, en := range entries {
			en.Release()
		}
		testenv.Eventually(t, "no bytes without results", func() bool { return s.Stats().Related == 0 })
	}
}

func TestAtTheBudgetOnlyNewResultsWithRelatedRowsAreRefused(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		s := openShop(t, db, live.Options{RelatedBytes: 1, Linger: time.Hour})
		check(t, s.DeclareOver("line", query.Definition{Name: "plain"}, nil))
		orders := s.open("orders", "", 1)
		if _, err := s.Acquire(t.Context(), "total", nil, nil); !errors.Is(err, live.ErrBudget) || s.Stats().OverBudget != 1 {
			t.Errorf("a new total: %v with %d refusals, want one with ErrBudget", err, s.Stats().OverBudget)
		}
		s.open("plain", "", 1)
		s.open("orders", "", 2).Release()
		db.exec("INSERT INTO orders VALUES (3); INSERT INTO line VALUES (3, 3, 1, 9)")
		s.awaitText(orders, `{"id":3,"count":1`)
		orders.Release() // It lingers, and has to make room.
		s.awaitText(s.open("total", "", 1), `{"sum":14}`)
	})
}

// The viewer is admitted, and its gate then uses up the budget.
func TestSharedResultIsRefusedAtTheBudget(t *testing.T) {
	withBoard(t, live.Options{RelatedBytes: 1}, func(t *testing.T, b *board) {
		if _, err := b.Acquire(t.Context(), "board", json.RawMessage(project1), json.RawMessage(claimsOf(1))); !errors.Is(err, live.ErrBudget) {
			t.Errorf("Acquire: %v, want ErrBudget", err)
		}
		testenv.Eventually(t, "no bytes without results", func() bool { return b.Stats().Related == 0 })
	})
}

func TestClientRetriesUntilTheBudgetHasRoom(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, n := startChat(t, 1, 1, tidewire.Limits{RelatedBytes: 1})
	first := follow(n, "ann", "chats", nil)
	second := must(n.client("bob").Query("chats", nil, client.QueryOptions{}))
	testenv.Eventually(t, "the refusal", func() bool { return strings.Contains(n.logged(), "limits.related_bytes") })
	if !first.Live() || second.Live() {
		t.Errorf("the open query is live: %v, and the new one: %v", first.Live(), second.Live())
	}
	first.Close()
	testenv.Eventually(t, "the retry", second.Live)
}
