package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/bulk"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const (
	selectsPerCheck  = 128
	lockNotAvailable = "55P03"
)

// CheckSelects prepares many SELECT statements in few round trips, without running them. It returns
// the errors of [Database.CheckSQL] by statement.
func (d *Database) CheckSelects(ctx context.Context, selects []string) map[string]error {
	valid, _ := d.validSelects(ctx, selects) // The others meet the error again.
	failures := map[string]error{}
	for _, sql := range selects {
		if !slices.Contains(valid, sql) {
			_, failures[sql] = d.CheckSQL(ctx, sql)
		}
	}
	return failures
}

// validSelects returns the statements that it has found valid together. The others may be valid
// too. It gives up at a locked table.
func (d *Database) validSelects(ctx context.Context, selects []string) ([]string, error) {
	return bulk.Passing(selects, selectsPerCheck, func(group []string) (bool, error) {
		sql, err := combineSelects(group)
		if err != nil {
			return false, nil // The check of that one statement reports it.
		}
		err = d.inspectWrite(ctx, func(tx pgx.Tx) error { return d.checkSelect(ctx, tx.Conn().PgConn(), sql) })
		if _, rejected := errors.AsType[*pgconn.PgError](err); rejected && sqlState(err) != lockNotAvailable {
			return false, nil
		}
		return err == nil, err
	})
}

// checkSelect makes the checks of [Database.CheckSQL]. It ignores no error of planning, because one
// part of a combined statement could hide a missing privilege of another.
func (d *Database) checkSelect(ctx context.Context, conn *pgconn.PgConn, sql string) error {
	// Waiting for one table while holding the locks of many could deadlock with a migration.
	if _, err := script(ctx, conn, "SET LOCAL lock_timeout = '200ms'"); err != nil {
		return err
	}
	statement, err := conn.Prepare(ctx, "", sql, nil)
	if err != nil || !d.opts.Inspect {
		return err
	}
	nulls := make([][]byte, len(statement.ParamOIDs))
	_, err = conn.ExecParams(ctx, "EXPLAIN (COSTS false) "+sql, nulls, statement.ParamOIDs, nil, nil).Close()
	return err
}

// combineSelects makes subqueries of statements, each with parameters of its own. Selecting the
// whole row keeps the planner from dropping their columns.
func combineSelects(selects []string) (string, error) {
	var out strings.Builder
	out.WriteString("SELECT ")
	taken := 0 // parameters
	for i, sql := range selects {
		tokens, err := sqltext.Lex(sql, sqltext.PostgreSQL)
		if err != nil {
			return "", err
		}
		if i > 0 {
			out.WriteString(", ")
		}
		out.WriteString("ARRAY(SELECT _tidewire_part::text FROM (")
		copied, highest := 0, 0
		for _, t := range tokens {
			if t.Kind != sqltext.Param {
				continue
			}
			n, err := strconv.Atoi(t.Text)
			if err != nil {
				return "", err
			}
			fmt.Fprintf(&out, "%s$%d", sql[copied:t.Pos], taken+n)
			copied = t.End()
			highest = max(highest, n)
		}
		out.WriteString(sql[copied:] + "\n) AS _tidewire_part)")
		taken += highest
	}
	return out.String(), nil
}
