package sqlite

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Mutate makes a mutation of a function that writes to a database. The input is decoded into an In,
// and members that this does not have are refused.
//
// The function must do all its work with tx. Keys are kept in the table _tidewire_mutations of the
// same file, which is created when it is missing. One mutation writes at a time.
func Mutate[In any](d *Database, f func(ctx context.Context, tx *Tx, c *mutation.Call, in In) (any, error)) mutation.Mutation {
	return mutation.Mutation{Store: Writes(d), Run: func(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		var in In
		if err := mutation.Decode(c, &in); err != nil {
			return nil, nil, err
		}
		result, err := f(ctx, tx.(*writeTx).Tx, c, in)
		return result, nil, err
	}}
}

// Writes returns a database as [mutation.Store]. Two of one database are equal.
func Writes(d *Database) mutation.Store { return writes{d} }

type writes struct{ d *Database }

// Writes is [Writes], for mutations that are declared without a function.
func (d *Database) Writes(context.Context) (mutation.Store, error) { return writes{d}, nil }

// CheckSQL prepares a statement of a mutation, with the triggers that it fires. If one of them is
// wrong, the error wraps [feed.ErrStatement]. SQLite's parameters have no types.
func (d *Database) CheckSQL(ctx context.Context, sql string) ([]row.Kind, error) {
	return nil, d.write(ctx, func() error {
		c := d.writer
		if err := c.loadSchema(); err != nil {
			return err
		}
		if err := c.prepares(sql); err != nil {
			return fmt.Errorf("%w: %w", feed.ErrStatement, err)
		}
		err := c.withTexts(sql, func() error {
			stmt, _, err := c.Prepare(sql)
			if err != nil {
				return err
			}
			return stmt.Close()
		})
		if err != nil {
			return fmt.Errorf("%w: in a trigger: %w", feed.ErrStatement, err)
		}
		return nil
	})
}

const createKeys = `CREATE TABLE IF NOT EXISTS _tidewire_mutations (
  actor TEXT NOT NULL,
  key TEXT NOT NULL,
  hash BLOB NOT NULL,
  answer TEXT,
  at INTEGER NOT NULL, -- Unix milliseconds
  PRIMARY KEY (actor, key)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS _tidewire_mutations_at ON _tidewire_mutations (at)`

// Write implements [mutation.Store].
func (w writes) Write(ctx context.Context, f func(mutation.Tx) error) error {
	return explain(w.d.Write(ctx, func(tx *Tx) error { return f(&writeTx{Tx: tx}) }))
}

// Forget implements [mutation.Store].
func (w writes) Forget(ctx context.Context, age time.Duration, limit int) (n int, err error) {
	var expired []row.Row
	err = w.d.borrow(ctx, func(r *feedReader) (err error) {
		expired, err = r.all(`SELECT 1 FROM _tidewire_mutations WHERE at <= ? LIMIT 1`,
			time.Now().Add(-age).UnixMilli())
		return err
	})
	if err == nil && len(expired) == 0 { // leave the write lock to the application
		return 0, nil
	}
	err = w.d.Write(ctx, func(tx *Tx) error {
		if _, err := tx.Exec(createKeys); err != nil {
			return err
		}
		changed, err := tx.Exec(`DELETE FROM _tidewire_mutations WHERE (actor, key) IN (
			SELECT actor, key FROM _tidewire_mutations WHERE at <= ? ORDER BY at LIMIT ?)`, time.Now().Add(-age).UnixMilli(), limit)
		n = int(changed)
		return err
	})
	return n, err
}

// explain says what an error means for the write.
func explain(err error) error {
	if _, refused := errors.AsType[*mutation.Refusal](err); refused {
		return err
	}
	if failed, ok := errors.AsType[*sqlite3.Error](err); ok && errors.Is(err, sqlite3.CONSTRAINT_TRIGGER) {
		_, said, _ := strings.Cut(failed.Error(), "failed: ")
		return mutation.Raise(said, err)
	}
	for code, kind := range map[sqlite3.ExtendedErrorCode]string{
		sqlite3.CONSTRAINT_UNIQUE: mutation.Unique, sqlite3.CONSTRAINT_PRIMARYKEY: mutation.Unique, sqlite3.CONSTRAINT_ROWID: mutation.Unique,
		sqlite3.CONSTRAINT_NOTNULL: mutation.NotNull, sqlite3.CONSTRAINT_FOREIGNKEY: mutation.ForeignKey, sqlite3.CONSTRAINT_CHECK: mutation.Check,
		sqlite3.CONSTRAINT_DATATYPE: mutation.Value,
	} {
		if errors.Is(err, code) {
			return mutation.Constraint(kind, err)
		}
	}
	if badValue(err) {
		return mutation.Constraint(mutation.Value, err)
	}
	for _, code := range []sqlite3.ErrorCode{sqlite3.BUSY, sqlite3.LOCKED, sqlite3.FULL, sqlite3.IOERR, sqlite3.CANTOPEN, sqlite3.READONLY} {
		if errors.Is(err, code) {
			return mutation.Unavailable(err)
		}
	}
	if errors.Is(err, ErrClosed) || errors.Is(err, ErrFileGone) {
		return mutation.Unavailable(err)
	}
	return err
}

