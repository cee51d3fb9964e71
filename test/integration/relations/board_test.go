package relations_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

// In a board test, the users 1 to 8 are members of project 1, which has the issues 1 to 400. Each
// issue has two labels and three comments.
const boardDDL = `
	CREATE TABLE person (id integer PRIMARY KEY, name text);
	CREATE TABLE label (id integer PRIMARY KEY, name text);
	CREATE TABLE member (person_id integer, project_id integer, PRIMARY KEY (person_id, project_id));
	CREATE TABLE issue (id integer PRIMARY KEY, project_id integer, title text, assignee_id integer REFERENCES person);
	CREATE TABLE issue_label (issue_id integer REFERENCES issue, label_id integer REFERENCES label, PRIMARY KEY (issue_id, label_id));
	CREATE TABLE comment (id integer PRIMARY KEY, issue_id integer REFERENCES issue, minutes integer);
	CREATE TABLE visit (person_id integer, issue_id integer REFERENCES issue, PRIMARY KEY (issue_id, person_id));
	CREATE INDEX by_issue ON comment (issue_id);
	WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400) INSERT INTO person SELECT i, 'p' FROM n;
	INSERT INTO label SELECT id, 'l' FROM person WHERE id <= 6;
	INSERT INTO member SELECT id, 1 FROM person WHERE id <= 8;
	INSERT INTO issue SELECT id, 1, 'open', 1 + id % 5 FROM person;
	INSERT INTO issue_label SELECT i.id, l.id FROM issue i, label l WHERE l.id IN (1 + i.id % 2, 3 + i.id % 2);
	INSERT INTO comment SELECT 3 * i.id + l.id, i.id, l.id FROM issue i, label l WHERE l.id <= 3`

const stranger = 9

func boardIncludes() map[string]query.Include {
	return map[string]query.Include{
		"assignee": {One: "person", By: "assignee_id"},
		"labels":   {Many: "label", Through: "issue_label (issue_id, label_id)", Columns: keyOnly},
		"comments": {Count: "comment", By: "issue_id"},
		"minutes":  {Sum: "comment.minutes", By: "issue_id"},
	}
}

// board is an engine over the board's tables that counts what it reads, and keeps its frames.
type board struct {
	*engine
	db         *database
	statements atomic.Int64
	rows       atomic.Int64
	feed       sync.Mutex // locked: the feed stands still
	people     sync.Mutex // locked: statements on person wait
	tables     sync.Map   // the names of those that were read
	published  map[*live.Entry][]live.Frame
}

func newBoard(t *testing.T, db *database, o live.Options, tables ...string) *board {
	for _, name := range tables {
		db.table(name)
	}
	b := &board{engine: &engine{t: t}, db: db, published: map[*live.Entry][]live.Frame{}}
	o.Database = counting{gated{delayed{db.Database, &b.feed}, &b.gate, &b.held}, b}
	o.Debounce, o.Linger = time.Millisecond, -1
	o.Publish = func(en *live.Entry, f live.Frame) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.published[en] = append(b.published[en], f)
	}
	b.Engine = run(t, o)
	return b
}

func withBoard(t *testing.T, o live.Options, test func(t *testing.T, b *board)) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(boardDDL)
		b := newBoard(t, db, o, "person", "label", "member", "issue", "issue_label", "comment", "visit")
		check(t,
			b.DeclareEntity(live.Entity{Name: "issue", From: "issue", Visible: "project_id IN (SELECT project_id FROM member WHERE person_id = $actor.id)"}),
			b.DeclareEntity(live.Entity{Name: "comment", From: "comment", Visible: "issue_id IN VISIBLE issue"}),
			b.DeclareEntity(live.Entity{Name: "visit", From: "visit", Visible: "person_id = $actor.id"}),
			b.DeclareEntity(live.Entity{Name: "person", From: "person"}),
			b.DeclareEntity(live.Entity{Name: "label", From: "label"}),
			b.DeclareOver("issue", query.Definition{Name: "board", Where: "project_id = $p", Order: "id DESC", Limit: 20, Include: boardIncludes()}, nil),
		)
		test(t, b)
	})
}

// viewers opens a query for the users 1 to n.
func (b *board) viewers(name, input string, n int) (entries []*live.Entry) {
	for user := 1; user <= n; user++ {
		entries = append(entries, b.open(name, input, user))
	}
	return entries
}

// cost is what was read.
type cost struct{ statements, rows int64 }

func (b *board) costOf(f func()) cost {
	before := cost{b.statements.Load(), b.rows.Load()}
	f()
	return cost{b.statements.Load() - before.statements, b.rows.Load() - before.rows}
}

// tablesRead returns the sorted names of the tables whose rows f causes to be read.
func (b *board) tablesRead(f func()) (names []string) {
	b.tables.Clear()
	f()
	for name := range b.tables.Range {
		names = append(names, name.(string))
	}
	slices.Sort(names)
	return names
}

// write commits a transaction, and waits until the entries show it.
func (b *board) write(entries []*live.Entry, sql string, args ...any) cost {
	b.t.Helper()
	return b.costOf(func() {
		b.db.exec(fmt.Sprintf(sql, args...))
		b.settle(entries...)
	})
}

// takeFrames returns the frames of an entry since the last call.
func (b *board) takeFrames(en *live.Entry) []live.Frame {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer delete(b.published, en)
	return b.published[en]
}

type counting struct {
	feed.Database
	board *board
}

func (c counting) Unwrap() feed.Database { return c.Database }

func (c counting) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return c.Database.Read(ctx, func(s feed.Snapshot) error {
		counted := countingSnapshot{s, c.board}
		if batches, ok := s.(feed.BatchSnapshot); ok {
			return f(countingBatches{counted, batches})
		}
		return f(counted)
	})
}

type countingSnapshot struct {
	feed.Snapshot
	board *board
}

func (s countingSnapshot) Select(ctx context.Context, read feed.Select) ([]row.Row, error) {
	if read.Table.Table == "person" {
		s.board.people.Lock()
		defer s.board.people.Unlock()
	}
	s.board.tables.Store(read.Table.Table, true)
	rows, err := s.Snapshot.Select(ctx, read)
	s.board.statements.Add(1)
	s.board.rows.Add(int64(len(rows)))
	return rows, err
}

type countingBatches struct {
	countingSnapshot
	batches feed.BatchSnapshot
}

func (s countingBatches) SelectMany(ctx context.Context, b feed.Batch, f func(int, row.Row)) error {
	s.board.tables.Store(b.Table.Table, true)
	s.board.statements.Add(1)
	return s.batches.SelectMany(ctx, b, func(i int, r row.Row) {
		s.board.rows.Add(1)
		f(i, r)
	})
}
