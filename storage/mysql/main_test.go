package mysql_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/testenv/feedtest"
	"github.com/tidewire/tidewire/storage/mysql"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run executes statements as they are, each in its own transaction unless they begin one.
func run(t testing.TB, db *sql.DB, statements string) {
	t.Helper()
	if _, err := db.Exec(statements); err != nil {
		t.Fatalf("%.300s: %v", statements, err)
	}
}

func openAdapter(t testing.TB, opts mysql.Options) *mysql.Database {
	t.Helper()
	opts.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	db, err := mysql.Open(context.Background(), opts)
	must(t, err)
	t.Cleanup(db.Close)
	return db
}

// newSchema returns a database of the shared server with some tables, and an adapter.
func newSchema(t testing.TB, tables string) (*app.Database, *mysql.Database) {
	t.Helper()
	db := app.NewDatabase(t, app.MySQL)
	run(t, db.SQL, tables)
	return db, openAdapter(t, mysql.Options{URL: db.Source})
}

func variable(t testing.TB, db *sql.DB, name string) (value string) {
	t.Helper()
	if err := db.QueryRow("SHOW VARIABLES LIKE '"+name+"'").Scan(&name, &value); err != sql.ErrNoRows {
		must(t, err)
	}
	return value
}

func isMariaDB(t testing.TB, db *sql.DB) bool {
	return strings.Contains(variable(t, db, "version"), "MariaDB")
}

func public(table string) row.Name { return row.Name{Schema: "public", Table: table} }

func selectAll(ctx context.Context, s feed.Snapshot, t *row.Table) (map[row.Value]row.Row, error) {
	var names []string
	for _, c := range t.Columns {
		names = append(names, feedtest.Quote(c.Name))
	}
	rows, err := s.Select(ctx, feed.Select{Table: t, SQL: "SELECT " + strings.Join(names, ", ") + " FROM " + feedtest.Quote(t.Table)})
	byKey := map[row.Value]row.Row{}
	for _, r := range rows {
		byKey[t.KeyOf(r)] = r
	}
	return byKey, err
}

// mirror keeps copies of tables as the engine would. It reads them after each reset and each
// invalidation, and fails the test for a change that does not fit its copy.
type mirror struct {
	t     *testing.T
	db    feed.Database
	names []string

	mu            sync.Mutex
	tables        map[string]*row.Table // nil while a reset is outstanding
	rows          map[*row.Table]map[row.Value]row.Row
	fence         feed.Fence
	resets        int
	invalidations []string
	changes       int
}

func newMirror(t *testing.T, db feed.Database, names ...string) *mirror {
	t.Helper()
	m := &mirror{t: t, db: db, names: names}
	for _, name := range names {
		_, err := db.Table(t.Context(), public(name))
		must(t, err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = db.Run(t.Context(), m) })
	t.Cleanup(running.Wait)
	must(t, db.Probe(t.Context()))
	return m
}

func (m *mirror) AcceptsInvalidate() {}

func (m *mirror) Reset(feed.Position, string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.resets++
	m.loadLocked()
}

func (m *mirror) loadLocked() {
	var err error
	if m.tables, m.rows, m.fence, err = m.read(); err != nil {
		m.t.Log("waiting for the next reset:", err)
		m.tables = nil
	}
}

func (m *mirror) read() (tables map[string]*row.Table, rows map[*row.Table]map[row.Value]row.Row, fence feed.Fence, err error) {
	ctx := m.t.Context()
	tables = map[string]*row.Table{}
	rows = map[*row.Table]map[row.Value]row.Row{}
	for _, name := range m.names {
		if tables[name], err = m.db.Table(ctx, public(name)); err != nil {
			return nil, nil, nil, err
		}
	}
	err = m.db.Read(ctx, func(s feed.Snapshot) error {
		fence = s.Fence()
		for _, table := range tables {
			if rows[table], err = selectAll(ctx, s, table); err != nil {
				return err
			}
		}
		return nil
	})
	return tables, rows, fence, err
}

func (m *mirror) Commit(tx *feed.Tx) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tables == nil || m.fence.Includes(tx) {
		return
	}
	isInvalid := false
	for _, c := range tx.Changes {
		rows := m.rows[c.Table]
		if rows == nil {
			continue
		}
		if c.Op == feed.Invalidate {
			m.invalidations = append(m.invalidations, c.Table.Table)
			isInvalid = true
			continue
		}
		m.changes++
		keyed := c.New
		if keyed == nil {
			keyed = c.Old
		}
		key := c.Table.KeyOf(keyed)
		if !slices.Equal(rows[key], c.Old) {
			m.t.Errorf("%s of %s from %v to %v, but the row is %v", c.Op, c.Table.Table, c.Old, c.New, rows[key])
		}
		rows[key] = c.New
		if c.New == nil {
			delete(rows, key)
		}
	}
	if isInvalid {
		m.loadLocked()
	}
}

// check waits for the feed, and compares the copies with the database.
func (m *mirror) check() {
	m.t.Helper()
	testenv.Eventually(m.t, "a probe succeeds", func() bool { return m.db.Probe(m.t.Context()) == nil })
	tables, want, _, err := m.read()
	must(m.t, err)
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, table := range tables {
		if got := m.rows[table]; m.tables[name] != table || !maps.EqualFunc(got, want[table], slices.Equal) {
			m.t.Fatalf("the feed leads to %d rows of %s, and the database has %d:\n%.2000s\n%.2000s",
				len(got), name, len(want[table]), fmt.Sprint(got), fmt.Sprint(want[table]))
		}
	}
}

// expect is check, followed by a comparison of the resets and invalidations since the last call.
func (m *mirror) expect(resets int, invalidations ...string) {
	m.t.Helper()
	m.check()
	m.mu.Lock()
	defer m.mu.Unlock()
	slices.Sort(m.invalidations)
	if m.resets-1 != resets || !slices.Equal(m.invalidations, invalidations) {
		m.t.Errorf("got %d resets and the invalidations %v, want %d and %v", m.resets-1, m.invalidations, resets, invalidations)
	}
	m.resets = 1
	m.invalidations = nil
}
