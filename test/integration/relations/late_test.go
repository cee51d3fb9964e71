package relations_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// rawPage is a connection whose frames a test reads one by one.
type rawPage struct {
	t    *testing.T
	conn *websocket.Conn
}

type pageFrame struct {
	Type, SID, Code string
	Commit          uint64
	Spare           bool
	QID, Epoch      string
	Version         uint64
	Harmless        *struct {
		Epoch    string
		From, To uint64
	}
	Ops []struct {
		Put *struct{ ID int }
		Del *int
	}
}

func openRawPage(t *testing.T, url, user string) *rawPage {
	conn, _, err := app.Dial(t, url, websocket.DialOptions{HTTPHeader: http.Header{"User": {user}}})
	check(t, err)
	p := &rawPage{t, conn}
	p.send(`{"type":"hello","protocol":1}`)
	p.want("welcome")
	return p
}

func (p *rawPage) send(format string, args ...any) {
	check(p.t, p.conn.Write(p.t.Context(), websocket.MessageText, fmt.Appendf(nil, format, args...)))
}

const anyFrame = "any"

// want reads a frame of each type. It skips changes of the status, which a slow machine may cause.
func (p *rawPage) want(types ...string) (frames []pageFrame) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), testenv.Patience)
	defer cancel()
	for len(frames) < len(types) {
		_, data, err := p.conn.Read(ctx)
		check(p.t, err)
		var f pageFrame
		check(p.t, json.Unmarshal(data, &f))
		if f.Type == "status" {
			continue
		}
		if want := types[len(frames)]; f.Type != want && want != anyFrame {
			p.t.Fatalf("after %+v: %s, want %q", frames, data, types)
		}
		frames = append(frames, f)
	}
	return frames
}

// sync returns when the server has handled all that was sent, and has nothing else to say.
func (p *rawPage) sync() {
	p.t.Helper()
	p.send(`{"type":"reach","id":"1"}`)
	p.want("reached")
}

// stoppable is a database whose reads, commits and probes wait while stopped, delayed and probing
// are locked.
type stoppable struct {
	feed.Database
	feed.Sink
	stopped, delayed, probing sync.RWMutex

	finished atomic.Int64 // reads
	commits  atomic.Int64 // that the engine has matched
}

func (s *stoppable) Run(ctx context.Context, sink feed.Sink) error {
	s.Sink = sink
	return s.Database.Run(ctx, s)
}

func (s *stoppable) Commit(tx *feed.Tx) {
	s.delayed.RLock()
	defer s.delayed.RUnlock()
	s.Sink.Commit(tx)
	if len(tx.Changes) > 0 {
		s.commits.Add(1)
	}
}

func (s *stoppable) Unwrap() feed.Database { return s.Database }

func (s *stoppable) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	s.stopped.RLock()
	defer s.stopped.RUnlock()
	defer s.finished.Add(1)
	return s.Database.Read(ctx, f)
}

func (s *stoppable) Probe(ctx context.Context) error {
	s.probing.RLock()
	defer s.probing.RUnlock()
	return s.Database.Probe(ctx)
}

// lanes serves a board whose first task is in the lists "todo" and "red".
type lanes struct {
	*app.Database
	t     *testing.T
	url   string
	reads *stoppable
}

// ownLanes does not pin what the rule reads, so each user has results of their own.
const ownLanes = " AND id >= $project"

func onLanes(t *testing.T, test func(*testing.T, *lanes)) {
	testenv.Extend(t, timing.MaxLate)
	testenv.Extend(t, timing.RevokeAfter)
	for name, where := range map[string]string{"own": ownLanes, "shared": " AND project = $project"} {
		t.Run(name, func(t *testing.T) {
			app.OnDatabases(t, func(t *testing.T, db *app.Database) { test(t, startLanes(t, db, where)) })
		})
	}
}

