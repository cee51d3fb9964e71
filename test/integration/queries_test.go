package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

var cards = row.Name{Schema: "public", Table: "cards"}

// cardsDB is a database in memory with the table cards(id, list, title, org, hidden).
func cardsDB(t *testing.T) *feed.Memory {
	t.Helper()
	typ := func(oid uint32) row.Type {
		typ, ok := row.PostgresType(oid, row.C)
		if !ok {
			t.Fatal(oid)
		}
		return typ
	}
	return feed.NewMemory(&row.Table{Name: cards, Key: []int{0}, Columns: []row.Column{
		{Name: "id", Type: typ(20), NotNull: true}, {Name: "list", Type: typ(25)}, {Name: "title", Type: typ(25)}, {Name: "org", Type: typ(25)},
	}})
}

func card(id int64, list, title, org string) feed.Write {
	return feed.Write{Table: cards, New: row.Row{row.IntValue(id), row.TextValue(list), row.TextValue(title), row.TextValue(org)}}
}

func noCard(id int64) feed.Write {
	return feed.Write{Table: cards, Old: row.Row{row.IntValue(id), {}, {}, {}}}
}

func board(guard tidewire.Guard) tidewire.Query {
	return tidewire.Query{Definition: query.Definition{
		Name: "board", From: "public.cards", Visible: "TRUE", Where: "list = $list", Order: "title", Limit: 3, Columns: []string{"title"},
	}, Guard: guard}
}

// list is a live query's result as a client of the protocol keeps it.
type list struct {
	version uint64
	epoch   string
	rows    []string
	keys    []string
}

func (l *list) apply(t *testing.T, m liveMessage) {
	t.Helper()
	key := func(raw json.RawMessage) string {
		var r struct{ ID json.RawMessage }
		if err := json.Unmarshal(raw, &r); err != nil {
			t.Fatal(err)
		}
		return string(r.ID)
	}
	remove := func(k string) {
		for i := range l.keys {
			if l.keys[i] == k {
				l.rows, l.keys = append(l.rows[:i:i], l.rows[i+1:]...), append(l.keys[:i:i], l.keys[i+1:]...)
				return
			}
		}
	}
	switch m.Type {
	case "snapshot":
		l.version, l.epoch, l.rows, l.keys = m.Version, m.Epoch, nil, nil
		for _, r := range m.Rows {
			l.rows, l.keys = append(l.rows, string(r)), append(l.keys, key(r))
		}
	case "patch":
		if m.Version != l.version+1 {
			t.Fatalf("version %d after %d", m.Version, l.version)
		}
		l.version = m.Version
		for _, op := range m.Ops {
			if op.Del != nil {
				remove(string(op.Del))
				continue
			}
			remove(key(op.Put))
			if op.At > len(l.rows) {
				t.Fatalf("a patch puts a row at %d of %d", op.At, len(l.rows))
			}
			l.rows = append(l.rows[:op.At:op.At], append([]string{string(op.Put)}, l.rows[op.At:]...)...)
			l.keys = append(l.keys[:op.At:op.At], append([]string{key(op.Put)}, l.keys[op.At:]...)...)
		}
	default:
		t.Fatalf("got %+v", m)
	}
}

func (l *list) titles() string { return strings.Join(l.rows, " ") }

// liveMessage is a message about a live query.
type liveMessage struct {
	message
	QID    string                      `json:"qid"`
	Commit uint64                      `json:"commit"`
	Sum    string                      `json:"sum"`
	Shape  json.RawMessage             `json:"shape"`
	Rows   []json.RawMessage           `json:"rows"`
	Lists  map[string]wire.ListVersion `json:"lists"`
	Ops    []struct {
		Del json.RawMessage `json:"del"`
		Put json.RawMessage `json:"put"`
		At  int             `json:"at"`
	} `json:"ops"`
}

// readLive reads the next message but for those that say when a commit is whole.
func (c *client) readLive() liveMessage {
	c.t.Helper()
	for {
		// On a busy machine the feed can fall behind, and the query is then stale for a moment.
		if m := c.readAny(); m.Type != "settled" && m.Type != "status" {
			return m
		}
	}
}

func (c *client) readAny() (m liveMessage) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	_, b, err := c.conn.Read(ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	if err := json.Unmarshal(b, &m); err != nil {
		c.t.Fatal(err)
	}
	return m
}

