package relations_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	acceptsAll = `,"parts":true,"edits":true`
	inChat     = `,"input":{"chat":1}`
)

// startChat serves a chat with messages of some size. Its members are ann and bob.
func startChat(t testing.TB, messages, size int, limits tidewire.Limits) (*database, *pipedNode) {
	db := openSQLite(t)
	db.exec(`CREATE TABLE chats (id INTEGER PRIMARY KEY, title TEXT);
		CREATE TABLE people (id INTEGER PRIMARY KEY, name TEXT);
		CREATE TABLE seats (who TEXT NOT NULL, chat INTEGER NOT NULL, PRIMARY KEY (who, chat));
		CREATE TABLE messages (id INTEGER PRIMARY KEY, chat INTEGER REFERENCES chats, author INTEGER REFERENCES people, body TEXT);
		CREATE INDEX messages_of_chat ON messages (chat, id);
		INSERT INTO chats VALUES (1, 'a'); INSERT INTO people VALUES (0, 'ann'), (1, 'bob'); INSERT INTO seats VALUES ('ann', 1), ('bob', 1)`)
	addMessages(db, messages, size)
	limits.QueueBytes = 512 << 10
	n := startPiped(t, db, limits)
	declare := func(entity string, d query.Definition) error {
		return n.Query(tidewire.Query{Entity: entity, Definition: d, Guard: tidewire.Public})
	}
	author := map[string]query.Include{"by": {One: "person", By: "author"}}
	included := map[string]query.Include{"messages": {Many: "message", By: "chat", Order: "id", Include: author}}
	check(t,
		n.Entity(tidewire.Entity{Name: "person", From: "people"}),
		n.Entity(tidewire.Entity{Name: "message", From: "messages"}),
		n.Entity(tidewire.Entity{Name: "chat", From: "chats", Visible: "id IN (SELECT chat FROM seats WHERE who = $actor.id)"}),
		n.Entity(tidewire.Entity{Name: "own", From: "messages", Visible: "chat IN (SELECT chat FROM seats WHERE who = $actor.id)"}),
		declare("chat", query.Definition{Name: "chat", Where: "id = $chat", Include: included}),
		declare("chat", query.Definition{Name: "chats", Order: "title", Include: included}),
		declare("own", query.Definition{Name: "messages", Where: "chat = $chat", Order: "id"}),
		declare("message", query.Definition{Name: "pages", Order: "id", Page: query.Page{Size: 50, Max: 1600}, Include: author}),
	)
	return db, n
}