func startLanes(t *testing.T, db *app.Database, where string) *lanes {
	db.Exec(`CREATE TABLE task (id integer PRIMARY KEY, project integer, lane integer);
		CREATE TABLE note (id integer PRIMARY KEY, task integer);
		CREATE TABLE label (id integer PRIMARY KEY, task integer, color integer);
		CREATE TABLE member (id integer PRIMARY KEY, project integer, who text);
		INSERT INTO task VALUES (1, 1, 1), (2, 1, 1); INSERT INTO note VALUES (1, 1);
		INSERT INTO label VALUES (1, 1, 1); INSERT INTO member VALUES (1, 1, 'ann')`)
	l := &lanes{Database: db, t: t, reads: &stoppable{Database: db.Open(app.OpenOptions{})}}
	ann := func(*http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann"}}, nil
	}
	node := app.NewNode(t, tidewire.Options{Database: l.reads, Authenticate: ann})
	check(t, node.Entity(tidewire.Entity{Name: "note", From: "note"}))
	for _, def := range []query.Definition{
		{Name: "todo", Where: "lane = 1"},
		{Name: "done", Where: "lane = 2", Include: map[string]query.Include{"notes": {Count: "note", By: "task"}}},
		{Name: "searched", Where: "coalesce(lane, 0) = 2"},
		{Name: "red", Where: "id IN (SELECT task FROM label WHERE color = 1)"},
		{Name: "blue", Where: "id IN (SELECT task FROM label WHERE color = 2)"},
	} {
		def.From = "task"
		def.Where += where
		def.Visible = "project IN (SELECT project FROM member WHERE who = $actor.id)"
		check(t, node.Query(tidewire.Query{Definition: def, Guard: tidewire.Public}))
	}
	l.url = app.Serve(t, node, "").URL
	return l
}

func (l *lanes) open(together bool, names ...string) *rawPage {
	p := openRawPage(l.t, l.url, "ann")
	for _, name := range names {
		p.send(`{"type":"subscribe","sid":%q,"query":%[1]q,"input":{"project":1},"edits":true,"together":%t}`, name, together)
		p.want("subscribed", "snapshot")
	}
	p.sync()
	return p
}

func (l *lanes) stopReads() (resume func()) {
	l.reads.stopped.Lock()
	resume = sync.OnceFunc(l.reads.stopped.Unlock)
	l.t.Cleanup(resume)
	return resume
}

func (p *rawPage) wantOneCommit(types ...string) {
	p.t.Helper()
	frames := p.want(types...)
	if slices.ContainsFunc(frames, func(f pageFrame) bool { return f.Commit == 0 || f.Commit != frames[0].Commit }) {
		p.t.Errorf("%+v are not of one commit", frames)
	}
}

func TestAMovedRowIsInExactlyOneList(t *testing.T) {
	onLanes(t, func(t *testing.T, l *lanes) {
		waits := l.open(true, "todo", "done", "searched")
		released, unconcerned := l.open(false, "todo", "done"), l.open(true, "todo", "blue")
		resume := l.stopReads()
		l.Exec("UPDATE task SET lane = 2 WHERE id = 1")
		released.wantOneCommit("patch", "settled")
		unconcerned.wantOneCommit("patch", "settled")
		resume()
		waits.wantOneCommit("patch", "patch", "patch", "settled")
		if late := released.want("patch")[0]; late.Commit != 0 {
			t.Errorf("a client that has not asked got %+v", late)
		}
		released.sync()

		bothRead := l.open(true, "red", "blue")
		l.Exec("UPDATE label SET color = 2")
		bothRead.wantOneCommit("patch", "patch", "settled")
	})
}

func TestARevocationWaitsForNoOtherList(t *testing.T) {
	const move, hide = "UPDATE task SET lane = 2 WHERE id = 1", "UPDATE task SET project = 9 WHERE id = 2"
	t.Run("in the same commit", func(t *testing.T) {
		onLanes(t, func(t *testing.T, l *lanes) {
			p := l.open(true, "todo", "done")
			l.stopReads()
			check(t, l.Begin(move+"; "+hide).Commit())
			p.wantOneCommit("patch", "settled")
		})
	})
	t.Run("behind a commit that waits", func(t *testing.T) {
		onLanes(t, func(t *testing.T, l *lanes) {
			p := l.open(true, "todo", "done")
			l.stopReads()
			l.Exec(move)
			p.want("patch")
			l.Exec(hide)
			p.want("patch", "settled")
		})
	})
}

