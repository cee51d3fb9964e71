package write

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/lineage"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/narrowing"
	"github.com/tidewire/tidewire/live/row"
)

// Whether a user can query a returned column depends on its row. So where a statement leaves the
// key out, as in RETURNING salary, the server runs it as RETURNING salary, people.id and keeps the
// key to itself. Without a key, only the queries that show every row count.

// keyPlan collects the keys that are added to one statement.
type keyPlan struct {
	*tracer
	*tracedStatement
	declared *lineage.Statement
	keys     []lineage.Key
	isAdded  map[string]bool // by the ids of the rows that have been tried
}

// planKeys completes statement n, which has its columns.
func (t *tracer) planKeys(ctx context.Context, n int) error {
	p := &keyPlan{tracer: t, tracedStatement: &t.schema.statements[n], declared: t.parsed[n], isAdded: map[string]bool{}}
	var judged [][]tracedRead
	for _, c := range p.columns {
		judged = append(judged, p.judgedReads(ctx, c))
	}
	for i, reads := range judged {
		p.columns[i].reads = reads
	}
	return t.err
}

// judgedReads finds keys for the reads of a column, and returns those that decide about it.
func (p *keyPlan) judgedReads(ctx context.Context, c tracedColumn) (judged []tracedRead) {
	untraced := &p.schema.untraced
	for _, r := range c.reads {
		isHidden := !p.w.shows(r.Column)
		if r.Key || isHidden && !r.Row.IsInBranch() {
			judged = append(judged, r)
			continue
		}
		isReturned := p.returnsKey(c, r) && (r.Path == nil || !c.mayReplaceKeyOf(r))
		// In a UNION or a merged object, the returned key may be that of another row.
		isInUniformList := r.IsAggregated && (isHidden || !c.mixesKeyOf(r))
		isReliable := isReturned && (isInUniformList || r.Path == nil && !r.Row.IsInBranch())
		isAdded := !isReliable && p.addKeyOnce(ctx, r)
		switch {
		case isAdded && r.IsAggregated: // Nothing tells which of the rows is behind which part.
			r.Path = nil
		case isAdded, isReturned, isHidden:
		case c.mayReplaceKeyOf(r):
			untraced.Omitted = append(untraced.Omitted, r.Column)
		case isAskedFor(r.Read), r.IsInView && !hasSameOrigin(c.Column, r.Column):
			untraced.Sent = append(untraced.Sent, r.Column)
			continue
		default:
			untraced.Omitted = append(untraced.Omitted, r.Column)
		}
		judged = append(judged, r)
	}
	return judged
}

// mayReplaceKeyOf recognizes an object that has a key, and so is expected to be filtered.
func (c tracedColumn) mayReplaceKeyOf(r tracedRead) bool {
	return slices.ContainsFunc(c.reads, func(other tracedRead) bool {
		return other.Key && other.MayBeReplaced && other.IsOfSameRow(r.Column)
	})
}

func (c tracedColumn) mixesKeyOf(r tracedRead) bool {
	return slices.ContainsFunc(c.reads, func(other tracedRead) bool { return other.IsMixedKey && other.IsOfSameRow(r.Column) })
}

// returnsKey reports whether the declared statement has the key of a value's row beside it.
func (p *keyPlan) returnsKey(c tracedColumn, r tracedRead) bool {
	beside := c.reads
	if r.Path == nil {
		beside = nil
		for _, other := range p.columns {
			beside = append(beside, other.reads...)
		}
	}
	table := p.schema.tables[r.Table]
	for _, i := range table.Key {
		at := slices.IndexFunc(beside, func(other tracedRead) bool { return other.isKeyFor(r, table.Columns[i].Name) })
		if at < 0 {
			return false
		}
		isNamesake := func(other tracedRead) bool {
			return slices.Equal(other.Path, beside[at].Path) && other.RowID != r.RowID
		}
		if r.Path != nil && !r.Row.IsInBranch() && slices.ContainsFunc(beside, isNamesake) {
			return false
		}
	}
	return true
}

// maxKeyedRows bounds the mentions of tables for which a statement is rewritten and described.
const maxKeyedRows = 16

func (p *keyPlan) addKeyOnce(ctx context.Context, r tracedRead) bool {
	if _, isTried := p.isAdded[r.RowID]; !isTried && len(p.isAdded) < maxKeyedRows && p.err == nil {
		p.isAdded[r.RowID] = p.addKey(ctx, r, p.schema.tables[r.Table])
	}
	return p.isAdded[r.RowID]
}

// addKey reports whether the database accepts the statement with the key of one more row.
func (p *keyPlan) addKey(ctx context.Context, r tracedRead, table *row.Table) bool {
	keys := slices.Clone(p.keys)
	for _, i := range table.Key {
		c := table.Columns[i]
		if c.Unreadable || c.Type.Kind == row.Array { // An admission takes no array.
			return false
		}
		keys = append(keys, r.KeyColumn(c))
	}
	text, ok := p.declared.WithKeys(keys, func(function string) bool { return p.isVolatile(ctx, function) })
	if !ok {
		return false
	}
	keyed, err := parse(text, table.Engine)
	if err != nil {
		return false
	}
	for _, key := range keys {
		keyed.added = append(keyed.added, key.Column)
		keyed.repeatsSubquery = keyed.repeatsSubquery || key.Row.IsInScalar()
	}
	result := p.columnsOf(ctx, keyed.sql)
	own := min(len(p.columns), len(result))
	mayBe := func(c, key sqltx.Column) bool {
		return c.Origin == "" || c.Table != key.Table || c.Origin == key.Origin
	}
	if !p.describes(result[:own]) || !slices.EqualFunc(result[own:], keyed.added, mayBe) {
		return false
	}
	p.keys = keys
	p.keyed = &keyed
	return true
}

// statementFor returns statement n, with its keys if the audience needs them.
func (w *Write) statementFor(ctx context.Context, tx Tx, n int) (*statement, error) {
	declared := &w.sql[n]
	a := audienceOf(ctx)
	if a == nil || a.schema == schemaWithoutKeys || !declared.returning || a.returning.statements[n].keyed == nil {
		return declared, nil
	}
	keyed := a.returning.statements[n].keyed
	if !slices.ContainsFunc(keyed.added, a.dependsOnRow) && !a.returning.statements[n].hasBranches() {
		return declared, nil
	}
	if w.def.RowSecurity {
		if isGranted, err := maySelect(ctx, tx, keyed.added); !isGranted {
			return declared, err
		}
	}
	return keyed, nil
}

// hasBranches reports whether only the added keys tell from which table a row of the result comes.
func (s tracedStatement) hasBranches() bool {
	return slices.ContainsFunc(s.columns, func(c tracedColumn) bool {
		return slices.ContainsFunc(c.reads, func(r tracedRead) bool { return r.Row.IsInBranch() })
	})
}

func (a *audience) dependsOnRow(c sqltx.Column) bool {
	in := a.scopes[scopeName{table: c.Table}]
	return in != nil && len(in.conditional) > 0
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

// addedKeysOf returns those of a returned row.
func (s *statement) addedKeysOf(result *row.Table, r row.Row) (keys []narrowing.Key) {
	first := len(result.Columns) - len(s.added)
	for i, c := range s.added {
		typ := result.Columns[first+i].Type
		if result.Engine == row.SQLite { // It knows no type of an expression.
			typ = c.Type
		}
		value := row.AppendJSON(nil, typ, r[first+i])
		keys = append(keys, narrowing.Key{Table: c.Table.String(), Alias: c.RowID, Column: c.Origin, Value: value})
	}
	return keys
}
