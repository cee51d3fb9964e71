package write

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/base/narrowing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

func (a *audience) prepareReturning(ctx context.Context) error {
	described, err := a.w.presentReturning(ctx, a.shown)
	if errors.Is(err, query.ErrDefinition) {
		return err
	}
	if err != nil {
		return outdated(catalogError(ctx, err))
	}
	a.returning = described
	for table, t := range described.tables {
		name := scopeName{table: table}
		if s := a.scopeOf(ctx, name); s != nil {
			s.table = t
			a.scopes[name] = s
		}
	}
	return nil
}

// statementFor returns statement n, with its key if the audience needs that.
func (w *Write) statementFor(ctx context.Context, tx Tx, n int) (*statement, error) {
	declared := &w.sql[n]
	a := audienceOf(ctx)
	if a == nil || a.schema == schemaWithoutKeys || a.returning.statements[n].keyed == nil {
		return declared, nil
	}
	keyed := a.returning.statements[n].keyed
	if in := a.scopes[scopeName{table: keyed.added[0].Table}]; in == nil || len(in.conditional) == 0 {
		return declared, nil
	}
	if w.def.RowSecurity {
		isGranted, err := maySelect(ctx, tx, keyed.added)
		if !isGranted {
			return declared, err
		}
	}
	return keyed, nil
}

// maySelect reports whether the role of a transaction may read some columns. Otherwise they would
// make a statement fail that works without them.
func maySelect(ctx context.Context, tx Tx, columns []sqltx.Column) (bool, error) {
	const sql = `SELECT FROM pg_catalog.pg_attribute WHERE attrelid = pg_catalog.to_regclass($1) AND attname = $2
		AND pg_catalog.has_column_privilege(attrelid, attnum, 'SELECT')`
	for _, c := range columns {
		found, err := tx.Run(ctx, sql, []any{sqltext.QuoteTable(c.Table), c.Origin})
		if found == 0 || err != nil {
			return false, err
		}
	}
	return true, nil
}

// maxAddedKeys bounds the bytes of the added keys of a write. Further rows count as unknown.
const maxAddedKeys = 16 * mutation.MaxResult

// takeKey returns the columns that the server has added at the end of a row.
func (out *returned) takeKey(added []sqltx.Column, result *row.Table, r row.Row) (key []narrowing.Key) {
	if out.sizeOfKeys > maxAddedKeys {
		return nil
	}
	first := len(result.Columns) - len(added)
	for i, c := range added {
		value := row.AppendJSON(nil, result.Columns[first+i].Type, r[first+i])
		out.sizeOfKeys += len(value)
		key = append(key, narrowing.Key{Table: c.Table.String(), Column: c.Origin, Value: value})
	}
	return key
}

// schemaState lets a write start over if a migration has changed the result of a statement.
type schemaState uint8

const (
	schemaCached schemaState = iota
	schemaOutdated
	schemaFresh
	// In the last two, the transaction rejects even fresh keys, as it may with its own search path.
	schemaHasBadKeys
	schemaWithoutKeys
)

// doubtSchema reports whether the write will start over if it fails now.
func (a *audience) doubtSchema() bool {
	if a.schema >= schemaFresh {
		return false
	}
	a.schema = schemaOutdated
	return true
}

// doubtKeys makes the write start over after the database has rejected its added keys.
func (a *audience) doubtKeys() {
	if !a.doubtSchema() {
		a.schema = schemaHasBadKeys
	}
}

func (a *audience) describeAgain(ctx context.Context) error {
	a.schema = schemaFresh
	a.w.returning.Store(nil)
	for name := range a.scopes {
		for _, v := range exposure.Views(a.shown, "", name.table) {
			v.Compiled.Clear()
		}
	}
	clear(a.scopes)
	return a.prepareReturning(ctx)
}

// columnsFor takes the present result of statement n, without added keys. The audience may be nil.
func (a *audience) columnsFor(n int, result []sqltx.Column) (columns []returnedColumn, err error) {
	if a != nil && a.returning.statements[n].describes(result) {
		return a.returning.statements[n].columns, nil
	}
	if a != nil && a.returning.statements[n].columns != nil && a.doubtSchema() {
		return nil, outdated(feed.ErrAltered)
	}
	for _, c := range result { // An earlier statement may have changed the search path.
		columns = append(columns, returnedColumn{Column: c, isReplaced: true})
	}
	return columns, nil
}

func (s returningStatement) describes(result []sqltx.Column) bool {
	return slices.EqualFunc(s.columns, result, func(described returnedColumn, c sqltx.Column) bool {
		return described.Name == c.Name && described.Table == c.Table && described.Origin == c.Origin
	})
}
