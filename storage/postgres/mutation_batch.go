package postgres

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/mutation"
)

// errUnbatched restarts a write in an ordinary transaction.
var errUnbatched = errors.New("postgres: the write cannot be batched")

// Batched returns the store for declared inserts, updates and deletes. It assumes that a key is
// new, and sends BEGIN and the claim together with the first batch. If the key was used before, or
// a prepared statement is outdated, it calls the function again in an ordinary transaction.
func (w writes) Batched() mutation.Store {
	w.batched = w.d != nil
	return w
}

// batchTx is a transaction that begins with its first batch.
type batchTx struct {
	pipe       *pipeline
	keys       string            // the table of idempotency keys
	pending    []sqltx.Statement // from BEGIN to the claim; nil once they were sent
	actor, key string
	answer     []byte
}

func command(sql string, args ...any) sqltx.Statement {
	return sqltx.Statement{Select: feed.Select{SQL: sql, Args: args}, Exec: true}
}

// writeBatched leaves the transaction open after an error.
func (w writes) writeBatched(ctx context.Context, pipe *pipeline, keys string, f func(mutation.Tx) error) error {
	tx := &batchTx{pipe: pipe, keys: keys, pending: []sqltx.Statement{command("BEGIN")}}
	fixed, path, hasPath := strings.Cut(w.d.settings(), " SELECT ") // names in the path may have semicolons
	for sql := range strings.SplitSeq(strings.TrimSuffix(fixed, ";"), ";") {
		tx.pending = append(tx.pending, command(sql))
	}
	if hasPath {
		tx.pending = append(tx.pending, command("SELECT "+path))
	}
	err := f(tx)
	if tx.pending != nil { // f decided without knowing whether the key is new
		return errUnbatched
	}
	if err == nil {
		_, err = pipe.run(ctx, []sqltx.Statement{
			command(`UPDATE `+keys+` SET answer = $3 WHERE actor = $1 AND key = $2`, tx.actor, tx.key, string(tx.answer)),
			command("COMMIT"),
		})
	}
	return err
}

// Claim implements [mutation.Tx]. It inserts nothing if the key tables have moved.
func (tx *batchTx) Claim(_ context.Context, actor, key string, hash []byte) (*mutation.Kept, error) {
	tx.actor, tx.key = actor, key
	tx.pending = append(tx.pending, command(`INSERT INTO `+tx.keys+` (actor, key, hash) SELECT $1, $2, $3
		WHERE (`+locateKeys+`) = '{`+tx.keys+`}' ON CONFLICT DO NOTHING`, actor, key, `\x`+hex.EncodeToString(hash)))
	return nil, nil
}

// Keep implements [mutation.Tx].
func (tx *batchTx) Keep(_ context.Context, answer []byte) error {
	tx.answer = answer
	return nil
}

// Batch implements [sqltx.Batcher].
func (tx *batchTx) Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	n := len(tx.pending)
	results, err := tx.pipe.run(ctx, append(tx.pending, statements...))
	tx.pending = nil
	// Until the first batch has checked the schema, any error but contention may come from a
	// statement that was prepared before a migration.
	state := sqlState(err)
	switch {
	case state == "0A000", state == "26000", n > 0 && state != "" && !slices.Contains([]string{"40", "55", "57"}, state[:2]):
		tx.pipe.stale = true
		return nil, errUnbatched
	case len(results) < n:
		return nil, err
	case n > 0 && results[n-1].Changed == 0:
		return nil, errUnbatched
	}
	return results[n:], misfit(err)
}

// Temporary implements [sqltx.Classifier].
func (tx *batchTx) Temporary(err error) bool { return temporary(tx.pipe.conn, err) }

// Select is a batch of one statement that returns rows.
func (tx *batchTx) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	results, err := tx.Batch(ctx, []sqltx.Statement{{Select: q}})
	if err != nil {
		return nil, err
	}
	return results[0].Rows, nil
}

// Run falls back to an ordinary transaction: a statement without its table cannot stay prepared.
func (tx *batchTx) Run(context.Context, string, []any) (int64, error) { return 0, errUnbatched }
