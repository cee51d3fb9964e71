package relations_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/advise"
	"github.com/tidewire/tidewire/internal/testenv"
)

// scans is what PostgreSQL has read of a table and its indexes, whether or not it returned it.
type scans struct{ blocks, rows int64 }

// scanMeter is a PostgreSQL database that counts the scans of one table in all of its reads.
type scanMeter struct {
	feed.Database
	table string

	reading      sync.RWMutex // shared by the reads, which may end after their results are out
	blocks, rows atomic.Int64
}

// meterScans makes a database count the scans of a table. Parallel workers would keep their own
// counts, and a vacuum would change plans.
func meterScans(db *database, table string) *scanMeter {
	db.exec("ALTER TABLE " + table + " SET (parallel_workers = 0, autovacuum_enabled = off); ANALYZE")
	m := &scanMeter{Database: db.Database, table: table}
	db.Database = m
	return m
}

func (m *scanMeter) Unwrap() feed.Database { return m.Database }

func (m *scanMeter) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	number := row.Column{Type: row.Type{Kind: row.Int}}
	counters := feed.Select{Table: &row.Table{Columns: []row.Column{number, number}}, SQL: fmt.Sprintf(`
		SELECT sum(pg_stat_get_xact_blocks_fetched(oid))::int8, sum(pg_stat_get_xact_tuples_returned(oid))::int8
		FROM (SELECT '%s'::regclass UNION SELECT indexrelid FROM pg_index WHERE indrelid = '%[1]s'::regclass) t (oid)`, m.table)}
	m.reading.RLock()
	defer m.reading.RUnlock()
	return m.Database.Read(ctx, func(s feed.Snapshot) error {
		before, err := s.Select(ctx, counters)
		if err != nil {
			return err
		}
		if err := f(s); err != nil {
			return err
		}
		after, err := s.Select(ctx, counters)
		if err != nil {
			return err
		}
		m.blocks.Add(after[0][0].Int() - before[0][0].Int())
		m.rows.Add(after[0][1].Int() - before[0][1].Int())
		return nil
	})
}

func (m *scanMeter) during(f func()) scans {
	take := func() scans {
		m.reading.Lock()
		defer m.reading.Unlock()
		return scans{m.blocks.Swap(0), m.rows.Swap(0)}
	}
	take()
	f()
	return take()
}

// Organization 2 has ten root pages. PostgreSQL expects far more, since organization 1 has 2,500.
func TestListWithoutALimitStaysInItsTenant(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(treeDDL + `;
		INSERT INTO page SELECT -i, 2, 3, '', 0 FROM n;
		INSERT INTO ancestor SELECT -i, -i FROM n UNION ALL SELECT -i, 3 FROM n;
		INSERT INTO page SELECT 1000 + i, 1 + i / 2491, NULL, '', 0 FROM n;
		INSERT INTO ancestor SELECT id, id FROM page WHERE id > 1000;
		INSERT INTO share SELECT 5, id FROM page WHERE id > 3491`)
	meter := meterScans(db, "ancestor")
	b := newBoard(t, db, live.Options{Audit: -1}, "page", "ancestor", "share")
	check(t,
		b.DeclareEntity(live.Entity{Name: "page", From: "page", Visible: treeRules["page"]}),
		b.DeclareOver("page", query.Definition{Name: "roots", Entity: "page", Where: "org = $org AND parent IS NULL", Order: "id"}, nil),
	)
	var roots *live.Entry
	read := meter.during(func() { roots = b.open("roots", `{"org":2}`, 5) })
	b.want(roots, "3 3492 3493 3494 3495 3496 3497 3498 3499 3500")
	if read.rows > 2000 {
		t.Errorf("ten pages took %+v of the ancestors", read)
	}
}

