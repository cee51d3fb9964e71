package rowguards_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// countedLookups is a database that counts the statements which load the records of documents.
type countedLookups struct {
	stallable
	statements, keys atomic.Int64
}

func (c *countedLookups) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	count := func(q feed.Select) {
		if strings.Contains(q.SQL, "WHERE document IN") {
			c.statements.Add(1)
			c.keys.Add(int64(len(q.Args)))
		}
	}
	return c.Database.Read(ctx, func(inner feed.Snapshot) error { return f(watchedSnapshot{inner, count}) })
}

type watchedSnapshot struct {
	feed.Snapshot
	watch func(feed.Select)
}

func (s watchedSnapshot) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	s.watch(q)
	return s.Snapshot.Select(ctx, q)
}

func TestRowsOfABulkUpdateShareTheirLookups(t *testing.T) {
	t.Parallel()
	const rows = 1000
	db := openPostgres(t)
	records := addCascadingEdits(db)
	db.Exec(insertProjects(rows))
	counted := &countedLookups{stallable: stallable{Database: db.Open(app.OpenOptions{})}}
	startWith(t, counted, tidewire.Options{}, declarePages(t, false)).wantGeneration("none")
	awaitRecord(t, db, records, "members")
	db.Exec("UPDATE projects SET name = 'edited'")
	testenv.Eventually(t, "the lookups", func() bool { return counted.keys.Load() >= rows })
	if statements := counted.statements.Load(); statements > rows/10 {
		t.Errorf("%d rows have taken %d statements", rows, statements)
	}
}
