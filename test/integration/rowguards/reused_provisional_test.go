package rowguards_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/testenv"
)

// The steps of Yjs's protocol.
const (
	stepVector = iota
	stepDifference
	stepUpdate
)

// After these, neither the project nor a membership is as it was written.
const (
	rewriteSeven          = "UPDATE projects SET name = 'renamed'; UPDATE members SET role = role"
	moveSevenWithoutProof = rewriteSeven + "; INSERT INTO members VALUES (7, 'eve', 'editor')"
)

// readUntil adds what an editor gets to a copy, up to and including a message with a step.
func (u *user) readUntil(last uint64, into *yupdate.Update) {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), testenv.Patience)
	defer cancel()
	for {
		_, message, err := u.editor.Read(ctx)
		check(u.t, err)
		r := yupdate.NewReader(message)
		if isSync := r.Number() == 0; !isSync {
			continue
		}
		step := r.Number()
		if step != stepVector {
			into.Add(must(yupdate.Parse(r.Bytes())))
		}
		if step == last {
			return
		}
	}
}

// readCopy returns what an editor has when its document has opened.
func (u *user) readCopy() *yupdate.Update {
	held := &yupdate.Update{}
	u.readUntil(stepDifference, held)
	return held
}

// offerCopy reports whether the server takes a copy, followed by an edit.
func (n *node) offerCopy(held *yupdate.Update) (isTaken bool) {
	n.t.Helper()
	ann := n.openPage("ann")
	ann.readCopy()
	held.Add(must(yupdate.Parse([]byte("\x01\x01\x09\x00\x04\x01\x01t\x07offline\x00"))))
	ann.sendStep(stepDifference, held.Encode())
	refusal := make(chan error, 1)
	go func() {
		_, err := ann.readEdits("no such text")
		refusal <- err
	}()
	testenv.Eventually(n.t, "a decision", func() bool { return len(refusal) > 0 || n.copyOfPage().Has(9) })
	isTaken = n.copyOfPage().Has(9)
	if isTaken {
		_ = ann.editor.CloseNow()
	}
	if err := <-refusal; !isTaken && websocket.CloseStatus(err) != 4422 {
		n.t.Fatalf("the copy is not stored, and the error is %v", err)
	}
	return isTaken
}

func TestProvisionalTagDecidesAfterTheRecordIsLost(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		twins   = "ALTER TABLE projects ADD created_at timestamp DEFAULT now()"
		dated   = twins + "; UPDATE projects SET created_at = " + importTime + " WHERE id = 7"
		young   = dated + "; UPDATE projects SET created_at = " + openSecond + " WHERE id = 7"
		reuse   = deleteSeven + ";" + sharedSeven
		ownEdit = `INSERT INTO edits (page, data) VALUES (7, '\x0101020004010174016100')`
		seed    = `INSERT INTO edits (page, data) VALUES (7, '\x0101030004010174016100')`
	)
	for name, c := range map[string]struct {
		setUp, meanwhile string
		isTaken          bool
	}{
		"the same members":            {meanwhile: rewriteSeven, isTaken: true},
		"other members":               {meanwhile: reuse + ";" + seed},
		"an edit of the page":         {meanwhile: moveSevenWithoutProof + ";" + ownEdit, isTaken: true},
		"the same time of creation":   {setUp: dated, meanwhile: moveSevenWithoutProof, isTaken: true},
		"a row of the same time":      {setUp: twins, meanwhile: deleteSeven + "; UPDATE projects SET id = 7;" + addAnn + ";" + addEve},
		"an older row":                {setUp: dated, meanwhile: reuse + "; UPDATE projects SET created_at = '2020-01-02 03:04:05.6' WHERE id = 7"},
		"the same second and members": {setUp: young, meanwhile: rewriteSeven, isTaken: true},
		"the same second only":        {setUp: young, meanwhile: deleteSeven + ";" + twinSeven + ";" + addAnn + ";" + addEve},
		"another time of creation":    {setUp: dated, meanwhile: reuse},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			addCascadingEdits(db)
			db.Exec("DELETE FROM edits;" + c.setUp)
			db.Exec(refuseSchema)
			n := startDocuments(t, db, tidewire.Options{})
			ann := n.openPage("ann")
			held := ann.readCopy()
			const cursorOfClientTwo = "\x01\x06\x01\x02\x01\x02{}"
			check(t, ann.editor.Write(t.Context(), websocket.MessageBinary, []byte(cursorOfClientTwo)))
			ann.edit(2, "a")
			ann.readUntil(stepUpdate, held) // The tab leaves before it gets the stored tag.
			parts := held.Clients()
			awaitRowIn(t, db, "edits OFFSET 1")
			n.stop()

			db.Exec("DELETE FROM edits;" + c.meanwhile)
			n = startDocuments(t, db, tidewire.Options{})
			if got := n.offerCopy(held); got != c.isTaken {
				t.Errorf("the copy is taken: %t, want %t", got, c.isTaken)
			}
			for _, part := range parts {
				if n.copyOfPage().Has(part) {
					t.Errorf("the part %d is stored", part)
				}
			}
		})
	}
}

// The row then changes in all that the provisional tag knows of it.
func TestStoredTagRetiresTheProvisionalOne(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCascadingEdits(db)
	db.Exec(refuseSchema)
	n := startDocuments(t, db, tidewire.Options{})
	lock := must(db.SQL.Begin())
	must(lock.Exec("LOCK edits IN SHARE MODE"))
	ann := n.openPage("ann")
	held := ann.readCopy()
	check(t, lock.Rollback())
	ann.readUntil(stepUpdate, held)
	n.stop()

	db.Exec("UPDATE edits SET data = data;" + moveSevenWithoutProof)
	if !startDocuments(t, db, tidewire.Options{}).offerCopy(held) {
		t.Error("the copy is refused")
	}
}

// A backend may send a tab's whole state, and an earlier release stores all that it gets.
func TestProvisionalTagInTheTableRefusesNoCopy(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCascadingEdits(db)
	db.Exec(refuseSchema)
	n := startDocuments(t, db, tidewire.Options{})
	lock := must(db.SQL.Begin())
	must(lock.Exec("LOCK edits IN SHARE MODE"))
	held := n.openPage("ann").readCopy()
	check(t, lock.Rollback())
	n.stop()

	db.Exec(fmt.Sprintf(`UPDATE edits SET data = '\x%x';`, held.Encode()) + moveSevenWithoutProof)
	if !startDocuments(t, db, tidewire.Options{}).offerCopy(held) {
		t.Error("the copy is refused")
	}
}

func TestManyPartsHideNoProvisionalTag(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCascadingEdits(db)
	db.Exec("DELETE FROM edits")
	db.Exec(refuseSchema)
	n := startDocuments(t, db, tidewire.Options{})
	ann := n.openPage("ann")
	held := ann.readCopy()
	ann.edit(2, "a")
	ann.readUntil(stepUpdate, held)
	awaitRowIn(t, db, "edits OFFSET 1")
	n.stop()

	var partLength uint64
	for author := range held.Authors() {
		partLength = max(partLength, author.Collected)
	}
	for i := range uint64(17_000) { // The real parts are in the middle, whatever the order.
		held.Add(yupdate.Collected(100+i, uint32(partLength)))
		held.Add(yupdate.Collected(1<<33+i, uint32(partLength)))
	}
	db.Exec(deleteSeven + ";" + sharedSeven)
	if startDocuments(t, db, tidewire.Options{}).offerCopy(held) {
		t.Error("the copy of a deleted document is taken")
	}
}
