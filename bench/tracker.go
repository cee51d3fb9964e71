package main

import (
	"context"
	"net/url"
	"time"

	"github.com/jackc/pgx/v5"
)

// tracker is an en-US PostgreSQL database. Its connection is the application's writer, whose work
// is left out of all figures.
type tracker struct {
	*database
	postmaster int
}

// startTracker starts a private server with the database "tracker", and runs schema in it.
func startTracker(ctx context.Context, schema string) (_ *tracker, err error) {
	d, err := startPostgres(ctx)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			d.stop()
		}
	}()
	t := &tracker{database: d}
	if err := d.sql.QueryRow(ctx, `SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)::int`).Scan(&t.postmaster); err != nil {
		return nil, err
	}
	for _, sql := range []string{
		`ALTER SYSTEM SET autovacuum = off`,
		`SELECT pg_reload_conf()`,
		`CREATE DATABASE tracker TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'`,
	} {
		if err := d.exec(ctx, sql); err != nil {
			return nil, err
		}
	}
	if err := t.use(ctx, "tracker"); err != nil {
		return nil, err
	}
	if err := d.exec(ctx, "CREATE EXTENSION pg_stat_statements; "+schema); err != nil {
		return nil, err
	}
	return t, d.exec(ctx, "VACUUM ANALYZE")
}

// use moves the connection to another database of the server.
func (t *tracker) use(ctx context.Context, name string) error {
	u, err := url.Parse(t.url)
	if err != nil {
		return err
	}
	u.Path = name
	conn, err := pgx.Connect(ctx, u.String())
	if err != nil {
		return err
	}
	_ = t.sql.Close(ctx)
	t.url = u.String()
	t.sql = conn
	// Parallel workers would count as the database's CPU time.
	return t.exec(ctx, "SET pg_stat_statements.track = none; SET max_parallel_workers_per_gather = 0")
}

// cpu is the database's CPU time without that of the writer's session.
func (t *tracker) cpu() time.Duration {
	all, _ := treeUsage(t.postmaster)
	return all - cpuOf(int(t.sql.PgConn().PID()))
}
