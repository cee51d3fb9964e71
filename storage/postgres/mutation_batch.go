package postgres

import (
	"bytes"
	"context"
	"encoding/hex"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// Batched returns the store for declared inserts, updates and deletes. It sends BEGIN and the claim
// together with the first batch. If the key was used before, or that batch fails, it calls the
// function again in an ordinary transaction.
func (w writes) Batched() mutation.Store {
	w.batched = w.d != nil
	return w
}

// batchTx is a transaction that begins with its first batch.
type batchTx struct {
	postponed
	atCommit
	pipe       *pipeline
	keys       string // the table of idempotency keys
	begun      bool
	session    writeSession
	boundaries boundaries

	actor, key string
	hash       []byte
	expected   []byte // the answer that is stored with the claim
	answer     []byte
}

func command(sql string, args ...any) sqltx.Statement {
	return sqltx.Statement{Select: feed.Select{SQL: sql, Args: args}, Exec: true}
}

// writeBatched leaves the transaction open after an error.
func (w writes) writeBatched(ctx context.Context, pipe *pipeline, keys string, f func(mutation.Tx) error) error {
	used := w.d.custom.current()
	if w.d.pooled && used.version == "" {
		var err error
		used, err = w.d.custom.load(ctx, w.d, pipe.conn)
		if err != nil {
			return err
		}
	}
	tx := &batchTx{pipe: pipe, keys: keys, session: w.d.newWriteSession(ctx, pipe.conn, used)}
	err := f(tx)
	if !tx.begun { // f decided without knowing whether the key is new
		return sqltx.ErrUnbatched
	}
	if err != nil {
		return err
	}
	// Deferred triggers run before the session is cleaned, since they too may leave settings.
	last := []sqltx.Statement{command(sqlrole.CheckDeferred)}
	if !bytes.Equal(tx.answer, tx.expected) {
		last = append(last, keepAnswer(keys, tx.actor, tx.key, tx.answer))
	}
	last = slices.Concat(last, tx.lastStatements, tx.session.close())
	_, err = pipe.run(ctx, append(last, command("COMMIT")))
	return err
}

// Claim implements [mutation.Tx]. The first batch does the work.
func (tx *batchTx) Claim(_ context.Context, actor, key string, hash []byte) (*mutation.Kept, error) {
	tx.actor = actor
	tx.key = key
	tx.hash = hash
	return nil, nil
}

// claim returns the statement that takes the key. It fails, and so keeps the rest of its batch from
// running, if the key is not new or if there is a second table of keys: the hash is then NULL.
func (tx *batchTx) claim() sqltx.Statement {
	otherSchema := "public"
	if tx.keys == publicKeys {
		otherSchema = keySchema
	}
	var answer any
	if tx.expected != nil {
		answer = string(tx.expected)
	}
	// to_regclass is much faster than a query of pg_class, but fails in a schema without USAGE.
	other := `CASE WHEN has_schema_privilege(to_regnamespace('` + otherSchema + `'), 'USAGE')
		THEN to_regclass('` + otherSchema + `.tidewire_mutations') END`
	return command(`INSERT INTO `+tx.keys+` (actor, key, answer, hash) VALUES ($1, $2, $3, CASE WHEN `+other+` IS NULL THEN $4::bytea END)`,
		tx.actor, tx.key, answer, `\x`+hex.EncodeToString(tx.hash))
}

// Expect implements [sqltx.Batcher].
func (tx *batchTx) Expect(answer []byte) { tx.expected = answer }

// Keep implements [mutation.Tx].
func (tx *batchTx) Keep(_ context.Context, answer []byte) error {
	tx.answer = answer
	return nil
}

// Batch implements [sqltx.Batcher].
func (tx *batchTx) Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	if slices.ContainsFunc(statements, func(s sqltx.Statement) bool { return s.Boundary != sqltx.NoBoundary }) {
		return tx.batchWithBoundaries(ctx, statements)
	}
	first := !tx.begun
	tx.begun = true
	var opening []sqltx.Statement
	if first {
		opening = append(tx.session.open(""), tx.claim())
	}
	results, err := tx.pipe.run(ctx, slices.Concat(opening, statements))
	state := sqlState(err)
	class := state[:min(len(state), 2)]
	contention := class == "40" || class == "55" || class == "57"
	switch {
	case first && (class == "23" || class == "P0" || state == "42501"): // a repeated key, a constraint, a trigger or a policy
		return nil, sqltx.ErrUnbatched
	case state == "0A000", state == "26000", first && state != "" && !contention:
		// Until the first batch has checked the schema, the error may come from a statement that
		// was prepared before a migration.
		tx.pipe.cache.dropAll()
		return nil, sqltx.ErrUnbatched
	case len(results) < len(opening):
		return nil, err
	}
	if first && !tx.session.opened(results) {
		return nil, sqltx.ErrUnbatched
	}
	return results[len(opening):], misfit(err)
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
func (tx *batchTx) Run(context.Context, string, []any) (int64, error) { return 0, sqltx.ErrUnbatched }
