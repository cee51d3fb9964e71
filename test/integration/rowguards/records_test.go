package rowguards_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/db/logbatch"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

const day = 24 * time.Hour

// deleteEight leaves one row for a backfill to record.
const deleteEight = "DELETE FROM projects WHERE id = 8"

// recordStore stands for an application's own store. It knows how long it keeps each record.
type recordStore struct {
	*stream.Memory
	full atomic.Bool
	ages sync.Map // by the name of the log
}

func newRecordStore() *recordStore {
	return &recordStore{Memory: stream.NewMemory(stream.MemoryOptions{})}
}

func (s *recordStore) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if s.full.Load() || opts.Client != "" { // A full store in PostgreSQL refuses only clients.
		return stream.Appended{}, errors.New("the store is full")
	}
	appended, err := s.Memory.Append(ctx, name, data, opts)
	if err == nil && path.Dir(name) == "row-owner" {
		s.ages.Store(name, opts.Retain.Age)
	}
	return appended, err
}

// count returns how many records were written, and how many of them will be left after some time.
func (s *recordStore) count(after time.Duration) (written, left int) {
	for name, value := range s.ages.Range {
		written++
		head, age := must(s.Head(context.Background(), name.(string))), value.(time.Duration)
		if head.First <= head.Offset && (age == 0 || age > after) {
			left++
		}
	}
	return written, left
}

func (s *recordStore) wantLeft(t *testing.T, after time.Duration, want int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%d records that outlast %v", want, after), func() bool {
		written, left := s.count(after)
		return written > 0 && left == want
	})
}

func startNotes(t *testing.T, db *app.Database, store stream.Store, pattern string) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) {
		declareProjects(t, n, inOrg)
		check(t, n.Object(pattern, tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}}))
	})
	n.catchUp()
	return n
}

// countRecords returns how many records a store keeps, or in memory those of its objects.
func countRecords(t *testing.T, store stream.Store) int {
	store = recordsBeside(store)
	kept := map[string]bool{}
	check(t, logbatch.ListerOf(store)(t.Context(), logs.RecordPrefix, func(names []string) error {
		for _, name := range names {
			if path.Dir(name) != "row-owner" {
				continue
			}
			if last := must(stream.Last(t.Context(), store, name, 1)).Entries; len(last) > 0 && len(last[0].Data) > 0 {
				kept[name] = true
			}
		}
		return nil
	}))
	return len(kept)
}

func onEachStore(t *testing.T, test func(*testing.T, stream.Store)) {
	t.Parallel()
	t.Run("memory", func(t *testing.T) { test(t, stream.NewMemory(stream.MemoryOptions{})) })
	t.Run("sqlite", func(t *testing.T) { test(t, openFile(t, sqlite.StreamOptions{})) })
	for name := range engines {
		t.Run(name, func(t *testing.T) { test(t, startEngine(t, name)) })
	}
}

func (n *node) wantAfterSweep(t *testing.T, store stream.Store, after time.Duration, want int) {
	t.Helper()
	// The ledger applies deletions in the background.
	testenv.Eventually(t, fmt.Sprintf("%d records that outlast a sweep after %v", want, after), func() bool {
		n.sweep(after)
		return countRecords(t, store) == want
	})
}

func TestRecordGoesWithTheLastObjectOfItsRow(t *testing.T) {
	testenv.Rare(t)
	onEachStore(t, func(t *testing.T, store stream.Store) {
		for pattern, names := range map[string][]string{"notes.{id}": {"notes.7"}, "notes.{id}.{part}": {"notes.7.a", "notes.7.b"}} {
			db := openSQLite(t)
			n := startNotes(t, db, store, pattern)
			for _, name := range names {
				n.mustRequest("POST", "/v1/objects/"+name+"/log", `{"text":"secret"}`)
				n.wantRead("ann/acme", "/v1/objects/"+name+"/log", "secret")
			}
			db.Exec(deleteSeven)
			n.settleDeleted("object", names[0])
			for _, name := range names {
				n.wantAfterSweep(t, store, 10_000*day, 1)
				n.mustRequest("DELETE", "/v1/objects/"+name+"/log?keep=0", "")
			}
			n.wantAfterSweep(t, store, 0, 0)
		}
	})
}

