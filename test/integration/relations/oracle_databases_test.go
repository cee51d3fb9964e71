package relations_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// opener opens an empty database for the [trial] with a seed.
type opener func(t testing.TB, seed uint64) *database

// openTemporaryPostgres drops its database after the test, because a long run makes hundreds.
func openTemporaryPostgres(t testing.TB, _ uint64) *database {
	return open(t, temporaryPostgres(t))
}

func temporaryPostgres(t testing.TB) *app.Database {
	url := testenv.Postgres(t)
	t.Cleanup(func() {
		ctx := context.Background()
		config := must(pgx.ParseConfig(url))
		drop := "DROP DATABASE " + config.Database + " WITH (FORCE)"
		config.Database = "postgres"
		conn := must(pgx.ConnectConfig(ctx, config))
		defer func() { _ = conn.Close(ctx) }()
		testenv.Eventually(t, "the end of the replication slot", func() bool {
			_, err := conn.Exec(ctx, drop)
			return err == nil
		})
	})
	return app.PostgresAt(t, url)
}

// openSQLiteForSeed has every third seed write as another program does that leaves foreign keys
// off, which is SQLite's default. A declared key then says nothing about the rows.
func openSQLiteForSeed(t testing.TB, seed uint64) *database {
	file := app.NewDatabase(t, app.SQLite)
	db := open(t, file)
	if seed%3 == 2 {
		must(file.SQL.Exec("PRAGMA foreign_keys = OFF"))
		db.try = file.Try
	}
	return db
}

func openMySQLForSeed(t testing.TB, _ uint64) *database {
	return open(t, app.NewDatabase(t, app.MySQL))
}

// copyToReference returns a SQLite database with the rows of a MySQL one, which could not run the
// oracle's SQL. Both sort NULL and the workspace's titles alike.
func (tr *trial) copyToReference(db *database) *database {
	var statements []string
	for _, table := range slices.Concat(entityTables, junctionTables) {
		columns := "id integer, v integer, title text COLLATE NOCASE, points integer, big bigint, amount numeric, body text"
		for _, ref := range referencesOf(table) {
			columns += ", " + ref.column + " integer"
		}
		statements = append(statements, fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s); DELETE FROM %[1]s", table, columns))
		for _, column := range slices.DeleteFunc(columnsOf(table), func(c string) bool { return !strings.HasSuffix(c, "id") }) {
			statements = append(statements, fmt.Sprintf("CREATE INDEX IF NOT EXISTS %s_%s ON %[1]s (%[2]s)", table, column))
		}
		statements = append(statements, db.insertsOf(db.table(table))...)
	}
	if tr.reference == nil {
		tr.reference = openSQLite(tr.t)
	}
	tr.reference.exec(strings.Join(statements, "; "))
	return tr.reference
}

// insertsOf returns statements that give another database the rows of a table.
func (db *database) insertsOf(table *row.Table) (statements []string) {
	for _, r := range db.rows(table, query.Statement{SQL: "SELECT * FROM " + table.Table}) {
		literals := slices.Repeat([]string{"NULL"}, len(r))
		for i, v := range r {
			if !v.IsNull() {
				literals[i] = sqltext.Literal(v.String())
			}
		}
		statements = append(statements, "INSERT INTO "+table.Table+" VALUES ("+strings.Join(literals, ", ")+")")
	}
	return statements
}

// withoutFeed is a database whose changes never arrive, for an engine that only reads.
type withoutFeed struct{ feed.Database }

func (d withoutFeed) Unwrap() feed.Database { return d.Database }

func (withoutFeed) Probe(context.Context) error { return nil }

func (withoutFeed) Run(ctx context.Context, sink feed.Sink) error {
	sink.Reset("", "start")
	<-ctx.Done()
	return ctx.Err()
}

// failingShared fails every other statement for the rows of a shared board. That is the board's
// statement without its rule.
type failingShared struct {
	feed.Database
	statements atomic.Int64
}

func (d *failingShared) Unwrap() feed.Database { return d.Database }

func (d *failingShared) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.Database.Read(ctx, func(s feed.Snapshot) error { return f(failingSnapshot{s, d}) })
}

type failingSnapshot struct {
	feed.Snapshot
	of *failingShared
}

func (s failingSnapshot) Select(ctx context.Context, read feed.Select) ([]row.Row, error) {
	ofBoard := strings.Contains(fmt.Sprint(read.SQL, read.Args), boardMarker)
	shared := ofBoard && read.Table.Table == "issue" && !strings.Contains(read.SQL, "member")
	if shared && s.of.statements.Add(1)%2 == 1 {
		return nil, errors.New("a failure of the shared result")
	}
	return s.Snapshot.Select(ctx, read)
}
