package lineage

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

// The keys behind a list or a scalar subquery are packed as JSON, which nests to any depth:
//
//   - null stands for no row.
//   - An object has the key of one row, with the database's text for each column.
//   - An empty object stands for an unknown row.
//   - An array has any of these.

const unknownKey = "'{}'"

// maxPacked bounds the keys in a column. An array of this length may be incomplete.
const maxPacked = 10_000

// mayBeNull reports whether a stored row may have NULL in its key, as SQLite allows.
func (r *rewrite) mayBeNull(key Key) bool {
	return r.dialect == sqltext.SQLite && slices.ContainsFunc(key.Columns, func(c sqltx.Column) bool { return !c.NotNull })
}

// packed takes an expression for each column of a key.
func (r *rewrite) packed(key Key, parts []string) string {
	function, spelling := "pg_catalog.jsonb_build_object", "pg_catalog.concat(%s)"
	if r.dialect == sqltext.SQLite {
		// Since quote() ends a text at a NUL, such a key counts as unknown.
		function, spelling = "json_object", "CASE WHEN typeof(%[1]s) <> 'text' OR instr(%[1]s, char(0)) = 0 THEN quote(%[1]s) END"
	}
	var members []string
	for i, part := range parts {
		members = append(members, fmt.Sprintf("'%d', %s", i, fmt.Sprintf(spelling, part)))
	}
	object := function + "(" + strings.Join(members, ", ") + ")"
	// An outer join may have found no row. If the key may be NULL, only the rowid tells that.
	presence := parts[0]
	switch {
	case r.mayBeNull(key) && len(key.Row) > 1:
		return object
	case r.mayBeNull(key):
		presence = key.Row[0].qualifier() + "_rowid_"
	}
	return "CASE WHEN " + presence + " IS NULL THEN NULL ELSE " + object + " END"
}

// listOf aggregates the packed keys of the rows that another aggregate collects.
func (r *rewrite) listOf(keys string, original aggregate) string {
	quantifier := ""
	if original.isDistinct {
		quantifier = "DISTINCT "
	}
	clauses := r.render(original.clauses)
	if r.dialect == sqltext.SQLite {
		return fmt.Sprintf("json_group_array(%sjson(%s)) %s", quantifier, keys, clauses)
	}
	if original.isDistinct { // Text sorts faster than jsonb.
		keys = "(" + keys + `)::text COLLATE "C"`
	}
	return fmt.Sprintf("pg_catalog.to_jsonb((pg_catalog.array_agg(%s%s) %s)[1:%d]::pg_catalog.jsonb[])", quantifier, keys, clauses, maxPacked)
}

var errUnknownRow = errors.New("not all rows behind the value are known")

// Unpack returns the keys in a packed column. It fails unless they are those of all rows.
func (k Key) Unpack(column row.Value) ([]row.Row, error) {
	if column.Kind() == row.Null {
		return nil, nil
	}
	var packed any
	if err := json.Unmarshal([]byte(column.Text()), &packed); err != nil {
		return nil, err
	}
	return k.appendUnpacked(nil, packed)
}

func (k Key) appendUnpacked(keys []row.Row, packed any) (_ []row.Row, err error) {
	switch packed := packed.(type) {
	case nil:
		return keys, nil
	case map[string]any:
		key, err := k.unpackOne(packed)
		return append(keys, key), err
	case []any:
		if len(keys)+len(packed) >= maxPacked {
			return nil, errUnknownRow
		}
		for _, item := range packed {
			keys, err = k.appendUnpacked(keys, item)
			if err != nil {
				return nil, err
			}
		}
		return keys, nil
	}
	return nil, errUnknownRow
}

func (k Key) unpackOne(texts map[string]any) (key row.Row, err error) {
	key = make(row.Row, len(k.Columns))
	for i, c := range k.Columns {
		switch text, isKnown := texts[strconv.Itoa(i)].(string); {
		case !isKnown:
			err = errUnknownRow
		case c.Type.Engine == row.SQLite:
			key[i], err = parseSQLiteLiteral(text)
		default:
			key[i], err = row.ParseText(c.Type, text)
		}
		if err != nil {
			return nil, err
		}
	}
	return key, nil
}

// parseSQLiteLiteral reads the result of quote(), and fails for NULL.
func parseSQLiteLiteral(text string) (row.Value, error) {
	prefix, quoted, hasQuotes := strings.Cut(strings.TrimSuffix(text, "'"), "'")
	switch {
	case hasQuotes && prefix == "":
		return row.TextValue(strings.ReplaceAll(quoted, "''", "'")), nil
	case hasQuotes:
		blob, err := hex.DecodeString(quoted)
		return row.BytesValue(blob), err
	case strings.Contains(text, "."):
		number, err := strconv.ParseFloat(text, 64)
		return row.FloatValue(number), err
	}
	integer, err := strconv.ParseInt(text, 10, 64)
	return row.IntValue(integer), err
}
