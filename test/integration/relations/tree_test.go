package relations_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// In a tree test, organization 1 has the root pages 1 and 2, and organization 2 has page 3. The
// people 1 to 4 have a share of page 1, and person 5 one of page 3. The pages 10r to 10r+4 are
// below page r. Page p has the tasks 10p, which is open, and 10p+1.
const treeDDL = `
	CREATE TABLE page (id integer PRIMARY KEY, org integer, parent integer, title text, trashed integer);
	CREATE TABLE ancestor (page integer REFERENCES page, above integer, PRIMARY KEY (above, page));
	CREATE TABLE share (person_id integer, page integer, PRIMARY KEY (person_id, page));
	CREATE TABLE task (id integer PRIMARY KEY, org integer, page integer REFERENCES page, status text);
	CREATE INDEX page_parent ON page (parent);
	CREATE INDEX page_newest ON page (org, id);
	CREATE INDEX ancestor_page ON ancestor (page);
	CREATE INDEX task_page ON task (page);
	CREATE TABLE n (i integer PRIMARY KEY);
	WITH RECURSIVE up(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM up WHERE i < 2500) INSERT INTO n SELECT i FROM up;
	INSERT INTO page SELECT i, 1 + i / 3, NULL, 'root', 0 FROM n WHERE i <= 3;
	INSERT INTO page SELECT 10 * id + i - 1, org, id, 'topic' || i, 0 FROM page, n WHERE i <= 5;
	INSERT INTO ancestor SELECT id, id FROM page UNION ALL SELECT id, parent FROM page WHERE parent > 0;
	INSERT INTO share SELECT i, 1 + 2 * (i / 5) FROM n WHERE i <= 5;
	INSERT INTO task SELECT 10 * id, org, id, 'open' FROM page UNION ALL SELECT 10 * id + 1, org, id, 'done' FROM page`

// growTree puts more pages below page 1 than a watch keeps. They have no tasks.
const growTree = `
	INSERT INTO page SELECT -i, 1, 1, '', 0 FROM n;
	INSERT INTO ancestor SELECT -i, -i FROM n UNION ALL SELECT -i, 1 FROM n`

const pagesFTS = `CREATE VIRTUAL TABLE page_fts USING fts5(title);
	INSERT INTO page_fts (rowid, title) SELECT id, title FROM page;
	CREATE TRIGGER added AFTER INSERT ON page BEGIN INSERT INTO page_fts (rowid, title) VALUES (new.id, new.title); END;
	CREATE TRIGGER changed AFTER UPDATE OF title ON page BEGIN UPDATE page_fts SET title = new.title WHERE rowid = new.id; END`

const ownShares = "(SELECT page FROM share WHERE person_id = $actor.id)"

var treeRules = map[string]string{
	"page":     "trashed = 0 AND (id IN " + ownShares + " OR EXISTS (SELECT 1 FROM ancestor a WHERE a.page = page.parent AND a.above IN " + ownShares + "))",
	"task":     "page IN VISIBLE page",
	"ancestor": "page IN VISIBLE page OR page = 0",
}

func withTree(t *testing.T, test func(t *testing.T, b *board)) {
	onBoth(t, func(t *testing.T, db *database) { test(t, newTree(t, db)) })
}

func newTree(t *testing.T, db *database) *board {
	db.exec(treeDDL)
	if db.Engine() == row.SQLite {
		db.exec(pagesFTS)
	}
	b := newBoard(t, db, live.Options{Audit: -1}, "page", "ancestor", "share", "task")
	for table, rule := range treeRules {
		check(t, b.DeclareEntity(live.Entity{Name: table, From: table, Visible: rule}))
	}
	count := map[string]string{"n": "count(*)"}
	for _, def := range []query.Definition{
		{Name: "ofOrg", Entity: "task", Where: "org = $org", Group: []string{"status"}, Values: count},
		{Name: "ofAll", Entity: "task", Group: []string{"status"}, Values: count},
		{Name: "page", Entity: "page", Where: "id = $id"},
		{Name: "breadcrumbs", Entity: "page", Where: "id IN (SELECT above FROM VISIBLE ancestor WHERE page = $id)"},
		{Name: "newest", Entity: "page", Where: "org = $org", Order: "id DESC", Limit: 3},
		{Name: "search", Entity: "page", Where: "search(title, $q)", Order: "relevance DESC, id", Limit: 3},
	} {
		check(t, b.DeclareOver(def.Entity, def, nil))
	}
	return b
}

