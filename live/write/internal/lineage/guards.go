package lineage

import (
	"slices"
	"strings"
)

// guard is a CASE or a coalesce that may skip a scalar subquery. The repetition of that subquery is
// skipped in the same way, since it may be slow or raise an error.
type guard struct {
	// parts are the earlier arguments of a coalesce, or what precedes each result of a CASE.
	parts      []tokens
	isCoalesce bool
}

// noteGuard takes the reads of an expression that a guard may skip.
func noteGuard(b *block, g guard, skipped tokens, reads []Read) {
	if b.isGrouped() { // The key stands in an aggregate there, which cannot contain another.
		return
	}
	noted := map[*source]bool{}
	for _, r := range reads {
		if len(r.Row) == 0 || r.Row[0].kind != scalarSource || noted[r.Row[0]] {
			continue
		}
		from := r.Row[0]
		noted[from] = true
		// The argument of an aggregate is evaluated before the guard.
		isInAggregate := len(Key{Row: r.Row, aggregates: r.aggregates}.aggregatesInBlock()) > 0
		if !isInAggregate && slices.Contains(skipped, from.block.tokens.at(0)) {
			from.guards = append(from.guards, g)
		}
	}
}

// guarded leaves out a guard that may decide otherwise the second time.
func (r *rewrite) guarded(b *block, guards []guard, keys string) string {
	for _, g := range guards {
		conditions := slices.Concat(g.parts...)
		if !r.isDeterministic(b, conditions) {
			continue
		}
		r.keepInlined(b, conditions)
		var texts []string
		for _, part := range g.parts {
			texts = append(texts, r.render(part))
		}
		if g.isCoalesce { // The cast keeps IS NULL from testing the fields of a row.
			keys = "CASE WHEN CAST(coalesce(" + strings.Join(texts, ", ") + ", NULL) AS text) IS NULL THEN " + keys + " END"
		} else { // The parts "WHEN a THEN" and "ELSE" give CASE WHEN a THEN NULL ELSE keys END.
			keys = "CASE " + strings.Join(texts, " NULL ") + " " + keys + " END"
		}
	}
	return keys
}

// isDeterministic reports whether a copy of a condition has the same outcome in the same statement.
func (r *rewrite) isDeterministic(b *block, condition tokens) bool {
	mayDiffer := condition.contain("select") && choosesRows(r.reachOf(b, condition))
	return !mayDiffer && r.isRepeatable(condition)
}
