package documents_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestDocumentsWithASharedKeyStayApart(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const exact, overridden = "text PRIMARY KEY", "text COLLATE NOCASE, PRIMARY KEY (id COLLATE BINARY)"
	for name, c := range map[string]struct {
		kind                  app.Kind
		setup, key, reference string
	}{
		"key":       {app.SQLite, "SELECT 1", overridden, "text"},
		"reference": {app.SQLite, "SELECT 1", exact, "text COLLATE NOCASE"},
		"both":      {app.SQLite, "SELECT 1", overridden, "text COLLATE NOCASE"},
		"citext":    {app.Postgres, "CREATE EXTENSION citext", exact, "citext"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, app.NewDatabase(t, c.kind))
			s.run(c.setup)
			s.run("CREATE TABLE tasks (edited_at timestamp, id " + c.key + ")")
			s.run("INSERT INTO tasks (id) VALUES ('a'), ('A')")
			s.createUpdates("edits", "actor text, notified boolean NOT NULL DEFAULT false, task "+c.reference+" NOT NULL REFERENCES tasks ON DELETE CASCADE")
			s.run(fmt.Sprintf("INSERT INTO edits (task, data) VALUES ('a', %s), ('A', %s)", s.literal(1, "lower"), s.literal(2, "upper")))
			task := documentOf("task", "TRUE")
			task.Touch = "edited_at"
			task.Webhooks = []tidewire.WebhookType{tidewire.WebhookChanged}
			var changed sync.Map
			s.webhook = func(_ context.Context, batch tidewire.WebhookBatch) error {
				for _, event := range batch.Events {
					changed.Store(event.Document, true)
				}
				return nil
			}
			n := s.start(declarations{"task.{id}": task})

			lower := n.open("ann", "task.a")
			lower.wantContent("lower", "upper")
			lower.insert(3, "added")
			s.awaitRows("SELECT id FROM tasks WHERE edited_at IS NOT NULL", "a")
			n.open("bob", "task.A").wantContent("upper", "lower", "added")
			for _, document := range []string{"task.a", "task.A"} {
				testenv.Eventually(t, "the event of "+document, func() bool {
					_, found := changed.Load(document)
					return found
				})
			}
		})
	}
}

func TestDocumentOfACaseInsensitiveKeyHasAllSpellings(t *testing.T) {
	t.Parallel()
	s := newSite(t, app.NewDatabase(t, app.SQLite))
	s.run("CREATE TABLE tasks (id text COLLATE NOCASE PRIMARY KEY)")
	s.run("INSERT INTO tasks VALUES ('a')")
	s.createUpdates("edits", "task text COLLATE NOCASE NOT NULL REFERENCES tasks")
	s.run("INSERT INTO edits (task, data) VALUES ('A', " + s.literal(1, "upper") + ")")
	n := s.start(declarations{"task.{id}": documentOf("task", "TRUE")})
	n.open("ann", "task.a").wantContent("upper")
}
