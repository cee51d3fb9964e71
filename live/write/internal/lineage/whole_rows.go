package lineage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// takeAnyRow are the functions for which a row that is built from the same columns is the same.
var takeAnyRow = strings.Fields(`to_json to_jsonb row_to_json json_agg jsonb_agg array_agg count
	json_build_object jsonb_build_object json_build_array jsonb_build_array json_object_agg jsonb_object_agg
	json_arrayagg json_agg_strict jsonb_agg_strict`)

// findWholeRows notes where a block, apart from its subqueries, uses a row that can be rebuilt.
func (s *Statement) findWholeRows(b *block) {
	if s.dialect == sqltext.SQLite {
		return
	}
	if len(b.list) == 1 { // This is the subquery of row_to_json((SELECT e FROM (…) e)).
		s.noteWholeRow(b, b.list)
	}
	for ts := b.body; len(ts) > 0; {
		if inner := s.blocks[ts[0].Pos]; inner != nil && inner != b {
			ts = ts.skip(len(inner.tokens))
			continue
		}
		if ts.beginWith(takeAnyRow...) {
			arguments, _ := ts[1:].cutParentheses()
			for _, argument := range arguments.skipAny("distinct").split(",", "order") {
				s.noteWholeRow(b, argument.skipAny("by"))
			}
		}
		if ts.beginWith("where", "when", "and", "or") && ts.at(2).Is("is") && ts.skip(3).skipAny("not").beginWith("null") {
			s.noteWholeRow(b, ts[1:2])
		}
		ts = ts[1:]
	}
}

// noteWholeRow ignores any value but moved or moved.*, for a source of that name.
func (s *Statement) noteWholeRow(b *block, value tokens) {
	from := s.sourceNamed(b, value.at(0))
	isStar := len(value) == 3 && value[1].Is(".") && value[2].Is("*")
	isRow := isStar || len(value) == 1 && !s.mayBeColumn(b, value[0])
	if from != nil && isRow && !s.mayBeOuterSource(b, from, value[0]) {
		s.understood[value[0].Pos] = true
		from.wholeRows = append(from.wholeRows, value)
	}
}

// mayBeOuterSource reports whether a name may mean a namesake of a source in an enclosing block. A
// list sees all sources of its block, but a subquery in FROM may not.
func (s *Statement) mayBeOuterSource(b *block, from *source, name sqltext.Token) bool {
	for ; b != nil; b = b.parent {
		if slices.Contains(b.sources, from) {
			return !slices.Contains(b.list, name) && s.sourceNamed(b.parent, name) != nil
		}
	}
	return false
}

// mayBeColumn searches all enclosing blocks, since PostgreSQL prefers their columns to any source.
func (s *Statement) mayBeColumn(b *block, name sqltext.Token) bool {
	for ; b != nil; b = b.parent {
		if outputsNamed(b.joined, s.nameOf(name)) != nil || slices.ContainsFunc(b.joined, isUnknown) {
			return true
		}
	}
	return false
}

// rebuildRow replaces a whole row by one of its original columns. That has the same name, and is
// NULL too where an outer join has found nothing.
func (r *rewrite) rebuildRow(from *source, value tokens) bool {
	const rebuilt = "(SELECT _tidewire_row AS %[1]s FROM (SELECT %[2]s) AS _tidewire_row WHERE pg_catalog.num_nulls(%[1]s.*) = 0)"
	columns, ok := r.columnsOf(from, value)
	function := r.tokens.at(slices.Index(r.tokens, value[0]) - 2)
	if !ok && function.Is("to_jsonb") { // It needs no list, which a migration would outdate.
		const stripped = "pg_catalog.to_jsonb(%s.*) - '{%s}'::pg_catalog.text[]"
		r.replace(value, fmt.Sprintf(stripped, from.alias.Raw, strings.Join(r.added[from.block], ",")))
		return true
	}
	r.replace(value, fmt.Sprintf(rebuilt, from.alias.Raw, columns))
	return ok
}
