// Package testdb creates the disposable databases on which an application's tests run.
//
// A database is always new and empty: a file in a temporary folder, or a database with a random
// name on a PostgreSQL or MySQL server. Nothing that existed before is changed.
package testdb

import "context"

// Row is a row of a result by column name, with values that encode as JSON.
type Row = map[string]any

// Database is a disposable database. It is not safe for concurrent use.
type Database interface {
	// URL returns its address, in the form of the configuration key database.
	URL() string
	// Run runs statements, and returns the rows of the last. With parameters, which are $1, $2 and
	// so on, there must be only one statement. A parameter is a value that JSON decodes to, with
	// numbers as json.Number.
	Run(ctx context.Context, sql string, params []any) ([]Row, error)
	// Remove deletes the database.
	Remove(ctx context.Context) error
}

// maxExact is the largest integer that JavaScript tells from its neighbors.
const maxExact = 1<<53 - 1

func isExact(n int64) bool { return -maxExact <= n && n <= maxExact }