func newPage(id, org, parent int) string {
	return fmt.Sprintf(`INSERT INTO page VALUES (%d, %d, %d, '', 0);
		INSERT INTO ancestor SELECT %[1]d, %[1]d UNION ALL SELECT %[1]d, above FROM ancestor WHERE page = %[3]d`, id, org, parent)
}

// statusCounts returns the numbers of done and of open tasks.
func statusCounts(en *live.Entry) string { return fmt.Sprint(rowsOf[struct{ N int }](en)) }

func TestTotalsAreNotReadForChangesOfPagesAndTasks(t *testing.T) {
	for name, input := range map[string]string{"ofOrg": `{"org":1}`, "ofAll": ""} {
		t.Run(name, func(t *testing.T) {
			withTree(t, func(t *testing.T, b *board) {
				b.write(nil, growTree)
				totals := b.viewers(name, input, 4)
				for _, step := range []struct {
					sql, want string
					rows      int64 // the most that all viewers together may read
				}{
					{newPage(100, 1, 10), "[{6} {6}]", 0},
					{"UPDATE page SET title = 'plans' WHERE id = 10", "[{6} {6}]", 0},
					{"UPDATE task SET status = 'done' WHERE id = 100", "[{7} {5}]", 2},
					{"INSERT INTO task VALUES (1000, 1, 100, 'open')", "[{7} {6}]", 3},
					{"UPDATE task SET page = 20 WHERE id = 1000", "[{7} {5}]", 6},
					{"UPDATE page SET trashed = 1 WHERE id = 11", "[{6} {4}]", 4},
					{"UPDATE page SET parent = 1 WHERE id = 20; UPDATE ancestor SET above = 1 WHERE page = 20 AND above = 2", "[{7} {6}]", 6},
					{"DELETE FROM task WHERE page = 20", "[{6} {4}]", 2},
					// These concern the other organization.
					{newPage(300, 2, 30), "[{6} {4}]", 0},
					{"UPDATE task SET status = 'done' WHERE id = 300", "[{6} {4}]", 2},
					{"UPDATE page SET trashed = 1 WHERE id = 31", "[{6} {4}]", 4},
				} {
					var spent cost
					tables := b.tablesRead(func() { spent = b.write(totals, "%s", step.sql) })
					// A total that is read again reads the table of its own name.
					if strings.Contains(fmt.Sprint(tables), name) || spent.rows > step.rows || spent.statements > 6 {
						t.Errorf("%s read %v, and took %+v", step.sql, tables, spent)
					}
					for _, en := range totals {
						if got := statusCounts(en); got != step.want {
							t.Fatalf("after %s the totals are %s, want %s", step.sql, got, step.want)
						}
					}
				}
			})
		})
	}
}

// The probe for the moved page runs when one of its tasks is deleted already.
func TestTotalCountsATaskThatLeftBeforeItsPageWasProbed(t *testing.T) {
	withTree(t, func(t *testing.T, b *board) {
		total := b.open("ofAll", "", 1)
		b.feed.Lock()
		b.db.exec("UPDATE page SET parent = 1 WHERE id = 20")
		b.db.exec("DELETE FROM task WHERE id = 200")
		tables := b.tablesRead(func() {
			b.feed.Unlock()
			b.settle(total)
		})
		if got := statusCounts(total); got != "[{7} {6}]" || strings.Contains(fmt.Sprint(tables), "ofAll") {
			t.Errorf("the totals are %s after reading %v", got, tables)
		}
	})
}

