package write

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/narrowing"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Whether a user can query a returned column depends on its row. So where a statement leaves the
// key out, as in RETURNING salary, the server runs it as RETURNING people.id, salary and keeps the
// key to itself.

// planKeys completes a schema that has its tables. results are from [Write.returningColumns].
func (w *Write) planKeys(ctx context.Context, results [][]sqltx.Column, schema *returningSchema) error {
	schema.keyed = map[int]*statement{}
	for n, s := range w.sql {
		if !s.returning {
			continue
		}
		columns := results[0]
		results = results[1:]
		keyed, err := w.withKeys(ctx, &s, columns, schema)
		if err != nil {
			return err
		}
		if keyed != nil {
			schema.keyed[n] = keyed
			columns = slices.Concat(keyed.added, columns)
		}
		for _, c := range columns {
			if schema.missingKeys(c, columns) != nil {
				schema.keyless = append(schema.keyless, c)
			}
		}
	}
	return nil
}

// missingKeys returns the parts of the key of a column's row that a result lacks.
func (schema *returningSchema) missingKeys(c sqltx.Column, result []sqltx.Column) (missing []sqltx.Column) {
	t := schema.tables[c.Table]
	if t == nil || c.Key {
		return nil
	}
	for _, i := range t.Key {
		key := sqltx.Column{Column: t.Columns[i], Table: c.Table, Origin: t.Columns[i].Name, Key: true, Alias: c.Alias}
		if !slices.ContainsFunc(result, func(other sqltx.Column) bool { return hasSameOrigin(key, other) && !c.IsOfOtherRow(other) }) {
			missing = append(missing, key)
		}
	}
	return missing
}

func hasSameOrigin(a, b sqltx.Column) bool { return a.Table == b.Table && a.Origin == b.Origin }

// withKeys returns a statement that also returns the missing keys, or nil if it can add none.
func (w *Write) withKeys(ctx context.Context, s *statement, columns []sqltx.Column, schema *returningSchema) (*statement, error) {
	dialect := sqltext.DialectOf(w.db.Engine())
	text := sqltext.SeparateParams(s.text, dialect)
	head := beforeReturnedItems(significant(text, dialect))
	var added []sqltx.Column
	var list strings.Builder
	for _, c := range columns {
		for _, key := range schema.missingKeys(c, columns) {
			prefix, found := prefixFor(key.Origin, c, head, w.db.Engine())
			isAdded := slices.ContainsFunc(added, func(other sqltx.Column) bool { return hasSameOrigin(key, other) && key.Alias == other.Alias })
			if found && !isAdded && !key.Unreadable && key.Type.Kind != row.Array { // An admission takes no array.
				added = append(added, key)
				list.WriteString(" " + prefix + sqltext.Quote(key.Origin) + ",")
			}
		}
	}
	if added == nil {
		return nil, nil
	}
	at := head[len(head)-1].End()
	keyed, err := parse(text[:at]+list.String()+text[at:], w.db.Engine())
	if err != nil {
		return nil, err
	}
	keyed.added = added
	return w.ifKeysAreRight(ctx, &keyed)
}

// ifKeysAreRight returns nil unless the database confirms where the added columns come from.
func (w *Write) ifKeysAreRight(ctx context.Context, keyed *statement) (*statement, error) {
	db, _ := feed.As[signer](w.db) // It has described the declared statement.
	signature, err := db.Signature(ctx, keyed.sql)
	switch {
	case errors.Is(err, feed.ErrStatement), errors.Is(err, feed.ErrAltered):
		return nil, nil
	case err != nil:
		return nil, err
	case !slices.EqualFunc(signature.Columns[:len(keyed.added)], keyed.added, hasSameOrigin):
		return nil, nil
	}
	return keyed, nil
}

// statementFor returns statement n, with its keys if the audience needs them.
func (w *Write) statementFor(ctx context.Context, tx Tx, n int) (*statement, error) {
	declared := &w.sql[n]
	a := audienceOf(ctx)
	if a == nil || a.returning.keyed[n] == nil {
		return declared, nil
	}
	keyed := a.returning.keyed[n]
	if !slices.ContainsFunc(keyed.added, a.dependsOnRow) {
		return declared, nil
	}
	if w.def.RowSecurity {
		if isGranted, err := maySelect(ctx, tx, keyed.added); !isGranted {
			return declared, err
		}
	}
	return keyed, nil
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

// addedKeysOf returns those of a returned row. An outer join that has found no row gives none.
func (s *statement) addedKeysOf(result *row.Table, r row.Row) (keys []narrowing.Key) {
	for i, c := range s.added {
		value := row.AppendJSON(nil, result.Columns[i].Type, r[i])
		if !r[i].IsNull() {
			keys = append(keys, narrowing.Key{Table: c.Table.String(), Alias: c.Alias, Column: c.Origin, Value: value})
		}
	}
	return keys
}
