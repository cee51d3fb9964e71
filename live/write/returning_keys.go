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
	untraced := &t.schema.untraced
	for i, c := range p.columns {
		var judged []tracedRead
		for _, r := range c.reads {
			// A view without the key is no longer about rows of its table.
			isOwnTable := r.IsInView && !hasSameOrigin(c.Column, r.Column)
			switch {
			case r.Key, !t.w.shows(r.Column) && !r.Row.IsInBranch(), p.findKey(ctx, c, r), !t.w.shows(r.Column):
			case isAskedFor(r.Read), isOwnTable:
				untraced.Sent = append(untraced.Sent, r.Column)
				continue
			default:
				untraced.Omitted = append(untraced.Omitted, r.Column)
			}
			judged = append(judged, r)
		}
		p.columns[i].reads = judged
	}
	return t.err
}

// findKey reports whether the result has the key for a value of a column, or can be given it. In a
// UNION or an object, a returned key may be that of another row, so an added one is better.
func (p *keyPlan) findKey(ctx context.Context, c tracedColumn, r tracedRead) bool {
	beside := []tracedColumn{c}
	if r.Path == nil {
		beside = p.columns
	}
	table := p.schema.tables[r.Table]
	isReturned := true
	for _, i := range table.Key {
		isKey := func(other tracedRead) bool { return other.isKeyFor(r, table.Columns[i].Name) }
		isReturned = isReturned && slices.ContainsFunc(beside, func(c tracedColumn) bool { return slices.ContainsFunc(c.reads, isKey) })
	}
	if r.IsAggregated || r.Row == nil || isReturned && r.Path == nil && !r.Row.IsInBranch() {
		return isReturned
	}
	if _, isTried := p.isAdded[r.RowID]; !isTried {
		p.isAdded[r.RowID] = p.addKey(ctx, r, table)
	}
	return p.isAdded[r.RowID] || isReturned
}

// addKey reports whether the database accepts the statement with the key of one more row.
func (p *keyPlan) addKey(ctx context.Context, r tracedRead, table *row.Table) bool {
	keys := slices.Clone(p.keys)
	for _, i := range table.Key {
		c := table.Columns[i]
		if c.Unreadable || c.Type.Kind == row.Array { // An admission takes no array.
			return false
		}
		keys = append(keys, lineage.Key{Row: r.Row, Column: sqltx.Column{Column: c, Table: r.Table, Origin: c.Name, Key: true, RowID: r.RowID}})
	}
	text, ok := p.declared.WithKeys(keys)
	if !ok {
		return false
	}
	keyed, err := parse(text, table.Engine)
	if err != nil {
		return false
	}
	for _, key := range keys {
		keyed.added = append(keyed.added, key.Column)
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
	if a == nil || !declared.returning || a.returning.statements[n].keyed == nil {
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
		value := row.AppendJSON(nil, withoutLabels(c.Type), r[first+i])
		keys = append(keys, narrowing.Key{Table: c.Table.String(), Alias: c.RowID, Column: c.Origin, Value: value})
	}
	return keys
}