func (c *client) query(sid, name, input string, since string) liveMessage {
	c.t.Helper()
	c.send(fmt.Sprintf(`{"type":"subscribe","sid":%q,"query":%q,"input":%s%s}`, sid, name, input, since))
	m := c.readLive()
	if m.Type != "subscribed" || m.SID != sid || m.QID == "" {
		c.t.Fatalf("got %+v", m)
	}
	return m
}

func startBoard(t *testing.T, o tidewire.Options, db *feed.Memory, queries ...tidewire.Query) *server {
	t.Helper()
	o.Database = db
	if o.Backend == nil {
		o.Backend = auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})
	}
	return start(t, o, func(n *tidewire.Node) error {
		for _, q := range queries {
			if err := n.Query(q); err != nil {
				return err
			}
		}
		return nil
	})
}

// Shows S12.
func TestLiveQueryFollowsTheTable(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	db.Commit(card(1, "7", "b", ""), card(2, "7", "d", ""), card(3, "8", "a", ""))
	s := startBoard(t, tidewire.Options{}, db, board(tidewire.Public))
	a, b := s.connect(), s.connect()
	qid := a.query("1", "board", `{"list":"7"}`, "").QID
	if other := b.query("x", "board", ` {"list" : "7"}`, "").QID; other != qid {
		t.Fatalf("%s and %s", qid, other)
	}
	var la, lb list
	la.apply(t, a.readLive())
	lb.apply(t, b.readLive())
	const first = `{"id":1,"title":"b"} {"id":2,"title":"d"}`
	if la.titles() != first || lb.titles() != first {
		t.Fatalf("%q, %q", la.titles(), lb.titles())
	}
	// one commit, one frame; e is beyond the limit
	db.Commit(card(4, "7", "c", ""), card(5, "7", "e", ""), noCard(3))
	db.Commit(card(9, "8", "z", "")) // of another list: nothing
	db.Commit(noCard(1))             // e comes in
	for _, c := range []struct {
		*client
		*list
	}{{a, &la}, {b, &lb}} {
		c.apply(t, c.readLive())
		if c.titles() != `{"id":1,"title":"b"} {"id":4,"title":"c"} {"id":2,"title":"d"}` {
			t.Fatal(c.titles())
		}
		for c.titles() != `{"id":4,"title":"c"} {"id":2,"title":"d"} {"id":5,"title":"e"}` {
			c.apply(t, c.readLive())
		}
	}
	// Another input is another result, beside it on the same connection.
	if m := a.query("2", "board", `{"list":"8"}`, ""); m.QID == qid {
		t.Fatal("one qid for two inputs")
	}
	var l8 list
	l8.apply(t, a.readLive())
	if l8.titles() != `{"id":9,"title":"z"}` {
		t.Fatal(l8.titles())
	}
	a.send(`{"type":"unsubscribe","sid":"1"}`)
	a.want("unsubscribed")
	db.Commit(card(10, "7", "a", ""), card(11, "8", "a", ""))
	l8.apply(t, a.readLive()) // and nothing of list 7
	if l8.titles() != `{"id":11,"title":"a"} {"id":9,"title":"z"}` {
		t.Fatal(l8.titles())
	}
	lb.apply(t, b.readLive())
	if !strings.HasPrefix(lb.titles(), `{"id":10,"title":"a"} {"id":4`) {
		t.Fatal(lb.titles())
	}
	resp := s.get(t, "/v1/queries/board?input="+url.QueryEscape(`{"list":"8"}`), http.StatusOK)
	var once liveMessage
	if err := json.NewDecoder(resp.Body).Decode(&once); err != nil {
		t.Fatal(err)
	}
	var l1 list
	l1.apply(t, once)
	if l1.titles() != l8.titles() {
		t.Fatal(l1.titles())
	}
}

