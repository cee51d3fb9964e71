package relations_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live"
	"github.com/tidewire/tidewire/live/query"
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
