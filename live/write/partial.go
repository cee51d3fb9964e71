package write

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/mutation"
)

// The columns of a partial unique index name one row only together with its predicate. So an upsert
// finds and locks the row with both, and then updates it by its primary key.

// The partial unique indexes of a table, with a row for each column: the index, the column, the
// predicate or on SQLite the definition, and the clause that locks a row if Tidewire may do that.
const (
	postgresPartialKeys = `SELECT indexrelid::text, attname::text, pg_catalog.pg_get_expr(indpred, indrelid),
			CASE WHEN pg_catalog.has_any_column_privilege(indrelid, 'UPDATE') THEN ' FOR NO KEY UPDATE' ELSE '' END
		FROM pg_catalog.pg_index JOIN pg_catalog.pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey[0:indnkeyatts - 1])
		WHERE indrelid = $1::regclass AND indisunique AND indisvalid AND indimmediate AND indpred IS NOT NULL AND indexprs IS NULL`
	sqlitePartialKeys = `SELECT l.name, coalesce(c.name, ''), s.sql, ''
		FROM pragma_index_list(?1) AS l, pragma_index_info(l.name) AS c, main.sqlite_schema AS s
		WHERE l."unique" AND l.partial AND s.type = 'index' AND s.name = l.name`
)

// partialIndex limits the rows that the key of a plan names. The zero value limits nothing.
type partialIndex struct{ predicate, lockClause string }

func (x partialIndex) andPredicate() string {
	if x.predicate == "" {
		return ""
	}
	return " AND (" + x.predicate + ")"
}

// finder returns the plan whose key the input has.
func (p *plan) finder() *plan {
	if p.byIndex != nil {
		return p.byIndex
	}
	return p
}

// usePartialKey makes some sorted columns the key, if exactly one partial unique index has them.
func (w *Write) usePartialKey(ctx context.Context, p *plan, on []int) error {
	t, sql := p.table, postgresPartialKeys
	if t.Engine == row.SQLite {
		sql = sqlitePartialKeys
	}
	indexes, err := w.indexesOn(ctx, p, on, 4, sql)
	names := strings.Join(w.step.On, ", ")
	switch {
	case err != nil:
		return err
	case len(indexes) == 0:
		return misdeclared("on is no unique key of %s: CREATE UNIQUE INDEX ON %s (%s), without DEFERRABLE", t.Name, t.Table, names)
	case len(indexes) > 1:
		return misdeclared("on is ambiguous: %s has %d partial unique indexes on (%s), and no full one", t.Name, len(indexes), names)
	}
	p.key = on
	p.partialIndex = partialIndex{predicate: indexes[0][2].Text(), lockClause: indexes[0][3].Text()}
	if t.Engine == row.SQLite {
		tokens := significant(p.predicate, sqltext.SQLite)
		where := slices.IndexFunc(tokens, func(t sqltext.Token) bool { return t.Is("where") })
		p.predicate = p.predicate[tokens[where].End():tokens[len(tokens)-1].End()]
	}
	return nil
}

// indexesOn runs a query of n texts for the columns of indexes. It returns one row for each index
// that has exactly some sorted columns.
func (w *Write) indexesOn(ctx context.Context, p *plan, on []int, n int, sql string) (found []row.Row, err error) {
	var rows []row.Row
	err = w.db.Read(ctx, func(s feed.Snapshot) (err error) {
		rows, err = p.textRows(ctx, s, n, sql)
		return err
	})
	if err != nil {
		return nil, catalogError(ctx, err)
	}
	indexes := map[string][]int{}
	for _, r := range rows {
		indexes[r[0].Text()] = append(indexes[r[0].Text()], p.table.Column(r[1].Text()))
	}
	for _, r := range rows {
		if slices.Equal(slices.Sorted(slices.Values(indexes[r[0].Text()])), on) && on[0] >= 0 {
			found = append(found, r)
		}
		delete(indexes, r[0].Text())
	}
	return found, nil
}

// requireIndexed rejects a new row outside the partial index, which each repetition would insert
// once more.
func (u upsertion) requireIndexed(ctx context.Context, tx Tx, inserted mutation.Record) error {
	rows, err := tx.Select(ctx, u.probe)
	if err == nil && (len(rows) == 0 || inserted.ID != nil && !bytes.Equal(inserted.ID, u.probe.Table.AppendKey(nil, rows[0]))) {
		return mutation.Constraint(mutation.Value, errors.New("the new row is outside the partial index by which the upsert finds it"))
	}
	return err
}
