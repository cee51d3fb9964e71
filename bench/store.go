package main

import (
	"context"
	"encoding/json"
)

// statement is SQL with arguments for $1, $2 and so on.
type statement struct {
	sql  string
	args []any
}

func sqlOf(sql string, args ...any) statement { return statement{sql, args} }

// store is the issue tracker's database, as the application that writes to it sees it.
type store interface {
	// reset replaces the database with a fresh copy, and returns its URL for a server.
	reset(ctx context.Context) (url string, err error)
	// commit runs statements in one transaction.
	commit(ctx context.Context, statements ...statement) error
	query(ctx context.Context, sql string) ([]record, error)
	// work returns what a server has made the database do so far.
	work(ctx context.Context) (databaseWork, error)
	stop()
}

// databaseWork leaves out the application's own writes. A figure that is not known is NaN.
type databaseWork struct {
	cpuMs, statements, rows float64
}

// startStore creates the issue tracker in the database that -database names.
func startStore(ctx context.Context) (store, error) {
	switch *databaseKind {
	case "sqlite":
		return startStoreWith(ctx, sqliteBoardSchema())
	case "mysql":
		return startStoreWith(ctx, mysqlBoardSchema())
	}
	return startPostgresStore(ctx)
}

// startStoreWith creates a schema that is written for the database that -database names.
func startStoreWith(ctx context.Context, schema string) (store, error) {
	switch *databaseKind {
	case "sqlite":
		return startSQLiteStore(ctx, schema)
	case "mysql":
		return startMySQLStore(ctx, schema)
	}
	return startPostgresStoreWith(ctx, schema)
}

// asDecoded gives values the types that they have in a decoded frame.
func asDecoded(rows []record) (decoded []record, err error) {
	text, err := json.Marshal(rows)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &decoded)
	return decoded, err
}
