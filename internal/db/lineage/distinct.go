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
	if key.isAggregatedWithin() { // The copies for two tables might choose different rows' lists.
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
		keys = "pg_catalog.jsonb_agg(" + oneOfGroup(key, one, filter) + ") " + window
	} else {
		one = "max(" + one + ") " + filter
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

// maxMerged bounds the rows of a block in which any other DISTINCT collects keys. Those take memory
// for each row, whereas the declared aggregate may keep only a few values.
const maxMerged = 250_000

func (k Key) isMergedInBlock() bool {
	return slices.ContainsFunc(k.aggregatesInBlock(), func(by aggregate) bool { return by.isDistinct })
}

// excessOf returns a subquery that is NULL unless a block has more than maxMerged rows.
func (r *rewrite) excessOf(b *block) (subquery string, ok bool) {
	if !b.isSelect() {
		return "NULL", true
	}
	clauses := b.fromAndWhere()
	r.keepInlined(b, clauses)
	subquery = fmt.Sprintf("(SELECT 1 %s LIMIT 1 OFFSET %d)", r.renderClauses(clauses), maxMerged)
	hasNoEffects := r.dialect == sqltext.SQLite || r.isRepeatable(clauses)
	return subquery, hasNoEffects && len(subquery) <= maxScalar
}

func unknownIf(excess, keys string) string {
	return "CASE WHEN " + excess + " IS NULL THEN " + keys + " ELSE " + unknownKey + " END"
}

// boundScalar applies maxMerged to the blocks of a scalar subquery from the outside, because SQLite
// would repeat a count within an aggregate for each row.
func (r *rewrite) boundScalar(b *block, key Key, keys string) (expression string, ok bool) {
	var opening, closing string
	for ; b != nil && len(key.Row) > 0; key = key.inner() {
		if with := b.withClause(); len(with) > 0 {
			opening += "(" + r.render(with) + " SELECT "
			closing += ")"
		}
		if key.isMergedInBlock() {
			excess, ok := r.excessOf(b)
			if !ok {
				return "", false
			}
			keys = unknownIf(opening+excess+closing, keys)
		}
		if key.Row[0].kind == scalarSource { // It has its own bound.
			break
		}
		b = key.Row[0].block
	}
	return keys, true
}
