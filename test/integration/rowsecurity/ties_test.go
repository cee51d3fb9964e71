package rowsecurity_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/storage/postgres"
)

// forum has three tenants, each with one user, one thread and two messages. The policy of messages
// reads the thread of the row, and the policy of threads the memberships of the actor.
const forum = `
CREATE TABLE members (id int PRIMARY KEY, tenant int, who uuid, seen int);
CREATE TABLE threads (id bigint PRIMARY KEY, tenant int, title text);
CREATE TABLE messages (id int PRIMARY KEY, thread int, body text);
INSERT INTO members SELECT n, n, ('00000000-0000-4000-8000-00000000000' || n)::uuid FROM generate_series(1, 3) n;
INSERT INTO threads SELECT n, n FROM generate_series(1, 3) n;
INSERT INTO messages SELECT 10 * n + m, n FROM generate_series(1, 3) n, generate_series(1, 2) m;
ALTER TABLE members REPLICA IDENTITY FULL; ALTER TABLE threads REPLICA IDENTITY FULL;
ALTER TABLE threads ENABLE ROW LEVEL SECURITY; ALTER TABLE messages ENABLE ROW LEVEL SECURITY;
CREATE POLICY p ON threads USING (tenant IN (SELECT m.tenant FROM members m WHERE m.who = auth.uid() GROUP BY 1));
CREATE POLICY p ON messages USING (EXISTS (SELECT FROM threads t WHERE t.id = thread));`

// actorReads counts the reads that run under an actor's role, before they do.
type actorReads struct {
	feed.Database
	whole, lookups atomic.Uint64
}

type countedSnapshot struct {
	sqlrole.Snapshot
	reads *actorReads
}

func (d *actorReads) Unwrap() feed.Database { return d.Database }

func (d *actorReads) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.Database.Read(ctx, func(s feed.Snapshot) error { return f(countedSnapshot{s.(sqlrole.Snapshot), d}) })
}

func (s countedSnapshot) Assume(ctx context.Context, id *sqlrole.Identity) error {
	s.reads.whole.Add(1)
	return s.Snapshot.Assume(ctx, id)
}

func (s countedSnapshot) SelectAs(ctx context.Context, reads []sqlrole.Read, maxBytes int) ([][]row.Row, error) {
	s.reads.lookups.Add(uint64(len(reads)))
	return s.Snapshot.SelectAs(ctx, reads, maxBytes)
}

// forumUsers is the users of forum, each of whom follows one query.
type forumUsers struct {
	*database
	reads   actorReads
	engine  *live.Engine
	entries []*live.Entry
}

func followForum(t *testing.T, schema string, def query.Definition, included ...string) *forumUsers {
	f := &forumUsers{database: newDatabase(t, forum+schema)}
	quiet := slog.New(slog.DiscardHandler)
	db := must(postgres.Open(t.Context(), postgres.Options{URL: f.url, Logger: quiet}))
	t.Cleanup(db.Close)
	f.reads.Database = db
	f.engine = live.New(live.Options{Database: &f.reads, Logger: quiet, Debounce: time.Millisecond})
	def.Name = "messages"
	check(f.engine.DeclareEntity(secured("messages")))
	for _, table := range included {
		check(f.engine.DeclareEntity(secured(table)))
	}
	check(f.engine.DeclareOver("messages", def, nil))
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = f.engine.Run(ctx) })
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
	for n := 1; n <= 3; n++ {
		input := "{}"
		if strings.Contains(def.Where, "$thread") {
			input = fmt.Sprintf(`{"thread":%d}`, n)
		}
		f.entries = append(f.entries, must(f.engine.Acquire(ctx, "messages", []byte(input), query.Attributes(uuid(n), nil))))
	}
	return f
}

// cost is what a change has made the engine ask the database.
type cost struct {
	whole   uint64 // results that were read whole
	lookups uint64 // results for which rows were read by key
}

func (f *forumUsers) spent() cost {
	check(f.engine.CatchUp(context.Background()))
	for _, en := range f.entries {
		_, _, err := en.Mark().Wait(context.Background())
		check(err)
	}
	return cost{whole: f.reads.whole.Load(), lookups: f.reads.lookups.Load()}
}

// ids returns the rows of all users.
func (f *forumUsers) ids() string {
	var all []string
	for _, en := range f.entries {
		var snapshot struct{ Rows []struct{ ID int } }
		check(json.Unmarshal(en.Snapshot().Payload, &snapshot))
		var ids []string
		for _, r := range snapshot.Rows {
			ids = append(ids, fmt.Sprint(r.ID))
		}
		all = append(all, strings.Join(ids, " "))
	}
	return strings.Join(all, "|")
}

