package write

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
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
		switch p.findKey(ctx, c, r) {
		case keyUnneeded, keyReturned:
		case keyOfUnknownColumn:
			assumed := r.Column
			assumed.Name = c.Name
			untraced.Assumed = append(untraced.Assumed, assumed)
		case keyAdded:
			if r.IsAggregated() && r.Path != nil && r.NeedsForeignKey() {
				r.item = p.asItem(ctx, r)
			}
			if r.IsAggregated() { // Nothing tells which of the rows is behind which part of a list.
				r.Path = nil
			}
		case keyMissing:
			untraced.Omitted = append(untraced.Omitted, r.Column)
		case keyWaived:
			untraced.Sent = append(untraced.Sent, r.Column)
			continue
		}
		judged = append(judged, r)
	}
	return judged
}

// keySource says how the row of a returned value is identified.
type keySource uint8

const (
	keyUnneeded keySource = iota // All users get the value, or none.
	keyReturned
	keyAdded
	keyMissing
	keyOfUnknownColumn
	// keyWaived makes a value count as one of a table without an entity.
	keyWaived
)

// findKey adds a key unless the statement returns one that belongs to the value for certain.
func (p *keyPlan) findKey(ctx context.Context, c tracedColumn, r tracedRead) keySource {
	if r.IsAssumed {
		return keyOfUnknownColumn
	}
	isHidden := !p.w.shows(r.Column)
	if r.Key || isHidden && !r.Row.IsInBranch() {
		return keyUnneeded
	}
	isReturned := p.returnsKey(c, r)
	if isReturned && p.isReturnedKeyEnough(c, r) {
		return keyReturned
	}
	isAdded := p.addKeyOnce(ctx, r)
	switch {
	case isAdded:
		return keyAdded
	case isReturned:
		return keyReturned
	case isHidden:
		return keyUnneeded
	case !hasSameOrigin(c.Column, r.Column) && r.IsExemptWithoutKey():
		return keyWaived
	}
	return keyMissing
}

// isReturnedKeyEnough is false if something else may stand in a value's place, such as a default or
// another branch of a UNION. Only an added key shows that no stored row is behind that.
func (p *keyPlan) isReturnedKeyEnough(c tracedColumn, r tracedRead) bool {
	switch {
	case !r.IsAggregated():
		return r.Path == nil && !r.Row.IsInBranch()
	case !p.w.shows(r.Column):
		return true
	case r.Form == lineage.Converted && mayStoreNullKey(p.schema.tables[r.Table]):
		return false
	}
	isKeylessAlternative := func(other tracedRead) bool { return slices.Equal(other.Path, r.Path) && !p.returnsKey(c, other) }
	return !c.mixesKeyOf(r) && !slices.ContainsFunc(c.reads, isKeylessAlternative)
}

func primaryKeyOf(table *row.Table) (columns []row.Column) {
	for _, i := range table.Key {
		c := table.Columns[i]
		c.Type = withoutLabels(c.Type)
		columns = append(columns, c)
	}
	return columns
}

// mayStoreNullKey is false if null in a key's JSON can only stand for no row, as in an outer join.
func mayStoreNullKey(table *row.Table) bool {
	return slices.ContainsFunc(table.Key, func(i int) bool {
		c := table.Columns[i]
		return c.Type.Kind == row.JSON || table.Engine == row.SQLite && !c.NotNull
	})
}

func (c tracedColumn) mixesKeyOf(r tracedRead) bool {
	return slices.ContainsFunc(c.reads, func(other tracedRead) bool { return other.IsMixedKey && other.IsOfSameRow(r.Column) })
}

// returnsKey reports whether the declared statement has the key of a value's row beside it.
func (p *keyPlan) returnsKey(c tracedColumn, r tracedRead) bool {
	beside := c.reads
	if r.Path != nil && mayReplaceKey(beside, r) {
		return false
	}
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
	primary := primaryKeyOf(table)
	isUnusable := func(c row.Column) bool { return c.Unreadable || c.Type.Kind == row.Array } // An admission takes no array.
	if primary == nil || slices.ContainsFunc(primary, isUnusable) {
		return false
	}
	keys := slices.Concat(p.keys, r.Keys(primary))
	isVolatile := func(function string) bool { return p.function(ctx, function).isVolatile }
	for text := range p.declared.WithKeys(keys, isVolatile) {
		if p.tryText(ctx, text, keys, table.Engine) {
			return true
		}
	}
	return false
}

// tryText keeps a rewritten statement if it returns the declared columns and then the keys.
func (p *keyPlan) tryText(ctx context.Context, text string, keys []lineage.Key, engine row.Engine) bool {
	keyed, err := parse(text, engine)
	if err != nil {
		return false
	}
	keyed.added = keys
	result := p.columnsOf(ctx, keyed.sql)
	own := min(len(p.columns), len(result))
	mayBe := func(c sqltx.Column, key lineage.Key) bool {
		return c.Origin == "" || c.Table != key.Columns[0].Table || c.Origin == key.Columns[0].Origin
	}
	if !p.describes(result[:own]) || !slices.EqualFunc(result[own:], keyed.added, mayBe) {
		return false
	}
	p.keys = keys
	p.keyed = &keyed
	return true
}
