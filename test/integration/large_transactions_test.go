package integration_test

import (
	"context"
	"database/sql"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// lagging is a feed whose probes time out.
type lagging struct {
	*feed.Memory
	stuck atomic.Bool
}

func (*lagging) Probe(context.Context) error      { return context.DeadlineExceeded }
func (l *lagging) Advancing(context.Context) bool { return !l.stuck.Load() }

func TestNodeStaysReadyWhileTheFeedAdvances(t *testing.T) {
	t.Parallel()
	db := &lagging{Memory: cardsDB(t)}
	s := start(t, tidewire.Options{Database: db}, func(n *tidewire.Node) error { return n.Query(board(tidewire.Public)) })
	testenv.Eventually(t, "ready", func() bool {
		resp, err := http.Get(s.http.URL + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	db.stuck.Store(true)
	s.get(t, "/readyz", http.StatusServiceUnavailable)
}

func TestOversizedSQLiteTransactionRereadsOnlyItsTables(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "app.db")
	app, err := sql.Open("sqlite3", "file:"+path+"?_pragma=journal_mode(wal)&_pragma=busy_timeout(60000)")
	check(err)
	defer func() { _ = app.Close() }()
	_, err = app.Exec("CREATE TABLE big (id INTEGER PRIMARY KEY); CREATE TABLE late (id INTEGER PRIMARY KEY); CREATE TABLE idle (id INTEGER PRIMARY KEY)")
	check(err)
	db, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{MaxBytes: 1000})
	check(err)
	e := live.New(live.Options{Database: db})
	want := map[string]string{"big": `[{"id":500}]`, "late": `[{"id":1}]`, "idle": "[]"}
	for name := range want {
		check(e.Declare(query.Definition{Name: name, From: name, Order: "id DESC", Limit: 1}))
	}
	done := make(chan error)
	go func() { done <- e.Run(t.Context()) }()
	t.Cleanup(func() {
		<-done
		_ = db.Close()
	})
	check(e.CatchUp(t.Context()))
	entries := map[string]*live.Entry{}
	for name := range want {
		entries[name], err = e.Acquire(t.Context(), name, nil, nil)
		check(err)
	}
	before := e.Stats()
	_, err = app.Exec(`BEGIN IMMEDIATE; WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 500) INSERT INTO big SELECT i FROM n;
		INSERT INTO late VALUES (1); COMMIT`)
	check(err)
	for name, rows := range want {
		testenv.Eventually(t, name+" shows "+rows, func() bool { return strings.Contains(string(entries[name].Snapshot().Payload), rows) })
	}
	if now := e.Stats(); now.Resets != before.Resets || now.Selects != before.Selects+1 {
		t.Errorf("%d resets and %d reads, want 0 and 1", now.Resets-before.Resets, now.Selects-before.Selects)
	}
}
