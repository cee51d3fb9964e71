package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// readsIn returns the stored values behind an expression.
func (s *Statement) readsIn(b *block, ts tokens) []Read {
	if ts.operators(testOperators...) != nil {
		return atLeast(Computed, s.computedFrom(b, ts))
	}
	for _, level := range valueOperators {
		if found := ts.operators(level...); found != nil {
			return s.readsInChain(b, ts, found)
		}
	}
	inside, rest := ts.cutParentheses()
	switch cast := ts.firstOperator("::", "collate"); {
	case len(ts) == 0:
		return nil
	case ts.beginWith("array") && ts.at(1).Is("[") && len(ts[2:].after("]")) == 0:
		return inArray(s.readsInAll(b, ts[2:].before("]").split(",")))
	case cast < len(ts) && len(withoutCasts(ts[cast:])) == 0:
		return s.castTo(ts[cast:].before("collate"), s.readsIn(b, ts[:cast]))
	case ts.at(len(ts)-3).Is("[") && ts.at(len(ts)-2).Kind == sqltext.Number:
		return itemOf(s.readsIn(b, ts[:len(ts)-3]))
	case len(afterOperand(ts)) > 0:
		return s.computedFrom(b, ts)
	case len(inside) == 1 && len(rest) == 2 && s.columnNamed(b, inside[0]) == nil && s.sourceNamed(b, inside[0]) != nil:
		return s.readsOfName(b, reference{qualifier: inside[0], name: rest[1]})
	case len(inside) > 0 && len(rest) == 2 && isName(rest[1]):
		return memberOf(s.nameOf(rest[1]), s.readsInParentheses(b, inside))
	case ts.beginWith("("):
		return s.readsInParentheses(b, inside)
	case ts.beginWith("case"):
		return s.readsInCase(b, ts[1:])
	}
	ref, afterName := cutReference(ts)
	if len(afterName) == 0 {
		return s.readsOfName(b, ref)
	}
	arguments, clauses := afterName.cutParentheses()
	return s.readsInCall(b, s.nameOf(ref.name), arguments, clauses)
}

func (s *Statement) readsInParentheses(b *block, ts tokens) []Read {
	switch {
	case isScalar(ts):
		return s.readsInScalar(b, ts)
	case len(ts.split(",")) == 1:
		return s.readsIn(b, ts)
	}
	return s.readsInCall(b, "row", ts, nil)
}

func isSubquery(ts tokens) bool {
	return ts.beginWith("select", "with", "values") || ts.beginWith("(") && len(ts.after(setOperations...)) > 0
}

// isScalar takes the inside of parentheses that are not those of a call, where ORDER BY and FOR
// could belong to the function.
func isScalar(ts tokens) bool {
	return isSubquery(ts) || ts.beginWith("(") && len(ts.after(afterBranches...)) > 0
}

func (s *Statement) readsInScalar(b *block, ts tokens) []Read {
	from := s.subquerySource(scalarSource, s.parseBlock(ts, b))
	s.shortenOuterRows(b, from)
	return atLeast(Copied, from.outputs[0].reads)
}

// withoutBinary gives the functions of json and jsonb one name.
func withoutBinary(function string) string { return strings.Replace(function, "jsonb", "json", 1) }

// readsInCall takes what is inside the parentheses, and the FILTER and OVER behind them.
func (s *Statement) readsInCall(b *block, function string, ts, clauses tokens) []Read {
	if clauses.beginWith("within") {
		order, _ := clauses.skip(2).cutParentheses()
		return s.computedBy(b, function, order.after("by"))
	}
	if s.dialect == sqltext.PostgreSQL && slices.Contains(standardConstructors, function) {
		return s.readsInConstructor(b, function, ts, clauses)
	}
	arguments := argumentsIn(ts)
	by := aggregateOf(ts, clauses)
	switch withoutBinary(function) {
	case "exists", "operator":
		return nil
	case "to_json", "row_to_json", "array_to_json", "json_strip_nulls", "json", "json_scalar":
		return atLeast(Copied, s.readsInAll(b, arguments))
	case "cast":
		return s.castTo(ts.after("as"), s.readsInAll(b, arguments))
	case "array_remove":
		return converted(s.readsInAll(b, arguments))
	case "json_build_array", "json_array":
		return inArray(s.readsInAll(b, arguments))
	case "row", "json_insert", "json_patch", "json_replace", "json_pretty", "array_to_string", "hstore":
		return flattened(converted(s.readsInAll(b, arguments)))
	case "json_set":
		return s.readsInSet(b, arguments)
	case "json_agg", "json_agg_strict", "array_agg", "json_group_array":
		return aggregated(by, s.readsInAll(b, arguments))
	case "json_object_agg", "json_object_agg_strict", "json_object_agg_unique", "json_object_agg_unique_strict", "json_group_object":
		return s.readsInPairs(b, by, arguments)
	case "string_agg", "group_concat":
		return flattened(aggregated(by, s.readsInAll(b, arguments)))
	case "array":
		return aggregated(aggregate{isSubquery: true}, s.readsInScalar(b, ts))
	case "coalesce", "ifnull", "nullif":
		return s.readsInCoalesce(b, function, arguments)
	case "json_build_object", "json_object":
		return s.readsInObject(b, arguments)
	case "json_extract_path", "json_extract_path_text":
		if len(arguments) == 2 {
			return s.readsInOperation(b, arguments[0], s.readsIn(b, arguments[0]), "->", arguments[1])
		}
	}
	return s.computedBy(b, function, ts)
}

