package integration_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// reach asks whether the lists have what is committed, and returns the answer with the frames that
// came before it.
func (c *client) reach(id string) (lists map[string]wire.ListVersion, before []liveMessage) {
	c.t.Helper()
	c.send(fmt.Sprintf(`{"type":"reach","id":%q}`, id))
	for {
		m := c.readAny()
		if m.Type != "reached" {
			before = append(before, m)
			continue
		}
		if m.ID != id || m.Lists == nil {
			c.t.Fatalf("%+v, want the answer to %s", m, id)
		}
		return m.Lists, before
	}
}

// An answer names all live queries of the connection, at versions that have what was committed.
// Shows L08 and L09.
func TestReachNamesTheVersionThatHasACommit(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	s := startBoard(t, tidewire.Options{}, db, board(tidewire.Public))
	c := s.connect()
	if lists, _ := c.reach("none"); len(lists) != 0 {
		t.Errorf("without live queries: %v", lists)
	}
	seven := c.query("1", "board", `{"list":"7"}`, "").QID
	var l list
	l.apply(t, c.readLive())
	for i := range 20 {
		db.Commit(card(int64(i), "7", fmt.Sprintf("%02d", 50-i), ""))
		lists, before := c.reach(fmt.Sprint(i))
		for _, m := range before {
			l.apply(t, m)
		}
		if at := lists[seven]; len(lists) != 1 || at.Offset != l.version || at.Epoch != l.epoch || len(l.rows) != min(i+1, 3) {
			t.Fatalf("%v, the list is at %d of %s: %v", lists, l.version, l.epoch, l.rows)
		}
		again, before := c.reach("nothing has changed")
		if again[seven] != lists[seven] || len(before) > 0 {
			t.Fatalf("%v after %v, with %v", again, lists, before)
		}
	}
	// A subscription that was asked for before is waited for.
	c.send(`{"type":"subscribe","sid":"2","query":"board","input":{"list":"8"}}`)
	if lists, _ := c.reach("both"); len(lists) != 2 {
		t.Errorf("%v, want both lists", lists)
	}
	c.send(`{"type":"unsubscribe","sid":"1"}`)
	c.readLive()
	if lists, _ := c.reach("one"); len(lists) != 1 || lists[seven] != (wire.ListVersion{}) {
		t.Errorf("%v, want the list that is left", lists)
	}
}

// A server without a database has nothing that could lag behind.
// Shows L09.
func TestReachWithoutADatabase(t *testing.T) {
	t.Parallel()
	if lists, _ := start(t, tidewire.Options{}).connect().reach("1"); len(lists) != 0 {
		t.Error(lists)
	}
}