func TestSweepKeepsWhatIsWithheldUntilTheStoreLosesIt(t *testing.T) {
	testenv.Rare(t)
	onEachStore(t, func(t *testing.T, store stream.Store) {
		earlier := make([]logbatch.Entry, 1100) // These fill the first page of names.
		for i := range earlier {
			earlier[i] = logbatch.Entry{Name: object.LogName(fmt.Sprint("a.", i)), Data: []byte("filler")}
		}
		logbatch.Append(t.Context(), store, earlier)
		db := openSQLite(t)
		n := startRetaining(t, db, inOrg, tidewire.Options{Streams: store})
		n.keepSecrets()
		db.Exec(deleteSeven + ";" + foreignSeven)
		n.wantBoth("eve/other", "deleted row")
		n.sweep(10_000 * day)
		n.wantBoth("eve/other", "deleted row")

		before := countRecords(t, store)
		check(t, store.Reset(t.Context(), object.LogName("project.7")), store.Reset(t.Context(), logs.StreamPrefix+"reply.7.first"))
		n.wantAfterSweep(t, store, time.Minute, before)
		n.wantAfterSweep(t, store, 2*time.Hour, 0)
		n.wantRead("eve/other", objectPath, "entries")
		n.wantAfterSweep(t, store, 0, 1)
	})
}

func TestRecordOfAStreamExpiresInAStoreThatCannotBeSwept(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), newRecordStore()
	db.Exec(deleteEight)
	n := startRetaining(t, db, inOrg, tidewire.Options{Streams: store})
	n.mustRequest("PUT", runPath, `"secret"`)
	n.wantRead("ann/acme", runPath, "secret")
	store.wantLeft(t, day, 1)
	store.wantLeft(t, 2*day, 0)
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	store.wantLeft(t, 10_000*day, 1)
}

func TestNewStreamRenewsTheRecordOfItsRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	var hours atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(hours.Load()) * time.Hour) }
	db, store := openSQLite(t), &recordStore{Memory: stream.NewMemory(stream.MemoryOptions{Now: now})}
	db.Exec(deleteEight)
	for _, hour := range []int64{-20, 0} {
		hours.Store(hour)
		n := startRetaining(t, db, inOrg, tidewire.Options{Streams: store})
		n.mustRequest("PUT", fmt.Sprint(runPath, hour), `"secret"`)
		n.stop()
	}
	hours.Store(20)
	if _, left := store.count(0); left != 1 {
		t.Errorf("%d records are left while the second stream lasts, want 1", left)
	}
}

// unopenedStore is what the server has if it cannot create the file of object logs.
type unopenedStore struct{ *remoteStore }

func (unopenedStore) Unopened() {}

func TestDocumentOfAReusedKeyOpensWithoutAStore(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), unopenedStore{newRemoteStore()}
	store.down.Store(true)
	db.Exec(editsTable + ";" + editsTrigger)
	n := startDocuments(t, db, tidewire.Options{DurableStreams: store})
	must(db.SQL.Exec(reuseSeven + ";" + freshEdit))
	n.wantDocument("eve", http.StatusOK, "fresh")
}

func TestRecordOfADeletedDocumentExpiresIfKeysAreNeverReused(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), newRecordStore()
	db.Exec(editsTable + ";" + editsTrigger + ";" + secretEdit)
	startNeverReusing(t, db, tidewire.Options{Streams: store}).wantDocument("ann", http.StatusOK, "secret")
	db.Exec(deleteSeven)
	store.wantLeft(t, 31*day, 0)
	store.wantLeft(t, 29*day, 1)
}

