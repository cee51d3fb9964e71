// Package relations_test compares queries over several tables with the database's own answer.
package relations_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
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
	// application is nil unless the database is MySQL.
	application *app.Database
}

// open returns an adapter of the application's database. Writes to SQLite go through the adapter,
// which then need not poll for them.
func open(t testing.TB, of *app.Database) *database { return openWith(t, of, app.OpenOptions{}) }

func openWith(t testing.TB, of *app.Database, opts app.OpenOptions) *database {
	opened := of.Open(opts)
	if of.Kind == app.MySQL {
		return &database{opened, t, of.Try, of}
	}
	file, isSQLite := opened.(*sqlite.Database)
	if !isSQLite {
		try := func(sql string) error { return of.Try("SET LOCAL deadlock_timeout = 20; " + sql) }
		return &database{Database: opened, t: t, try: try}
	}
	return &database{Database: opened, t: t, try: func(sql string) error {
		return file.Write(context.Background(), func(tx *sqlite.Tx) error {
			_, err := tx.Exec(sql)
			return err
		})
	}}
}

func openPostgres(t testing.TB, url string) *database { return open(t, app.PostgresAt(t, url)) }

func openSQLite(t testing.TB) *database { return open(t, app.NewDatabase(t, app.SQLite)) }

func onBoth(t *testing.T, test func(*testing.T, *database)) {
	t.Parallel()
	aloneOnBoth(t, test)
}

// aloneOnBoth is onBoth for a test beside which no other may run.
func aloneOnBoth(t *testing.T, test func(*testing.T, *database)) {
	testenv.Slow(t)
	app.OnDatabases(t, func(t *testing.T, db *app.Database) { test(t, open(t, db)) })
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