func TestChangeOfAPolicysTableCostsOnlyTheResultsThatItMayConcern(t *testing.T) {
	t.Parallel()
	const atFirst = "11 12|21 22|31 32"
	type step struct {
		sql  string
		cost cost
		ids  string
	}
	member := func(tenant, user int) string {
		return fmt.Sprintf("INSERT INTO members VALUES (%d, %d, '%s')", 10*tenant+user, tenant, uuid(user))
	}
	for name, test := range map[string]struct {
		schema string
		def    query.Definition
		steps  []step
	}{
		"a list of all threads": {steps: []step{
			{member(1, 9), cost{}, atFirst},
			{"UPDATE members SET tenant = 2 WHERE id = 19; DELETE FROM members WHERE id = 19", cost{}, atFirst},
			{"INSERT INTO threads VALUES (4, 9), (9000000000, 1)", cost{}, atFirst},
			{"UPDATE threads SET title = 'a'; UPDATE members SET seen = 1", cost{}, atFirst},
			{member(2, 1), cost{whole: 1}, "11 12 21 22|21 22|31 32"},
			{"UPDATE members SET who = '" + uuid(3) + "' WHERE id = 21", cost{whole: 2}, "11 12|21 22|21 22 31 32"},
			{"UPDATE threads SET tenant = 9 WHERE id = 2", cost{lookups: 3}, "11 12||31 32"},
			{"UPDATE threads SET tenant = 1 WHERE id = 2", cost{whole: 1, lookups: 3}, "11 12 21 22||31 32"},
			{"UPDATE threads SET id = 5 WHERE id = 3", cost{lookups: 3}, "11 12 21 22||"},
			{"TRUNCATE members", cost{whole: 3}, "||"},
		}},
		"one thread": {def: query.Definition{Where: "thread = $thread"}, steps: []step{
			{"DELETE FROM threads WHERE id = 2", cost{lookups: 1}, "11 12||31 32"},
		}},
		"a list without the tied column": {def: query.Definition{Columns: []string{"body"}}, steps: []step{
			{member(1, 9), cost{}, atFirst},
			{"DELETE FROM threads WHERE id = 2", cost{whole: 3}, "11 12||31 32"},
		}},
		"a query that also reads other messages": {
			def:    query.Definition{Where: "thread = $thread AND EXISTS (SELECT 1 FROM VISIBLE messages o WHERE o.id = 41)"},
			schema: "INSERT INTO threads VALUES (4, 1); INSERT INTO messages VALUES (41, 4);",
			steps:  []step{{"UPDATE threads SET tenant = 2 WHERE id = 4", cost{whole: 3}, "|21 22|"}},
		},
		"more tied rows than are looked up": {schema: "INSERT INTO messages SELECT n, 4 FROM generate_series(100, 1200) n;", steps: []step{
			{"INSERT INTO threads VALUES (4, 9)", cost{whole: 3}, atFirst},
		}},
		"a policy with one read that has no tie": {
			schema: "CREATE POLICY q ON messages AS RESTRICTIVE USING ((SELECT count(*) FROM members) < 4);",
			steps:  []step{{member(1, 9), cost{whole: 3}, "||"}},
		},
		"an aggregate that reads the table": {
			schema: `CREATE FUNCTION tally(bigint, int) RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM members';
				CREATE AGGREGATE size_of(int) (SFUNC = tally, STYPE = bigint);
				CREATE POLICY q ON messages AS RESTRICTIVE USING ((SELECT size_of(1)) < 4);`,
			steps: []step{{member(1, 9), cost{whole: 3}, "||"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := followForum(t, test.schema, test.def)
			for _, s := range test.steps {
				before := f.spent()
				f.exec(s.sql)
				after := f.spent()
				got := cost{whole: after.whole - before.whole, lookups: after.lookups - before.lookups}
				if ids := f.ids(); got != s.cost || ids != s.ids {
					t.Errorf("%s\n cost %+v and left %q\n want %+v and %q", s.sql, got, ids, s.cost, s.ids)
				}
			}
		})
	}
}

// Under the default replica identity, a delete names only the key of its row.
func TestRevocationWithoutItsOldRowIsNotMissed(t *testing.T) {
	t.Parallel()
	f := followForum(t, "ALTER TABLE members REPLICA IDENTITY DEFAULT;", query.Definition{})
	for _, step := range [][2]string{
		{"DELETE FROM members WHERE id = 1", "|21 22|31 32"},
		{"UPDATE members SET who = '" + uuid(1) + "' WHERE id = 2", "21 22||31 32"},
		{"DELETE FROM members WHERE id = 3", "21 22||"},
	} {
		f.exec(step[0])
		f.spent()
		if got := f.ids(); got != step[1] {
			t.Errorf("%s left %q, want %q", step[0], got, step[1])
		}
	}
}

func TestColumnComparedWithItselfIsReported(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("members", "true")+policy("docs", "EXISTS (SELECT FROM members m WHERE m.team = team AND m.who = auth.uid())"))
	s := d.serve(docs())
	wantFinding(t, s.plan("docs"), "translated", "ROW_SECURITY_SELF_COMPARISON", "qualify the column")
	s.user(1).follow("docs", nil).wantIDs("1 2")
	s.user(2).follow("docs", nil).wantIDs("")
}

func TestSettingThatIsDeclaredUnsetButHasAValueIsEvaluated(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "current_setting('app.closed', true) IS NULL"))
	must(d.super.Exec(t.Context(), "ALTER DATABASE "+d.exec("SELECT current_database()")+" SET app.closed = 'on'").ReadAll())
	decl := docs()
	decl.options.Settings = object{"app.closed": "$unset"}
	s := d.serve(decl)
	if p := s.plan("docs"); p.Plan != "evaluated" || !strings.Contains(p.Reason, "app.closed is declared unset") {
		t.Errorf("plan = %+v, want evaluated because of the setting", p)
	}
	s.user(1).follow("docs", nil).wantIDs("")
}