// Shows S28.
func TestLiveQueryResumes(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	db.Commit(card(1, "7", "b", ""))
	s := startBoard(t, tidewire.Options{}, db, board(tidewire.Public))
	a := s.connect()
	a.query("1", "board", `{"list":"7"}`, "")
	var l list
	l.apply(t, a.readLive())
	_ = a.conn.CloseNow()
	testenv.Eventually(t, "gone", func() bool { return s.Stats().Connections == 0 })
	db.Commit(card(2, "7", "a", ""))
	db.Commit(noCard(1))
	b := s.connect()
	since := fmt.Sprintf(`,"since":{"offset":%d,"epoch":%q}`, l.version, l.epoch)
	if m := b.query("1", "board", `{"list":"7"}`, since); m.Recovered == nil || !*m.Recovered || *m.Offset != l.version {
		t.Fatalf("%+v", m)
	}
	for l.titles() != `{"id":2,"title":"a"}` {
		m := b.readLive()
		if m.Type != "patch" {
			t.Fatalf("%+v", m)
		}
		l.apply(t, m)
	}
	// The same on the live subscription, with a position that is nobody's: a snapshot.
	if m := b.query("1", "board", `{"list":"7"}`, `,"since":{"offset":999,"epoch":"other"}`); m.Recovered == nil || *m.Recovered {
		t.Fatalf("%+v", m)
	}
	if m := b.readLive(); m.Type != "snapshot" {
		t.Fatalf("%+v", m)
	}
	db.Commit(card(3, "7", "c", ""))
	l.apply(t, b.readLive())
	// The subscription outlasts a feed that lost its place.
	db.Lose("slot gone")
	db.Commit(card(4, "7", "d", ""))
	for !strings.Contains(l.titles(), `"d"`) {
		l.apply(t, b.readLive())
	}
	if l.titles() != `{"id":2,"title":"a"} {"id":3,"title":"c"} {"id":4,"title":"d"}` {
		t.Fatal(l.titles())
	}
}

// A client that comes to another node with its checksum gets one patch there, and no snapshot.
// Shows S29.
func TestLiveQueryResumesOnAnotherNode(t *testing.T) {
	t.Parallel()
	// Each node follows the same commits.
	one, two := cardsDB(t), cardsDB(t)
	commit := func(w feed.Write) {
		one.Commit(w)
		two.Commit(w)
	}
	commit(card(1, "7", "b", ""))
	first, second := startBoard(t, tidewire.Options{}, one, board(tidewire.Public)), startBoard(t, tidewire.Options{}, two, board(tidewire.Public))
	// Somebody is there already: the node has the window, with versions of its own.
	other := second.connect()
	other.query("1", "board", `{"list":"7"}`, "")
	var theirs list
	theirs.apply(t, other.readLive())
	a := first.connect()
	a.query("1", "board", `{"list":"7"}`, "")
	m := a.readLive()
	var l list
	l.apply(t, m)
	_ = a.conn.CloseNow()
	commit(card(2, "7", "a", ""))
	commit(noCard(1))
	for theirs.titles() != `{"id":2,"title":"a"}` {
		theirs.apply(t, other.readLive())
	}
	b := second.connect()
	since := func(sum string) string {
		return fmt.Sprintf(`,"since":{"offset":%d,"epoch":%q,"sum":%q}`, l.version, l.epoch, sum)
	}
	answer := b.query("1", "board", `{"list":"7"}`, since(m.Sum))
	if answer.Recovered == nil || !*answer.Recovered || answer.Epoch != theirs.epoch {
		t.Fatalf("%+v", answer)
	}
	l.version, l.epoch = *answer.Offset, answer.Epoch
	patch := b.readLive()
	if patch.Type != "patch" || patch.Sum == m.Sum {
		t.Fatalf("%+v", patch)
	}
	if l.apply(t, patch); l.titles() != theirs.titles() || l.version != theirs.version {
		t.Fatalf("%s at %d, not %s at %d", l.titles(), l.version, theirs.titles(), theirs.version)
	}
	commit(card(3, "7", "c", ""))
	if l.apply(t, b.readLive()); l.titles() != `{"id":2,"title":"a"} {"id":3,"title":"c"}` {
		t.Fatal(l.titles())
	}
	// A sum that nothing had: a snapshot.
	l.epoch = "other"
	if answer := b.query("1", "board", `{"list":"7"}`, since("0123456789abcdef")); answer.Recovered == nil || *answer.Recovered {
		t.Fatalf("%+v", answer)
	}
	if m := b.readLive(); m.Type != "snapshot" {
		t.Fatalf("%+v", m)
	}
}

