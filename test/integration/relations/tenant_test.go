package relations_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// In a tenant test, the people 1 to 4 work in company 1, with the channels 1 to 3. The third is
// private, and only person 1 has joined it. Person 5 works in company 2, with channel 4. Channel c
// has the messages 100c+1 to 100c+30.
const tenantDDL = `
	CREATE TABLE person (id integer PRIMARY KEY, name text);
	CREATE TABLE member (company integer, person_id integer REFERENCES person, PRIMARY KEY (person_id, company));
	CREATE TABLE channel (id integer PRIMARY KEY, company integer, private integer, topic text);
	CREATE TABLE joined (channel_id integer, person_id integer, last_read integer, PRIMARY KEY (person_id, channel_id));
	CREATE TABLE message (id integer PRIMARY KEY, channel_id integer REFERENCES channel, author_id integer);
	CREATE TABLE mention (message_id integer, person_id integer, PRIMARY KEY (person_id, message_id));
	CREATE TABLE n (i integer PRIMARY KEY);
	WITH RECURSIVE up(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM up WHERE i < 2500) INSERT INTO n SELECT i FROM up;
	INSERT INTO person SELECT i, 'p' || i FROM n WHERE i <= 5;
	INSERT INTO member SELECT 1 + id / 5, id FROM person;
	INSERT INTO channel VALUES (1, 1, 0, ''), (2, 1, 0, ''), (3, 1, 1, ''), (4, 2, 0, '');
	INSERT INTO joined SELECT 1, id, 120 + id FROM person WHERE id <= 4;
	INSERT INTO joined VALUES (3, 1, 0);
	INSERT INTO message SELECT 100 * id + i, id, 1 + i % 4 FROM channel, n WHERE i <= 30;
	INSERT INTO mention SELECT 200 + id, id FROM person WHERE id <= 4`

// growCompany gives company 1 more people and channels than a watch keeps. None is on a screen.
const growCompany = `
	INSERT INTO person SELECT -i, '' FROM n;
	INSERT INTO member SELECT 1, -i FROM n;
	INSERT INTO channel SELECT -i, 1, 0, '' FROM n`

const ownCompanies = "company IN (SELECT company FROM member WHERE person_id = $actor.id)"

var tenantRules = map[string]string{
	"member":  ownCompanies,
	"person":  "id IN (SELECT person_id FROM member WHERE " + ownCompanies + ")",
	"channel": ownCompanies + " AND (private = 0 OR id IN (SELECT channel_id FROM joined WHERE person_id = $actor.id))",
	"joined":  "person_id = $actor.id",
	"message": "channel_id IN VISIBLE channel",
	"mention": "person_id = $actor.id",
}

func tenantQueries() []query.Definition {
	author := map[string]query.Include{"author": {One: "person", By: "author_id"}}
	unread := query.Include{Count: "message", On: map[string]string{"channel_id": "channel_id"}, Where: "id > parent.last_read"}
	last := query.Include{One: "message", By: "channel_id", Order: "id DESC"}
	return []query.Definition{
		{Name: "messages", Entity: "message", Where: "channel_id = 1", Order: "id DESC", Limit: 4, Include: author},
		{
			Name: "sidebar", Entity: "channel", Where: "id IN (SELECT channel_id FROM joined WHERE person_id = $actor.id)",
			Include: map[string]query.Include{"last": last},
		},
		{Name: "unread", Entity: "joined", Include: map[string]query.Include{"n": unread}},
		{Name: "inbox", Entity: "mention", Include: map[string]query.Include{"message": {One: "message", By: "message_id", Include: author}}},
		{Name: "newest", Entity: "message", Order: "id DESC", Limit: 3},
	}
}