func TestASlowListIsNotWaitedForLong(t *testing.T) {
	t.Parallel()
	l := startLanes(t, app.NewDatabase(t, app.SQLite), ownLanes)
	p := l.open(true, "todo", "done")
	resume := l.stopReads()
	l.Exec("UPDATE task SET lane = 2 WHERE id = 1")
	p.wantOneCommit("patch", "settled")
	resume()
	p.want("patch")
	p.sync()
}

// holdingPage applies frames as the protocol prescribes, but has no timeout.
type holdingPage struct {
	held      []pageFrame
	unsettled map[uint64]bool
	lists     map[int]map[string]bool // the ids of the results that show each task
}

func newHoldingPage() *holdingPage {
	return &holdingPage{unsettled: map[uint64]bool{}, lists: map[int]map[string]bool{}}
}

// followMoves takes the frames of all commits so far, and wants each task in one list throughout.
func (h *holdingPage) followMoves(p *rawPage) {
	p.send(`{"type":"reach","id":"1"}`)
	var burst []string
	for reached := false; !reached || len(h.held) > 0; {
		f := p.want(anyFrame)[0]
		burst = append(burst, fmt.Sprintf("\n%s %d %.4s %s", f.Type, f.Commit, f.QID, must(json.Marshal(f.Ops))))
		reached = reached || f.Type == "reached"
		h.take(f)
		for id, lists := range h.lists {
			if len(lists) != 1 {
				p.t.Fatalf("task %d is in %d lists after %s", id, len(lists), burst)
			}
		}
	}
}

func (h *holdingPage) take(f pageFrame) {
	if f.Type == "settled" {
		delete(h.unsettled, f.Commit)
	} else {
		h.held = append(h.held, f)
		h.unsettled[f.Commit] = true
	}
	delete(h.unsettled, 0)
	lowest := slices.Min(append(slices.Collect(maps.Keys(h.unsettled)), math.MaxUint64))
	var waiting []pageFrame
	for _, f := range h.held {
		if f.Commit >= lowest || slices.ContainsFunc(waiting, func(o pageFrame) bool { return o.QID == f.QID }) {
			waiting = append(waiting, f)
		} else {
			h.apply(f)
		}
	}
	h.held = waiting
}

func (h *holdingPage) apply(f pageFrame) {
	for _, op := range f.Ops {
		if op.Del != nil {
			delete(h.lists[*op.Del], f.QID)
		} else if op.Put != nil {
			if h.lists[op.Put.ID] == nil {
				h.lists[op.Put.ID] = map[string]bool{}
			}
			h.lists[op.Put.ID][f.QID] = true
		}
	}
}

func TestRowsThatMoveInBurstsAreInExactlyOneList(t *testing.T) {
	onLanes(t, func(t *testing.T, l *lanes) {
		l.moveInBursts(l.open(true, "todo", "done"), "lane")
	})
}

func TestRowsThatMoveInBurstsAreInOneListUnderEveryKindOfRule(t *testing.T) {
	for _, columns := range [][]string{{"lane"}, {"lane", "project"}} {
		t.Run(fmt.Sprint(columns), func(t *testing.T) {
			onProjects(t, "shared", func(t *testing.T, l projects) {
				p := l.openWith("counted", 1, 2)
				for i, name := range []string{"annotated", "policed"} {
					p.askForLane(name, 2, i+1, "null")
					p.want("subscribed", "snapshot")
				}
				p.sync()
				l.moveInBursts(p, columns...)
			})
		})
	}
}

// moveInBursts switches columns of four new tasks between 1 and 2, and checks each screen.
func (l *lanes) moveInBursts(p *rawPage, columns ...string) {
	t := l.t
	random := testenv.NewRand(testenv.Seed(t), 0)
	h := newHoldingPage()
	l.Exec("INSERT INTO task VALUES (10, 1, 1), (11, 1, 1), (12, 1, 2), (13, 1, 2)")
	for range 20 {
		for range 6 {
			l.Exec(fmt.Sprintf("UPDATE task SET %s = 3 - %[1]s WHERE id = %[2]d", pick(random, columns...), 10+random.IntN(4)))
		}
		h.followMoves(p)
	}
	if len(h.lists) != 4 {
		t.Errorf("the page has the tasks %v", h.lists)
	}
}
