package relations_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestReplacedViewTakesItsRowsFromResults(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE notes (id integer PRIMARY KEY); INSERT INTO notes VALUES (1), (2), (3);
			CREATE VIEW shown AS SELECT id FROM notes;
			CREATE VIEW fixed AS SELECT 1 AS id UNION SELECT 2`)
		db.table("notes")
		e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, Audit: 5 * time.Millisecond})}
		check(t, e.DeclareSet(query.Set{Name: "allowed", Unfiltered: true, SQL: "SELECT id FROM shown"}))
		direct := must(e.try(query.Definition{SQL: "SELECT id FROM shown ORDER BY id"}, ""))
		bySet := must(e.try(query.Definition{From: "notes", Visible: "id IN SET allowed"}, ""))
		withoutTable := must(e.try(query.Definition{SQL: "SELECT id FROM fixed ORDER BY id"}, ""))
		e.want(direct, "1 2 3")
		e.want(bySet, "1 2 3")
		e.want(withoutTable, "1 2")

		db.exec(`DROP VIEW shown; CREATE VIEW shown AS SELECT id FROM notes WHERE id <> 2;
			DROP VIEW fixed; CREATE VIEW fixed AS SELECT 1 AS id`)
		e.await(direct, "1 3")
		e.await(bySet, "1 3")
		e.await(withoutTable, "1")
	})
}

func TestUnchangedViewCausesNoReads(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *database) {
		db.exec("CREATE TABLE notes (id integer PRIMARY KEY); INSERT INTO notes VALUES (1); CREATE VIEW shown AS SELECT id FROM notes")
		db.table("notes")
		counting := &countedAnalyses{Database: db.Database}
		e := &engine{t: t, Engine: run(t, live.Options{Database: counting, Audit: time.Millisecond})}
		e.want(must(e.try(query.Definition{SQL: "SELECT id FROM shown"}, "")), "1")
		reads := e.Queries()[0].Reads
		for i := range 4 { // Each migration makes the engine look at the view again.
			analyses := counting.analyses.Load()
			db.exec(fmt.Sprintf("CREATE TABLE other%d (id integer PRIMARY KEY)", i))
			testenv.Eventually(t, "another analysis", func() bool { return counting.analyses.Load() > analyses })
		}
		if got := e.Queries()[0].Reads; got != reads {
			t.Errorf("%d reads, want %d", got, reads)
		}
	})
}

// countedAnalyses is a database that counts the statements which it is asked to describe.
type countedAnalyses struct {
	feed.Database
	analyses atomic.Int64
}

func (d *countedAnalyses) Unwrap() feed.Database { return d.Database }

func (d *countedAnalyses) AnalyzeSelect(ctx context.Context, sql string) (*sqlinfo.Select, error) {
	d.analyses.Add(1)
	analyzer, _ := feed.As[sqlinfo.Analyzer](d.Database)
	return analyzer.AnalyzeSelect(ctx, sql)
}
