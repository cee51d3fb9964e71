package documents_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

// The messages of Hocuspocus, without their address.
const (
	emptyVector = "\x00\x00\x01\x00"
	stored      = "\x08\x01"
	rejected    = "\x08\x00"
	closing     = "\x07"
)

func difference(update string) string { return string(yupdate.AppendBytes([]byte{0, 1}, update)) }
func keystroke(update string) string  { return string(yupdate.AppendBytes([]byte{0, 2}, update)) }

// provider speaks the protocol of Hocuspocus for the document acme.1.
type provider struct{ *client }

const address = "\x06acme.1"

func (n *node) dialProvider(parameters string) provider {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	n.t.Cleanup(cancel)
	conn, _, err := websocket.Dial(ctx, n.url+"/v1/hocuspocus"+parameters, nil)
	check(n.t, err)
	n.t.Cleanup(func() { _ = conn.CloseNow() })
	return provider{&client{n.t, ctx, conn}}
}

func token(user string) string { return string(yupdate.AppendBytes([]byte{2, 0}, user)) }

// openProvider returns when the server has sent its vector.
func (n *node) openProvider(user string) provider {
	p := n.dialProvider("")
	p.write(token(user))
	p.statuses()
	return p
}

func (p provider) write(messages ...string) {
	for _, m := range messages {
		check(p.t, p.conn.Write(p.ctx, websocket.MessageBinary, []byte(address+m)))
	}
}

// statuses sends a vector, and returns the statuses that precede the server's own.
func (p provider) statuses() (all []string) {
	p.write(emptyVector)
	for {
		_, data, err := p.conn.Read(p.ctx)
		check(p.t, err)
		switch message := strings.TrimPrefix(string(data), address); {
		case message == stored || message == rejected:
			all = append(all, message)
		case strings.HasPrefix(message, "\x00\x00"):
			return all
		}
	}
}

func TestNothingIsAcknowledgedBeforeTheDifference(t *testing.T) {
	a := newWiki(t)
	n := a.start(tidewire.Options{})
	ann, peer := n.openProvider("ann"), n.open("eve", "acme.1")
	// One commit follows the other, so the first has been settled when the second arrives.
	for i, word := range []string{"queued", "later"} {
		ann.write(keystroke(string(insertion(uint64(i), word))))
		peer.await(word)
	}
	if got := ann.statuses(); len(got) > 0 {
		t.Errorf("before the difference, the statuses are %q, want none", got)
	}
	ann.write(difference("\x00\x00"))
	for range 3 {
		ann.await(stored)
	}
}

func TestAReaderIsAcknowledgedOnlyForDeletionsThatYjsImplies(t *testing.T) {
	a := newWiki(t)
	for _, client := range []string{"\x01", "\x02"} { // Both set the key k.
		a.exec(`INSERT INTO edits (owner, page, data) VALUES ('acme', 1, ?)`, []byte("\x01\x01"+client+"\x00\x28\x01\x01m\x01k\x01\x78\x00"))
	}
	n := a.start(tidewire.Options{})
	for deletions, want := range map[string]string{
		"\x00\x01\x01\x01\x00\x01":                 stored,
		"\x00\x02\x02\x01\x00\x01\x01\x01\x00\x01": rejected,
	} {
		reader := n.openProvider("reader")
		reader.write(difference(deletions))
		if got := reader.statuses(); !slices.Equal(got, []string{want}) {
			t.Errorf("after %q the statuses are %q, want %q", deletions, got, want)
		}
	}
	if _, count := a.stored(); count != 2 {
		t.Errorf("the table has %d rows, want the first two", count)
	}
}

func TestAProviderThatWasClosedByItsPredecessorStartsOver(t *testing.T) {
	ann := newWiki(t).start(tidewire.Options{}).openProvider("ann")
	ann.write(closing, difference("\x00\x00"))
	ann.awaitClose(4205)
}

func TestTheLossOfTheNewestRowsIsNoticed(t *testing.T) {
	a := newWiki(t)
	n := a.start(tidewire.Options{})
	ann, peer := n.open("ann", "acme.1"), n.open("eve", "acme.1")
	for i, word := range []string{"first", "second"} {
		ann.insert(uint64(i), word)
		peer.await(word)
	}
	a.exec(`DELETE FROM edits WHERE n = (SELECT max(n) FROM edits)`)
	ann.awaitClose(4205)
}

func TestAStoredDocumentShrinksAtItsNextCompaction(t *testing.T) {
	a := newWiki(t)
	// An earlier version kept the 3,000 entries of a deleted map.
	old := "\x01\xb9\x17\x01\x00\x07\x01\x01t\x01" + strings.Repeat("\x21\x00\x01\x00\x01k\x01", 3000) + "\x01\x01\x01\x00\xb9\x17"
	a.exec(`INSERT INTO edits (owner, page, data) VALUES ('acme', 1, ?)`, []byte(old))
	ann := a.start(tidewire.Options{}).open("ann", "acme.1")
	ann.insert(2, "x")
	_ = ann.conn.Close(websocket.StatusGoingAway, "")
	testenv.Eventually(t, "one row", func() bool {
		merged, count := a.stored()
		return count == 1 && merged.Has(2) && len(merged.Encode()) < 50
	})
}

func TestOneFailingDocumentDelaysNoOtherWebhookInACluster(t *testing.T) {
	testenv.RealTime(t)
	a := newWiki(t)
	a.notifies = true
	a.exec(`ALTER TABLE edits ADD COLUMN actor TEXT`)
	a.exec(`ALTER TABLE edits ADD COLUMN notified BOOLEAN NOT NULL DEFAULT false`)
	var handled sync.Map
	webhook := func(_ context.Context, b tidewire.WebhookBatch) error {
		if slices.ContainsFunc(b.Events, func(e tidewire.WebhookEvent) bool { return e.Params["id"] == "1" }) {
			return errors.New("this document cannot be rendered")
		}
		for _, e := range b.Events {
			handled.Store(fmt.Sprint(e.Document, e.Actors), true)
		}
		return nil
	}
	shared := stream.NewMemory(stream.MemoryOptions{})
	var last *node
	for i := range 2 {
		last = a.start(tidewire.Options{Name: fmt.Sprint("node", i), Webhook: webhook, Cluster: &tidewire.Cluster{Store: shared, Address: "http://127.0.0.1:1"}})
	}
	a.exec(`INSERT INTO edits (owner, page, data) VALUES ('acme', 1, ?)`, insertion(1, "by SQL"))
	last.open("ann", "acme.2").insert(2, "typed")
	testenv.Eventually(t, "the event of the other document", func() bool {
		_, found := handled.Load("acme.2[ann]")
		return found
	})
}