// The organizations 0 to 2 have 10,000 deals each, with consecutive keys. A deal has one of four
// stages and a rank of its own, and every third has no date. With so few rows, ANALYZE reads all.
const dealsDDL = `
	CREATE TABLE deal (id integer PRIMARY KEY, org integer NOT NULL, stage integer NOT NULL, due integer, rank integer, title text);
	WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 29999)
	INSERT INTO deal SELECT i, i / 10000, i % 4, CASE WHEN i % 3 > 0 THEN i % 1000 END, i, 'deal' FROM n;
	CREATE INDEX by_key ON deal (org, id);
	CREATE INDEX by_stage ON deal (org, stage, id);
	CREATE INDEX by_due ON deal (org, due, id);
	CREATE INDEX by_rank ON deal (org, rank, id)`

func TestTotalReadsWhatItsCountReads(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(dealsDDL + "; ALTER TABLE deal REPLICA IDENTITY FULL")
	meter := meterScans(db, "deal")
	b := newBoard(t, db, live.Options{Audit: -1}, "deal")
	total := query.Definition{Name: "total", Entity: "deal", Where: "org = $org", Filter: []string{"due"}, Values: map[string]string{"n": "count(*)"}}
	check(t, b.DeclareEntity(live.Entity{Name: "deal", From: "deal"}), b.DeclareOver("deal", total, nil))
	// The first total has more rows than any keeps. It makes the engine learn that changes have
	// their old rows, which the second one relies on.
	for _, before := range []int{500, 100} {
		count := query.Statement{SQL: fmt.Sprint("SELECT count(*) FROM deal WHERE org = 2 AND due < ", before)}
		counted := func() string {
			return "[{" + ids(db.rows(&row.Table{Columns: []row.Column{{Type: row.Type{Kind: row.Int}}}}, count)) + "}]"
		}
		var en *live.Entry
		ofCount := meter.during(func() { counted() })
		ofTotal := meter.during(func() { en = b.open("total", fmt.Sprintf(`{"org":2,"filter":{"due":{"lt":%d}}}`, before), 1) })
		if 2*ofTotal.blocks > 3*ofCount.blocks {
			t.Errorf("before %d, the total took %+v, and its count %+v", before, ofTotal, ofCount)
		}
		for _, sql := range []string{"UPDATE deal SET due = due + 1 WHERE id = 1", "UPDATE deal SET due = 999 - due WHERE id = 20002"} {
			if spent := b.write([]*live.Entry{en}, "%s", sql); spent.statements > 0 || statusCounts(en) != counted() {
				t.Errorf("%s took %+v, and leaves %s, want %s", sql, spent, statusCounts(en), counted())
			}
		}
	}
}

// advisedFor returns the statements that the advisor proposes for a query.
func advisedFor(b *board, name string) (fixes []string) {
	ctx := b.t.Context()
	for _, f := range must(advise.New(b.db.Database).Check(ctx, must(b.Compiled(ctx, name)))) {
		fixes = append(fixes, strings.ReplaceAll(f.Fix, "CONCURRENTLY ", ""))
	}
	return fixes
}

func declareDeals(t *testing.T, db *database, sort ...string) *board {
	b := newBoard(t, db, live.Options{Audit: -1}, "deal")
	deals := query.Definition{Name: "deals", Entity: "deal", Where: "org = $org", Sort: sort, Page: query.Page{Size: 50}}
	check(t, b.DeclareEntity(live.Entity{Name: "deal", From: "deal"}), b.DeclareOver("deal", deals, nil))
	return b
}