// withTenants runs a test with hand-written rules on both databases, and with translated policies.
func withTenants(t *testing.T, test func(t *testing.T, b *board)) {
	run := func(t *testing.T, db *database, form ruleForm) {
		db.exec(tenantDDL)
		policies := &policyWriter{oracle: &oracleSQL{workspace: &workspace{}}, statements: []string{plainActor}}
		for table, rule := range tenantRules {
			policies.add("GRANT SELECT ON %s TO %s; ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY", table, clientRole.Role)
			policies.add("CREATE POLICY p ON %s USING (%s)", table, policies.condition(table, rule))
		}
		if form == translated {
			db.exec(createClientRole)
			db.exec(strings.Join(policies.statements, ";\n"))
		}
		b := newBoard(t, db, live.Options{RowSecurity: clientRole, Audit: -1}, "person", "member", "channel", "joined", "message", "mention")
		for table, rule := range tenantRules {
			entity := live.Entity{Name: table, From: table, Visible: rule}
			if form == translated {
				entity = live.Entity{Name: table, From: table, RowSecurity: true}
			}
			check(t, b.DeclareEntity(entity))
		}
		for _, def := range tenantQueries() {
			check(t, b.DeclareOver(def.Entity, def, nil))
		}
		test(t, b)
	}
	onBoth(t, func(t *testing.T, db *database) { run(t, db, handWritten) })
	t.Run("translated", func(t *testing.T) { run(t, openPostgres(t, testenv.Postgres(t)), translated) })
}

// screens opens all queries for the people of company 1.
func (b *board) screens() (entries []*live.Entry) {
	for _, def := range tenantQueries() {
		entries = append(entries, b.viewers(def.Name, "", 4)...)
	}
	return entries
}

// work is what the engine has done.
type work struct{ statements, rows, visited uint64 }

func (b *board) workOf(f func()) work {
	before := b.Stats()
	f()
	after := b.Stats()
	return work{after.Selects - before.Selects, after.RowsRead - before.RowsRead, after.Affected - before.Affected}
}

func (b *board) workFor(entries []*live.Entry, sql string) work {
	b.t.Helper()
	return b.workOf(func() { b.write(entries, "%s", sql) })
}

func TestScreensCostTheSameInALargeTenant(t *testing.T) {
	withTenants(t, func(t *testing.T, b *board) {
		type footprint struct {
			cost
			bytes int64
		}
		measure := func() (f footprint) {
			var entries []*live.Entry
			f.cost = b.costOf(func() { entries = b.screens() })
			f.bytes = b.Stats().Related
			for _, en := range entries {
				en.Release()
			}
			testenv.Eventually(t, "the release of all memory", func() bool { return b.Stats().Related == 0 })
			return f
		}
		measure() // The first also reads the catalog.
		small := measure()
		b.write(nil, growCompany)
		if large := measure(); large != small {
			t.Errorf("screens take %+v among 2,500 people, and %+v among 4", large, small)
		}
	})
}

func TestChangeOnNoScreenReachesNoResult(t *testing.T) {
	withTenants(t, func(t *testing.T, b *board) {
		entries := b.screens()
		var probe work // Only PostgreSQL's foreign key says that a new channel has no messages.
		if b.db.Engine() == row.SQLite {
			probe.statements = 1
		}
		for _, step := range []struct {
			sql  string
			want work
		}{
			{"INSERT INTO person VALUES (6, ''); INSERT INTO member VALUES (1, 6)", work{}},
			{"INSERT INTO joined VALUES (3, 6, 0)", work{}},
			{"DELETE FROM member WHERE person_id = 6", work{}},
			{"INSERT INTO channel VALUES (5, 1, 0, '')", probe},
			{"DELETE FROM channel WHERE id = 5", work{}},
			{"INSERT INTO channel VALUES (6, 2, 0, '')", work{}},
			{"UPDATE channel SET topic = 'news' WHERE id = 2", work{}},
			{"INSERT INTO message VALUES (1001, 4, 5)", work{statements: 1, rows: 1}},
			{"INSERT INTO message VALUES (1002, 4, 5)", work{}},
			{"UPDATE channel SET private = 1 WHERE id = 4", work{}},
		} {
			if got := b.workFor(entries, step.sql); got != step.want {
				t.Errorf("%s took %+v, want %+v", step.sql, got, step.want)
			}
		}
		for _, en := range entries {
			if en.Version() != 1 {
				t.Errorf("%s has version %d", en.Query().Definition.Name, en.Version())
			}
		}
	})
}

