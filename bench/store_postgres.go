package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// postgresStore works on copies of the database "tracker".
type postgresStore struct{ *tracker }

func startPostgresStore(ctx context.Context) (*postgresStore, error) {
	return startPostgresStoreWith(ctx, postgresBoardSchema(projects))
}

func startPostgresStoreWith(ctx context.Context, schema string) (*postgresStore, error) {
	if *databaseKind != "postgres" {
		return nil, fmt.Errorf("this scenario cannot run with -database %s", *databaseKind)
	}
	if err := buildCurrent(ctx); err != nil {
		return nil, err
	}
	t, err := startTracker(ctx, schema)
	return &postgresStore{t}, err
}

func (p *postgresStore) reset(ctx context.Context) (string, error) {
	if err := p.use(ctx, "postgres"); err != nil {
		return "", err
	}
	// The replication slot of a server that was just stopped can still be active.
	var dropErr error
	err := until(ctx, "dropping the last copy", time.Minute, func() bool {
		dropErr = p.exec(ctx, "DROP DATABASE IF EXISTS copy (FORCE)")
		return dropErr == nil
	})
	if err != nil {
		return "", errors.Join(err, dropErr)
	}
	if err := p.exec(ctx, "CREATE DATABASE copy TEMPLATE tracker STRATEGY file_copy"); err != nil {
		return "", err
	}
	err = p.use(ctx, "copy")
	return p.url, err
}

// session returns a further connection to the current copy, which the caller closes. Its statements
// are left out of all figures, but its CPU time is not.
func (p *postgresStore) session(ctx context.Context) (*postgresStore, error) {
	conn, err := pgx.Connect(ctx, p.url)
	if err != nil {
		return nil, err
	}
	s := &postgresStore{&tracker{database: &database{&lab{}, p.url, conn}}}
	return s, s.exec(ctx, "SET pg_stat_statements.track = none")
}

// commit takes one round trip: a batch is an implicit transaction.
func (p *postgresStore) commit(ctx context.Context, statements ...statement) error {
	var batch pgx.Batch
	for _, s := range statements {
		batch.Queue(s.sql, s.args...)
	}
	return p.sql.SendBatch(ctx, &batch).Close()
}

func (p *postgresStore) query(ctx context.Context, sql string) ([]record, error) {
	rows, err := p.sql.Query(ctx, sql, pgx.QueryExecModeExec)
	if err != nil {
		return nil, err
	}
	records, err := pgx.CollectRows(rows, pgx.RowToMap)
	if err != nil {
		return nil, err
	}
	return asDecoded(records)
}

// work counts statements, and the rows that they returned or wrote, as pg_stat_statements does. It
// includes BEGIN and SET unless they were prepared.
func (p *postgresStore) work(ctx context.Context) (databaseWork, error) {
	w := databaseWork{cpuMs: ms(p.cpu())}
	err := p.sql.QueryRow(ctx, `SELECT sum(calls)::float8, sum(rows)::float8 FROM pg_stat_statements(false)`).Scan(&w.statements, &w.rows)
	return w, err
}
