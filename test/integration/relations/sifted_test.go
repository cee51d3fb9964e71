package relations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// backfill changes the 300 messages of channel 9, which nobody shows. That is over the limit of
// [startSifting].
const backfill = "UPDATE message SET body = body || '.' WHERE channel_id = 9"

// startSifting starts an engine over a chat in which Ann (1) is a member of channel 1. Each of the
// channels 1 and 9 has 300 messages.
func startSifting(t *testing.T, of *app.Database) (*database, *engine, *sifting) {
	db := openWith(t, of, app.OpenOptions{MaxTransaction: 10_000})
	db.exec(`CREATE TABLE channel (id integer PRIMARY KEY); INSERT INTO channel VALUES (1), (2), (9);
		CREATE TABLE member (id integer PRIMARY KEY, person_id integer, channel_id integer); INSERT INTO member VALUES (1, 1, 1);
		CREATE TABLE message (id integer PRIMARY KEY, channel_id integer REFERENCES channel, body text);
		CREATE TABLE reaction (id integer PRIMARY KEY, message_id integer REFERENCES message);
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 600)
		INSERT INTO message SELECT i, CASE WHEN i <= 300 THEN 1 ELSE 9 END, '' FROM n`)
	hooks := &sifting{maxBytes: 10_000}
	e := &engine{t: t}
	e.Engine = run(t, live.Options{Database: &lagging{Database: db.Database, sifting: hooks}, Linger: -1})
	for _, table := range []string{"channel", "message", "reaction"} {
		check(t, e.DeclareEntity(live.Entity{Name: table, From: table}))
	}
	const own = "IN (SELECT channel_id FROM member WHERE person_id = $actor.id)"
	id := []string{"id"}
	for _, def := range []query.Definition{
		{Name: "plain", Entity: "message", Where: "channel_id = $p", Order: "id DESC", Limit: 2, Columns: id},
		{Name: "ruled", Entity: "message", Where: "channel_id = $p AND channel_id " + own, Order: "id DESC", Limit: 2, Columns: id, Include: map[string]query.Include{
			"reactions": {Count: "reaction", By: "message_id"},
		}},
		{Name: "nested", Entity: "message", Where: "channel_id = $p", Order: "id DESC", Limit: 2, Columns: id, Include: map[string]query.Include{
			"reactions": {Count: "reaction", By: "message_id"},
		}},
		{Name: "sidebar", Entity: "channel", Where: "id " + own, Order: "id", Include: map[string]query.Include{
			"last": {One: "message", By: "channel_id", Order: "id DESC", Columns: []string{"body"}},
		}},
		{Name: "total", Entity: "message", Where: "channel_id = $p", Values: map[string]string{"n": "count(*)"}},
	} {
		check(t, e.DeclareOver(def.Entity, def, nil))
	}
	return db, e, hooks
}

// A transaction that is too large to deliver reads nothing again, if few of its changes are on a
// screen.
func TestLargeTransactionCostsWhatItChangesOnScreens(t *testing.T) {
	t.Parallel()
	const moveToChannel = "UPDATE message SET channel_id = %d WHERE id = %d"
	cases := []struct {
		name, query, input, sql, want string
		selects                       uint64
	}{
		{"another tenant", "plain", `{"p":1}`, "SELECT 1", "[{id:300},{id:299}]", 0},
		{"a shown row leaves", "plain", `{"p":1}`, fmt.Sprintf(moveToChannel, 2, 300), "[{id:299},{id:298}]", 0},
		{"a row enters", "plain", `{"p":1}`, fmt.Sprintf(moveToChannel, 1, 600), "[{id:600},{id:300}]", 0},
		{
			"a row enters and leaves", "plain", `{"p":1}`,
			fmt.Sprintf(moveToChannel+";"+moveToChannel, 1, 600, 2, 600), "[{id:300},{id:299}]", 0,
		},
		{
			"a new row has children", "ruled", `{"p":1}`, "INSERT INTO message VALUES (700, 1, ''); INSERT INTO reaction VALUES (1, 700)",
			"[{id:700,reactions:1},{id:300,reactions:0}]", 1,
		},
		{"an include changes", "sidebar", "", "UPDATE message SET body = 'new' WHERE channel_id = 1", "[{id:1,last:{body:new,id:300}}]", 0},
		{"a total loses a row", "total", `{"p":1}`, fmt.Sprintf(moveToChannel, 2, 5), "[{n:299}]", 0},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			app.OnDatabases(t, func(t *testing.T, of *app.Database) {
				db, e, hooks := startSifting(t, of)
				en := e.open(c.query, c.input, 1)
				e.settle(en)
				before := e.Stats().Selects
				db.exec(backfill + ";" + c.sql)
				e.wantRows(en, c.want)
				if selects := e.Stats().Selects - before; selects != c.selects || hooks.changes.Load() < 300 {
					t.Errorf("%d statements after %d sifted changes, want %d after at least 300", selects, hooks.changes.Load(), c.selects)
				}
			})
		})
	}
}

// Ann loses her channel in a transaction that is too large to deliver.
func TestLargeTransactionRevokes(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, of *app.Database) {
		db, e, _ := startSifting(t, of)
		messages, sidebar := e.open("ruled", `{"p":1}`, 1), e.open("sidebar", "", 1)
		db.exec(backfill + "; DELETE FROM member")
		e.wantRows(messages, "[]")
		e.wantRows(sidebar, "[]")
	})
}

// A result has been read before a large transaction, and joins the feed after the engine has
// dropped the change that it needs.
func TestReadThatLacksALargeTransactionIsRepeated(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"plain":  "[{id:299},{id:298}]",
		"nested": "[{id:299,reactions:0},{id:298,reactions:0}]",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			of := app.NewDatabase(t, app.Postgres) // Only its feed can pass a read without a probe.
			db, e, hooks := startSifting(t, of)
			must(e.Compiled(t.Context(), name))
			release := hooks.holdReads(t)
			var en *live.Entry
			opened := make(chan struct{})
			go func() {
				defer close(opened)
				en = e.open(name, `{"p":1}`, 1)
			}()
			testenv.Eventually(t, "the read", func() bool { return hooks.held.Load() > 0 })
			check(t, e.CatchUp(t.Context()))
			join := func() {
				reads := e.Stats().Reads
				release()
				for end := time.Now().Add(testenv.Patience); e.Stats().Reads == reads && time.Now().Before(end); {
					select {
					case <-opened:
						return
					case <-time.After(time.Millisecond): // The result has neither opened nor begun another read.
					}
				}
			}
			hooks.next.Store(&join)
			db.exec("DELETE FROM message WHERE id = 300;" + backfill)
			<-opened
			e.wantRows(en, want)
		})
	}
}
