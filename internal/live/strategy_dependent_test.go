package live

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

// overTasks runs an engine on PostgreSQL, with entities for tasks by membership and their notes.
func overTasks(t testing.TB, o Options, rows string) (e *Engine, exec func(sql string)) {
	check := func(errs ...error) {
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	url := testenv.Postgres(t)
	conn, err := pgx.Connect(t.Context(), url)
	check(err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	exec = func(sql string) {
		_, err := conn.Exec(t.Context(), sql)
		check(err)
	}
	exec(`CREATE TABLE members (user_id int, project int, PRIMARY KEY (user_id, project));
		CREATE TABLE tasks (id int PRIMARY KEY, project int, title text); CREATE INDEX ON tasks (project, id);
		CREATE TABLE notes (id int PRIMARY KEY, task int, reader int);` + rows)
	o.Logger, o.ReadTimeout = slog.New(slog.DiscardHandler), 10*time.Minute
	db, err := postgres.Open(t.Context(), postgres.Options{URL: url, Logger: o.Logger})
	check(err)
	o.Database = db
	e = New(o)
	check(e.DeclareEntity(Entity{Name: "task", From: "tasks", Visible: "project IN (SELECT project FROM members WHERE user_id = $actor.id)"}),
		e.DeclareEntity(Entity{Name: "note", From: "notes", Visible: "reader IS NULL OR reader = $actor.id"}),
		e.DeclareOver("task", query.Definition{Name: "tasks", Limit: 50}, nil),
		e.DeclareOver("task", query.Definition{Name: "board", Include: map[string]query.Include{"notes": {Many: "note", By: "task"}}}, nil))
	done := make(chan error)
	go func() { done <- e.Run(t.Context()) }()
	t.Cleanup(func() { <-done; db.Close() })
	check(e.CatchUp(t.Context()))
	return e, exec
}

func TestResultsShareEqualRowsWithIncludes(t *testing.T) {
	testenv.Slow(t)
	e, exec := overTasks(t, Options{}, "INSERT INTO members VALUES (1, 1), (2, 1); INSERT INTO tasks VALUES (1, 1, ''); INSERT INTO notes VALUES (1, 1, NULL)")
	firstRow := func(user int) *window.Image {
		if err := e.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		en, err := e.Acquire(t.Context(), "board", nil, fmt.Appendf(nil, `{"id":%d}`, user))
		if err != nil {
			t.Fatal(err)
		}
		en.logMu.Lock()
		defer en.logMu.Unlock()
		return en.win.Slots[0].Image
	}
	for _, step := range []struct {
		sql    string
		shared bool
	}{
		{"SELECT 1", true},
		{"UPDATE tasks SET title = 'x'", true},
		{"INSERT INTO notes VALUES (2, 1, NULL)", true},
		{"INSERT INTO notes VALUES (3, 1, 2)", false},
	} {
		exec(step.sql)
		if a, b := firstRow(1), firstRow(2); (a == b) != step.shared {
			t.Errorf("%s: %s and %s are shared: %v, want %v", step.sql, a.Object(), b.Object(), a == b, step.shared)
		}
	}
}

func TestIncludesOfRowsThatHaveLeftAreFreed(t *testing.T) {
	testenv.Slow(t)
	e, exec := overTasks(t, Options{Linger: -1}, "INSERT INTO members VALUES (1, 1)")
	cells := func() int {
		e.dependents.mu.Lock()
		defer e.dependents.mu.Unlock()
		return e.dependents.includes.Cells()
	}
	en, err := e.Acquire(t.Context(), "board", nil, []byte(`{"id":1}`))
	if err != nil {
		t.Fatal(err)
	}
	const rounds, tasks = 10, 50
	for round := range rounds {
		exec(fmt.Sprintf("DELETE FROM tasks; INSERT INTO tasks SELECT %d + i, 1, '' FROM generate_series(1, %d) i", round*tasks, tasks))
		if err := e.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, _, err := en.Mark().Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n := cells(); n < tasks || n > 3*tasks {
		t.Errorf("%d cells for %d rows", n, tasks)
	}
	en.Release()
	testenv.Eventually(t, "an empty store", func() bool { return cells() == 0 })
}

// Each of 100,000 users is in 5 of 10,000 projects of 10 tasks, so 50 results show each task.
// Changes are handed to the engine directly, and nobody receives the frames. Run with
// -benchtime=20000x.
func BenchmarkDependent100k(b *testing.B) {
	const users, projects = 100_000, 10_000
	e, _ := overTasks(b, Options{MaxEntries: 2 * users}, `INSERT INTO tasks SELECT i, i % 10000, 'task' FROM generate_series(0, 99999) i;
		INSERT INTO members SELECT u, (u + k * (1 + u / 10000)) % 10000 FROM generate_series(0, 99999) u, generate_series(0, 4) k; ANALYZE`)
	began, cpu := time.Now(), processCPU()
	var opening sync.WaitGroup
	for user := range users {
		opening.Go(func() {
			if _, err := e.Acquire(b.Context(), "tasks", nil, fmt.Appendf(nil, `{"id":%d}`, user)); err != nil {
				b.Error(err)
			}
		})
	}
	opening.Wait()
	elapsed, cpu := time.Since(began), processCPU()-cpu
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	b.Logf("opened in %v, with %v of CPU and %d statements; %d bytes a result", elapsed, cpu, e.Stats().Selects, memory.HeapAlloc/users)
	q, err := e.Compiled(b.Context(), "tasks")
	if err != nil {
		b.Fatal(err)
	}
	for i, name := range []string{"shown", "unrelated"} {
		b.Run(name, func(b *testing.B) {
			patches, cpu := e.Stats().Patches, processCPU()
			for n := int64(0); b.Loop(); n++ {
				id, offset := n*7919%users, int64(i*users)
				old := row.Row{row.IntValue(offset + id), row.AbsentValue(), row.AbsentValue()}
				now := row.Row{old[0], row.IntValue(offset + id%projects), row.TextValue(fmt.Sprint(patches, n))}
				e.commit(&feed.Tx{ID: 1 << 62, Changes: []feed.Change{{Op: feed.Update, Table: q.Table, Old: old, New: now}}})
			}
			for e.pending.Load() > 0 {
				time.Sleep(time.Millisecond)
			}
			b.ReportMetric(float64(processCPU()-cpu)/float64(b.N), "cpu-ns/op")
			b.ReportMetric(float64(e.Stats().Patches-patches)/float64(b.N), "frames/op")
		})
	}
}
