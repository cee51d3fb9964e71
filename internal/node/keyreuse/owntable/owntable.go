// Package owntable reads and writes the small tables that Tidewire keeps in the application's
// database.
package owntable

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
)

// Table is one such table. Its first write creates it.
type Table struct {
	Name string

	db feed.Database
	// readable selects a row if the table exists, and the role may read it.
	readable string
}

// For returns the table for a purpose, which is a part of its name.
func For(db feed.Database, purpose string) Table {
	name := "tidewire_" + purpose
	if db.Engine() == row.SQLite {
		return Table{db: db, Name: "_" + name, readable: "SELECT name FROM sqlite_schema WHERE name = '_" + name + "'"}
	}
	if db.Engine() == row.MySQL {
		return Table{
			db: db, Name: "_" + name,
			readable: `SELECT table_name FROM information_schema.tables
				WHERE table_schema = database() AND table_name = '_` + name + "'",
		}
	}
	return Table{
		db: db, Name: "tidewire_meta." + name,
		readable: `SELECT relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
			WHERE nspname = 'tidewire_meta' AND relname = '` + name + `'
			AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')`,
	}
}

// Create creates the table unless it exists.
func (t Table) Create(ctx context.Context, tx write.Tx, columns string) error {
	sql := "CREATE TABLE IF NOT EXISTS " + t.Name + " (" + columns + ")"
	if t.db.Engine() == row.MySQL {
		// Even IF NOT EXISTS needs the right to create, commits, and goes to the binary log.
		found, err := tx.Select(ctx, feed.Select{Table: t.result(row.Text), SQL: t.readable})
		if len(found) > 0 || err != nil {
			return err
		}
		sql += " ENGINE = InnoDB ROW_FORMAT = DYNAMIC"
	}
	if t.db.Engine() == row.PostgreSQL {
		// IF NOT EXISTS alone needs the right to create even what exists.
		sql = `DO $$ BEGIN
			IF to_regnamespace('tidewire_meta') IS NULL THEN CREATE SCHEMA tidewire_meta; END IF;
			IF to_regclass('` + t.Name + `') IS NULL THEN ` + sql + `; END IF;
			END $$`
	}
	_, err := tx.Run(ctx, sql, nil)
	return err
}

// ErrNotCreated means that the server answers, but does not let the role create or read the table.
var ErrNotCreated = errors.New("the table could not be created")

// Write creates the table if necessary, and returns the number of rows that a statement changes.
func (t Table) Write(ctx context.Context, columns, sql string, args ...any) (changed int64, _ error) {
	run := func(tx write.Tx) (err error) {
		if err := t.Create(ctx, tx, columns); err != nil {
			return err
		}
		changed, err = tx.Run(ctx, sql, args)
		return err
	}
	err := Transact(ctx, t.db, run)
	if t.db.Engine() == row.SQLite {
		return changed, err
	}
	for range 2 { // Another transaction may have created the schema first, and yet another the table.
		if err != nil && ctx.Err() == nil {
			err = Transact(ctx, t.db, run)
		}
	}
	if err == nil {
		return changed, nil
	}
	if found, failure := t.Read(ctx, []row.Kind{row.Text}, "SELECT ''"); len(found) == 0 && failure == nil {
		return 0, fmt.Errorf("%s: %w: %w", t.Name, ErrNotCreated, err)
	}
	return 0, err
}

// Read runs a statement whose columns have some kinds. It returns no rows without the table.
func (t Table) Read(ctx context.Context, kinds []row.Kind, sql string, args ...any) (rows []row.Row, err error) {
	err = t.db.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) error {
		found, err := s.Select(ctx, feed.Select{Table: t.result(row.Text), SQL: t.readable})
		if len(found) == 0 {
			return err
		}
		rows, err = s.Select(ctx, feed.Select{Table: t.result(kinds...), SQL: sql, Args: args})
		return err
	})
	return rows, err
}

func (t Table) result(kinds ...row.Kind) *row.Table {
	result := &row.Table{Engine: t.db.Engine()}
	for i, kind := range kinds {
		result.Columns = append(result.Columns, row.Column{Name: strconv.Itoa(i), Type: row.Type{Kind: kind, Engine: result.Engine}})
	}
	return result
}

// Transact commits what f does, or nothing. After a lock it may call f again.
func Transact(ctx context.Context, db feed.Database, f func(write.Tx) error) error {
	writable, ok := feed.As[interface {
		Writes(context.Context) (mutation.Store, error)
	}](db)
	if !ok {
		return errors.New("the database cannot be written to")
	}
	store, err := writable.Writes(ctx)
	if err != nil {
		return err
	}
	if keyed, ok := store.(interface{ Unkeyed() mutation.Store }); ok {
		store = keyed.Unkeyed()
	}
	return store.Write(lanes.Repeatable(ctx), func(tx mutation.Tx) error { return f(tx.(write.Tx)) })
}