// Shows S43.
func TestLiveQueriesAreRefusedWithACode(t *testing.T) {
	t.Parallel()
	closed := board(nil)
	closed.Name = "closed"
	denied := board(func(context.Context, tidewire.Access) error { return tidewire.ErrDenied })
	denied.Name = "denied"
	s := startBoard(t, tidewire.Options{Limits: tidewire.Limits{LiveQueriesPerConnection: 2}}, cardsDB(t), board(tidewire.Public), closed, denied)
	c := s.connect()
	for _, tc := range []struct{ frame, code string }{
		{`{"type":"subscribe","sid":"1","query":"nothing"}`, "LIVE_QUERY_UNKNOWN"},
		{`{"type":"subscribe","sid":"1","query":"closed","input":{"list":"7"}}`, "TOPIC_FORBIDDEN"},
		{`{"type":"subscribe","sid":"1","query":"denied","input":{"list":"7"}}`, "TOPIC_FORBIDDEN"},
		{`{"type":"subscribe","sid":"1","query":"board"}`, "INPUT_INVALID"},
		{`{"type":"subscribe","sid":"1","query":"board","input":{"list":7}}`, "INPUT_INVALID"},
		{`{"type":"subscribe","sid":"1","query":"board","input":{"list":"7","more":1}}`, "INPUT_INVALID"},
		{`{"type":"subscribe","sid":"1","query":"board","input":[]}`, "INPUT_INVALID"},
		{`{"type":"unsubscribe","sid":"1"}`, "SUBSCRIPTION_UNKNOWN"},
	} {
		c.send(tc.frame)
		c.wantRefused(tc.code)
	}
	c.query("1", "board", `{"list":"7"}`, "")
	c.want("snapshot")
	// the same input under another sid
	c.query("2", "board", `{"list":"7"}`, "")
	c.want("snapshot")
	c.send(`{"type":"unsubscribe","sid":"2"}`)
	c.want("unsubscribed")
	c.send(`{"type":"subscribe","sid":"1","query":"board","input":{"list":"8"}}`)
	c.wantRefused("SUBSCRIPTION_ID_TAKEN")
	c.send(`{"type":"subscribe","sid":"1","channel":"open.a"}`)
	c.wantRefused("SUBSCRIPTION_ID_TAKEN")
	c.query("2", "board", `{"list":"8"}`, "")
	c.want("snapshot")
	c.send(`{"type":"subscribe","sid":"3","query":"board","input":{"list":"9"}}`)
	c.wantRefused("SUBSCRIPTION_LIMIT")
	for path, code := range map[string]wire.Code{
		"nothing": wire.CodeQueryUnknown, "board": wire.CodeInputInvalid, "board?input=x": wire.CodeInputInvalid, "board?wrong=1": wire.CodeQueryInvalid,
	} {
		if p := problemOf(t, s.get(t, "/v1/queries/"+path, code.Info().HTTP)); p.Code != code {
			t.Errorf("%s: %s", path, p.Code)
		}
	}
	none := start(t, tidewire.Options{})
	c = none.connect()
	c.send(`{"type":"subscribe","sid":"1","query":"board"}`)
	c.wantRefused("LIVE_QUERY_UNKNOWN")
	if err := none.Query(board(tidewire.Public)); err == nil {
		t.Error("a query without a database was declared")
	}
}

// The place of a live query may go from one sid to another in one breath.
// Shows S44.
func TestAnotherSidMayTakeThePlaceOfALiveQuery(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	s := startBoard(t, tidewire.Options{}, db, board(tidewire.Public))
	c := s.connect()
	c.query("0", "board", `{"list":"7"}`, "")
	c.want("snapshot")
	for i := range 100 {
		c.send(fmt.Sprintf(`{"type":"unsubscribe","sid":"%d"}`, i), fmt.Sprintf(`{"type":"subscribe","sid":"%d","query":"board","input":{"list":"7"}}`, i+1))
		for seen := 0; seen < 3; { // in any order
			switch m := c.readLive(); m.Type {
			case "unsubscribed", "subscribed", "snapshot":
				seen++
			case "patch":
			default:
				t.Fatalf("%+v", m)
			}
		}
		db.Commit(card(int64(i%3), "7", fmt.Sprint(i), ""))
		if m := c.readLive(); m.Type != "patch" {
			t.Fatalf("round %d: %+v", i, m)
		}
	}
}