func addMessages(db *database, count, size int) {
	db.exec(fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO messages (chat, author, body) SELECT 1, i %% 2, 'é"' || printf('%%.*c', %d, 'x') FROM n`, count, size))
}

// follow returns a query of the Go client once it is live. Its checksums must always be right.
func follow(n *pipedNode, actor, name string, input any) *client.LiveQuery {
	q := must(n.client(actor).Query(name, input, client.QueryOptions{}))
	testenv.Eventually(n.t, "the rows of "+name, q.Live)
	n.t.Cleanup(func() {
		if q.Drifts() > 0 {
			n.t.Errorf("%d checksums of %s differed", q.Drifts(), name)
		}
	})
	return q
}

func awaitRows(t testing.TB, q *client.LiveQuery, count int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint(count, " rows"), func() bool { return len(q.Rows()) == count })
}

var chatOne = map[string]int{"chat": 1}

func TestLargeFramesTravelInPartsAndEndOnlyOlderClients(t *testing.T) {
	t.Parallel()
	db, n := startChat(t, 1, 100_000, tidewire.Limits{})
	older, newer := n.subscribe("ann", "messages", inChat), n.subscribe("ann", "messages", inChat+acceptsAll)
	for _, c := range []*rawClient{older, newer} {
		c.want("subscribed")
		c.want("snapshot")
	}
	addMessages(db, 11, 100_000)
	if f := newer.join(""); f.Type != "patch" || len(f.Ops) != 11 {
		t.Errorf("the parts make a %s with %d ops, want a patch with 11", f.Type, len(f.Ops))
	}
	if f := older.want("unsubscribed"); f.Code != "RESULT_TOO_LARGE" || !strings.Contains(f.Cause, "limits.queue_bytes") {
		t.Errorf("the older client got %s: %s", f.Code, f.Cause)
	}
	later := follow(n, "ann", "messages", chatOne)
	addMessages(db, 1, 10)
	newer.want("patch")
	awaitRows(t, later, 13)
}

func TestResultPastTheLimitNamesSizeAndSetting(t *testing.T) {
	t.Parallel()
	_, n := startChat(t, 7, 100_000, tidewire.Limits{ResultBytes: 600_000})
	cause := n.subscribe("ann", "messages", inChat+acceptsAll).want("refused").Cause
	if !strings.HasPrefix(cause, "the result has 700") || !strings.HasSuffix(cause, "more than 600000 (limits.result_bytes)") {
		t.Errorf("the cause is %q", cause)
	}
	if !strings.Contains(n.logged(), cause) {
		t.Errorf("the log lacks the cause:\n%s", n.logged())
	}
}

// The entry cannot retain the patches of this time, so the client needs a second snapshot.
func TestSlowClientFinishesItsSnapshotAndThenGetsOnlyNewRows(t *testing.T) {
	t.Parallel()
	db, n := startChat(t, 10, 100_000, tidewire.Limits{})
	slow := n.subscribe("ann", "messages", inChat+acceptsAll)
	slow.want("subscribed")
	first := slow.want("part")
	fast := follow(n, "ann", "messages", chatOne)
	for i := range 3 {
		addMessages(db, 4, 100_000)
		awaitRows(t, fast, 14+4*i)
	}
	if f := slow.join(first.Text); len(f.Rows) != 10 {
		t.Errorf("the first snapshot has %d rows, want 10", len(f.Rows))
	}
	if f := slow.join(""); len(f.Items) != 13 || string(f.Items[0]) != "[0,10]" {
		t.Errorf("the second snapshot has %d items and %d rows, want a run and 12 new rows", len(f.Items), len(f.Rows))
	}
}

func TestRevocationEndsATransfer(t *testing.T) {
	t.Parallel()
	db, n := startChat(t, 10, 100_000, tidewire.Limits{})
	slow := n.subscribe("ann", "messages", inChat+acceptsAll)
	slow.want("subscribed")
	slow.want("part")
	fast := follow(n, "ann", "messages", chatOne)
	db.exec("DELETE FROM seats WHERE who = 'ann'")
	awaitRows(t, fast, 0)
	f := slow.read()
	for f.Type == "part" && !f.Last { // those that were queued
		f = slow.read()
	}
	if f.Type != "snapshot" || len(f.Rows) != 0 {
		t.Errorf("got a %s with %d rows, want an empty snapshot", f.Type, len(f.Rows))
	}
}

func TestTransferWaitsUntilTheNodeHasRoom(t *testing.T) {
	t.Parallel()
	_, n := startChat(t, 10, 100_000, tidewire.Limits{TotalResultBytes: 1})
	slow := n.subscribe("ann", "messages", inChat+acceptsAll)
	slow.want("subscribed")
	slow.want("part")
	waiting := n.subscribe("bob", "chat", inChat+acceptsAll)
	waiting.want("subscribed")
	// A small result does not wait, and no part comes before it.
	waiting.send(`{"type":"subscribe","sid":"2","query":"messages","input":{"chat":2}}`)
	waiting.want("subscribed")
	waiting.want("snapshot")
	_ = slow.conn.CloseNow()
	if f := waiting.join(""); len(f.Rows) != 1 {
		t.Errorf("the snapshot has %d rows, want 1", len(f.Rows))
	}
}

// The query chat is shared behind gates, and chats is read for each actor.
func TestEditsGiveTheRowsOfPlainPatches(t *testing.T) {
	t.Parallel()
	db, n := startChat(t, 30, 50, tidewire.Limits{})
	db.exec("INSERT INTO chats VALUES (2, 'b'), (3, 'c'); INSERT INTO seats VALUES ('ann', 2), ('ann', 3); UPDATE messages SET chat = 1 + id % 3")
	inputs := map[string]any{"chat": chatOne, "chats": nil}
	edited := map[string]*client.LiveQuery{}
	for name, input := range inputs {
		edited[name] = follow(n, "ann", name, input)
	}
	rnd := testenv.Rand(t)
	for range testenv.Size(25, 100) {
		var statements []string
		for range 1 + rnd.IntN(3) {
			id, chat := 1+rnd.IntN(40), 1+rnd.IntN(3)
			statements = append(statements, []string{
				fmt.Sprintf("INSERT INTO messages (chat, author, body) VALUES (%d, 0, 'new')", chat),
				fmt.Sprintf("DELETE FROM messages WHERE id = %d", id),
				fmt.Sprintf("UPDATE messages SET chat = %d, author = NULL WHERE id = %d", chat, id),
				fmt.Sprintf("UPDATE messages SET body = 'edited %d' WHERE id = %d", chat, id),
				fmt.Sprintf("UPDATE people SET name = 'name %d' WHERE id = %d", id, id%2),
				fmt.Sprintf("UPDATE chats SET title = 'title %d' WHERE id = %d", id, chat),
			}[rnd.IntN(6)])
		}
		db.exec(strings.Join(statements, "; "))
		for name, members := range map[string]string{"chat": inChat, "chats": ""} {
			testenv.Eventually(t, "the rows of a snapshot", func() bool {
				plain := n.subscribe("ann", name, members)
				defer func() { _ = plain.conn.CloseNow() }()
				plain.want("subscribed")
				return fmt.Sprintf("%s", plain.want("snapshot").Rows) == fmt.Sprintf("%s", edited[name].Rows())
			})
		}
	}
}

func TestOnlyClientsThatAcceptEditsGetThem(t *testing.T) {
	t.Parallel()
	db, n := startChat(t, 1000, 200, tidewire.Limits{})
	older, newer := n.subscribe("ann", "chat", inChat), n.subscribe("ann", "chat", inChat+acceptsAll)
	other := n.subscribe("bob", "chat", inChat+acceptsAll)
	for _, c := range []*rawClient{older, newer, other} {
		c.want("subscribed")
		c.want("snapshot")
	}
	// The older client stops reading, so that it gets some patches from the log.
	for range 3 {
		addMessages(db, 1, 200)
		for _, c := range []*rawClient{newer, other} {
			if f := c.want("patch"); f.size > 2*270 {
				t.Errorf("a message of 270 bytes takes a patch of %d", f.size)
			}
		}
	}
	// Patches that outweigh the result are not retained, and a snapshot takes their place.
	for range 3 {
		f := older.read()
		if f.Type == "snapshot" {
			break
		}
		if len(f.Ops) != 1 || f.Ops[0]["put"] == nil {
			t.Errorf("the older client got %d bytes without a put", f.size)
		}
	}
}

// scroll moves a pager one step, and returns the bytes of its new rows.
func scroll(t testing.TB, p *client.Pager, move func()) (newBytes int) {
	known := map[string]bool{}
	for _, r := range p.Page().Rows {
		known[string(r)] = true
	}
	move()
	testenv.Eventually(t, "the next window", func() bool { return !p.Page().Loading })
	for _, r := range p.Page().Rows {
		if !known[string(r)] {
			newBytes += len(r)
		}
	}
	return newBytes
}

func openPages(n *pipedNode) *client.Pager {
	p := must(n.client("ann").Paginate("pages", nil, client.PagerOptions{}))
	testenv.Eventually(n.t, "the first window", func() bool { return p.Page().Live })
	return p
}

func TestScrollStepSendsOnlyItsNewRows(t *testing.T) {
	t.Parallel()
	_, n := startChat(t, 3300, 50, tidewire.Limits{})
	p := openPages(n)
	for step, move := range append(slices.Repeat([]func(){p.LoadMore}, 7), p.LoadPrevious) {
		before := n.bytes.Load()
		newBytes := scroll(t, p, move)
		if sent := int(n.bytes.Load() - before); 2*sent > 3*newBytes {
			t.Errorf("step %d took %d bytes for new rows of %d", step, sent, newBytes)
		}
	}
}

func TestOfferedRowsAreNotConfirmedWithoutAccess(t *testing.T) {
	t.Parallel()
	_, n := startChat(t, 1, 10, tidewire.Limits{})
	member := n.subscribe("ann", "messages", inChat)
	member.want("subscribed")
	sum := row.Checksum(row.CanonicalRow(member.want("snapshot").Rows[0]))
	for actor, items := range map[string]int{"bob": 1, "eve": 0} {
		c := n.subscribe(actor, "messages", fmt.Sprintf(`%s,"have":"%08x"`, inChat+acceptsAll, uint32(sum)))
		c.want("subscribed")
		if f := c.want("snapshot"); len(f.Items) != items || len(f.Rows) != 0 {
			t.Errorf("%s got %d items and %d rows, want %d and 0", actor, len(f.Items), len(f.Rows), items)
		}
	}
}

// shortSums returns the member "have" for the rows of a snapshot.
func shortSums(f rawFrame) (have string) {
	for _, r := range f.Rows {
		have += fmt.Sprintf("%08x", uint32(row.Checksum(row.CanonicalRow(r))))
	}
	return have
}

func TestItemsHaveAnOrderSumOnRequestAndNeverAnswerARepeat(t *testing.T) {
	t.Parallel()
	_, n := startChat(t, 2, 10, tidewire.Limits{})
	first := n.subscribe("ann", "messages", inChat)
	first.want("subscribed")
	inOrder := shortSums(first.want("snapshot"))
	offer := fmt.Sprintf(`%s,"have":%q`, inChat+acceptsAll, inOrder[8:]+inOrder[:8])
	for request, want := range map[string]string{"": "", `,"orderSum":true`: fmt.Sprintf("%016x", row.Checksum([]byte(inOrder)))} {
		c := n.subscribe("bob", "messages", offer+request)
		c.want("subscribed")
		if f := c.want("snapshot"); len(f.Items) != 2 || f.OrderSum != want {
			t.Errorf("got %d items and the orderSum %q, want 2 and %q", len(f.Items), f.OrderSum, want)
		}
		// A client whose repeat crosses that snapshot has used up its offer when the answer comes.
		c.send(`{"type":"subscribe","sid":"1","query":"messages"` + offer + request + "}")
		c.want("subscribed")
		if f := c.want("snapshot"); shortSums(f) != inOrder {
			t.Errorf("a repeat got %d items and the rows %s, want all rows", len(f.Items), f.Rows)
		}
	}
}
