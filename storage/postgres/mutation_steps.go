package postgres

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// A transaction with several writes checks deferred constraints after each, as its commit would.
// PostgreSQL has no statement that returns constraints to their initial modes afterwards, so all
// are deferred, and those that are initially immediate are named.

// deferrableConstraints selects whether any constraint is initially deferred, and the names of the
// other deferrable ones.
var deferrableConstraints = selectTexts(2, `SELECT coalesce(bool_or(condeferred), false)::text,
	coalesce(string_agg(DISTINCT pg_catalog.format('%I.%I', nspname, conname), ', ')
		FILTER (WHERE NOT condeferred AND pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND NOT pg_catalog.pg_is_other_temp_schema(n.oid)), '')
	FROM pg_catalog.pg_constraint JOIN pg_catalog.pg_namespace n ON n.oid = connamespace WHERE condeferrable`)

// boundaries makes the statements between the writes of one transaction.
type boundaries struct {
	loaded bool
	checks []sqltx.Statement // none if the database defers no constraint
}

func (b *boundaries) load(ctx context.Context, selectRows func(context.Context, feed.Select) ([]row.Row, error)) error {
	if b.loaded {
		return nil
	}
	b.loaded = true
	rows, err := selectRows(ctx, deferrableConstraints.Select)
	if err != nil || rows[0][0].Text() != "true" {
		return err
	}
	b.checks = []sqltx.Statement{command(sqlrole.CheckDeferred), command("SET CONSTRAINTS ALL DEFERRED")}
	if names := rows[0][1].Text(); names != "" {
		b.checks = append(b.checks, command("SET CONSTRAINTS "+names+" IMMEDIATE"))
	}
	return nil
}

// statements returns those of a boundary.
func (b *boundaries) statements(session writeSession, kind sqltx.Boundary) []sqltx.Statement {
	if kind != sqltx.IsolatingBoundary {
		return b.checks
	}
	return slices.Concat(b.checks, session.isolate())
}

// EndStep implements [sqltx.Stepper].
func (tx *writeTx) EndStep(ctx context.Context, kind sqltx.Boundary) error {
	if err := tx.boundaries.load(ctx, tx.Select); err != nil {
		return err
	}
	if tx.d == nil {
		kind = sqltx.CheckingBoundary // The application's own pool never switches the role.
	}
	statements := tx.boundaries.statements(tx.session, kind)
	if len(statements) == 0 {
		return nil
	}
	batch, err := batchOf(statements...)
	if err != nil {
		return err
	}
	return tx.Conn().PgConn().ExecBatch(ctx, batch).Close()
}

// batchWithBoundaries is Batch for statements of which some are boundaries. Each of those has one
// empty result, however many statements it stands for.
func (tx *batchTx) batchWithBoundaries(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	if err := tx.boundaries.load(ctx, tx.Select); err != nil {
		return nil, err
	}
	var expanded []sqltx.Statement
	ends := make([]int, len(statements)) // how many results complete each
	for i, s := range statements {
		if s.Boundary == sqltx.NoBoundary {
			expanded = append(expanded, s)
		} else {
			expanded = append(expanded, tx.boundaries.statements(tx.session, s.Boundary)...)
		}
		ends[i] = len(expanded)
	}
	var all []sqltx.Result
	var err error
	if len(expanded) > 0 {
		all, err = tx.Batch(ctx, expanded)
	}
	var results []sqltx.Result
	for i := 0; i < len(statements) && ends[i] <= len(all); i++ {
		var result sqltx.Result
		if statements[i].Boundary == sqltx.NoBoundary {
			result = all[ends[i]-1]
		}
		results = append(results, result)
	}
	return results, err
}