// Each sees what the policy shows; when the attributes change, what is shown changes with
// them.
// Shows S02 and S04.
func TestListShowsWhatTheActorMaySee(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	db.Commit(card(1, "7", "a", "red"), card(2, "7", "b", "blue"))
	q := board(tidewire.Public)
	q.Visible = "org = $actor.org"
	secret := []byte("a-secret-of-at-least-32-bytes-0123")
	jwt, err := auth.NewJWT(auth.JWTOptions{Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	token := func(org string) string {
		tok, err := auth.Sign(secret, auth.Identity{Subject: "ann", ExpiresAt: time.Now().Add(time.Hour), Claims: map[string]any{"org": org}})
		if err != nil {
			t.Fatal(err)
		}
		return tok
	}
	s := startBoard(t, tidewire.Options{Authenticate: tidewire.AuthenticateWith(jwt), Reauthenticate: tidewire.ReauthenticateWith(jwt)}, db, q)
	red, blue := s.connectAs(token("red")), s.connectAs(token("blue"))
	qid := red.query("1", "board", `{"list":"7"}`, "").QID
	blue.query("1", "board", `{"list":"7"}`, "")
	var lr, lb list
	lr.apply(t, red.readLive())
	lb.apply(t, blue.readLive())
	if lr.titles() != `{"id":1,"title":"a"}` || lb.titles() != `{"id":2,"title":"b"}` {
		t.Fatalf("%q, %q", lr.titles(), lb.titles())
	}
	db.Commit(card(1, "7", "a", "blue")) // it leaves one policy, as a delete, and enters the other
	lr.apply(t, red.readLive())
	lb.apply(t, blue.readLive())
	if lr.titles() != "" || lb.titles() != `{"id":1,"title":"a"} {"id":2,"title":"b"}` {
		t.Fatalf("%q, %q", lr.titles(), lb.titles())
	}
	told := red.renew(token("blue"), 2)
	if m := told[0]; m.Type != "subscribed" || m.SID != "1" || m.QID == qid {
		t.Fatalf("%+v", m)
	}
	lr.apply(t, told[1])
	if lr.titles() != lb.titles() {
		t.Fatal(lr.titles())
	}
}

// No query over an entity shows a row or a column that the entity does not, and what it has of
// its own holds beside it.
// Shows S04.
func TestEntityBoundsItsQueries(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	db.Commit(card(1, "7", "a", "red"), card(2, "7", "b", "blue"), card(3, "8", "c", "red"), card(4, "7", "secret", "red"))
	shown := func(_ json.RawMessage, r live.PolicyRow) (bool, error) {
		title, _ := r.Value("title")
		return title.Text() != "secret", nil
	}
	entity := tidewire.Entity{Name: "card", From: "cards", Visible: "org = 'red'", Columns: []string{"title", "list"}, Policy: shown}
	q := func(name, where, visible string, policy live.Policy, columns ...string) tidewire.Query {
		return tidewire.Query{Entity: "card", Guard: tidewire.Public, Policy: policy, Definition: query.Definition{Name: name, Where: where, Visible: visible, Columns: columns}}
	}
	of8 := func(_ json.RawMessage, r live.PolicyRow) (bool, error) {
		list, _ := r.Value("list")
		return list.Text() == "8", nil
	}
	undecided := func(json.RawMessage, live.PolicyRow) (bool, error) { return true, errors.New("no idea") }
	s := start(t, tidewire.Options{Database: db, Backend: auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})}, func(n *tidewire.Node) error {
		errs := []error{n.Entity(entity)}
		for _, q := range []tidewire.Query{
			q("all", "", "", nil),
			q("either", "list = '7' OR list = '8'", "org = 'blue' OR list = '8'", nil),
			q("seven", "list = '7'", "", nil, "title"),
			q("visible", "", "TRUE", nil),
			q("policy", "", "", of8, "title"),
			q("open", "", "", func(json.RawMessage, live.PolicyRow) (bool, error) { return true, nil }, "title"),
			q("undecided", "", "", undecided, "title"), // of what the entity hides, its no is enough
		} {
			errs = append(errs, n.Query(q))
		}
		return errors.Join(errs...)
	})
	const one, three = `{"id":1,"list":"7","title":"a"}`, `{"id":3,"list":"8","title":"c"}`
	for name, want := range map[string]string{
		"all": one + " " + three, "either": three, "seven": `{"id":1,"title":"a"}`, "visible": one + " " + three, "policy": `{"id":3,"title":"c"}`,
		"open": `{"id":1,"title":"a"} {"id":3,"title":"c"}`, "undecided": "",
	} {
		var m liveMessage
		if err := json.NewDecoder(s.get(t, "/v1/queries/"+name, http.StatusOK).Body).Decode(&m); err != nil {
			t.Fatal(err)
		}
		var l list
		l.apply(t, m)
		if l.titles() != want {
			t.Errorf("%s shows %s, want %s", name, l.titles(), want)
		}
	}
	c := s.connect()
	c.query("1", "all", `{}`, "")
	var l list
	l.apply(t, c.readLive())
	db.Commit(card(1, "7", "a", "blue")) // it leaves what the entity shows
	m := c.readLive()
	l.apply(t, m)
	if l.titles() != three || len(m.Ops) != 1 || string(m.Ops[0].Del) != "1" {
		t.Errorf("%s after %+v", l.titles(), m)
	}

	from := board(tidewire.Public)
	for name, err := range map[string]error{
		`the table public.cards belongs to an entity`: s.Query(from),
		`there is no entity "none"`:                   s.Query(tidewire.Query{Entity: "none", Definition: query.Definition{Name: "x"}}),
		`leave From out`:                              s.Query(tidewire.Query{Entity: "card", Definition: query.Definition{Name: "x", From: "cards"}}),
		`entity "card" does not show column "org"`:    s.Query(q("x", "", "", nil, "title", "org")),
		`entity "card": declared twice`:               s.Entity(entity),
		`query "board": declared twice`:               startBoard(t, tidewire.Options{}, cardsDB(t), from).Query(from),
		`entity "": an entity needs a name`:           s.Entity(tidewire.Entity{From: "cards"}),
		`entity "x": an entity needs a name`:          s.Entity(tidewire.Entity{Name: "x"}),
		`entity "x": there is no database`:            start(t, tidewire.Options{}).Entity(tidewire.Entity{Name: "x", From: "cards"}),
		`query "board" names the table cards itself`:  startBoard(t, tidewire.Options{}, cardsDB(t), from).Entity(entity),
	} {
		if !errors.Is(err, &wire.Error{Code: wire.CodeConfigInvalid}) || !strings.Contains(err.Error(), name) {
			t.Errorf("%v, want %s", err, name)
		}
	}
	// Two entities may be over one table: a query says which it means.
	entity.Name = "other"
	if err := s.Entity(entity); err != nil {
		t.Error(err)
	}
}