// An answer names exactly the lists of which the client was told before, also while their rows are
// those of other rights from one moment to the next.
func TestReachNamesWhatTheClientWasTold(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	secret := []byte("a-secret-of-at-least-32-bytes-0123")
	jwt, err := auth.NewJWT(auth.JWTOptions{Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	token := func(i int) string {
		text, err := auth.Sign(secret, auth.Identity{Subject: "ann", ExpiresAt: time.Now().Add(time.Hour), Claims: map[string]any{"org": fmt.Sprint("org", i%3)}})
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	s := start(t, tidewire.Options{
		Database: db, Authenticate: tidewire.AuthenticateWith(jwt), Reauthenticate: tidewire.ReauthenticateWith(jwt),
		Limits: tidewire.Limits{FramesPerSecond: 10_000, FrameBurst: 10_000},
	}, func(n *tidewire.Node) error {
		return n.Query(tidewire.Query{Guard: tidewire.Public, Definition: query.Definition{
			Name: "board", From: "public.cards", Where: "list = $list", Visible: "org = $actor.org",
		}})
	})
	c := s.connectAs(token(0))
	told := map[string]string{}
	for i := range 300 {
		switch i % 10 {
		case 0:
			c.send(fmt.Sprintf(`{"type":"subscribe","sid":"%d","query":"board","input":{"list":"%d"}}`, i, i))
		case 5:
			c.send(fmt.Sprintf(`{"type":"auth","token":%q}`, token(i/10)))
		case 8:
			db.Commit(card(int64(i), "0", "", "org1"))
		}
		lists, before := c.reach(fmt.Sprint(i))
		for _, m := range before {
			if m.Type == "subscribed" {
				told[m.SID] = m.QID
			}
		}
		if got, want := slices.Sorted(maps.Keys(lists)), slices.Sorted(maps.Values(told)); len(want) != i/10+1 || !slices.Equal(got, want) {
			t.Fatalf("%d: %v are named, the client has %v", i, got, want)
		}
	}
}

// A client has at most 64 questions that wait. It may go while they do.
// Shows L10.
func TestQuestionsThatWaitAreBounded(t *testing.T) {
	t.Parallel()
	db := &probing{Memory: cardsDB(t), hold: make(chan struct{})}
	s := start(t, tidewire.Options{Database: db}, func(n *tidewire.Node) error { return n.Query(board(tidewire.Public)) })
	for range 3 {
		gone := s.connect()
		gone.query("1", "board", `{"list":"7"}`, "")
		gone.send(`{"type":"reach","id":"1"}`)
		_ = gone.conn.CloseNow()
	}
	c := s.connect()
	c.query("1", "board", `{"list":"7"}`, "")
	c.readLive()
	for i := range 70 {
		c.send(fmt.Sprintf(`{"type":"reach","id":"%d"}`, i))
	}
	for i := 64; i < 70; i++ {
		if m := c.wantRefused("FRAME_RATE_LIMIT"); m.ID != fmt.Sprint(i) || m.Re != "reach" || m.RetryAfterMs == 0 {
			t.Errorf("%+v", m)
		}
	}
	close(db.hold)
	for i := range 64 {
		if m := c.readAny(); m.Type != "reached" || m.ID != fmt.Sprint(i) || len(m.Lists) != 1 {
			t.Fatalf("%+v, want the answer to %d", m, i)
		}
	}
}

// While the database does not answer, a client is told to ask again.
func TestReachIsRefusedWithoutADatabaseThatAnswers(t *testing.T) {
	t.Parallel()
	for code, db := range map[string]*probing{
		"DATABASE_UNAVAILABLE": {Memory: cardsDB(t), err: errors.New("gone")},
		"TIMEOUT":              {Memory: cardsDB(t), hold: make(chan struct{})},
	} {
		s := start(t, tidewire.Options{Database: db, CommandTimeout: 200 * time.Millisecond}, func(n *tidewire.Node) error { return n.Query(board(tidewire.Public)) })
		c := s.connect()
		c.query("1", "board", `{"list":"7"}`, "")
		c.readLive()
		c.send(`{"type":"reach","id":"7"}`)
		if m := c.wantRefused(code); m.ID != "7" || m.Re != "reach" || m.RetryAfterMs == 0 {
			t.Errorf("%+v", m)
		}
	}
}

// A client that asks for it is told the shape of a live query over an entity, each time that it is
// subscribed, and with the attributes of its actor.
func TestSubscribedHasTheShape(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	s := start(t, tidewire.Options{Database: db}, func(n *tidewire.Node) error {
		if err := n.Entity(live.Entity{Name: "card", From: "public.cards", Visible: "org IS NOT DISTINCT FROM $actor.id"}); err != nil {
			return err
		}
		return n.Query(tidewire.Query{Entity: "card", Guard: tidewire.Public, Definition: query.Definition{
			Name: "board", Where: "list = $list", Order: "title DESC", Limit: 3, Columns: []string{"title"},
		}})
	})
	c := s.connect()
	const want = `{"of":"card","key":["id"],"columns":["id","title"],` +
		`"where":{"engine":"postgresql","columns":{"list":{"type":"text"},"org":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"list","param":"list"},{"op":"is not distinct","column":"org","param":"actor.id","rule":true}]}},` +
		`"order":{"engine":"postgresql","columns":[{"name":"title","type":"text"},{"name":"id","type":"int"}],"keys":[{"column":"title","desc":true,"nulls":"first"},{"column":"id","desc":false,"nulls":"last"}]},` +
		`"limit":3,"params":{"actor.id":null,"list":"7"}}`
	ask := func(more string, want string) {
		t.Helper()
		if got := string(c.query("1", "board", `{"list":"7"}`, more).Shape); got != want {
			t.Errorf("got\n%s, want\n%s", got, want)
		}
		c.readLive()
	}
	ask("", "")
	ask(`,"shape":true,"since":{"offset":0,"epoch":""}`, want)
	ask(`,"since":{"offset":0,"epoch":""}`, want)
	if !json.Valid([]byte(want)) {
		t.Error("no JSON")
	}
}

// Writers change rows at random, and the feed begins anew at times. A row counts its changes in
// score, so a list at the version of an answer shows whether it has all that were committed before
// the question.
// Shows L08.
func TestReachedListsHaveEveryCommit(t *testing.T) {
	testenv.Slow(t)
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		db, followed := itemsInSQLite(t)
		reachAmongWriters(t, db, followed, "grp <> title", "")
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		db, followed := itemsInPostgres(t)
		reachAmongWriters(t, db, followed, "title <> owner", "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()")
	})
}

func reachAmongWriters(t *testing.T, db *sql.DB, followed feed.Database, again, lose string) {
	rnd := testenv.Rand(t)
	const writers, each = 4, 8
	rounds := testenv.Size(25, 50)
	defs := []query.Definition{
		{Name: "routed", From: "items", Where: "grp = 1"},
		{Name: "windowed", From: "items", Where: "grp = 1", Order: "note DESC", Limit: 10},
		{Name: "rerun", From: "items", Where: again, Order: "note", Limit: 20},
	}
	s := start(t, tidewire.Options{Database: followed, Limits: tidewire.Limits{FramesPerSecond: 10_000, FrameBurst: 10_000}}, func(n *tidewire.Node) error {
		for _, def := range defs {
			if err := n.Query(tidewire.Query{Definition: def, Guard: tidewire.Public}); err != nil {
				return err
			}
		}
		return nil
	})
	exec := func(ctx context.Context, stmt string) {
		if _, err := db.ExecContext(ctx, stmt); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	}
	var committed [writers * each]atomic.Int64
	for id := range committed {
		exec(t.Context(), fmt.Sprintf("INSERT INTO items VALUES (%d, 1, 0, 'a', 'b', 'c')", id))
	}
	c, lists := s.connect(), map[string]*list{}
	for _, def := range defs {
		l := &list{}
		lists[c.query(def.Name, def.Name, "{}", "").QID] = l
		l.apply(t, c.readLive())
	}
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	// Each write takes a permit. Writers that are faster than the feed would otherwise make each
	// round wait for a longer backlog than the one before.
	permits := make(chan struct{}, 60)
	for w := range writers {
		work.Go(func() {
			for n := int64(1); ctx.Err() == nil; n++ {
				select {
				case <-permits:
				case <-ctx.Done():
					return
				}
				id := w*each + rnd.IntN(each)
				exec(ctx, fmt.Sprintf("UPDATE items SET score = %d, note = 'n%d' WHERE id = %d", n, rnd.IntN(100), id))
				if ctx.Err() == nil {
					committed[id].Store(n)
				}
			}
		})
	}
	take := func(m liveMessage) {
		if l := lists[m.QID]; l != nil && m.Version > l.version {
			l.apply(t, m)
		}
	}
	for i := range rounds {
		for range cap(permits) - len(permits) {
			permits <- struct{}{}
		}
		switch {
		case i%25 == 12:
			exec(ctx, fmt.Sprintf("ALTER TABLE items ADD COLUMN c%d text", i))
		case i%25 == 24 && lose != "":
			exec(ctx, lose)
		}
		testenv.Eventually(t, "new commits", func() bool { return len(permits) <= cap(permits)-3*writers })
		var want [len(committed)]int64
		for id := range want {
			want[id] = committed[id].Load()
		}
		at, before := c.reach(fmt.Sprint(i))
		for _, m := range before {
			take(m)
		}
		if len(at) != len(defs) {
			t.Fatalf("%d lists are named", len(at))
		}
		for qid, l := range lists {
			for l.version < at[qid].Offset {
				take(c.readAny())
			}
			for _, r := range l.rows {
				var row struct{ ID, Score int64 }
				if err := json.Unmarshal([]byte(r), &row); err != nil {
					t.Fatal(err)
				}
				if row.Score < want[row.ID] {
					t.Fatalf("round %d: list %s at %d, reached at %+v, has %s: %d was committed before", i, qid, l.version, at[qid], r, want[row.ID])
				}
			}
			if len(l.rows) != 10 && len(l.rows) != 20 && len(l.rows) != len(committed) {
				t.Fatalf("%d rows", len(l.rows))
			}
		}
	}
}
