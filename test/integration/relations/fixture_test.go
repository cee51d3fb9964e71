// Package relations_test compares queries over several tables with the database's own answer.
package relations_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type database struct {
	feed.Database
	t   testing.TB
	try func(sql string) error // runs statements in one transaction
}

func openPostgres(t testing.TB, url string) *database {
	db := must(postgres.Open(t.Context(), postgres.Options{URL: url, Logger: quiet}))
	pool := must(pgxpool.New(t.Context(), url))
	t.Cleanup(func() { db.Close(); pool.Close() })
	return &database{db, t, func(sql string) error {
		_, err := pool.Exec(context.Background(), "BEGIN; SET LOCAL deadlock_timeout = 20; "+sql+"; COMMIT")
		return err
	}}
}

func openSQLite(t testing.TB) *database { return openSQLiteAt(t, filepath.Join(t.TempDir(), "app.db")) }

func openSQLiteAt(t testing.TB, path string) *database {
	db := must(sqlite.OpenDatabase(path, sqlite.DatabaseOptions{Logger: quiet}))
	t.Cleanup(func() { _ = db.Close() })
	return &database{db, t, func(sql string) error {
		return db.Write(context.Background(), func(tx *sqlite.Tx) error {
			_, err := tx.Exec(sql)
			return err
		})
	}}
}

func onBoth(t *testing.T, test func(*testing.T, *database)) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("postgres", func(t *testing.T) { t.Parallel(); test(t, openPostgres(t, testenv.Postgres(t))) })
	t.Run("sqlite", func(t *testing.T) { t.Parallel(); test(t, openSQLite(t)) })
}

func (db *database) exec(sql string) {
	db.t.Helper()
	if err := db.try(sql); err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
}

func (db *database) table(name string) *row.Table {
	return must(db.Table(db.t.Context(), row.ParseName(db.Engine(), name)))
}

func (db *database) rows(t *row.Table, s query.Statement) (rows []row.Row) {
	db.t.Helper()
	var err error
	for range 10 { // the pool may hold connections that a test has killed
		err = db.Read(db.t.Context(), func(snapshot feed.Snapshot) (err error) {
			rows, err = snapshot.Select(db.t.Context(), feed.Select{Table: t, SQL: s.SQL, Args: s.Args})
			return err
		})
		if err == nil {
			return rows
		}
	}
	db.t.Fatalf("%s: %v", s.SQL, err)
	return nil
}

func ids(rows []row.Row) string {
	var out []string
	for _, r := range rows {
		out = append(out, r[0].String())
	}
	return strings.Join(out, " ")
}

func bind(q *query.Query, input, actor string) *query.Bound {
	return must(q.Bind(must(q.Input(json.RawMessage(input), json.RawMessage(actor)))))
}