func TestRecordLeavesTheDatabaseWithTheLeftoverEdits(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startNeverReusing(t, db, tidewire.Options{})
	must(db.SQL.Exec(reuseSeven))
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
	awaitRowIn(t, db, "_tidewire_leftovers")
	db.Exec("DELETE FROM edits;" + deleteSeven)
	testenv.Eventually(t, "the record's removal", func() bool { return len(db.Rows("SELECT 1 FROM _tidewire_leftovers")) == 0 })
}

func insertProjects(count int) string {
	return fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO projects (id, org) SELECT 100 + i, 'acme' FROM n`, count)
}

func TestSweepRemovesTheRecordsOfDeletedRowsWithoutData(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const parts, rowsPerPart = 10, 900
	db, store := openSQLite(t), stream.NewMemory(stream.MemoryOptions{})
	db.Exec(insertProjects(parts * rowsPerPart))
	must(store.Append(t.Context(), object.LogName("notes.7.a"), []byte("secret"), stream.AppendOptions{}))
	n := startNotes(t, db, store, "notes.{id}.{part}")
	db.Exec(deleteSeven)
	for part := range parts {
		db.Exec(fmt.Sprintf("DELETE FROM projects WHERE id > 100 AND id %% %d = %d", parts, part))
		testenv.Eventually(t, "the records", func() bool { return countRecords(t, store) == (part+1)*rowsPerPart+1 })
	}
	n.wantAfterSweep(t, store, 0, 1)
	db.Exec(foreignSeven)
	n.wantRead("eve/other", "/v1/objects/notes.7.a/log", "deleted row")
}

func TestBulkDeletionLeavesRecordsOnlyForRowsWithData(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), stream.NewMemory(stream.MemoryOptions{})
	db.Exec(insertProjects(1500))
	for _, name := range []string{"notes.7.a", "notes.8.a"} {
		must(store.Append(t.Context(), object.LogName(name), []byte("secret"), stream.AppendOptions{}))
	}
	n := startNotes(t, db, store, "notes.{id}.{part}")
	// The ledger gets to the second deletion when it has finished with the first.
	for i, deletion := range []string{"DELETE FROM members; DELETE FROM projects WHERE id <> 8", "DELETE FROM projects"} {
		db.Exec(deletion)
		testenv.Eventually(t, "the record", func() bool { return countRecords(t, store) > i })
	}
	if got := countRecords(t, store); got != 2 {
		t.Errorf("%d rows have a record, want the 2 with data", got)
	}
	db.Exec(foreignSeven)
	n.wantRead("eve/other", notesLog, "deleted row")
}

func TestRecordsAndDataDoNotEvictEachOtherFromMemory(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const maxLogs = 4
	db := openSQLite(t)
	db.Exec(insertProjects(maxLogs))
	n := startRetaining(t, db, inOrg, tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{MaxLogs: maxLogs})})
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	for i := range maxLogs {
		n.wantRead("ann/acme", fmt.Sprintf("/v1/objects/project.%d/log", 101+i), "entries")
	}
	n.wantRead("ann/acme", objectPath, "secret")

	db.Exec(deleteSeven + ";" + foreignSeven)
	n.wantRead("eve/other", objectPath, "deleted row")
	for i := range maxLogs {
		n.wantRead(backendKey, objectPath, "secret")
		n.mustRequest("POST", fmt.Sprintf("/v1/objects/other.%d/log", i), `{"text":"filler"}`)
	}
	n.wantRead("eve/other", objectPath, "deleted row")
}

func TestDataCanBeReadWhileTheStoreRefusesRecords(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), newRecordStore()
	opts := tidewire.Options{Streams: store}
	startWith(t, db.Open(app.OpenOptions{}), opts, func(*tidewire.Node) {}).mustRequest("POST", objectPath, `{"text":"secret"}`)
	store.full.Store(true)
	n := startRetaining(t, db, inOrg, opts)
	n.wantRead("ann/acme", objectPath, "secret")
	db.Exec(deleteSeven + ";" + foreignSeven)
	n.wantRead("eve/other", objectPath, "deleted row")
}