// probing is a database whose feed may fail.
type probing struct {
	*feed.Memory
	gone atomic.Bool // probes fail from now on
	err  error
	hold chan struct{} // a probe waits until it is closed; nil for none
}

func (p *probing) Probe(ctx context.Context) error {
	if p.hold != nil {
		select {
		case <-p.hold:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if p.gone.Load() {
		return errors.New("gone")
	}
	if p.err != nil {
		return p.err
	}
	return p.Memory.Probe(ctx)
}

// stalledReads is a database whose reads end only with their context.
type stalledReads struct {
	*feed.Memory
	timedOut atomic.Bool
}

func (db *stalledReads) Read(ctx context.Context, _ func(feed.Snapshot) error) error {
	<-ctx.Done()
	db.timedOut.CompareAndSwap(false, errors.Is(ctx.Err(), context.DeadlineExceeded))
	return ctx.Err()
}

func TestASubscriptionThatEndsBeforeItsRowsLeavesNoReadBehind(t *testing.T) {
	t.Parallel()
	keys := auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})
	db := &stalledReads{Memory: cardsDB(t)}
	s := start(t, tidewire.Options{Database: db, Backend: keys}, func(n *tidewire.Node) error {
		return n.Query(board(tidewire.Public))
	})
	awaitEntries := func(want int) {
		testenv.Eventually(t, fmt.Sprint(want, " results"), func() bool {
			body, _ := io.ReadAll(s.get(t, "/metrics", http.StatusOK).Body)
			return strings.Contains(string(body), fmt.Sprintf("\ntidewire_live_entries %d\n", want))
		})
	}
	const count = 20 // more than there are readers
	c := s.connect()
	for list := range count {
		c.send(fmt.Sprintf(`{"type":"subscribe","sid":"%d","query":"board","input":{"list":"%[1]d"}}`, list))
	}
	awaitEntries(count)
	for list := range count {
		c.send(fmt.Sprintf(`{"type":"unsubscribe","sid":"%d"}`, list))
	}
	awaitEntries(0)
	if db.timedOut.Load() {
		t.Error("the results were kept until their reads had timed out")
	}
	if logs := s.logs.String(); strings.Contains(logs, "canceled") {
		t.Errorf("the ended subscriptions are logged as failures: %s", logs)
	}
}