func TestTotalsLeaveAheadOfASlowCount(t *testing.T) {
	for name, sql := range map[string]string{
		"own row":     "DELETE FROM share WHERE person_id = 1",
		"proof":       "DELETE FROM ancestor WHERE page = 1",
		"counted row": "UPDATE task SET page = 20 WHERE id = 100",
	} {
		t.Run(name, func(t *testing.T) {
			withTree(t, func(t *testing.T, b *board) {
				total, other := b.open("ofOrg", `{"org":1}`, 1), b.open("ofOrg", `{"org":2}`, 5)
				release := b.holdReads()
				b.db.exec(sql)
				testenv.Eventually(t, "no totals", func() bool { return statusCounts(total) == "[]" })
				release()
				if b.settle(total, other); other.Version() != 1 {
					t.Errorf("the other organization's totals have version %d", other.Version())
				}
			})
		})
	}
}

// Without the old version of a row, nothing says which totals have counted it.
func TestTotalWhoseRowsTheFeedLacksIsReadAsDeclared(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	b := newTree(t, db)
	long := strings.Repeat("x", 100) // The index of old rows has only the hash of such a value.
	b.write(nil, "UPDATE task SET status = '%s' WHERE id = 100", long)
	total := b.open("ofAll", "", 1)
	b.write([]*live.Entry{total}, "UPDATE task SET status = 'done' WHERE id = 100")
	if got := statusCounts(total); got != "[{7} {5}]" {
		t.Errorf("the totals are %s", got)
	}
	if spent := b.write([]*live.Entry{total}, "UPDATE task SET status = '%s' WHERE id = 100", long); spent.statements > 0 {
		t.Errorf("the next change took %+v", spent)
	}
}

func TestRowGuardCostsWhatAQueryByKeyCosts(t *testing.T) {
	withTree(t, func(t *testing.T, b *board) {
		b.write(nil, growTree)
		checks := b.Engine.RowChecks()
		checks.Configure(100, func(rowcheck.Check) {})
		open := func(id, actor int) *guard {
			g := &guard{id: id}
			g.Check = must(checks.Acquire(t.Context(), "", rowcheck.Rule{Entity: "page"}, g, []byte(claimsOf(actor))))
			return g
		}
		verdict := func(g *guard) rowcheck.Verdict {
			check(t, checks.Advance(t.Context()))
			if mark := g.Mark(); mark != nil {
				check(t, mark.Wait(t.Context()))
			}
			return g.Verdict(g)
		}
		b.open("page", `{"id":30}`, 5) // The first of each also reads the catalog.
		open(30, 5)
		var shown, hidden *guard
		ofQuery := b.costOf(func() { b.open("page", `{"id":10}`, 1) })
		if ofGuard := b.costOf(func() { shown = open(11, 2) }); ofGuard != ofQuery || ofGuard.rows > 5 {
			t.Errorf("a guard takes %+v, and the query %+v", ofGuard, ofQuery)
		}
		hidden = open(21, 2)
		if spent := b.costOf(func() { b.db.exec(newPage(100, 1, 10)); verdict(shown) }); spent.rows > 0 {
			t.Errorf("a new page took %+v", spent)
		}

		// The grant reaches the guard only through a probe, which a barrier has to wait for.
		release := b.holdReads()
		b.db.exec("INSERT INTO ancestor VALUES (2, 1)")
		check(t, checks.Advance(t.Context()))
		if hidden.Mark() == nil {
			t.Error("a guard that waits for a probe passes the barrier")
		}
		release()
		if got := verdict(hidden); got != rowcheck.Visible {
			t.Errorf("after the grant the verdict is %d", got)
		}
		b.db.exec("DELETE FROM ancestor WHERE above = 1")
		if verdict(shown) != rowcheck.Hidden || verdict(hidden) != rowcheck.Hidden {
			t.Error("a guard admits its user after the revocation")
		}
	})
}