func TestAdvisedIndexesServeASortInBothDirections(t *testing.T) {
	for due, index := range map[string]string{"due": `"due" DESC`, "due NULLS LAST": `"due" DESC NULLS LAST`} {
		t.Run(due, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t, testenv.Postgres(t))
			db.exec(dealsDDL)
			meter := meterScans(db, "deal")
			b := declareDeals(t, db, "stage", due, "rank", "id")
			fixes := advisedFor(b, "deals")
			// No two deals have the same rank, so its index serves both directions.
			want := []string{`CREATE INDEX ON "public"."deal" ("org", ` + index + `, "id")`, `CREATE INDEX ON "public"."deal" ("org", "stage" DESC, "id")`}
			if diff := cmp.Diff(want, fixes); diff != "" {
				t.Errorf("the advice differs (-want +got):\n%s", diff)
			}
			db.exec(strings.Join(fixes, "; "))
			if rest := advisedFor(b, "deals"); rest != nil {
				t.Errorf("after its fixes, the advice is %q", rest)
			}
			for _, sort := range []string{"stage", "-stage", "due", "-due", "rank", "-rank", `-stage","-id`} {
				if read := meter.during(func() { b.open("deals", `{"org":1,"sort":["`+sort+`"]}`, 1) }); read.rows >= 500 {
					t.Errorf("a page by %s took %+v", sort, read)
				}
			}
		})
	}
}

func TestOnlyALargeTableIsAdvisedToIndexTies(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(dealsDDL + "; ANALYZE")
		b := declareDeals(t, db, "stage")
		fixes := advisedFor(b, "deals")
		if len(fixes) != 1 || !strings.HasSuffix(fixes[0], `("org", "stage" DESC, "id")`) {
			t.Fatalf("the advice is %q", fixes)
		}
		db.exec(fixes[0])
		if rest := advisedFor(b, "deals"); rest != nil {
			t.Errorf("after its fix, the advice is %q", rest)
		}

		db.exec(`CREATE TABLE few (id integer PRIMARY KEY, org integer, stage integer, title text);
			CREATE INDEX few_by_key ON few (org, id); CREATE INDEX few_by_stage ON few (org, stage);
			INSERT INTO few SELECT id, org, stage, title FROM deal WHERE id < 4000; ANALYZE`)
		few := query.Definition{Name: "few", Entity: "few", Where: "org = $org", Filter: []string{"title"}, Sort: []string{"stage"}, Limit: 50}
		check(t, b.DeclareEntity(live.Entity{Name: "few", From: "few"}), b.DeclareOver("few", few, nil))
		if fixes := advisedFor(b, "few"); fixes != nil {
			t.Errorf("the advice for a small table is %q", fixes)
		}
	})
}

// Forty assignees have shares of the issues that fall as 1/rank, and ten more have five issues
// each. A plan for the former expects to fill the page early, which the latter never do.
func TestRareValueIsNotReadWithThePlanOfCommonOnes(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(`CREATE TABLE issue (id integer PRIMARY KEY, project_id integer NOT NULL, assignee_id integer, title text);
		INSERT INTO issue SELECT i, i % 2, CASE WHEN i < 100 THEN 100 + i / 10 ELSE floor(41 ^ (i * 0.6180339887 % 1)::float8) END, repeat('x', 50)
			FROM generate_series(0, 29999) i;
		CREATE INDEX ON issue (project_id, id DESC); CREATE INDEX ON issue (assignee_id)`)
	meter := meterScans(db, "issue")
	b := newBoard(t, db, live.Options{Audit: -1}, "issue")
	issues := query.Definition{
		Name: "issues", Entity: "issue", Where: "project_id = $project", Filter: []string{"assignee_id"}, Order: "id DESC", Page: query.Page{Size: 50},
	}
	check(t, b.DeclareEntity(live.Entity{Name: "issue", From: "issue"}), b.DeclareOver("issue", issues, nil))
	openEach := func(first, last int) {
		for assignee := last; assignee >= first; assignee-- {
			b.open("issues", fmt.Sprintf(`{"project":1,"filter":{"assignee_id":%d}}`, assignee), 1)
		}
	}
	openEach(10, 25)
	if read := meter.during(func() { openEach(100, 109) }); read.blocks > 100 {
		t.Errorf("the pages of ten rare assignees took %+v", read)
	}
}
