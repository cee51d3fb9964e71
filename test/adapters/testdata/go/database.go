package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/tidewire/tidewire/endpoints"
	"github.com/tidewire/tidewire/endpoints/pgxtrace"
)

// database runs statements that have a question mark for each parameter. It panics at an error.
type database interface {
	query(ctx context.Context, sql string, args ...any) []string
	exec(ctx context.Context, sql string, args ...any)
	// verbatim runs a statement that has no parameters, and keeps its question marks.
	verbatim(ctx context.Context, sql string)
	// prepared reads a team's titles in the driver's other way.
	prepared(ctx context.Context, team int) []string
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func open(source string, isNative bool) database {
	if isNative {
		config := must(pgxpool.ParseConfig(source))
		config.ConnConfig.Tracer = pgxtrace.Tracer{}
		return native{must(pgxpool.NewWithConfig(context.Background(), config))}
	}
	address := must(url.Parse(source))
	db := standard{spell: func(sql string) string { return sql }}
	switch address.Scheme {
	case "sqlite":
		db.DB = must(endpoints.Open("sqlite3", address.Path))
	case "mysql":
		db.DB = must(endpoints.Open("mysql", fmt.Sprintf("%s@tcp(%s)%s", address.User, address.Host, address.Path)))
	default:
		db.DB = must(endpoints.Open("pgx", source))
		db.spell = numbered
	}
	db.SetMaxOpenConns(8)
	db.byTeam = must(db.Prepare(db.spell(byTeam)))
	return db
}

var mark = regexp.MustCompile(`\?`)

func numbered(sql string) string {
	n := 0
	return mark.ReplaceAllStringFunc(sql, func(string) string {
		n++
		return fmt.Sprint("$", n)
	})
}

type standard struct {
	*sql.DB
	byTeam *sql.Stmt
	spell  func(string) string
}

func (db standard) query(ctx context.Context, sql string, args ...any) []string {
	return titlesOf(must(db.QueryContext(ctx, db.spell(sql), args...)))
}

// exec passes its context only to the transaction.
func (db standard) exec(ctx context.Context, sql string, args ...any) {
	tx := must(db.BeginTx(ctx, nil))
	must(tx.Exec(db.spell(sql), args...))
	must(0, tx.Commit())
}

func (db standard) verbatim(ctx context.Context, sql string) { must(db.ExecContext(ctx, sql)) }

func (db standard) prepared(ctx context.Context, team int) []string {
	return titlesOf(must(db.byTeam.QueryContext(ctx, team)))
}

func titlesOf(rows *sql.Rows) (titles []string) {
	for rows.Next() {
		var title string
		must(0, rows.Scan(&title))
		titles = append(titles, title)
	}
	return must(titles, rows.Err())
}

type native struct{ pool *pgxpool.Pool }

func (db native) query(ctx context.Context, sql string, args ...any) []string {
	args = append([]any{pgx.QueryExecModeCacheStatement}, args...)
	return must(pgx.CollectRows(must(db.pool.Query(ctx, numbered(sql), args...)), pgx.RowTo[string]))
}

func (db native) exec(ctx context.Context, sql string, args ...any) {
	must(db.pool.Exec(ctx, numbered(sql), args...))
}

func (db native) verbatim(ctx context.Context, sql string) { must(db.pool.Exec(ctx, sql)) }

func (db native) prepared(ctx context.Context, team int) []string {
	var batch pgx.Batch
	batch.Queue(strings.Replace(byTeam, "?", "@team", 1), pgx.NamedArgs{"team": team})
	results := db.pool.SendBatch(ctx, &batch)
	defer results.Close()
	return must(pgx.CollectRows(must(results.Query()), pgx.RowTo[string]))
}