func TestBreadcrumbsReadNoDescendants(t *testing.T) {
	withTree(t, func(t *testing.T, b *board) {
		b.write(nil, growTree)
		b.open("breadcrumbs", `{"id":30}`, 5) // The first also reads the catalog.
		var en *live.Entry
		if spent := b.costOf(func() { en = b.open("breadcrumbs", `{"id":10}`, 1) }); spent.rows > 10 {
			t.Errorf("the breadcrumbs took %+v", spent)
		}
		b.want(en, "1 10")
		if spent := b.write([]*live.Entry{en}, "%s", newPage(100, 1, 10)); spent.rows > 0 {
			t.Errorf("a new page took %+v", spent)
		}
	})
}

func TestRankedSearchIsReadOnlyForRowsThatMatchIt(t *testing.T) {
	withTree(t, func(t *testing.T, b *board) {
		b.write(nil, growTree)
		var searches []*live.Entry
		b.open("search", searchFor("root"), 5) // The first also reads the catalog.
		opening := b.costOf(func() {
			for user := 1; user <= 4; user++ {
				searches = append(searches, b.open("search", searchFor(fmt.Sprint("topic", user)), user))
			}
		})
		if opening.rows > 20 {
			t.Errorf("four searches took %+v", opening)
		}
		for _, step := range []struct {
			sql   string
			reads uint64 // the searches that are read
			want  string
		}{
			{"UPDATE page SET title = 'plans' WHERE id = 14", 0, "10 11 12 13"},
			{"UPDATE page SET title = 'topic1' WHERE id = 30", 0, "10 11 12 13"}, // It is hidden from them.
			{"UPDATE page SET title = 'plans' WHERE id = 11", 0, "10  12 13"},
			{"UPDATE page SET title = 'topic2' WHERE id = 14", 1, "10 14 12 13"},
		} {
			got := b.workFor(searches, step.sql)
			var found []string
			for _, en := range searches {
				found = append(found, idsOf(en))
			}
			// The changed row may need its proof. A search reads its user's shares, its rows and
			// theirs.
			if strings.Join(found, " ") != step.want || got.statements > 1+3*step.reads {
				t.Errorf("%s took %+v, and leaves %q", step.sql, got, found)
			}
		}
	})
}

func TestShortListScansNoTableOfItsRule(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	b := newTree(t, db)
	db.exec(strings.ReplaceAll(growTree, "-i", "1000 + i") + "; ANALYZE")
	planOf := func(name, input string) string {
		q := must(b.Compiled(t.Context(), name))
		statement := bind(q, input, claimsOf(1)).SQL(query.Read{Limit: 20})
		statement.SQL = "EXPLAIN " + statement.SQL
		text := &row.Table{Columns: []row.Column{{Type: row.Type{Kind: row.Text}}}}
		return ids(db.rows(text, statement))
	}
	if plan := planOf("breadcrumbs", `{"id":10}`); strings.Contains(plan, "Seq Scan on page") {
		t.Errorf("the plan of the breadcrumbs is %s", plan)
	}
	if plan := planOf("newest", `{"org":1}`); !strings.Contains(plan, "Index Cond: (page = page.parent)") {
		t.Errorf("the plan is %s", plan)
	}
	b.want(b.open("newest", `{"org":1}`, 1), "3500 3499 3498")

	// Without the index, each row would scan the table.
	db.exec("DROP INDEX ancestor_page; CREATE INDEX ancestor_some ON ancestor (page) WHERE above = 2")
	unindexed := query.Definition{Name: "unindexed", Entity: "page", Where: "org = $org", Order: "id DESC", Limit: 3}
	check(t, b.DeclareOver("page", unindexed, nil))
	q := must(b.Compiled(t.Context(), "unindexed"))
	if sql := bind(q, `{"org":1}`, claimsOf(1)).SQL(query.Read{Limit: 20}).SQL; strings.Contains(sql, "OFFSET") {
		t.Errorf("the statement is %s", sql)
	}
}
