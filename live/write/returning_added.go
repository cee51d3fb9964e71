package write

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/narrowing"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
	"github.com/tidewire/tidewire/mutation"
)

// statementFor returns statement n, with its keys if the audience needs them.
func (w *Write) statementFor(ctx context.Context, tx Tx, n int) (*statement, error) {
	declared := &w.sql[n]
	a := audienceOf(ctx)
	if a == nil || a.schema == schemaWithoutKeys || !declared.returning || a.returning.statements[n].keyed == nil {
		return declared, nil
	}
	keyed := a.returning.statements[n].keyed
	var columns []sqltx.Column
	for _, key := range keyed.added {
		columns = append(columns, key.Columns...)
	}
	if !slices.ContainsFunc(columns, a.dependsOnRow) && !a.returning.statements[n].hasBranches() {
		return declared, nil
	}
	if w.def.RowSecurity {
		isGranted, err := maySelect(ctx, tx, columns)
		if !isGranted {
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

// keysMayCause reports whether an error may be due to the added keys. Packed ones repeat parts of
// the statement and enlarge its rows, but they violate no constraint.
func (s *statement) keysMayCause(err error) bool {
	var raised interface{ SQLState() string }
	if errors.As(err, &raised) && strings.HasPrefix(raised.SQLState(), "23") {
		return false
	}
	return slices.ContainsFunc(s.added, func(key lineage.Key) bool { return key.IsPacked })
}

// maxAddedKeys bounds the bytes of the added keys of a write. Further rows count as unknown.
const maxAddedKeys = 16 * mutation.MaxResult

// packedColumn is the [narrowing.Key.Column] of a list that has an object for each whole key.
const packedColumn = ""

// keyCache reads the added keys of a write, and keeps equal lists of them only once.
type keyCache struct {
	lists map[packedText]json.RawMessage
	size  int
}

type packedText struct {
	table row.Name
	text  string
}

// take returns the added keys of a returned row.
func (cache *keyCache) take(added []lineage.Key, result *row.Table, r row.Row) (keys []narrowing.Key) {
	first := len(result.Columns) - len(added)
	for i, key := range added {
		if cache.size > maxAddedKeys {
			return nil
		}
		c := key.Columns[0]
		found := narrowing.Key{Table: c.Table.String(), Alias: c.RowID, Column: c.Origin}
		if result.Engine == row.PostgreSQL { // SQLite knows no type of an expression.
			c.Type = result.Columns[first+i].Type
		}
		if key.IsPacked {
			found.Column = packedColumn
			found.Value = cache.listIn(key, r[first+i])
		} else {
			found.Value = row.AppendJSON(nil, c.Type, r[first+i])
			cache.size += len(found.Value)
		}
		keys = append(keys, found)
	}
	return keys
}

func (cache *keyCache) listIn(key lineage.Key, column row.Value) json.RawMessage {
	packed := packedText{key.Columns[0].Table, column.Text()}
	if cache.lists == nil {
		cache.lists = map[packedText]json.RawMessage{}
	}
	if cache.lists[packed] == nil {
		cache.lists[packed] = unpacked(key, column)
		cache.size += len(packed.text)
	}
	return cache.lists[packed]
}

// unpacked returns a list of distinct objects. An empty object stands for unknown rows.
func unpacked(key lineage.Key, column row.Value) json.RawMessage {
	rows, err := key.Unpack(column)
	if err != nil {
		return json.RawMessage("[{}]")
	}
	var objects []string
	for _, values := range rows {
		var object fields
		for i, c := range key.Columns {
			object = append(object, field{c.Origin, row.AppendJSON(nil, c.Type, values[i])})
		}
		objects = append(objects, string(object.encode()))
	}
	slices.Sort(objects)
	return json.RawMessage("[" + strings.Join(slices.Compact(objects), ",") + "]")
}
