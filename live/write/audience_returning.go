package write

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// returningSchema describes what the statements of a write return.
type returningSchema struct {
	// version is that of the database's schema, and views counts those that were declared.
	version string
	views   int
	// searchedAt is when stored keys were searched, or zero. They change without a migration.
	searchedAt time.Time
	// statements has an entry for each of the write, or is nil if none returns rows.
	statements []tracedStatement
	tables     map[row.Name]*row.Table // those that have views
	untraced   exposure.Untraced
	// unsearched has the converted key columns of the SQLite tables that are too large to search.
	unsearched map[row.Name][]keyConversion
}

func (schema *returningSchema) hasOldSearch() bool {
	return !schema.searchedAt.IsZero() && time.Since(schema.searchedAt) >= timing.Checks.Duration()
}

// tracedStatement has no columns if clients get no rows of it.
type tracedStatement struct {
	columns []tracedColumn
	// keyed is the statement with added keys, or nil.
	keyed *statement
}

// tracedColumn is a column of a result, with the stored values that decide who gets it.
type tracedColumn struct {
	sqltx.Column
	reads []tracedRead
}

func (a *audience) prepareReturning(ctx context.Context) (err error) {
	described := a.w.returning.Load()
	version := a.w.schemaVersion(ctx, timing.Checks)
	views := exposure.Count(a.shown)
	if described == nil || described.version != version || described.views != views || described.hasOldSearch() {
		described, err = a.w.describeReturning(ctx, a.shown)
		if err != nil {
			return outdated(catalogError(ctx, err))
		}
		described.version = version
		described.views = views
		a.w.returning.Store(described)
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

func (w *Write) describeReturning(ctx context.Context, shown *exposure.Columns) (*returningSchema, error) {
	schema := &returningSchema{tables: map[row.Name]*row.Table{}, unsearched: map[row.Name][]keyConversion{}}
	if !slices.ContainsFunc(w.sql, func(s statement) bool { return s.returning }) {
		return schema, nil
	}
	schema.statements = make([]tracedStatement, len(w.sql))
	db, describes := feed.As[signer](w.db)
	if !describes {
		return schema, nil
	}
	t := &tracer{
		w: w, db: db, described: w.presentSchema(ctx), shown: shown, schema: schema,
		relations: map[string]lineage.Relation{}, triggers: map[row.Name][]row.Row{}, results: map[string][]string{},
		searches: map[string]keySearch{},
	}
	for _, s := range w.sql {
		t.parsed = append(t.parsed, t.parse(ctx, s))
	}
	for n, s := range w.sql {
		if s.returning && t.err == nil {
			t.fail(t.trace(ctx, n))
		}
	}
	return schema, t.err
}

func (t *tracer) parse(ctx context.Context, s statement) *lineage.Statement {
	var catalog *lineage.Catalog
	if s.returning {
		catalog = &lineage.Catalog{
			Relation:        func(name string) lineage.Relation { return t.keyedRelation(ctx, name) },
			FunctionColumns: func(name string) []string { return t.functionColumns(ctx, name) },
			AcceptCast:      func(key lineage.Read, to row.Kind) bool { return t.acceptConversion(ctx, key, to) },
		}
	}
	return lineage.Parse(s.text, sqltext.DialectOf(t.w.db.Engine()), catalog)
}

// trace completes the description of statement n.
func (t *tracer) trace(ctx context.Context, n int) error {
	signature, err := t.db.Signature(ctx, t.w.sql[n].sql)
	if err != nil {
		return err
	}
	columns, sent, err := t.traceColumns(ctx, n, signature.Columns)
	if slices.ContainsFunc(columns, t.assumesWrongKey) {
		t.parsed[n] = t.parse(ctx, t.w.sql[n])
		columns, sent, err = t.traceColumns(ctx, n, signature.Columns)
	}
	if err != nil {
		return err
	}
	t.schema.statements[n].columns = columns
	t.schema.untraced.Sent = append(t.schema.untraced.Sent, sent...)
	return t.planKeys(ctx, n)
}

// assumesWrongKey reports whether a table turned out to have another key, such as a unique index.
func (t *tracer) assumesWrongKey(c tracedColumn) bool {
	return slices.ContainsFunc(c.reads, func(r tracedRead) bool { return !r.IsAssumed && !isKeyOf(t.schema.tables[r.Table], r.RowKey) })
}

// traceColumns also returns the stored columns that statement n sends to every caller.
func (t *tracer) traceColumns(ctx context.Context, n int, result []sqltx.Column) (columns []tracedColumn, sent []sqltx.Column, err error) {
	for i, reads := range t.parsed[n].Reads(result) {
		column := tracedColumn{Column: result[i]}
		for _, r := range reads {
			r = t.throughFunctions(ctx, r)
			switch {
			case r.Origin == "" || exposure.Views(t.shown, "", r.Table) == nil:
			case r.Form == lineage.Computed, isAskedFor(r) && !t.w.shows(r.Column):
				sent = append(sent, r.Column)
			default:
				if err := t.describeTable(ctx, r.Table); err != nil {
					return nil, nil, err
				}
				r.MayBeReplaced = r.MayBeReplaced || t.isConfusedInJSON(ctx, r)
				column.reads = append(column.reads, t.withKnowledge(ctx, n, column.Column, r))
			}
		}
		columns = append(columns, column)
	}
	return columns, sent, nil
}

// isAskedFor reports whether an expression names a column. That is how a statement returns a value
// that no query shows, such as a new token.
func isAskedFor(r lineage.Read) bool { return r.IsNamed && r.Form != lineage.Plain }

// returningColumns implements [exposure.Responder.Returning].
func (w *Write) returningColumns(ctx context.Context, shown *exposure.Columns) (all []sqltx.Column, err error) {
	schema, err := w.describeReturning(ctx, shown)
	for _, s := range schema.statements {
		for _, c := range s.columns {
			for _, r := range c.reads {
				r.Name = ""
				if r.Path == nil {
					r.Name = c.Name
				}
				all = append(all, r.Column)
			}
		}
	}
	return all, err
}

// untracedColumns implements [exposure.Responder.Untraced].
func (w *Write) untracedColumns(ctx context.Context, shown *exposure.Columns) (exposure.Untraced, error) {
	schema, err := w.describeReturning(ctx, shown)
	return schema.untraced, err
}

// tracesHiddenColumn reports whether only the audience removes a value that no query shows.
func (schema *returningSchema) tracesHiddenColumn(w *Write) bool {
	for _, s := range schema.statements {
		for _, c := range s.columns {
			if w.shows(c.Column) && slices.ContainsFunc(c.reads, func(r tracedRead) bool { return !w.shows(r.Column) }) {
				return true
			}
		}
	}
	return false
}

// hasPlainRows reports whether the values of each table are those of one version of one row.
func (s tracedStatement) hasPlainRows() bool {
	rows := map[row.Name]string{}
	for _, c := range s.columns {
		for _, r := range c.reads {
			earlier, isSecond := rows[r.Table]
			if r.Form != lineage.Plain || r.Row.IsInBranch() || isSecond && (earlier != r.RowID || earlier == "") {
				return false
			}
			rows[r.Table] = r.RowID
		}
	}
	return true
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

// dropKeys makes the write start over as it is declared. A repeated subquery may run for rows that
// the original skips, and so raise an error that the declared statement does not. The result
// replaces that error, which would be stored as the answer.
func (a *audience) dropKeys() error {
	if a.schema != schemaOutdated {
		a.schema = schemaHasBadKeys
	}
	return errors.New("the statement has failed with added keys")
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

// tracedFor takes the present result of statement n, without added keys. The audience may be nil.
func (a *audience) tracedFor(n int, result []sqltx.Column) (columns []tracedColumn, err error) {
	if a != nil && a.returning.statements[n].describes(result) {
		return a.returning.statements[n].columns, nil
	}
	if a != nil && a.returning.statements[n].columns != nil && a.doubtSchema() {
		return nil, outdated(feed.ErrAltered)
	}
	for _, c := range result { // An earlier statement may have changed the search path.
		reads := []tracedRead{{Read: lineage.Read{Column: c}}}
		if a != nil && c.Origin == "" {
			reads = a.returning.readsNamed(c.Name)
		}
		columns = append(columns, tracedColumn{c, reads})
	}
	return columns, nil
}

func (s tracedStatement) describes(result []sqltx.Column) bool {
	return slices.EqualFunc(s.columns, result, func(traced tracedColumn, c sqltx.Column) bool {
		return traced.Name == c.Name && hasSameOrigin(traced.Column, c)
	})
}

func hasSameOrigin(a, b sqltx.Column) bool { return a.Table == b.Table && a.Origin == b.Origin }
