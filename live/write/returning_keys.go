package write

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/lineage"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/narrowing"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Whether a user can query a returned column depends on its row. So where a statement leaves the
// key out, as in RETURNING salary, the server runs it as RETURNING salary, people.id and keeps the
// key to itself. Without a key, only the queries that show every row count.

// planKeys adds statement n to a schema that has its tables.
func (w *Write) planKeys(ctx context.Context, n int, columns []sqltx.Column, schema *returningSchema) error {
	declared := &w.sql[n]
	var keys []lineage.Key
	var added []sqltx.Column
	for i, from := range declared.lineage.Rows(columns) {
		missing := schema.missingKeys(columns[i], slices.Concat(columns, added))
		if missing == nil {
			continue
		}
		more := slices.Clone(keys)
		for _, key := range missing {
			more = append(more, lineage.Key{Row: from, Column: key.Origin})
		}
		keyed, err := w.withKeys(ctx, declared, more, slices.Concat(added, missing))
		switch {
		case err != nil:
			return err
		case keyed == nil:
			schema.keyless = append(schema.keyless, columns[i])
		default:
			schema.keyed[n] = keyed
			keys = more
			added = keyed.added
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
		if !slices.ContainsFunc(result, func(other sqltx.Column) bool { return hasSameOrigin(key, other) && c.IsOfSameRow(other) }) {
			missing = append(missing, key)
		}
	}
	return missing
}

func hasSameOrigin(a, b sqltx.Column) bool { return a.Table == b.Table && a.Origin == b.Origin }

// withKeys returns a statement that also returns some keys, or nil if it cannot.
func (w *Write) withKeys(ctx context.Context, s *statement, keys []lineage.Key, added []sqltx.Column) (*statement, error) {
	isUnusable := func(key sqltx.Column) bool { return key.Unreadable || key.Type.Kind == row.Array } // An admission takes no array.
	text, ok := s.lineage.WithKeys(keys)
	if !ok || slices.ContainsFunc(added, isUnusable) {
		return nil, nil
	}
	keyed, err := parse(text, w.db.Engine())
	if err != nil {
		return nil, err
	}
	keyed.lineage = s.lineage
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
	case !keyed.returnsItsKeys(signature.Columns):
		return nil, nil
	}
	return keyed, nil
}

// returnsItsKeys reports whether a result ends with the added keys.
func (s *statement) returnsItsKeys(result []sqltx.Column) bool {
	return slices.EqualFunc(result[max(len(result)-len(s.added), 0):], s.added, hasSameOrigin)
}

// hasAdded reports whether a column of the result is only for the server.
func (s *statement) hasAdded(c sqltx.Column) bool { return s.added != nil && lineage.IsAdded(c.Name) }

// keysState lets a write start over once if a migration has renamed an added key.
type keysState uint8

const (
	keysCached keysState = iota
	keysOutdated
	keysFresh
)

// doubtKeys takes a statement that the database has rejected. The audience may be nil.
func (a *audience) doubtKeys(s *statement) {
	if a != nil && s.added != nil && a.keys == keysCached {
		a.keys = keysOutdated
	}
}

func (a *audience) describeAgain(ctx context.Context) error {
	a.keys = keysFresh
	a.w.returning.Store(nil)
	for name := range a.scopes {
		for _, v := range exposure.Views(a.shown, "", name.table) {
			v.Compiled.Clear()
		}
	}
	clear(a.scopes)
	return a.prepareReturning(ctx)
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

// addedKeysOf returns those of a returned row.
func (s *statement) addedKeysOf(result *row.Table, r row.Row) (keys []narrowing.Key) {
	first := len(result.Columns) - len(s.added)
	for i, c := range s.added {
		value := row.AppendJSON(nil, result.Columns[first+i].Type, r[first+i])
		keys = append(keys, narrowing.Key{Table: c.Table.String(), Alias: c.Alias, Column: c.Origin, Value: value})
	}
	return keys
}
