package analysis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// callKind says what a word before a parenthesis does.
type callKind uint8

const (
	unknownCall callKind = iota // It may read any table.
	pureCall                    // It depends only on its arguments, or is no function at all.
	aggregateCall
	clockCall
)

// calls has the keywords, and the functions that MySQL has too.
var calls = kindsOf(map[callKind]string{
	pureCall: `all and any array as between by case cast convert cube distinct else escape exists
		filter from group grouping ilike in interval is like limit not offset on or over rollup row
		sets some then using values when where zone
		binary char character datetime decimal numeric time timestamp timestamptz varchar varying
		abs ceil ceiling floor greatest least mod power rand round sign sqrt
		coalesce if ifnull isnull nullif field find_in_set
		char_length concat concat_ws hex instr lcase left length lower lpad ltrim md5 replace
		reverse right rpad rtrim substr substring trim ucase upper
		date date_add date_format date_sub datediff day extract hour month timestampdiff to_char year
		dense_rank first_value lag last_value lead ntile rank row_number
		json json_array json_contains json_contains_path json_extract json_length json_object
		json_quote json_type json_unquote against match database version`,
	aggregateCall: `avg count group_concat json_arrayagg json_objectagg max min stddev_pop stddev_samp
		sum var_pop var_samp`,
	clockCall: `curdate current_date current_time current_timestamp curtime localtime localtimestamp
		now sysdate unix_timestamp utc_date utc_time utc_timestamp`,
})

// callsBeyondMySQL has the other functions. On MySQL, such a name stands for a stored function,
// which the catalog may not even show.
var callsBeyondMySQL = kindsOf(map[callKind]string{
	pureCall: `random trunc iif btrim split_part strpos unaccent
		date_part date_trunc julianday strftime to_timestamp
		array_length array_position array_remove array_to_string cardinality generate_series unnest
		json_build_array json_build_object json_each jsonb jsonb_array_elements
		jsonb_array_elements_text jsonb_array_length jsonb_build_array jsonb_build_object
		jsonb_extract_path jsonb_extract_path_text jsonb_typeof row_to_json to_json to_jsonb
		plainto_tsquery setweight similarity to_tsquery to_tsvector ts_rank websearch_to_tsquery
		current_database current_schema sqlite_version to_regclass`,
	aggregateCall: `array_agg bool_and bool_or json_agg json_group_array json_group_object
		json_object_agg jsonb_agg jsonb_group_array jsonb_object_agg string_agg total`,
	clockCall: `age clock_timestamp statement_timestamp transaction_timestamp unixepoch`,
})

func kindsOf(lists map[callKind]string) map[string]callKind {
	kinds := map[string]callKind{}
	for kind, list := range lists {
		for _, name := range strings.Fields(list) {
			kinds[name] = kind
		}
	}
	return kinds
}

// These words and texts stand for the time without any parentheses.
var (
	clockWords = []string{
		"current_date", "current_time", "current_timestamp", "localtime", "localtimestamp",
		"utc_date", "utc_time", "utc_timestamp",
	}
	clockTexts = []string{"now", "today", "tomorrow", "yesterday"}
)

// scan goes through expressions of a block that give no facts. It analyzes their subqueries, and
// notes whatever else they depend on.
func (a *analyzer) scan(ts sqltext.Tokens, b *block, within *context) {
	a.spendOn(ts)
	for i, t := range ts {
		if t.IsName() {
			a.noteName(ts, i, b.scope)
		}
		switch {
		case t.Opens():
			a.group(ts, i, b, within)
		case t.Kind == sqltext.String && slices.Contains(clockTexts, strings.ToLower(t.Text)):
			a.ReadsClock = true
		case t.Kind != sqltext.Word:
		case ts.Has(i, clockWords...):
			a.ReadsClock = true
		case ts.Has(i, "over"):
			b.picksRows = true
		case ts.Has(i, "select", "table", "join", "into", "set", "delete"), isInTable(ts, i):
			a.giveUp()
		}
	}
}

// isInTable recognizes SQLite's x IN name, which reads a table.
func isInTable(ts sqltext.Tokens, i int) bool {
	isMode := ts.Has(i+1, "boolean", "natural", "share") // These follow IN in clauses of MySQL.
	return ts.Has(i, "in") && i+1 < len(ts) && ts[i+1].IsName() && !isMode
}

// group scans the brackets at i, which may hold the arguments of a function.
func (a *analyzer) group(ts sqltext.Tokens, i int, b *block, within *context) {
	switch a.callBefore(ts, i) {
	case unknownCall:
		a.addGap(Gap{Function: ts[i-1].Text})
	case clockCall:
		a.ReadsClock = true
	case aggregateCall:
		b.aggregates = true
		within = b.context // The arguments are evaluated only for rows that meet the conditions.
	case pureCall:
	}
	switch inner := ts[i].Inner(); {
	case !isQuery(inner):
		a.scan(inner, b, within)
	case ts.Has(i-1, "exists"):
		a.innerQuery(inner, b.scope, within)
	default:
		a.query(inner, b.scope, within)
	}
}

// callBefore returns what the brackets at i call, and notes its name.
func (a *analyzer) callBefore(ts sqltext.Tokens, i int) callKind {
	switch {
	case i == 0 || !ts[i].Is("(") || !ts[i-1].IsName():
		return pureCall
	case ts.Has(i-2, "."): // A function with a schema is the application's own.
		return unknownCall
	case len(ts[i].Inner()) == 0 && ts.Has(i-1, "date", "time", "datetime", "julianday"):
		return clockCall
	}
	name := strings.ToLower(ts[i-1].Text)
	a.Calls[ts[i-1].Text] = true
	switch {
	case a.dialect.Embedded && strings.HasPrefix(name, "django_"): // Django adds them to a connection.
		return pureCall
	case a.dialect.HiddenFunctions:
		return calls[name]
	}
	return cmp.Or(calls[name], callsBeyondMySQL[name])
}
