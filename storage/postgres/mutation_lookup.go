package postgres

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// FindAnswers returns the stored answers that exist for an actor's keys. Unlike a claim, it does
// not wait for a write that holds one. Answers beyond a total of limit bytes are empty.
//
// The stream can deliver a commit before it is visible, and only a Read of the followed database
// waits for that.
func (w writes) FindAnswers(ctx context.Context, followed feed.Database, actor string, keys []string, limit int) (answers map[string]string, err error) {
	if w.d != nil && feed.Database(w.d) == followed {
		err = w.d.Read(ctx, func(s feed.Snapshot) (err error) {
			answers, err = selectAnswers(ctx, s.(*snapshot).conn, actor, keys, limit)
			return err
		})
		return answers, err
	}
	// The application's pool may have another role, which alone can read its keys.
	if err := followed.Read(ctx, func(feed.Snapshot) error { return nil }); err != nil {
		return nil, err
	}
	err = w.withConnection(ctx, func(conn *pgx.Conn) (err error) {
		answers, err = selectAnswers(ctx, conn.PgConn(), actor, keys, limit)
		return err
	})
	return answers, err
}

// selectAnswers reads every table of keys that exists now, and creates none.
func selectAnswers(ctx context.Context, conn *pgconn.PgConn, actor string, keys []string, limit int) (map[string]string, error) {
	tables, err := script(ctx, conn, "SELECT unnest(("+locateKeys+"))")
	if err != nil {
		return nil, err
	}
	wanted := make([][]byte, len(keys))
	for i, key := range keys {
		wanted[i] = []byte(key)
	}
	args := [][]byte{[]byte(actor), textArray(wanted), []byte(strconv.Itoa(limit))}
	answers := map[string]string{}
	for _, table := range tables {
		found := conn.ExecParams(ctx, `SELECT key, CASE WHEN sum(octet_length(answer)) OVER (ORDER BY key) <= $3 THEN answer END
			FROM `+table[0]+` WHERE actor = $1 AND key = ANY ($2)`, args, nil, nil, nil).Read()
		if found.Err != nil {
			return nil, found.Err
		}
		for _, values := range found.Rows {
			answers[string(values[0])] = string(values[1])
		}
	}
	return answers, nil
}
