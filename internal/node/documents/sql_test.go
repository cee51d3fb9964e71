package documents_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestPagesOfKeysHaveEachSpellingOnce(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, database *app.Database) {
		ignoringCase := "text COLLATE NOCASE"
		if database.Kind == app.Postgres {
			database.Column("CREATE EXTENSION citext")
			ignoringCase = "citext"
		}
		database.Column("CREATE TABLE pages (name text, number integer, PRIMARY KEY (name, number))")
		database.Column("CREATE TABLE edits (id integer PRIMARY KEY, name " + ignoringCase + ", number integer)")
		database.Column("CREATE INDEX edits_page ON edits (name, number)")
		// Each number has two edits in each of three spellings, so a page ends between spellings.
		database.Column(`WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 2399)
			INSERT INTO edits SELECT i, substr('abAbAB', i % 3 * 2 + 1, 2), i / 6 FROM n`)
		db := database.Open(app.OpenOptions{})
		pages, pagesErr := db.Table(t.Context(), row.ParseName(db.Engine(), "pages"))
		edits, editsErr := db.Table(t.Context(), row.ParseName(db.Engine(), "edits"))
		if err := errors.Join(pagesErr, editsErr); err != nil {
			t.Fatal(err)
		}
		tables := documents.Tables{Entity: pages, Updates: edits, Reference: []string{"name", "number"}}

		var after row.Row
		distinct := map[row.Value]bool{}
		for _, want := range []int{1000, 200, 0} {
			keys := documents.SelectKeys(tables, after)
			var page []row.Row
			err := db.Read(t.Context(), func(s feed.Snapshot) (err error) {
				page, err = s.Select(t.Context(), keys)
				return err
			})
			if err != nil || len(page) != want {
				t.Fatalf("got %d keys after %v and the error %v, want %d", len(page), after, err, want)
			}
			for _, key := range page {
				distinct[keys.Table.KeyOf(key)] = true
				after = key
			}
		}
		if len(distinct) != 1200 {
			t.Errorf("got %d different keys, want 1200", len(distinct))
		}
		if database.Kind == app.SQLite {
			plan := fmt.Sprint(database.Rows("EXPLAIN QUERY PLAN " + documents.SelectKeys(tables, nil).SQL))
			if !strings.Contains(plan, "LAST TERM OF ORDER BY") {
				t.Errorf("each page sorts all edits: %s", plan)
			}
		}
	})
}
