package write

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// function describes all of PostgreSQL's functions of one name.
type function struct {
	// isVolatile means that any may have effects, or give another result when it is called again.
	isVolatile bool
	// computes means that each returns a number, a boolean or nothing, or is the application's own.
	computes bool
	// readsOtherRows means that any is an aggregate or a window function.
	readsOtherRows bool
}

const describeFunctions = `SELECT proname::text, pg_catalog.bool_or(provolatile = 'v')::text,
		pg_catalog.bool_and(typcategory IN ('B', 'N') OR typname = 'void'
			OR pronamespace <> 'pg_catalog'::regnamespace AND lanname <> 'c')::text,
		pg_catalog.bool_or(prokind IN ('a', 'w'))::text
	FROM pg_catalog.pg_proc JOIN pg_catalog.pg_type t ON t.oid = prorettype JOIN pg_catalog.pg_language l ON l.oid = prolang
	WHERE proname = ANY (ARRAY(SELECT pg_catalog.json_array_elements_text($1::text::json)::name)) GROUP BY 1`

// sqliteSelectors return the value of one among several rows.
var sqliteSelectors = strings.Fields("min max lag lead first_value last_value nth_value")

// function reads the descriptions of all the write's functions when it is first called.
func (t *tracer) function(ctx context.Context, name string) function {
	if t.w.db.Engine() == row.SQLite { // Its functions store nothing.
		return function{readsOtherRows: slices.Contains(sqliteSelectors, name)}
	}
	if known, isKnown := t.functions[name]; isKnown {
		return known
	}
	names := []string{name}
	for _, s := range t.parsed {
		names = append(names, s.Calls()...)
	}
	t.functions = map[string]function{}
	for _, called := range names {
		t.functions[called] = function{}
	}
	list, _ := json.Marshal(names) // Strings always have an encoding.
	for _, r := range t.texts(ctx, 4, describeFunctions, string(list)) {
		isTrue := func(i int) bool { return r[i].Text() == "true" }
		t.functions[r[0].Text()] = function{isVolatile: isTrue(1), computes: isTrue(2), readsOtherRows: isTrue(3)}
	}
	return t.functions[name]
}

// describeResults selects each list of columns that a function of some name has in FROM, as JSON.
const describeResults = `SELECT DISTINCT coalesce(CASE
		WHEN typtype = 'c' THEN (SELECT pg_catalog.jsonb_agg(attname ORDER BY attnum)
			FROM pg_catalog.pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped)
		WHEN typtype IN ('b', 'e', 'r') THEN coalesce(outputs, '[""]')
		WHEN typname = 'record' AND pg_catalog.jsonb_array_length(outputs) > 1 AND NOT outputs ? '' THEN outputs
	END, 'null')::text
	FROM pg_catalog.pg_proc JOIN pg_catalog.pg_type t ON t.oid = prorettype,
		LATERAL (SELECT pg_catalog.jsonb_agg(coalesce(proargnames[i], '') ORDER BY i) AS outputs
			FROM pg_catalog.generate_subscripts(proargmodes, 1) i WHERE proargmodes[i] IN ('o', 'b', 't')) parameters
	WHERE proname = $1::text::name`

// functionColumns implements [lineage.Catalog.FunctionColumns].
func (t *tracer) functionColumns(ctx context.Context, name string) []string {
	columns, isKnown := t.results[name]
	if isKnown || t.err != nil {
		return columns
	}
	if lists := t.texts(ctx, 1, describeResults, name); len(lists) == 1 {
		t.fail(json.Unmarshal([]byte(lists[0][0].Text()), &columns))
	}
	t.results[name] = columns
	return columns
}

// summaries return none of the values of their argument, although no catalog says so.
var summaries = strings.Fields(`md5 sha224 sha256 sha384 sha512 digest hmac count length json_array_length
	json_typeof jsonb_typeof json_object_keys jsonb_object_keys akeys skeys`)

// throughFunctions completes a read of a row or an object. Unless a function is known to compute
// with that, it may return any of its values.
func (t *tracer) throughFunctions(ctx context.Context, r lineage.Read) lineage.Read {
	if r.Form != lineage.Rearranged {
		return r
	}
	for _, name := range r.Functions {
		f := t.function(ctx, name)
		if f.computes || slices.Contains(summaries, name) {
			r.Form = lineage.Computed
		}
		if f.readsOtherRows {
			r.Row = nil
			r.RowID = ""
		}
	}
	return r
}
