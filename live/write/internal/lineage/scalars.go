package lineage

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// A scalar subquery has room for only one column, so it runs a second time to return its key. If
// that run may find other rows, their keys count only if they give the same value.

// maxScalar bounds the bytes that are repeated, since they multiply with each nested subquery.
const maxScalar = 16 << 10

// keyOfScalar also takes the subquery of ARRAY(SELECT …).
func (r *rewrite) keyOfScalar(b *block, key Key, carrier string) (expression string, ok bool) {
	defer r.keepOnlyReplacements(b.tokens) // The original must keep its single column.
	if r.dialect == sqltext.SQLite {
		defer func(outer tokens) { r.copied = outer }(r.copied)
		r.copied = b.tokens
	}
	r.keepInlined(b.parent, b.tokens)
	switch list, isDistinct := r.distinctListIn(b, key); {
	case isDistinct && len(b.withClause()) == 0:
		expression, ok = r.keysOfDistinct(list, key, carrier)
	case r.dialect == sqltext.PostgreSQL:
		expression, ok = r.repeatForPostgres(b, key, carrier)
	default:
		expression, ok = r.repeatForSQLite(b, key, carrier)
	}
	return expression, ok && len(expression) <= maxScalar
}

func (r *rewrite) repeatForPostgres(b *block, key Key, carrier string) (expression string, ok bool) {
	reach := r.reachOf(b.parent, b.tokens)
	mayDiffer := choosesRows(reach)
	repeated := b.tokens
	if !mayDiffer { // Without its locks, it finds at least the same rows.
		repeated = repeated.before("for")
	}
	// PostgreSQL computes a volatile block of WITH once, but may draw its sample for each mention.
	if !r.isRepeatable(repeated) || reach.contain("tablesample") {
		return "", false
	}
	declared := r.render(repeated)
	all, own := r.keysOfCopy(b, key)
	var lists []string
	for i, one := range all {
		name := carrier + "c" + strconv.Itoa(i)
		isAdded := r.addTo(b, one, name)
		if !isAdded {
			return "", false
		}
		lists = append(lists, r.listOf(name, aggregate{}))
	}
	keys := lists[0]
	if len(lists) > 1 {
		keys = fmt.Sprintf("pg_catalog.jsonb_build_array(%s) -> %d", strings.Join(lists, ", "), own)
	}
	if mayDiffer {
		const values = "pg_catalog.array_agg(_value::text)"
		original := fmt.Sprintf("(SELECT %s FROM (%s) AS _scalar (_value))", values, declared)
		keys = fmt.Sprintf("CASE WHEN %s IS NOT DISTINCT FROM %s THEN %s ELSE %s END", values, original, keys, unknownKey)
	}
	return fmt.Sprintf("(SELECT %s FROM (%s) AS _scalar (_value))", keys, r.render(repeated)), true
}

// repeatForSQLite replaces the list, because SQLite may evaluate a subquery in FROM only once for
// all written rows.
func (r *rewrite) repeatForSQLite(b *block, key Key, carrier string) (expression string, ok bool) {
	isRandom := func(from *source) bool { return from.block != nil && !r.isRepeatable(from.block.tokens) }
	if len(b.list) == 0 || !r.isRepeatable(b.tokens) || slices.ContainsFunc(key.Row, isRandom) {
		return "", false
	}
	original := r.render(b.tokens)
	all, own := r.keysOfCopy(b, key)
	keys, ok := r.collectedForSQLite(b, all, carrier)
	if !ok {
		return "", false
	}
	none, pick := "NULL", ""
	if len(all) > 1 {
		none = "json_array(NULL" + strings.Repeat(", NULL", len(all)-1) + ")"
		pick = " -> " + strconv.Itoa(own)
	}
	item, _ := r.cutLabel(b.list)
	first := slices.Index(b.tokens, b.list[0])
	selecting := func(list string) string {
		return "(" + r.render(b.tokens[:first]) + " " + list + " " + r.render(b.tokens[first+len(b.list):]) + ")"
	}
	hasOneRow := len(key.aggregatesInBlock()) > 0 && !b.tokens.contain("group", "having", "over")
	if hasOneRow && !choosesRows(r.reachOf(b.parent, b.tokens)) {
		return selecting(correlatedLike(original, keys+pick)), ok
	}
	// SQLite takes any of several rows. So the keys are returned under a name that spells the value
	// of their row, and are looked up by the value of the original.
	nameFor := func(value string) string { return "('v' || hex(quote((" + value + "))))" }
	found := selecting(fmt.Sprintf("json_object(%s, json(%s))", nameFor(r.render(item)), keys))
	found = fmt.Sprintf("coalesce(%s, json_object(%s, %s))", found, nameFor("NULL"), none)
	return fmt.Sprintf("coalesce(%s -> %s, %s)", found, nameFor(original)+pick, unknownKey), ok
}

