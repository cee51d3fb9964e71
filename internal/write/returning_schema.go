package write

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// signer is a database that describes statements outside a transaction.
type signer interface {
	Signature(ctx context.Context, sql string) (sqltx.Signature, error)
}

// returningSchema describes what the statements of a write return.
type returningSchema struct {
	// version is that of the database's schema, and views counts those that were declared.
	version string
	views   int
	// statements has an entry for each of the write, or is nil if no rows are filtered.
	statements []returningStatement
	tables     map[row.Name]*row.Table // those that have views
}

// returningStatement has no columns if clients get no rows of it.
type returningStatement struct {
	columns []returnedColumn
	// keyed is the statement with the key of its table added, or nil. Whether a user can query a
	// column depends on its row, so RETURNING salary runs as RETURNING salary, people.id.
	keyed *statement
}

// returnedColumn is a column of a result, with its relation to the row's old and final versions.
type returnedColumn struct {
	sqltx.Column
	// params are parameters of which the statement always stores one in the column.
	params []string
	// isPredictable means that a user who had the row before the write knows the value.
	isPredictable bool
	// isReplaced means that the row may have another value at the end of the mutation.
	isReplaced bool
}

// filtersRows reports whether the write has RETURNING rows to which the rule applies.
func (w *Write) filtersRows() bool {
	return !w.def.RevealRows && slices.ContainsFunc(w.sql, func(s statement) bool { return s.returning })
}

// presentReturning is [Write.describeReturning], unless the last description is still current.
func (w *Write) presentReturning(
	ctx context.Context, shown *exposure.Columns,
) (*returningSchema, error) {
	version := w.schemaVersion(ctx, timing.Checks)
	views := exposure.Count(shown)
	if last := w.returning.Load(); last != nil && last.version == version && last.views == views {
		return last, nil
	}
	described, err := w.describeReturning(ctx, shown)
	if err == nil {
		described.version = version
		described.views = views
		w.returning.Store(described)
	}
	return described, err
}

// withholds reports whether a statement returns a column that looks secret only by its *, from a
// table that has no views to decide. The schema may be nil.
func (schema *returningSchema) withholds(s *statement, c sqltx.Column) bool {
	if schema == nil || schema.tables[c.Table] != nil || c.Key || c.Origin == "" {
		return false
	}
	namesColumn := func(t sqltext.Token) bool { return t.Names(c.Origin) }
	return !slices.ContainsFunc(s.outline.returned, namesColumn) &&
		secrets.Likely(c.Table.Table, row.Column{Name: c.Origin, Type: c.Type})
}

// describeReturning fails with [query.ErrDefinition] if a statement breaks the rule.
func (w *Write) describeReturning(ctx context.Context, shown *exposure.Columns) (*returningSchema, error) {
	schema := &returningSchema{tables: map[row.Name]*row.Table{}}
	if !w.filtersRows() {
		return schema, nil
	}
	schema.statements = make([]returningStatement, len(w.sql))
	db, describes := feed.As[signer](w.db)
	if !describes {
		return schema, nil
	}
	for n, s := range w.sql {
		if !s.returning || len(s.outline.returned) == 0 { // The keyword may be inside a WITH clause.
			continue
		}
		stored, err := w.checkReturned(ctx, db, n)
		if err != nil {
			return schema, err
		}
		signature, err := db.Signature(ctx, s.sql)
		if err != nil {
			return schema, err
		}
		var table *row.Table
		if name := stored[0].Table; exposure.Views(shown, "", name) != nil {
			if table, err = w.presentSchema(ctx).Table(ctx, name); err != nil {
				return schema, err
			}
			exposure.NoteSecrets(shown, name, table)
			schema.tables[name] = table
		}
		if schema.statements[n], err = w.describeResult(ctx, n, signature.Columns, table); err != nil {
			return schema, err
		}
	}
	return schema, nil
}

// checkReturning applies the part of the rule that needs the database.
func (w *Write) checkReturning(ctx context.Context) error {
	db, describes := feed.As[signer](w.db)
	if !describes || !w.filtersRows() {
		return nil
	}
	for n, s := range w.sql {
		if !s.returning || len(s.outline.returned) == 0 {
			continue
		}
		if _, err := w.checkReturned(ctx, db, n); err != nil {
			return w.errorf("%w", err)
		}
	}
	return nil
}

// checkReturned returns the columns of the table that statement n writes, of which there is at
// least one, unless the statement breaks the rule.
func (w *Write) checkReturned(ctx context.Context, db signer, n int) ([]sqltx.Column, error) {
	o := w.sql[n].outline
	written := o.table.In(o.text)
	signature, err := db.Signature(ctx, "SELECT * FROM "+written)
	if err != nil {
		return nil, err
	}
	isView := len(signature.Columns) == 0
	if !isView {
		if isView, err = w.isView(ctx, o, signature.Columns[0].Table); err != nil {
			return nil, err
		}
	}
	names := []string{}
	for _, c := range signature.Columns {
		names = append(names, c.Name)
	}
	reason := o.unfilterable(names)
	if isView {
		reason = o.returned.In(o.text) + " of the view " + written
	}
	if reason != "" {
		return nil, fmt.Errorf("%w: %w", query.ErrDefinition, unfilterableError(n, reason))
	}
	return signature.Columns, nil
}