func TestListThatItsRuleChoosesFollowsGrantsWithOneProbe(t *testing.T) {
	withTenants(t, func(t *testing.T, b *board) {
		b.write(nil, growCompany)
		lists := b.viewers("newest", "", 5)
		colleague, outsider := lists[1], lists[4]
		b.want(colleague, "230 229 228")

		// The probe reads the 19 rows of a window, and one that shows it to be cut short.
		if got := b.workFor(lists, "UPDATE channel SET private = 0 WHERE id = 3"); got.statements != 1 || got.rows != 20 {
			t.Errorf("opening a channel took %+v", got)
		}
		b.want(colleague, "330 329 328")
		if got := b.workFor(lists, "INSERT INTO message VALUES (1001, -7, 1)"); got.statements != 1 || got.rows != 1 {
			t.Errorf("the first post to a channel took %+v", got)
		}
		b.want(colleague, "1001 330 329")
		if got := b.workFor(lists, "UPDATE channel SET private = 1 WHERE id = -7"); got.statements > 0 {
			t.Errorf("closing a channel took %+v", got)
		}
		b.want(colleague, "330 329 328")
		if _, resumes := colleague.Since(colleague.Version()-2, 0); resumes {
			t.Error("a client that resumes is sent the hidden message")
		}
		b.db.exec("UPDATE channel SET company = 2, private = 0 WHERE id = -7")
		b.want(outsider, "1001 430 429")
	})
}

func TestProofRevokesAheadOfASlowFetch(t *testing.T) {
	withTenants(t, func(t *testing.T, b *board) {
		b.db.exec("INSERT INTO joined VALUES (2, 2, 220)")
		messages, inbox := b.open("messages", "", 2), b.open("inbox", "", 2)
		newest, unread := b.open("newest", "", 2), b.open("unread", "", 2)
		release := b.holdReads()
		// Each result now waits for a row that memory lacks.
		b.db.exec(`INSERT INTO message VALUES (131, 1, 5), (1001, 4, 5), (1002, 2, 1);
			INSERT INTO mention VALUES (101, 2); UPDATE joined SET last_read = 0 WHERE person_id = 2`)
		b.awaitHeldRead()
		b.db.exec("DELETE FROM member WHERE person_id = 3")
		testenv.Eventually(t, "the hidden author", func() bool {
			return authors(messages) == "- p2 p1 p4" && strings.Contains(brief(inbox), "author:null")
		})
		b.db.exec("UPDATE channel SET company = 2 WHERE id = 2")
		testenv.Eventually(t, "the hidden channel", func() bool {
			return idsOf(newest) == "" && strings.Contains(brief(inbox), "message:null") &&
				fmt.Sprint(rowsOf[struct{ N int }](unread)) == "[{8} {0}]"
		})
		release()
		b.want(newest, "131 130 129")
		b.wantAuthors(messages, "- - p2 p1")
	})
}

func TestIncludeThatStaysVisibleSurvivesASlowFetch(t *testing.T) {
	withTenants(t, func(t *testing.T, b *board) {
		b.db.exec("INSERT INTO joined VALUES (2, 2, 0)")
		channel := map[string]query.Include{"channel": {One: "channel", By: "channel_id", Columns: []string{"private"}}}
		check(t, b.DeclareOver("joined", query.Definition{Name: "mine", Entity: "joined", Include: channel}, nil))
		en := b.open("mine", "", 2)
		b.holdReads()
		b.db.exec(`INSERT INTO joined VALUES (3, 2, 0);
			UPDATE channel SET private = 1 WHERE id = 1; UPDATE channel SET company = 2 WHERE id = 2`)
		testenv.Eventually(t, "the hidden channel", func() bool { return strings.Contains(brief(en), "channel:null") })
		if strings.Count(brief(en), "channel:null") != 1 {
			t.Errorf("the member has lost the private channel: %s", brief(en))
		}
	})
}

