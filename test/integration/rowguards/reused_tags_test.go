package rowguards_test

import (
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// copyOfPage returns what a device has after it has opened the document of project 7.
func (n *node) copyOfPage() *yupdate.Update {
	_, data := n.request("GET", "/v1/documents/page.7", backendKey, "")
	return must(yupdate.Parse([]byte(data)))
}

func TestTagKeepsACopyOutAfterItsRecordIsLost(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCascadingEdits(db)
	db.Exec(refuseSchema)
	n := startDocuments(t, db, tidewire.Options{})
	lock := must(db.SQL.Begin())
	must(lock.Exec("LOCK edits IN SHARE MODE"))
	for _, editor := range []*user{n.openPage("ann"), n.openPage("ann"), n.openPage("bob")} {
		editor.wantEdit("secret")
	}
	check(t, lock.Rollback())
	awaitRowIn(t, db, "edits OFFSET 1")
	old := n.copyOfPage()
	if clients := old.Clients(); len(clients) != 2 {
		t.Fatalf("got the clients %v, want the author and one tag", clients)
	}
	n.stop()

	db.Exec(deleteSeven + ";" + sharedSeven)
	n = startDocuments(t, db, tidewire.Options{})
	ann := n.openPage("ann")
	ann.wantEdit(difference)
	ann.sendStep(1, old.Encode())
	if _, err := ann.readEdits("secret"); websocket.CloseStatus(err) != 4422 || !n.copyOfPage().IsEmpty() {
		t.Errorf("the old copy is stored, or the error is %v", err)
	}
}

// The rule reads no column of the row, which has no time of creation either.
func TestDeviceCanTellThatTheRecordOfAnyRowIsLost(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCascadingEdits(db)
	db.Exec(refuseSchema)
	if notice := startDocuments(t, db, tidewire.Options{}).openedNotice(); !strings.Contains(notice, `"pattern"`) || !strings.Contains(notice, `"vector"`) {
		t.Errorf("got %q, want a mark and the vector", notice)
	}
}

func TestDocumentGetsNoTagThatItDoesNotNeed(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, neverReused := range map[string]bool{"the record is in the database": false, "keys are never reused": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			records := addCascadingEdits(db)
			if neverReused {
				db.Exec(refuseSchema)
			}
			n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, declarePages(t, neverReused))
			if !neverReused {
				awaitRecord(t, db, records, "members")
			}
			// A document that wants a tag sends a stored or a provisional one before its content.
			if clients := n.openPage("ann").readCopy().Clients(); len(clients) != 1 {
				t.Errorf("got the clients %v, want only the author", clients)
			}
		})
	}
}