func argumentsIn(ts tokens) []tokens {
	arguments := ts.skipAny("distinct", "all").before("order").split(",")
	for i, argument := range arguments {
		arguments[i] = argument.before("as")
	}
	return arguments
}

func (s *Statement) readsInAll(b *block, expressions []tokens) (reads []Read) {
	for _, ts := range expressions {
		reads = append(reads, s.readsIn(b, ts)...)
	}
	return reads
}

// readsInSet takes the arguments of jsonb_set, and follows the members if it sets a known one.
func (s *Statement) readsInSet(b *block, arguments []tokens) []Read {
	var path []string
	if len(arguments) == 3 {
		path = namesInArrayLiteral(arguments[1])
	}
	if len(path) != 1 {
		return flattened(converted(s.readsInAll(b, arguments)))
	}
	kept := withoutMembers(path, converted(s.readsIn(b, arguments[0])))
	return append(kept, asMember(Object{s.original, arguments[1][0].Pos}, path[0], s.readsIn(b, arguments[2]))...)
}

// readsInCoalesce takes the later arguments for a computation. The result always shows the first,
// or that it is NULL, but it may not depend on the others at all.
func (s *Statement) readsInCoalesce(b *block, function string, arguments []tokens) (reads []Read) {
	isChoice := false
	for i, argument := range arguments {
		more := s.readsIn(b, argument)
		if i > 0 {
			more = onlyObjects(more)
			isChoice = isChoice || len(more) > 0
		}
		if i > 0 && function != "nullif" {
			noteGuard(b, guard{parts: arguments[:i], isCoalesce: true}, argument, more)
		}
		reads = append(reads, more...)
	}
	return changed(converted(reads), func(r *Read) {
		r.isChoice = r.isChoice || isChoice && r.isNamedValue()
	})
}

func (s *Statement) readsInObject(b *block, arguments []tokens) (reads []Read) {
	for pair := range slices.Chunk(arguments, 2) {
		value := s.readsIn(b, pair[len(pair)-1])
		if name := withoutCasts(pair[0]); isLiteral(name) && !mayTruncate(pair[0]) {
			reads = append(reads, asMember(Object{s.original, arguments[0].at(0).Pos}, name[0].Text, value)...)
		} else {
			both := slices.Concat(s.readsInAll(b, pair[:len(pair)-1]), value)
			reads = append(reads, rearranged(both)...)
		}
	}
	return replacedBy(func(member string) bool { return countPairsNamed(arguments, member) > 1 }, reads)
}

func atLeast(form Form, reads []Read) []Read {
	return changed(reads, func(r *Read) { r.Form = max(r.Form, form) })
}

func asMember(object Object, name string, reads []Read) []Read {
	return changed(atLeast(Copied, reads), func(r *Read) {
		if r.Path == nil {
			r.Object = object
		}
		r.Path = slices.Concat([]string{name}, r.Path)
		r.enclosing = slices.Concat([]Object{object}, r.enclosing)
		r.arrays = 0
		r.mayBeAppended = false
	})
}

// castTo takes the types of a chain of casts. On SQLite, JSON is a text already.
func (s *Statement) castTo(types tokens, reads []Read) []Read {
	switch {
	case s.isReversibleCast(types, reads):
		return s.recast(types, reads)
	case len(types) == 2 && types.beginWith("::") && types.last().Is("text"):
		return atLeast(Copied, flattened(reads))
	case s.dialect == sqltext.SQLite, types.contain("json", "jsonb") && !isAny(types.last(), "text", "varchar"):
		return converted(reads)
	}
	return converted(flattened(reads))
}

// converted leaves the members of objects as they are.
func converted(reads []Read) []Read {
	return changed(reads, func(r *Read) {
		if r.Path == nil {
			r.Form = max(r.Form, Converted)
		}
	})
}

// onlyObjects takes operands that pass on their members, but are otherwise computed with.
func onlyObjects(reads []Read) []Read {
	return changed(reads, func(r *Read) {
		if r.isNamedValue() {
			r.Form = Computed
		}
	})
}

func (r Read) isNamedValue() bool { return r.Path == nil && r.IsNamed && r.Form != Rearranged }

func inArray(items []Read) []Read { return changed(converted(items), func(r *Read) { r.arrays++ }) }

func itemOf(array []Read) []Read {
	return changed(onlyObjects(array), func(r *Read) { r.arrays = max(r.arrays-1, 0) })
}

// flattened takes objects whose members can no longer be told apart.
func flattened(reads []Read) []Read {
	return changed(reads, func(r *Read) {
		if r.Path != nil {
			r.Path = nil
			r.Form = max(r.Form, Rearranged)
		}
	})
}
