package relations_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// identityUsers is the number of users, each with a project of more issues than a result keeps.
const identityUsers = 4

// identityCost is what a transaction makes the engine read.
type identityCost struct{ statements, rows uint64 }

var identityWrites = []string{
	"UPDATE issues SET body = 'x' WHERE id = 5",
	"UPDATE issues SET body = (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) i) WHERE id = 6",
	"UPDATE issues SET title = 'crash', points = 9 WHERE id = 6",
	"UPDATE issues SET title = repeat('crash ', 20) WHERE id = 7",
	"UPDATE issues SET body = 'y' WHERE id = 7",
	"UPDATE issues SET open = FALSE WHERE id = 9",
	"UPDATE issues SET project_id = 2 WHERE id = 13",
	"INSERT INTO issues VALUES (-1, 1, 1, 'crash', '', TRUE, 1)",
	"DELETE FROM issues WHERE id = -1",
	"DELETE FROM issues WHERE id = 7",
	"UPDATE people SET email = 'x' WHERE id = 1",
}

// measureIdentity opens a query for each user, and returns what each of identityWrites costs and
// leads to.
func measureIdentity(t *testing.T, identity string, def query.Definition) (costs []identityCost, results []string) {
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(fmt.Sprintf(`CREATE TABLE projects (id integer PRIMARY KEY); CREATE TABLE members (id integer PRIMARY KEY, user_id integer, project_id integer);
		CREATE TABLE people (id integer PRIMARY KEY, name text, email text);
		CREATE TABLE issues (id integer PRIMARY KEY, project_id integer, person_id integer, title text, body text, open boolean, points integer);
		INSERT INTO projects SELECT generate_series(0, %[1]d - 1); INSERT INTO members SELECT id, id, id FROM projects;
		INSERT INTO people SELECT i, 'p' || i FROM generate_series(0, %[3]d) i;
		INSERT INTO issues SELECT i, i %% %[1]d, i %% 3, CASE WHEN i < 20 THEN 'crash' END, '', TRUE, 1 FROM generate_series(0, %[1]d * %[2]d) i;
		ALTER TABLE issues REPLICA IDENTITY %[4]s; ALTER TABLE people REPLICA IDENTITY %[4]s; ANALYZE`,
		identityUsers, sqlinfo.MaxWatchedRows+10, sqlinfo.MaxCommonRows, identity))
	for _, name := range []string{"projects", "members", "people", "issues"} {
		db.table(name)
	}
	e := start(db)
	check(t,
		e.DeclareEntity(live.Entity{Name: "project", From: "projects", Visible: "id IN (SELECT project_id FROM members WHERE user_id = $actor.id)"}),
		e.DeclareEntity(live.Entity{Name: "issue", From: "issues", Visible: "project_id IN VISIBLE project"}))
	entries := []*live.Entry{must(e.try(def, ""))}
	for user := range identityUsers {
		entries = append(entries, e.open(entries[0].Query().Definition.Name, "", user))
	}
	e.settle(entries...)
	for _, sql := range identityWrites {
		before := e.Stats()
		db.exec(sql)
		e.settle(entries...)
		after := e.Stats()
		costs = append(costs, identityCost{after.Selects - before.Selects, after.RowsRead - before.RowsRead})
		shown := ""
		for _, en := range entries {
			shown += brief(en)
		}
		results = append(results, shown)
	}
	return costs, results
}

func TestDefaultIdentityRereadsNoMoreThanFull(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, def := range map[string]query.Definition{
		"search":  {SQL: "SELECT id, title FROM issues WHERE to_tsvector('english', title) @@ websearch_to_tsquery('english', 'crash') ORDER BY id DESC LIMIT 20"},
		"leaders": {SQL: "SELECT p.id, p.name, sum(i.points) AS points FROM people p JOIN issues i ON i.person_id = p.id GROUP BY p.id, p.name ORDER BY p.id"},
		"groups":  {Entity: "issue", Where: "open", Group: []string{"person_id"}, Values: sums},
		"counts":  {Entity: "project", Include: map[string]query.Include{"open": {Count: "issue", By: "project_id", Where: "open"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fullCosts, fullResults := measureIdentity(t, "FULL", def)
			costs, results := measureIdentity(t, "DEFAULT", def)
			for i, sql := range identityWrites {
				// Two results that are read at once may or may not share their statements.
				if costs[i].rows > fullCosts[i].rows || costs[i].statements > 2*fullCosts[i].statements {
					t.Errorf("%s: DEFAULT costs %+v, and FULL %+v", sql, costs[i], fullCosts[i])
				}
				if results[i] != fullResults[i] {
					t.Errorf("%s: DEFAULT shows %s, and FULL %s", sql, results[i], fullResults[i])
				}
			}
			if costs[0].statements > 0 {
				t.Errorf("an update of an unread column caused %d statements", costs[0].statements)
			}
		})
	}
}

// selecting counts the rows that statements for a single result return.
type selecting struct {
	feed.Database
	rows *atomic.Int64
}

type selectingSnapshot struct {
	feed.Snapshot
	rows *atomic.Int64
}

type selectingBatchSnapshot struct {
	selectingSnapshot
	batch feed.BatchSnapshot
}

func (d selecting) Unwrap() feed.Database { return d.Database }

func (d selecting) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.Database.Read(ctx, func(s feed.Snapshot) error {
		if batch, ok := s.(feed.BatchSnapshot); ok {
			return f(selectingBatchSnapshot{selectingSnapshot{s, d.rows}, batch})
		}
		return f(selectingSnapshot{s, d.rows})
	})
}

func (s selectingSnapshot) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	rows, err := s.Snapshot.Select(ctx, q)
	s.rows.Add(int64(len(rows)))
	return rows, err
}

func (s selectingBatchSnapshot) SelectMany(ctx context.Context, b feed.Batch, f func(int, row.Row)) error {
	return s.batch.SelectMany(ctx, b, f)
}

// Each result could keep the rows that it watches, but together they would keep many copies.
func TestOldRowsReplaceTheCopiesOfWatchedRows(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.createLedger()
		db.addEntries(sqlinfo.MaxWatchedRows-10, "1, 1, 1")
		var rows atomic.Int64
		e := start(&database{Database: selecting{db.Database, &rows}, t: t, try: db.try})
		check(t, e.DeclareEntity(live.Entity{Name: "entry", From: "entries", Visible: ledgerRule}),
			e.Declare(query.Definition{Name: "sum", SQL: "SELECT count(*) + $n AS n FROM entries WHERE points = 1"}))
		for n := range 11 {
			defer e.open("sum", fmt.Sprintf(`{"n":%d}`, n+1), 1).Release()
		}
		rows.Store(0)
		en := e.open("sum", `{"n":0}`, 1)
		if n := rows.Load(); n > sqlinfo.MaxWatchedRows/2 {
			t.Errorf("a further result read %d rows", n)
		}
		before := e.Stats().Selects
		db.exec("UPDATE entries SET note = 'x' WHERE id = 1001")
		e.settle(en)
		if n := e.Stats().Selects - before; n > 0 {
			t.Errorf("an update of an unread column caused %d statements", n)
		}
		db.exec("DELETE FROM entries WHERE id = 1001")
		e.wantRows(en, "[{n:1989}]")
		e.holdReads()
		db.exec("UPDATE entries SET project_id = 3 WHERE id = 1002")
		testenv.Eventually(t, "the revocation", func() bool { return brief(en) == "[]" })
	})
}
