package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// writeTx is the transaction of a write. It begins in the round trip that claims the key, and
// commits in the one that stores the answer. Those scripts cannot have parameters, so their values
// are hexadecimal literals.
type writeTx struct {
	conn *conn
	d    *Database

	begun bool
	// ended is the error after which the server may have rolled back. A later statement would then
	// commit by itself, so none is sent.
	ended error
	// rejected is the last statement that has failed.
	rejected string
	// overshadowed is the last result, if a SHOW WARNINGS has reset its ROW_COUNT().
	overshadowed sql.Result

	claimed  string            // the condition that finds the claimed key
	keep     string            // the statement that stores the answer
	atCommit []sqltx.Statement // see AtCommit
	restore  []string          // statements that undo what outlasts the transaction
}

// do runs one statement through f, unless the transaction has ended.
func (tx *writeTx) do(ctx context.Context, statement string, f func() error) error {
	if tx.ended != nil {
		return tx.ended
	}
	if !tx.begun {
		tx.begun = true
		if _, err := tx.conn.ExecContext(ctx, "BEGIN"); err != nil {
			tx.ended = mutation.Unavailable(err)
			return tx.ended
		}
	}
	err := f()
	if err != nil {
		tx.rejected = statement
		tx.conn.noteLock(err)
	}
	if err != nil && tx.Temporary(err) {
		tx.ended = err
	}
	return err
}

// Claim implements [mutation.Tx].
func (tx *writeTx) Claim(ctx context.Context, actor, key string, hash []byte) (*mutation.Kept, error) {
	const claim = "INSERT INTO %s (actor, name, hash, at) VALUES (x'%x', x'%x', x'%x', utc_timestamp(6))"
	script := fmt.Sprintf(claim, keyTable, actor, key, hash)
	if !tx.begun {
		tx.begun = true
		script = "BEGIN; " + script
	}
	tx.claimed = fmt.Sprintf("actor = x'%x' AND name = x'%x'", actor, key)
	err := tx.do(ctx, "", func() error {
		_, err := tx.conn.ExecContext(ctx, script)
		return err
	})
	switch number(err) {
	case errNoTable, errTableDenied:
		return nil, fmt.Errorf("%w: %w", errNoKeys, err)
	case errDuplicate:
		return tx.kept(ctx, actor, key)
	}
	return nil, err
}

// kept reads what another transaction has committed under a key.
func (tx *writeTx) kept(ctx context.Context, actor, key string) (*mutation.Kept, error) {
	const find = "SELECT hash, answer FROM " + keyTable + " WHERE actor = $1 AND name = $2"
	found, err := tx.Select(ctx, feed.Select{Table: twoByteStrings, SQL: find, Args: []any{[]byte(actor), []byte(key)}})
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%w: the key has just been forgotten", mutation.ErrAgain)
	}
	return &mutation.Kept{Hash: []byte(found[0][0].Text()), Answer: []byte(found[0][1].Text())}, nil
}

// Keep implements [mutation.Tx].
func (tx *writeTx) Keep(_ context.Context, answer []byte) error {
	tx.keep = fmt.Sprintf("UPDATE %s SET answer = x'%x' WHERE %s; ", keyTable, answer, tx.claimed)
	return nil
}

// AtCommit implements [outbox.Tx].
func (tx *writeTx) AtCommit(sql string, args ...any) error {
	tx.atCommit = append(tx.atCommit, sqltx.Statement{Select: feed.Select{SQL: sql, Args: args}})
	return nil
}

func (tx *writeTx) commit(ctx context.Context) error {
	for _, s := range tx.atCommit {
		if _, err := tx.Run(ctx, s.SQL, s.Args); err != nil {
			return err
		}
	}
	script := strings.Join(append([]string{tx.keep + "COMMIT"}, tx.restore...), "; ")
	return tx.do(ctx, "", func() error {
		_, err := tx.conn.ExecContext(ctx, script)
		return err
	})
}

// restoreSession follows a failure, even if ctx has ended.
func (tx *writeTx) restoreSession(ctx context.Context) {
	if len(tx.restore) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	// This fails only with the connection, whose end restores everything.
	_, _ = tx.conn.ExecContext(ctx, "ROLLBACK; "+strings.Join(tx.restore, "; "))
}

// Select runs a statement that returns rows of a table, as [feed.Snapshot] does.
func (tx *writeTx) Select(ctx context.Context, q feed.Select) (rows []row.Row, err error) {
	if q.SQL == sqldialect.MySQLFingerprint {
		// Each migration of a followed table begins a new stream.
		return []row.Row{{row.TextValue(fmt.Sprint(tx.d.feed.streams.Load()))}}, nil
	}
	err = tx.do(ctx, q.SQL, func() (err error) {
		rows, err = tx.conn.Select(ctx, q)
		return err
	})
	return rows, err
}

// Run runs a statement and returns how many rows it found, even if it left them as they were.
func (tx *writeTx) Run(ctx context.Context, statement string, args []any) (found int64, err error) {
	err = tx.do(ctx, statement, func() error {
		result, err := tx.execute(ctx, statement, args)
		if err != nil {
			return classify(err)
		}
		found, err = result.RowsAffected()
		return err
	})
	return found, err
}

func (tx *writeTx) execute(ctx context.Context, statement string, args []any) (sql.Result, error) {
	if tx.overshadowed != nil {
		statement = withRowCount(statement, tx.overshadowed)
		tx.overshadowed = nil
	}
	if len(args) == 0 { // A savepoint cannot be prepared.
		text, _ := rewrite(statement, tx.d.config.DBName)
		return tx.conn.ExecContext(ctx, text)
	}
	prepared, args, err := tx.conn.prepare(ctx, statement, args)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(args, hasOffset) {
		return tx.executeWithOffsets(ctx, statement, args)
	}
	return prepared.ExecContext(ctx, args...)
}

// Temporary implements [sqltx.Classifier].
func (tx *writeTx) Temporary(err error) bool {
	return number(err) == errDeadlock || isOutage(err)
}

// EndStep implements [sqltx.Stepper]. MySQL defers no constraint, so nothing is left to check.
func (tx *writeTx) EndStep(context.Context, sqltx.Boundary) error { return tx.ended }

// Lock implements [sqltx.Locker].
func (tx *writeTx) Lock(ctx context.Context, number uint64) error {
	// The names of locks are shared by all databases of the server, and have at most 64 characters.
	database := fnv.New64a()
	_, _ = database.Write([]byte(tx.d.config.DBName)) // A hash never fails.
	name := fmt.Sprintf("'tidewire %x %x'", database.Sum64(), number)
	tx.restore = append(tx.restore, "DO release_lock("+name+")")
	return tx.do(ctx, "", func() error {
		granted, err := texts(ctx, tx.conn, "SELECT get_lock("+name+", @@innodb_lock_wait_timeout)")
		if err == nil && granted[0][0] != "1" {
			tx.conn.metLock = true
			return mutation.Unavailable(errors.New("mysql: another transaction holds the lock " + name))
		}
		return err
	})
}
