package lineage

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Two kinds of scalar subquery get their keys from only their FROM and WHERE:
//
//   - json_agg(DISTINCT tag) may merge millions of rows. One row for each value is enough.
//   - ORDER BY random() LIMIT 1 cannot be repeated. All rows that it might have chosen count.
//
// A window collects these keys, because SQLite may evaluate a subquery in FROM only once for all
// written rows.

// candidates returns the FROM and WHERE of a block if they have the row of a key, and find the same
// rows each time. rest has the later clauses.
func (r *rewrite) candidates(b *block, key Key) (found, rest tokens) {
	if !b.tokens.beginWith("select") || len(b.list) == 0 || !slices.Contains(b.sources, key.Row[0]) {
		return nil, nil
	}
	clauses := b.tokens[slices.Index(b.tokens, b.list.last())+1:]
	found = clauses.before(afterBranches...).before("group", "having", "window")
	reach := r.reachOf(b.parent, found)
	if choosesRows(reach) || !r.isRepeatable(found) || found.contain("tablesample") {
		return nil, nil
	}
	if r.dialect == sqltext.SQLite && (!r.isRepeatable(reach) || r.mayUseLabel(b, found)) {
		return nil, nil
	}
	return found, clauses[len(found):]
}

// mayUseLabel reports whether clauses may name the item of their block's list, as SQLite allows.
func (r *rewrite) mayUseLabel(b *block, clauses tokens) bool {
	value, label := cutLabel(b.list)
	isLabel := func(t sqltext.Token) bool { return r.nameOf(t) == r.fold(label.Text) }
	return len(value) < len(b.list) && slices.ContainsFunc(clauses, isLabel)
}

// distinctOf returns the aggregate of a block that does nothing but collect distinct values.
func (r *rewrite) distinctOf(b *block, key Key) (by aggregate, ok bool) {
	found, rest := r.candidates(b, key)
	own := key.aggregatesInBlock()
	if found == nil || len(rest) > 0 || len(own) != 1 || own[0].distinctValue == nil {
		return aggregate{}, false
	}
	return own[0], r.isDeterministic(b, slices.Concat(own[0].distinctValue, own[0].clauses))
}

// keysOfDistinct lists one row for each value of an aggregate.
func (r *rewrite) keysOfDistinct(b *block, key Key, carrier string, by aggregate) (expression string, ok bool) {
	found, _ := r.candidates(b, key)
	one, ok := r.expressionFor(b, key, carrier+"_")
	value := r.render(by.distinctValue)
	switch {
	case r.dialect == sqltext.PostgreSQL:
		value = "coalesce(" + value + ")" // GROUP BY would take the row (a, 1) for a list.
		one = fmt.Sprintf(`(pg_catalog.min((%s)::text COLLATE "C") %s)::pg_catalog.jsonb`, one, r.render(by.clauses))
	case len(by.clauses) > 0: // Otherwise SQLite takes one row of each group by itself.
		one = fmt.Sprintf("min(%s) %s", one, r.render(by.clauses))
	}
	return r.listOver(one, r.render(found)+" GROUP BY "+value), ok
}

// keysOfCandidates lists all rows from which a block may take its value.
func (r *rewrite) keysOfCandidates(b *block, key Key, carrier string) (expression string, ok bool) {
	if r.choosesInSource(b, key) {
		return r.keysOfCandidates(key.Row[0].block, key.inner(), carrier)
	}
	found, rest := r.candidates(b, key)
	// A random order reads all candidates anyway, but a plain LIMIT may stop at the first.
	stopsEarly := choosesRows(rest) && r.isRepeatable(rest.before("limit", "offset", "fetch", "for"))
	if found == nil || stopsEarly || key.IsExact {
		return "", false
	}
	each, ok := r.expressionFor(b, key, carrier+"_")
	return r.listOver(each, r.render(found)), ok
}

// choosesInSource reports whether a block takes a key's row from a subquery in its FROM that cannot
// be repeated, and whose clauses would mean the same in the block's place.
func (r *rewrite) choosesInSource(b *block, key Key) bool {
	inner := key.Row[0].block
	if inner == nil || !b.tokens.beginWith("select") || !slices.Contains(b.sources, key.Row[0]) {
		return false
	}
	isLateral := inner.parent == b
	// SQLite would read the written table again for each row there, and find other candidates.
	isWritten := func(t sqltext.Token) bool {
		return slices.ContainsFunc(r.writes, func(as *assignments) bool { return as.table == r.nameOf(t) })
	}
	mayChange := r.dialect == sqltext.SQLite && slices.ContainsFunc(r.reachOf(b, inner.tokens), isWritten)
	return inner.name == "" && !isLateral && !mayChange && !r.isRepeatable(inner.tokens)
}

// listOver returns a subquery that packs the keys of the first [maxPacked] rows of some clauses.
func (r *rewrite) listOver(keys, clauses string) string {
	list := "pg_catalog.jsonb_agg(" + keys + ")"
	if r.dialect == sqltext.SQLite {
		list = "json_group_array(json(" + keys + "))"
	}
	return fmt.Sprintf("(SELECT %s OVER (ROWS BETWEEN CURRENT ROW AND %d FOLLOWING) %s LIMIT 1)", list, maxPacked-1, clauses)
}
