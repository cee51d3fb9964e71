package documents_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// After a start, many documents open at once. The node reads the catalog as if for one of them.
func TestDocumentsThatOpenTogetherShareOneDescription(t *testing.T) {
	t.Parallel()
	const documents = 30
	db := app.NewDatabase(t, app.Postgres)
	s := newSite(t, db)
	s.createUpdates("edits", pageReference)
	s.run(fmt.Sprintf("INSERT INTO pages (id) SELECT generate_series(2, %d)", documents))
	s.run("INSERT INTO members SELECT id, 'ann', 'editor' FROM pages WHERE id > 1")
	s.run("ALTER TABLE members ADD FOREIGN KEY (page_id) REFERENCES pages")
	var meter *testenv.Meter
	s.db = db.Open(app.OpenOptions{Through: func(url string) string {
		meter = testenv.NewMeter(t, url)
		return meter.URL
	}})
	n := s.start(declarations{"page.{id}": documentOf("page", isEditor)})

	meter.Tables.Store(0)
	meter.ForeignKeys.Store(0)
	var all sync.WaitGroup
	for id := range documents {
		all.Go(func() { n.open("ann", fmt.Sprint("page.", id+1)) })
	}
	all.Wait()
	if tables, keys := meter.Tables.Load(), meter.ForeignKeys.Load(); tables+keys >= documents {
		t.Errorf("%d documents had %d tables and %d foreign keys described", documents, tables, keys)
	}
}