// Readiness turns red when a probe through the database's feed does not come back; the
// engine's figures are among the metrics.
// Shows S51.
func TestReadinessProvesTheFeed(t *testing.T) {
	t.Parallel()
	db := &probing{Memory: cardsDB(t)}
	s := start(t, tidewire.Options{Database: db, Backend: auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})}, func(n *tidewire.Node) error {
		return n.Query(board(tidewire.Public))
	})
	testenv.Eventually(t, "ready", func() bool {
		resp, err := http.Get(s.http.URL + "/readyz")
		if err != nil {
			return false
		}
		_ = resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	c := s.connect()
	c.query("1", "board", `{"list":"7"}`, "")
	c.want("snapshot")
	body, err := io.ReadAll(s.get(t, "/metrics", http.StatusOK).Body)
	if err != nil || !strings.Contains(string(body), "\ntidewire_live_entries 1\n") {
		t.Errorf("%v, %s", err, body)
	}
	db.gone.Store(true)
	for range 3 {
		if p := problemOf(t, s.get(t, "/readyz", http.StatusServiceUnavailable)); p.Code != wire.CodeDatabaseUnavailable {
			t.Errorf("%+v", p)
		}
	}
	if n := strings.Count(s.logs.String(), "probe of the database failed"); n != 1 {
		t.Errorf("%d lines about one failure", n)
	}
}

// A subscriber that does not read for a while ends with the list as it is, whatever it missed.
// Shows S20.
func TestSlowSubscriberEndsCurrent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db := cardsDB(t)
	q := board(tidewire.Public)
	q.Limit = 0
	s := startBoard(t, tidewire.Options{Limits: tidewire.Limits{QueueMessages: 64, QueueBytes: 512 << 10}}, db, q)
	c := s.connect()
	c.query("1", "board", `{"list":"7"}`, "")
	pad := strings.Repeat("x", 4000)
	const commits = 3000
	for i := range commits {
		db.Commit(card(int64(i%20), "7", fmt.Sprintf("%06d%s", i, pad), ""))
	}
	var l list
	last := fmt.Sprintf(`"title":"%06d`, commits-1)
	for !strings.Contains(l.titles(), last) {
		l.apply(t, c.readLive())
	}
	for i := commits - 20; i < commits; i++ {
		if !strings.Contains(l.titles(), fmt.Sprintf(`"title":"%06d`, i)) {
			t.Fatalf("%d is missing", i)
		}
	}
	if len(l.rows) != 20 {
		t.Fatalf("%d rows", len(l.rows))
	}
}