func TestProofWithTooManyRowsFallsBack(t *testing.T) {
	testenv.Rare(t)
	withTenants(t, func(t *testing.T, b *board) {
		messages, inbox := b.open("messages", "", 2), b.open("inbox", "", 2)
		entries := []*live.Entry{messages, inbox}
		b.write(entries, "INSERT INTO member SELECT -i, 3 FROM n WHERE i <= 250")
		b.wantAuthors(messages, "p3 p2 p1 p4")
		b.wantShared(1)
		if costs := must(b.Explain(t.Context(), messages, []byte("130"))).Costs; len(costs) != 1 || !strings.Contains(brief(inbox), "p3") {
			t.Errorf("the costs are %q, and the inbox has %s", costs, brief(inbox))
		}
		b.write(entries, "DELETE FROM member WHERE person_id = 3 AND company = 1")
		b.wantAuthors(messages, "- p2 p1 p4")
		if strings.Contains(brief(inbox), "p3") {
			t.Errorf("the inbox still has %s", brief(inbox))
		}
	})
}

func TestRulesThatGrowWithTheTenantAreNamed(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	db.exec(tenantDDL + "; CREATE TABLE ban (id integer PRIMARY KEY NOT NULL, person_id integer, until datetime)")
	e := start(db)
	for table, rule := range tenantRules {
		check(t, e.DeclareEntity(live.Entity{Name: table, From: table, Visible: rule}))
	}
	want := map[string]query.GrowthCause{
		"nullable": query.CauseUnlinked, "clock": query.CauseClock, "wide": query.CauseWideLink,
	}
	count := map[string]string{"n": "count(*)"}
	for _, def := range append(tenantQueries(),
		query.Definition{Name: "totals", Entity: "message", Values: count},
		query.Definition{Name: "pinned", Entity: "message", Where: "channel_id = $p", Values: count},
		query.Definition{Name: "nullable", Entity: "message", Visible: "author_id NOT IN (SELECT person_id FROM ban)"},
		query.Definition{Name: "negated", Entity: "message", Visible: "NOT EXISTS (SELECT 1 FROM ban WHERE person_id = author_id)"},
		query.Definition{Name: "clock", Entity: "message", Visible: "author_id IN (SELECT person_id FROM ban WHERE until < $now)"},
		query.Definition{
			Name: "wide", Entity: "person",
			Visible: "id IN (SELECT person_id FROM member WHERE company IN (SELECT company FROM channel WHERE private = 0))",
		},
	) {
		check(t, e.DeclareOver(def.Entity, def, nil))
		var got query.GrowthCause
		growing := must(e.Compiled(t.Context(), def.Name)).RuleCost().Growing
		if len(growing) > 0 {
			got = growing[0].Cause
		}
		if got != want[def.Name] {
			t.Errorf("%s: %v, want %q", def.Name, growing, want[def.Name].Reason)
		}
	}
}

func TestHistoryNeverOutgrowsItsResult(t *testing.T) {
	withChat(t, live.Options{Edits: true}, func(t *testing.T, b *board) {
		en := b.open("messages", channel1, 1)
		for i := range 30 {
			b.write([]*live.Entry{en}, "UPDATE person SET name = 'name %d' WHERE id = 2", i)
		}
		_, recent := en.Since(en.Version()-3, 0)
		_, all := en.Since(1, 0)
		if retained := b.Stats().Retained; retained > 2<<10 || !recent || all {
			t.Errorf("%d bytes are retained; the last three frames: %t; all: %t", retained, recent, all)
		}
	})
}