// isView takes the origin that the database reports for the first column of the written relation.
func (w *Write) isView(ctx context.Context, o *outline, origin row.Name) (bool, error) {
	if o.dialect == sqltext.SQLite { // It reports the table behind a view.
		return !o.writes(origin.Table), nil
	}
	return w.catalogHas(ctx, `SELECT '' FROM pg_catalog.pg_class WHERE oid = $1::regclass AND relkind = 'v'`, origin)
}

// replacingTriggers selects the triggers and rewrite rules that can replace an updated row.
const replacingTriggers = `SELECT '' FROM pg_catalog.pg_trigger
	WHERE tgrelid = ANY (` + sqldialect.PostgresFamily + `) AND tgenabled <> 'D' AND tgtype & 3 = 3
		AND (tgtype & 16 <> 0 OR tgrelid <> $1::regclass AND tgtype & 4 <> 0)
	UNION ALL SELECT '' FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass AND ev_type = '2' AND is_instead`

// catalogHas reports whether a query about one of PostgreSQL's tables selects a text.
func (w *Write) catalogHas(ctx context.Context, sql string, table row.Name) (found bool, err error) {
	result := &row.Table{Engine: row.PostgreSQL, Columns: []row.Column{{Type: row.Type{Kind: row.Text, Engine: row.PostgreSQL}}}}
	err = w.db.Read(ctx, func(s feed.Snapshot) error {
		rows, err := s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: []any{sqltext.QuoteTable(table)}})
		found = len(rows) > 0
		return err
	})
	return found, err
}

// describeResult describes statement n. The written table is nil if nothing restricts its rows.
func (w *Write) describeResult(ctx context.Context, n int, result []sqltx.Column, table *row.Table) (s returningStatement, err error) {
	for _, c := range result {
		s.columns = append(s.columns, returnedColumn{Column: c})
	}
	if table == nil {
		return s, nil
	}
	hasTrigger := false // SQLite's triggers cannot replace the row.
	updates := slices.ContainsFunc(w.sql, func(s statement) bool { return s.outline.set != nil })
	if updates && table.Engine == row.PostgreSQL {
		if hasTrigger, err = w.catalogHas(ctx, replacingTriggers, table.Name); err != nil {
			return s, err
		}
	}
	for i, c := range result {
		if at := table.Column(c.Origin); at >= 0 {
			s.columns[i] = w.describeColumn(n, c, table, hasTrigger || table.Columns[at].Computed)
		}
	}
	s.keyed, err = w.withKey(n, result, table)
	return s, err
}

// describeColumn takes a stored column in the result of statement n. databaseMaySet means that any
// update may change it.
func (w *Write) describeColumn(n int, c sqltx.Column, table *row.Table, databaseMaySet bool) returnedColumn {
	own := w.sql[n].outline
	replaces := func(s statement) bool {
		o := s.outline
		_, isAssigned := o.set[o.folded(c.Origin)]
		isWritten := o.writes(c.Table.Table) || o.writes(own.table[len(own.table)-1].Text)
		return o.writesInWith || isWritten && (isAssigned || o.removesRows || o.set != nil && databaseMaySet)
	}
	var all []string
	for _, stored := range table.Columns {
		all = append(all, own.folded(stored.Name))
	}
	described := returnedColumn{Column: c, params: own.storedParams(c.Origin, all)}
	if isNewRow := own.inserts && own.set == nil; !isNewRow {
		described.isReplaced = own.removesRows || own.writesInWith || slices.ContainsFunc(w.sql[n+1:], replaces)
		described.isPredictable = own.followsFromOld(c.Origin) && !databaseMaySet && !slices.ContainsFunc(w.sql[:n], replaces)
	}
	return described
}

// withKey returns statement n with the key of its table added. It returns nil if the result has
// that key or needs none, or if an admission could not take it.
func (w *Write) withKey(n int, result []sqltx.Column, table *row.Table) (*statement, error) {
	var missing []sqltx.Column
	var names []string
	for _, i := range table.Key {
		c := table.Columns[i]
		if c.Unreadable || c.Type.Kind == row.Array {
			return nil, nil
		}
		if !slices.ContainsFunc(result, func(returned sqltx.Column) bool { return returned.Origin == c.Name }) {
			missing = append(missing, sqltx.Column{Table: table.Identity(), Origin: c.Name})
			names = append(names, c.Name)
		}
	}
	isJudged := func(c sqltx.Column) bool { return c.Origin != "" && !c.Key && w.shows(c) }
	if missing == nil || !slices.ContainsFunc(result, isJudged) {
		return nil, nil
	}
	keyed, err := parse(w.sql[n].outline.withColumns(names), table.Engine)
	keyed.added = missing
	return &keyed, err
}

// ReturningColumns returns the stored columns by which RETURNING rows are filtered. Each has the
// name of its column in the result.
func (w *Write) ReturningColumns(
	ctx context.Context, shown *exposure.Columns,
) (all []sqltx.Column, err error) {
	schema, err := w.presentReturning(ctx, shown)
	for _, s := range schema.statements {
		for _, c := range s.columns {
			if schema.tables[c.Table] != nil {
				all = append(all, c.Column)
			}
		}
	}
	return all, err
}