// A client that comes back with its checksum gets one patch. It is the one that fits its rows also
// when there was no room for it at first, and it was made again.
//
// Shows S29.
func TestPatchForReturningClientFitsAfterAFullQueue(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	q := board(tidewire.Public)
	q.Limit = 0
	s := startBoard(t, tidewire.Options{}, db, q)
	witness, a, b := s.connect(), s.connect(), s.connect()
	qid := witness.query("1", "board", `{"list":"7"}`, "").QID
	witness.want("snapshot")
	a.query("1", "board", `{"list":"7"}`, "")
	first := a.readLive()
	var l list
	l.apply(t, first)
	pad := strings.Repeat("x", 30<<10)
	for i := range 8 {
		db.Commit(card(int64(i), "7", fmt.Sprint(i, pad), ""))
		witness.readLive()
	}
	b.subscribe("0", "open.x")
	testenv.Eventually(t, "the kernel takes no more", func() bool { // b does not read
		enough := s.buffered() >= 420<<10
		for s.buffered() < 420<<10 {
			if _, err := s.Publish(t.Context(), "open.x", pad[:16<<10], tidewire.PublishOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		return enough
	})
	b.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","query":"board","input":{"list":"7"},"since":{"offset":9,"epoch":"another","sum":%q}}`, first.Sum))
	testenv.Eventually(t, "b is behind", func() bool { return s.Subscribers("?"+qid) == 3 })
	for len(l.rows) < 8 {
		switch m := b.readLive(); m.Type {
		case "message":
		case "subscribed":
			if m.Recovered == nil || !*m.Recovered {
				t.Fatalf("%+v", m)
			}
			l.version = *m.Offset
		default:
			if l.apply(t, m); len(l.rows) != 8 {
				t.Fatalf("after the %s there are %d rows, want 8", m.Type, len(l.rows))
			}
		}
	}
}

// Rows that moved by a column which clients do not see have the same checksum. A client that comes
// back to another node gets them in their new order.
//
// Shows S29.
func TestReturningClientGetsTheOrderOfHiddenColumns(t *testing.T) {
	t.Parallel()
	q := board(tidewire.Public)
	q.Order = "org"
	before, after := cardsDB(t), cardsDB(t) // one database, before and after a restart of the node
	before.Commit(card(1, "7", "a", "1"), card(2, "7", "b", "2"))
	after.Commit(card(1, "7", "a", "3"), card(2, "7", "b", "2"))
	a := startBoard(t, tidewire.Options{}, before, q).connect()
	a.query("1", "board", `{"list":"7"}`, "")
	first := a.readLive()
	var l list
	l.apply(t, first)
	b := startBoard(t, tidewire.Options{}, after, q).connect()
	answer := b.query("1", "board", `{"list":"7"}`, fmt.Sprintf(`,"since":{"offset":%d,"epoch":%q,"sum":%q}`, l.version, l.epoch, first.Sum))
	if *answer.Recovered {
		l.version, l.epoch = *answer.Offset, answer.Epoch
	}
	l.apply(t, b.readLive())
	if want := `{"id":2,"title":"b"} {"id":1,"title":"a"}`; l.titles() != want {
		t.Errorf("recovered %t: the client has %s, want %s", *answer.Recovered, l.titles(), want)
	}
}

// A list for which the new rights are no good ends, and the client is told so.
//
// Shows S04.
func TestListThatTheNewRightsCannotReadEnds(t *testing.T) {
	t.Parallel()
	db := cardsDB(t)
	q := board(tidewire.Public)
	q.Visible = "org = $actor.org"
	s := startBoard(t, tidewire.Options{Authenticate: orgOfRequest, Reauthenticate: func(context.Context, string) (*tidewire.Grant, error) {
		// of another type
		return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann", Claims: map[string]any{"org": []string{"blue"}}}}, nil
	}}, db, q)
	ann := s.connectAs("ann/red")
	ann.query("1", "board", `{"list":"7"}`, "")
	ann.want("snapshot")
	ann.send(`{"type":"auth","token":"x"}`)
	ann.await("the empty result", func(m message) bool { return m.Type == "snapshot" && m.Epoch == "withdrawn" })
	m := ann.await("the end of the list", func(m message) bool { return m.Type == "unsubscribed" })
	if m.SID != "1" || m.Code != "INPUT_INVALID" {
		t.Errorf("got %+v, want unsubscribed", m)
	}
}

// Shows S04.
func TestActorMayHaveManyAttributes(t *testing.T) {
	t.Parallel()
	q := board(tidewire.Public)
	q.Visible = "org = $actor.org"
	claims := map[string]any{"org": "red"}
	for i := range 100 {
		claims[fmt.Sprint("c", i)] = i
	}
	s := startBoard(t, tidewire.Options{Authenticate: func(*http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann", Claims: claims}}, nil
	}}, cardsDB(t), q)
	s.connect().query("1", "board", `{"list":"7"}`, "")
}

// A client with many connections leaves live queries to others, however many it asks for. What
// others hold already costs it nothing.
// Shows S06.
func TestOneClientCannotTakeAllLiveQueries(t *testing.T) {
	t.Parallel()
	s := startBoard(t, tidewire.Options{Authenticate: bearer, Limits: tidewire.Limits{LiveQueries: 40}}, cardsDB(t), board(tidewire.Public))
	ask := func(c *client, list int) string {
		c.send(fmt.Sprintf(`{"type":"subscribe","sid":"%d","query":"board","input":{"list":"%d"}}`, list, list))
		m := c.await("an answer", func(m message) bool { return m.Type == "subscribed" || m.Type == "refused" })
		if m.Code != "" && (m.Code != "SUBSCRIPTION_LIMIT" || m.RetryAfterMs == 0) {
			t.Fatalf("refused with %+v", m)
		}
		return m.Type
	}
	got := 0
	for i := range 5 {
		c := s.connectAs("ok-mallory")
		for list := range 10 {
			if ask(c, 10*i+list) == "subscribed" {
				got++
			}
		}
	}
	if got != 20 {
		t.Errorf("a client got %d of 40 live queries, want half", got)
	}
	ann, bob := s.connectAs("ok-ann"), s.connectAs("ok-bob")
	for list := range 10 {
		if ask(ann, 100+list) != "subscribed" {
			t.Errorf("another client did not get its live query %d", list)
		}
		if ask(bob, list) != "subscribed" || ask(bob, 100+list) != "subscribed" {
			t.Errorf("a client did not get live query %d, which another one holds", list)
		}
	}
}
