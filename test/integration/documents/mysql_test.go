package documents_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func newMySQLSite(t *testing.T) *site {
	t.Parallel()
	return newSite(t, app.NewDatabase(t, app.MySQL))
}

// The server logs only the deletion of the folder.
func TestOnMySQLACascadeClosesADocument(t *testing.T) {
	s := newMySQLSite(t)
	s.run(`CREATE TABLE folders (id integer PRIMARY KEY); INSERT INTO folders VALUES (1);
		ALTER TABLE pages ADD folder_id integer DEFAULT 1, ADD FOREIGN KEY (folder_id) REFERENCES folders (id) ON DELETE CASCADE`)
	s.createUpdates("edits", pageReference)
	n := s.start(declarations{"page.{id}": documentOf("page", isEditor)})
	ann, bob := n.open("ann", "page.1"), n.open("bob", "page.1")
	ann.insert(1, "shared"+strings.Repeat("x", 100_000))
	bob.await("shared")
	s.run(`DELETE FROM folders`)
	ann.awaitClose(4403)
	bob.awaitClose(4403)
	n.dial("ann", "page.1").awaitClose(4403)
	s.awaitRows(`SELECT count(*) FROM edits`, "0")
}

func TestOnMySQLTwoNodesSeedADocumentOnce(t *testing.T) {
	s := newMySQLSite(t)
	s.createUpdates("edits", pageReference)
	// Each insert lasts until both nodes have had the time to look for a row.
	s.run(`CREATE TRIGGER slow BEFORE INSERT ON edits FOR EACH ROW DO sleep(0.1)`)
	var asked sync.WaitGroup
	asked.Add(2)
	var editors []*client
	for id := range uint64(2) {
		page := documentOf("page", isEditor)
		page.Seed = func(context.Context, tidewire.Access) ([]byte, error) {
			asked.Done()
			asked.Wait()
			return insertion(id, fmt.Sprint("SEED", id)), nil
		}
		s.db = s.open()
		editors = append(editors, s.start(declarations{"page.{id}": page}).dial("ann", "page.1"))
	}
	for _, editor := range editors {
		editor.wantContent("SEED")
	}
	s.awaitRows(`SELECT count(*) FROM edits`, "1")
}

func TestOnMySQLDocumentsAreNamedExactly(t *testing.T) {
	s := newMySQLSite(t)
	s.run(`CREATE TABLE tasks (id text PRIMARY KEY, edited_at timestamp); INSERT INTO tasks (id) VALUES ('plan'), ('other')`)
	s.createUpdates("edits", "task_id text NOT NULL REFERENCES tasks, part text NOT NULL, actor text, notified boolean NOT NULL DEFAULT false")
	var events sync.Map
	s.webhook = func(_ context.Context, batch tidewire.WebhookBatch) error {
		for _, e := range batch.Events {
			events.Store(fmt.Sprint(e.Document, e.Actors), true)
		}
		return nil
	}
	parts := documentOf("task", "TRUE")
	parts.Row.NeverReused = true
	parts.Columns = map[string]string{"part": "part"}
	parts.Touch = "edited_at"
	parts.Webhooks = []tidewire.WebhookType{tidewire.WebhookChanged}
	n := s.start(declarations{"task.{id}.{part}": parts})
	n.dial("ann", "task.PLAN.body").awaitClose(4403)
	lower, upper := n.open("ann", "task.plan.body"), n.open("bob", "task.plan.BODY")
	lower.insert(1, "lower")
	upper.insert(2, "UPPER")
	s.awaitRows(`SELECT count(*) FROM edits`, "2")
	_ = lower.conn.CloseNow()
	_ = upper.conn.CloseNow()
	testenv.Eventually(t, "an event of each document", func() bool {
		return !slices.ContainsFunc([]string{"task.plan.body[ann]", "task.plan.BODY[bob]"}, func(event string) bool {
			_, sent := events.Load(event)
			return !sent
		})
	})
	s.awaitRows(`SELECT notified FROM edits`, "1 1")
	n.dial("eve", "task.plan.body").wantContent("lower", "UPPER")
	n.dial("eve", "task.plan.BODY").wantContent("UPPER", "lower")
	n.stop()
	s.awaitRows(`SELECT id FROM tasks WHERE edited_at IS NOT NULL`, "plan")
}

func TestOnMySQLASmallBlobIsRefused(t *testing.T) {
	s := newMySQLSite(t)
	s.run(`CREATE TABLE edits (id bigint AUTO_INCREMENT PRIMARY KEY, data BLOB NOT NULL, ` + pageReference + `)`)
	err := s.start(nil).Redeclare(t.Context(), s.declare(declarations{"page.{id}": documentOf("page", "")}), nil)
	if !strings.Contains(fmt.Sprint(err), "needs a column data of the type LONGBLOB") {
		t.Errorf("error = %v, want one that names the type", err)
	}
}
