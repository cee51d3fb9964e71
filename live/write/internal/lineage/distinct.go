package lineage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// distinctList is a block such as SELECT json_agg(DISTINCT tag) FROM … WHERE …. It may merge
// millions of rows, so only one row for each value gives its key.
type distinctList struct {
	*block
	by      aggregate
	clauses tokens // FROM and WHERE
}

// distinctListIn fails unless a block has that form, and finds the same rows each time.
func (r *rewrite) distinctListIn(b *block, key Key) (list distinctList, ok bool) {
	own := key.aggregatesInBlock()
	if len(own) != 1 || own[0].distinctValue == nil || !b.isSelect() || !slices.Contains(b.sources, key.Row[0]) {
		return distinctList{}, false
	}
	// With several keys, each might come from a row in which another one gave the value.
	if r.countKeysIn(own[0]) > 1 && !r.isObjectOfColumns(b, own[0].distinctValue) {
		return distinctList{}, false
	}
	clauses := b.fromAndWhere()
	hasLaterClause := clauses.last() != b.body.last()
	reach := r.reachOf(b, b.body)
	isRepeatable := r.isRepeatable(b.body)
	if r.dialect == sqltext.SQLite { // It may also evaluate a block of WITH again.
		isRepeatable = r.isRepeatable(reach)
	}
	return distinctList{b, own[0], clauses}, !hasLaterClause && !choosesRows(reach) && isRepeatable
}

// countKeysIn returns how many mentions of tables need a key for the value behind a DISTINCT.
func (r *rewrite) countKeysIn(by aggregate) (count int) {
	isSame := func(other aggregate) bool { return slices.Equal(other.distinctValue, by.distinctValue) }
	for _, key := range r.keys {
		if slices.ContainsFunc(key.aggregates, isSame) {
			count++
		}
	}
	return count
}

// isObjectOfColumns recognizes json_object('a', a.x, 'b', b.y). Rows that agree in such a value
// agree in each column, so the keys of a and b may come from different ones.
func (r *rewrite) isObjectOfColumns(b *block, value tokens) bool {
	inside, rest := value.skip(1).cutParentheses()
	if !value.beginWith("jsonb_build_object", "json_object") || len(rest) > 0 {
		return false
	}
	for member := range slices.Chunk(inside.split(","), 2) {
		if len(member) != 2 || !isLiteral(member[0]) || !r.isOneColumn(b, member[1]) {
			return false
		}
	}
	return true
}

// isOneColumn reports whether an expression is a name for a single stored column.
func (r *rewrite) isOneColumn(b *block, ts tokens) bool {
	qualifier, name, rest := ts.cutName()
	var found []output
	if !isName(qualifier) {
		found = r.columnNamed(b, name)
	} else if from := r.sourceNamed(b, qualifier); from != nil {
		found = outputsNamed(from.outputs, r.nameOf(name))
	}
	reads := readsOf(found)
	return len(rest) == 0 && len(reads) == 1 && reads[0].Form == Plain
}

// keysOfDistinct groups the rows by their values. A window collects the keys of the groups, because
// SQLite may evaluate a subquery in FROM only once for all written rows.
func (r *rewrite) keysOfDistinct(list distinctList, key Key, carrier string) (expression string, ok bool) {
	original := r.render(list.tokens)
	one, ok := r.expressionFor(list.block, key, carrier+"_")
	filter := r.render(list.by.clauses)
	value := r.render(list.by.distinctValue)
	window := fmt.Sprintf("OVER (ROWS BETWEEN CURRENT ROW AND %d FOLLOWING)", maxPacked-1)
	var keys string
	if r.dialect == sqltext.PostgreSQL {
		value = "coalesce(" + value + ")" // GROUP BY would take the row (a, 1) for a list.
		keys = fmt.Sprintf(`pg_catalog.jsonb_agg((pg_catalog.min((%s)::text COLLATE "C") %s)::pg_catalog.jsonb) %s`, one, filter, window)
	} else {
		if filter != "" { // Otherwise SQLite takes one row of each group by itself.
			one = "min(" + one + ") " + filter
		}
		keys = correlatedLike(original, "json_group_array(json("+one+")) "+window)
	}
	return fmt.Sprintf("(SELECT %s %s GROUP BY %s LIMIT 1)", keys, r.renderClauses(list.clauses), value), ok
}

// renderClauses leaves out what [rewrite.keepDistinct] has added behind their block.
func (r *rewrite) renderClauses(clauses tokens) string {
	if len(clauses) == 0 {
		return ""
	}
	return strings.TrimSuffix(r.render(clauses), r.edits[clauses.last().Pos].closing)
}
