package relations_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
)

// inboxSize is the number of chats in a [slowInbox]. Each has one large message.
const inboxSize = 20

// slowInbox is a large result, of whose snapshot one subscriber has read only the first part.
type slowInbox struct {
	t    *testing.T
	db   *database
	slow *rawClient
	fast *client.LiveQuery
	text string // the first part of the frame that slow is reading
}

func openSlowInbox(t *testing.T, name string) *slowInbox {
	db, n := startChat(t, inboxSize, 100_000, tidewire.Limits{})
	db.exec(`INSERT INTO chats SELECT id, 'c' FROM messages WHERE id > 1;
		INSERT INTO seats SELECT 'ann', id FROM messages WHERE id > 1;
		UPDATE messages SET chat = id`)
	check(t, n.Query(tidewire.Query{Entity: "own", Definition: query.Definition{Name: "inbox", Order: "id"}, Guard: tidewire.Public}))
	in := &slowInbox{t: t, db: db, fast: follow(n, "ann", name, nil)}
	awaitRows(t, in.fast, inboxSize)
	in.slow = n.subscribe("ann", name, acceptsAll)
	in.slow.want("subscribed")
	in.text = in.slow.want("part").Text
	return in
}

// revokeOne takes the last chat away, and waits until the server has published that.
func (in *slowInbox) revokeOne() {
	last := len(in.fast.Rows())
	in.db.exec(fmt.Sprintf("DELETE FROM seats WHERE who = 'ann' AND chat = %d", last))
	awaitRows(in.t, in.fast, last-1)
}

// wantRestart reads the parts that were queued, up to the first of another frame.
func (in *slowInbox) wantRestart() {
	in.t.Helper()
	for {
		part := in.slow.want("part")
		if part.Last {
			in.t.Fatal("the frame was finished, with its revoked row")
		}
		if part.First {
			in.text = part.Text
			return
		}
	}
}

func (in *slowInbox) wantRows(count int) {
	in.t.Helper()
	if f := in.slow.join(in.text); len(f.Rows) != count {
		in.t.Fatalf("the snapshot has %d rows, want %d", len(f.Rows), count)
	}
}

func TestRevocationOfOneRowRestartsATransfer(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"inbox", "chats"} {
		t.Run(name, func(t *testing.T) {
			in := openSlowInbox(t, name)
			in.revokeOne()
			in.wantRestart()
			in.wantRows(inboxSize - 1)
		})
	}
}

func TestOrdinaryWritesRestartNoTransfer(t *testing.T) {
	t.Parallel()
	in := openSlowInbox(t, "inbox")
	in.db.exec("UPDATE messages SET body = 'edited' WHERE id = 1")
	in.db.exec("DELETE FROM seats WHERE who = 'bob'")
	in.db.exec("DELETE FROM messages WHERE id = 2")
	addMessages(in.db, 2, 10)
	awaitRows(t, in.fast, inboxSize+1)
	in.wantRows(inboxSize)
}

func TestConstantRevocationsStarveNoTransfer(t *testing.T) {
	t.Parallel()
	in := openSlowInbox(t, "inbox")
	for range 2 {
		in.revokeOne()
		in.wantRestart()
	}
	in.revokeOne()
	in.wantRows(inboxSize - 2)
	if f := in.slow.want("patch"); len(f.Ops) != 1 {
		t.Errorf("the patch has %d ops, want the removal of one row", len(f.Ops))
	}
}

// This test is not parallel, because it changes a deadline of the whole process.
func TestEveryChangeRestartsAnOverdueTransfer(t *testing.T) {
	defer timing.Transfer.Extend(-timing.Transfer.Duration())()
	in := openSlowInbox(t, "inbox")
	for range 3 {
		in.revokeOne()
		in.wantRestart()
	}
	// The result would not hear of a revocation of a row that has left it.
	in.db.exec("DELETE FROM messages WHERE id = 1")
	awaitRows(t, in.fast, inboxSize-4)
	in.wantRestart()
	in.wantRows(inboxSize - 4)
}
