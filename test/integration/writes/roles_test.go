package writes_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// mayRule reads four tables: a permission comes from a role or an override, and an override can
// deny it.
const mayRule = `EXISTS (SELECT 1 FROM staff s WHERE s.space_id = $space AND s.user_id = $actor.id
	AND (s.role IN (SELECT role FROM role_permissions WHERE permission = $permission)
		OR s.id IN (SELECT staff_id FROM overrides WHERE permission = $permission AND granted = 1))
	AND s.id NOT IN (SELECT staff_id FROM overrides WHERE permission = $permission AND granted = 0))`

const (
	onBoard   = "list_id IN (SELECT id FROM VISIBLE list WHERE board_id = $board)"
	withLabel = " AND ($label IS NULL OR id IN (SELECT card_id FROM VISIBLE label WHERE title = $label))"
)

// serveEmpty replaces the node by one without declarations.
func (w *world) serveEmpty() {
	w.node = app.NewNode(w.t, tidewire.Options{
		Judged:   true, // Many rules are odd on purpose.
		Database: w.db, Logger: slog.New(slog.NewTextHandler(w.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
		Limits: tidewire.Limits{FramesPerSecond: 100_000, FrameBurst: 10_000},
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			return &tidewire.Grant{Actor: tidewire.Actor{ID: r.Header.Get("X-User")}}, nil
		},
	})
}

// serveKanban declares 16 queries over entities that inherit the rule of their board.
func (w *world) serveKanban() {
	w.exec(file("kanban"))
	w.serveEmpty()
	check(w.node.Rule(query.Rule{Name: "may", Args: []string{"space", "permission"}, Where: mayRule}))
	check(w.node.Entity(tidewire.Entity{Name: "board", From: "boards", Visible: "may(space_id, 'view')", Write: "may(space_id, 'edit')"}))
	for _, pair := range [][2]string{{"list", "board"}, {"card", "list"}, {"label", "card"}, {"event", "card"}, {"checklist", "card"}, {"point", "checklist"}} {
		name, parent := pair[0], pair[1]
		check(w.node.Entity(tidewire.Entity{
			Name: name, From: name + "s", Writable: []string{"title"},
			Visible: parent + "_id IN VISIBLE " + parent,
		}))
	}
	type includes = map[string]query.Include
	details := includes{
		"labels": {Many: "label", By: "card_id"}, "events": {Many: "event", By: "card_id"},
		"checklists": {Many: "checklist", By: "card_id", Include: includes{"points": {Many: "point", By: "checklist_id"}}},
	}
	cards := includes{"cards": {Many: "card", By: "list_id", Where: "archived = 0", Include: includes{"labels": {Many: "label", By: "card_id"}}}}
	for i, def := range []query.Definition{
		{Entity: "board", Where: "space_id = $space"},
		{Entity: "board", Where: "id = $id", Include: includes{"lists": {Many: "list", By: "board_id", Include: cards}}},
		{Entity: "board", Where: "title = $title", Include: includes{"lists": {Many: "list", By: "board_id", Include: cards}}},
		{Entity: "list", Where: "board_id = $board"},
		{Entity: "list", Where: "id = $id", Include: cards},
		{Entity: "card", Where: onBoard + withLabel, Include: details},
		{Entity: "card", Where: onBoard + withLabel + " AND archived = 1", Include: details},
		{Entity: "card", Where: onBoard + " AND contains(title, $text)"},
		{Entity: "card", Where: onBoard + " AND due < $before"},
		{Entity: "card", Where: "assignee = $actor.id", Include: includes{"list": {One: "list", By: "list_id"}}},
		{Entity: "card", Where: "id = $id AND archived = 0", Include: includes{"events": {Many: "event", By: "card_id"}}},
		{Entity: "label", Where: "card_id = $card"},
		{Entity: "label", Where: "title = $title", Include: includes{"card": {One: "card", By: "card_id"}}},
		{Entity: "checklist", Where: "card_id = $card"},
		{Entity: "event", Where: "card_id IN (SELECT id FROM VISIBLE card WHERE " + onBoard + ")", Include: includes{"card": {One: "card", By: "card_id"}}},
		{Entity: "event", Where: "author = $actor.id", Include: includes{"card": {One: "card", By: "card_id"}}},
	} {
		def.Name = fmt.Sprint("query", i)
		check(w.node.Query(tidewire.Query{Entity: def.Entity, Guard: tidewire.Authenticated, Definition: def}))
	}
}

var renameCard = tidewire.Write{Steps: []tidewire.Step{
	{Name: "old", Entity: "card", Key: object{"id": "$id"}, Update: object{"updated_at": "$now"}},
	{Name: "card", Entity: "card", Key: object{"id": "$id"}, Update: object{"title": "$title"}},
	{Entity: "event", Insert: object{"id": "$new.uuid", "card_id": "$step.card.id", "title": "$step.old.title", "author": "$actor.id"}},
}}

// Each rule and query is within the limit of 32 tables. The conditions that join them are not.
func TestDeepRulesNeitherHideColumnsNorCauseConflicts(t *testing.T) {
	t.Parallel()
	t.Cleanup(timing.NewRows.Extend(testenv.Patience))
	app.OnKinds(t, func(t *testing.T, kind app.Kind) {
		w := newWorld(t, string(kind), nil)
		w.serveKanban()
		// With the 8 tables of visible, this rule of 27 tables exceeds the limit too.
		check(w.node.Entity(tidewire.Entity{
			Name: "step", From: "points", Visible: "checklist_id IN VISIBLE checklist", Writable: []string{"title"},
			Write: "id IN VISIBLE point" + strings.Repeat(" AND id IN VISIBLE point", 2),
		}))
		for _, entity := range []string{"point", "step"} {
			edit := w.declare(tidewire.Write{Entity: entity, Update: object{"title": "$title"}, Conflict: true})
			w.exec("UPDATE points SET title = 'old'")
			got := w.post("ann", edit, "", `{"input": {"id": 1, "title": "new"}, "before": {"title": "old"}}`)
			if !strings.Contains(got, `{"checklist_id":1,"id":1,"title":"new"}`) {
				t.Errorf("the edit of a %s = %s, want the whole new row", entity, got)
			}
			w.wantVerdict("bob", edit, object{"id": 1, "title": "x"}, "RECORD_GONE")
		}
	})
}

// These databases count the descriptions of tables, without which nothing is compiled.
type (
	countingSQLite struct {
		*sqlite.Database
		count *atomic.Int64
	}
	countingPostgres struct {
		*postgres.Database
		count *atomic.Int64
	}
)

func (d countingSQLite) Table(ctx context.Context, name row.Name) (*row.Table, error) {
	d.count.Add(1)
	return d.Database.Table(ctx, name)
}

func (d countingPostgres) Table(ctx context.Context, name row.Name) (*row.Table, error) {
	d.count.Add(1)
	return d.Database.Table(ctx, name)
}

// This test is not parallel, because it changes deadlines of the whole process.
func TestChecksAreCompiledAgainOnlyAfterAMigration(t *testing.T) {
	defer timing.Checks.Extend(-timing.Checks.Duration())()
	defer timing.WriteRules.Extend(-timing.WriteRules.Duration())()
	for _, kind := range []string{onSQLite, onPostgres} {
		w := newWorld(t, kind, nil)
		w.createStaff()
		var count atomic.Int64
		switch db := w.db.(type) {
		case *sqlite.Database:
			w.db = countingSQLite{db, &count}
		case *postgres.Database:
			w.db = countingPostgres{db, &count}
		}
		w.serveStaff(payrollWhere("team IN VISIBLE team"))
		describes := func(mutation string) bool {
			count.Store(0)
			w.wantSalary(mutation, w.post("ann", mutation, "", `{"input": {"id": 1, "name": "x"}}`), true)
			return count.Load() > 0
		}
		for _, mutation := range []string{"update", "sql"} {
			describes(mutation)
			describes(mutation) // The first write has created Tidewire's own tables and triggers.
			if describes(mutation) {
				t.Errorf("%s: %s is compiled again for the same schema", kind, mutation)
			}
			w.exec("ALTER TABLE teams ADD COLUMN after_" + mutation + " text")
			if !describes(mutation) {
				t.Errorf("%s: %s is not compiled again after a migration", kind, mutation)
			}
		}
	}
}

// BenchmarkRolesAndPermissions renames a card in three steps. The deadline after which a write
// looks for migrations is shortened, so that a short pause has the effect of a long one.
func BenchmarkRolesAndPermissions(b *testing.B) {
	const pause = 200 * time.Millisecond
	for _, kind := range []string{onSQLite, onPostgres} {
		w := newWorld(b, kind, nil)
		w.serveKanban()
		name := w.declare(renameCard)
		rename := func() { w.wantVerdict("ann", name, object{"id": 1, "title": "x"}, "ok") }
		rename()
		b.Run(kind+"/busy", func(b *testing.B) {
			for b.Loop() {
				rename()
			}
		})
		b.Run(kind+"/after a pause", func(b *testing.B) {
			defer timing.Checks.Extend(pause - timing.Checks.Duration())()
			time.Sleep(pause)
			rename() // This write notices the tables that the first one has created.
			for b.Loop() {
				b.StopTimer()
				time.Sleep(pause)
				b.StartTimer()
				rename()
			}
		})
	}
}