// collectedForSQLite returns the expression of one key, or an array of several.
func (r *rewrite) collectedForSQLite(b *block, keys []Key, carrier string) (expression string, ok bool) {
	var all []string
	for i, key := range keys {
		expression, ok = r.expressionFor(b, key, carrier+"c"+strconv.Itoa(i)+"_")
		if ok {
			expression, ok = r.collected(b, key, expression)
		}
		if !ok || len(keys) == 1 {
			return expression, ok
		}
		all = append(all, "json("+expression+")")
	}
	return "json_array(" + strings.Join(all, ", ") + ")", true
}

// correlatedLike gives the list of a copied subquery a mention of the original, which never runs.
// Otherwise SQLite might run the original for each written row, and the copy only for the first.
func correlatedLike(original, list string) string {
	return "CASE WHEN 0 THEN (" + original + ") ELSE " + list + " END"
}

// mayFindOtherNames reports whether a copy of a subquery in the list of a block may mean something
// else. As the argument of a function in FROM, it sees neither that function nor later sources.
func (r *rewrite) mayFindOtherNames(b *block, scalar *source) bool {
	ts := scalar.block.tokens
	if scalar.block.parent != b {
		return true
	}
	if slices.Contains(b.list, ts.at(0)) {
		return false
	}
	isMentioned := func(name string) bool {
		return name != "" && slices.ContainsFunc(ts, func(t sqltext.Token) bool { return r.nameOf(t) == name })
	}
	for _, from := range slices.Backward(b.sources) {
		mayBeMentioned := func(o output) bool {
			if o.isUnknown {
				return !from.isElementList || isMentioned("value")
			}
			return isMentioned(o.name)
		}
		if isMentioned(r.nameOf(from.alias)) || slices.ContainsFunc(from.outputs, mayBeMentioned) {
			return true
		}
		// In a SELECT, the last source that was numbered before the subquery is that function.
		if from.number < scalar.number && b.body.beginWith("select") {
			break
		}
	}
	return false
}

// choosesRows reports whether another plan may give other rows.
func choosesRows(ts tokens) bool {
	for i, t := range ts {
		if t.Is("distinct") && ts.at(i+1).Is("on") {
			return true
		}
	}
	return ts.contain("limit", "fetch", "offset", "over", "tablesample")
}

// namedSelects returns the SELECTs of enclosing WITHs that a part of a block may read.
func (r *rewrite) namedSelects(b *block, part tokens) (found []*block) {
	for _, t := range part {
		named := b.findNamed(r.nameOf(t))
		if named != nil && !named.body.beginWith("insert", "update", "delete", "merge") {
			found = append(found, named)
		}
	}
	return found
}

// reachOf returns all the tokens that may be evaluated again with a part of a block.
func (r *rewrite) reachOf(b *block, part tokens) tokens {
	if r.namedSelects(b, part) != nil {
		return r.withDefinitions(r.tokens)
	}
	return r.withDefinitions(part)
}

// keepInlined keeps a second mention from making PostgreSQL compute all rows of a block of WITH.
func (r *rewrite) keepInlined(b *block, part tokens) {
	for _, named := range r.namedSelects(b, part) {
		keyword := r.tokens.at(slices.Index(r.tokens, named.tokens.at(0)) - 2)
		if r.dialect == sqltext.PostgreSQL && named.mentions == 1 && keyword.Is("as") {
			r.replace(tokens{keyword}, "AS NOT MATERIALIZED")
		}
	}
}

// isRepeatable reports whether a part has no effects, and does not depend on chance.
func (r *rewrite) isRepeatable(part tokens) bool {
	ts := r.withDefinitions(part)
	if r.dialect == sqltext.SQLite {
		return !ts.contain("random", "randomblob")
	}
	for i, t := range ts {
		if t.Is("for") && isAny(ts.at(i+1), "update", "share", "no", "key") {
			return false
		}
	}
	return !r.callsVolatile(ts)
}

func (r *rewrite) callsVolatile(ts tokens) bool {
	return slices.ContainsFunc(r.callsIn(ts), r.isVolatile)
}
