package write

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/mutation"
)

// The columns of a partial unique index name one row only together with its predicate. So an upsert
// finds and locks the row with both, and then updates it by its primary key.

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

// usePartialKey limits the key to the rows of the one partial unique index that has its columns.
func (w *Write) usePartialKey(ctx context.Context, p *plan, indexes []sqlinfo.Index) error {
	t, names := p.table, strings.Join(w.step.On, ", ")
	switch {
	case len(indexes) == 0:
		quoted := make([]string, len(w.step.On))
		for i, name := range w.step.On {
			quoted[i] = sqltext.Quote(name)
		}
		on := p.dialect().IndexOn(t.Name, t.Table+"_"+w.step.On[0]+"_key")
		create := p.dialect().ForUsers("CREATE UNIQUE INDEX " + on + " (" + strings.Join(quoted, ", ") + ")")
		return misdeclared("on is no unique key of %s, or only a deferrable one; run: %s", t.Name, create)
	case len(indexes) > 1:
		return misdeclared("on is ambiguous: %s has %d partial unique indexes on (%s), and no full one", t.Name, len(indexes), names)
	}
	predicate, err := p.dialect().Predicate(ctx, sqldialect.Latest{DB: w.db}, indexes[0])
	if err != nil {
		return catalogError(ctx, err)
	}
	p.predicate = predicate.SQL
	if predicate.MayLock {
		p.lockClause = p.dialect().ForUpdate
	}
	return nil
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
