package rowguards_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

const notesLog, notesStream = "/v1/objects/notes.7.a/log", "/v1/durable-streams/notes.7.a"

// startPatterns declares objects and streams for patterns that are separated by spaces.
func startPatterns(t *testing.T, db *app.Database, store stream.Store, patterns string) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) {
		declareProjects(t, n, inOrg)
		row := &tidewire.RowGuard{Entity: "project"}
		for pattern := range strings.FieldsSeq(patterns) {
			check(t,
				n.Object(pattern, tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: row}),
				n.DurableStream(pattern, tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: row}))
		}
	})
	n.catchUp()
	return n
}

func (n *node) keepNotes() {
	n.mustRequest("POST", notesLog, `{"text":"secret"}`)
	n.mustRequest("PUT", notesStream, `"secret"`)
	n.wantNotes("ann/acme", "secret")
}

func (n *node) wantNotes(token, want string) {
	n.t.Helper()
	n.wantRead(token, notesLog, want)
	n.wantRead(token, notesStream, want)
}

func TestEditedPatternKeepsItsRecords(t *testing.T) {
	testenv.Rare(t)
	for _, edited := range []string{"notes.{id}.{name}", "notes.{id}.**", "{kind}.{id}.a", "notes.{id}.a notes.{id}.{part}"} {
		t.Run(edited, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				store := stream.NewMemory(stream.MemoryOptions{})
				n := startPatterns(t, db, store, "notes.{id}.{part}")
				n.keepNotes()
				db.Exec(deleteSeven)
				db.Exec(foreignSeven)
				n.wantNotes("eve/other", "deleted row")
				n.stop()

				n = startPatterns(t, db, store, edited)
				n.wantNotes("eve/other", "deleted row")
				n.sweep(400 * day)
				n.wantNotes("eve/other", "deleted row")
				n.mustRequest("POST", "/v1/row-guards/object/notes.7.a/adopt", "")
				n.wantNotes("eve/other", "secret")
				n.mustRequest("DELETE", notesLog+"?keep=0", "")
				n.wantAfterSweep(t, store, day, 0)
			})
		})
	}
}

func TestRowMayChangeWhileItsPatternIsEdited(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for change, want := range map[string]string{deleteSeven + ";" + foreignSeven: "deleted row", "UPDATE projects SET org = 'other'": "secret"} {
		db, store := openSQLite(t), newRemoteStore()
		n := startPatterns(t, db, store, "notes.{id}.{part}")
		n.keepNotes()
		n.stop()
		db.Exec(change)
		startPatterns(t, db, store, "notes.{id}.*").wantNotes("eve/other", want)
	}
}

func TestRecordOfAnEarlierVersionAppliesAfterAnEdit(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), newRemoteStore()
	must(store.Append(t.Context(), object.LogName("notes.7.a"), []byte("secret"), stream.AppendOptions{}))
	sum := sha256.Sum256([]byte("object notes.{}.{}\x007"))
	record := fmt.Appendf(nil, `{"foreignUntil":%q,"names":["notes.7.a"]}`, time.Now().Format(time.RFC3339Nano))
	must(store.Append(t.Context(), fmt.Sprintf("row-owner/%x", sum[:16]), record, stream.AppendOptions{}))
	n := startPatterns(t, db, store, "notes.{id}.{part}")
	n.wantRead("ann/acme", "/v1/objects/notes.8.a/log", "entries")
	n.stop()
	startPatterns(t, db, store, "notes.{id}.**").wantRead("ann/acme", notesLog, "deleted row")
}