// badValue reports whether a statement failed because of a value. SQL functions have no error codes
// of their own.
func badValue(err error) bool {
	return errors.Is(err, sqlite3.MISMATCH) || errors.Is(err, sqlite3.TOOBIG) ||
		errors.Is(err, sqlite3.ERROR) && valueErrors.MatchString(err.Error())
}

var valueErrors = regexp.MustCompile(`malformed JSON|bad JSON path|JSON cannot hold|` +
	`JSON nested too deep|integer overflow|pattern too complex|ESCAPE expression|fts5: syntax error`)

// writeTx is a transaction of a write.
type writeTx struct {
	*Tx
	actor, key string
	hash       []byte
}

// Claim implements [mutation.Tx].
func (tx *writeTx) Claim(_ context.Context, actor, key string, hash []byte) (*mutation.Kept, error) {
	const find = `SELECT hash, answer FROM _tidewire_mutations WHERE actor = ? AND key = ?`
	found, err := tx.Query(find, actor, key)
	if err != nil { // the table is missing, or something else is wrong with the file
		if _, made := tx.Exec(createKeys); made != nil {
			return nil, fmt.Errorf("sqlite: the table of mutations: %w", errors.Join(err, made))
		}
		found, err = tx.Query(find, actor, key)
	}
	if err != nil {
		return nil, err
	}
	if len(found) > 0 {
		return &mutation.Kept{Hash: []byte(found[0][0].Text()), Answer: []byte(found[0][1].Text())}, nil
	}
	tx.actor, tx.key, tx.hash = actor, key, hash
	return nil, nil
}

// Temporary implements [sqltx.Classifier].
func (tx *writeTx) Temporary(err error) bool {
	_, unavailable := errors.AsType[*wire.Error](explain(err))
	return unavailable
}

// EndStep implements [sqltx.Stepper]. SQLite defers only foreign keys, and counts their violations.
func (tx *writeTx) EndStep(context.Context, sqltx.Boundary) error {
	violated, _, err := tx.c.Status(sqlite3.DBSTATUS_DEFERRED_FKS, false)
	if err == nil && violated > 0 {
		return fmt.Errorf("sqlite: a deferred foreign key is violated: %w", sqlite3.CONSTRAINT_FOREIGNKEY)
	}
	return err
}

// Keep implements [mutation.Tx].
func (tx *writeTx) Keep(_ context.Context, answer []byte) error {
	_, err := tx.Exec(`INSERT INTO _tidewire_mutations VALUES (?, ?, ?, ?, ?)`, tx.actor, tx.key, tx.hash, string(answer), time.Now().UnixMilli())
	return err
}

// Select runs a statement that returns rows of a table, as [feed.Snapshot] does.
func (tx *writeTx) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	// A declared write gives some statements less time than its transaction.
	outer := tx.c.SetInterrupt(ctx)
	defer tx.c.SetInterrupt(outer)
	rows, err := tx.Query(q.SQL, q.Args...)
	return rows, tx.withColumns(misfit(err))
}

// Run runs a statement and returns how many rows it changed.
func (tx *writeTx) Run(_ context.Context, sql string, args []any) (int64, error) {
	n, err := tx.Exec(sql, args...)
	return n, tx.withColumns(misfit(err))
}

// misfit marks the errors of statements that do not fit their table any more.
func misfit(err error) error {
	if err != nil && (strings.Contains(err.Error(), "no such column") || strings.Contains(err.Error(), "no such table") || strings.Contains(err.Error(), "has no column")) {
		return fmt.Errorf("%w: %w", feed.ErrAltered, err)
	}
	return err
}
