package lineage

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// keepObjects are the operators and keywords that pass on the members of JSON objects.
var keepObjects = strings.Fields("|| - # #- case when then else end")

// readsIn returns the stored values behind an expression.
func (s *Statement) readsIn(b *block, ts tokens) []Read {
	inside, rest := ts.cutParentheses()
	qualifier, name, afterName := ts.cutName()
	arguments, afterCall := afterName.cutParentheses()
	switch cast := ts.index("::", "collate"); {
	case len(ts) == 0:
		return nil
	case ts.index(keepObjects...) < len(ts):
		return s.readsInOperands(b, ts)
	case ts.at(len(ts)-2).Is("->") && ts.last().Kind == sqltext.Number:
		return itemOf(s.readsIn(b, ts[:len(ts)-2]))
	case ts.at(len(ts)-3).Is("[") && ts.at(len(ts)-2).Kind == sqltext.Number:
		return itemOf(s.readsIn(b, ts[:len(ts)-3]))
	case cast == len(ts)-2 && ts.last().Is("text"):
		return atLeast(Copied, s.readsIn(b, ts[:cast]))
	case cast < len(ts) && (ts[cast].Is("collate") && cast == len(ts)-2 || len(withoutCasts(ts[cast:])) == 0):
		return converted(s.readsIn(b, ts[:cast]))
	case inside.beginWith("select", "with") && len(rest) == 0:
		return s.readsInScalar(b, inside)
	case inside != nil && len(rest) == 0 && len(inside.split(",")) == 1:
		return s.readsIn(b, inside)
	case len(inside) == 1 && len(rest) == 2 && rest[0].Is(".") && s.columnNamed(b, inside[0]) == nil:
		return s.readsOfName(b, inside[0], rest[1])
	case len(afterName) == 0:
		return s.readsOfName(b, qualifier, name)
	case afterName.beginWith("(") && (len(afterCall) == 0 || afterCall.beginWith("filter", "over")):
		return changed(s.readsInCall(b, s.nameOf(name), arguments), func(r *Read) {
			if len(afterCall) > 0 && !onlySkipsNulls(afterCall) {
				r.belowAggregate = 0
			}
		})
	}
	return s.computedFrom(b, ts)
}

// onlySkipsNulls recognizes FILTER (WHERE c.id IS NOT NULL), which goes with an outer join.
func onlySkipsNulls(clause tokens) bool {
	_, _, rest := clause.skipAny("filter", "(", "where").cutName()
	return slices.EqualFunc(rest, []string{"is", "not", "null", ")"}, sqltext.Token.Is)
}

// readsOfName takes a column, or a whole row, whose columns become the members of an object.
func (s *Statement) readsOfName(b *block, qualifier, name sqltext.Token) (reads []Read) {
	var found []output
	whole := s.sourceNamed(b, qualifier)
	switch {
	case !isName(qualifier):
		found = s.columnNamed(b, name)
		whole = s.sourceNamed(b, name)
	case whole != nil:
		found = outputsNamed(whole.outputs, s.nameOf(name))
	}
	switch {
	case found != nil:
		s.understood[name.Pos] = true
		return changed(readsOf(found), func(r *Read) { r.IsNamed = r.IsNamed || r.Form == Plain })
	case whole == nil && isName(name):
		return unknownReads(b.joined)
	case whole == nil:
		return nil
	case isName(qualifier) && !name.Is("*") && !isAny(name, "to_json", "to_jsonb", "row_to_json"):
		return unknownReads(whole.outputs)
	}
	for _, o := range whole.outputs {
		reads = append(reads, asMember(o.name, o.reads)...)
	}
	return replacedBy(func(member string) bool { return len(outputsNamed(whole.outputs, member)) > 1 }, reads)
}

func (s *Statement) readsInScalar(b *block, ts tokens) []Read {
	from := s.subquerySource(scalarSource, s.parseBlock(ts, b))
	return atLeast(Copied, from.outputs[0].reads)
}

func (s *Statement) readsInOperands(b *block, ts tokens) (reads []Read) {
	for ; len(ts) > 0; ts = ts.skip(1) {
		operand := ts.before(keepObjects...)
		kept := onlyObjects(s.readsIn(b, operand))
		for ts = ts[len(operand):]; ts.beginWith("-"); ts = ts[1+len(operand):] {
			operand = ts[1:].before(keepObjects...)
			kept = append(removedBy(operand, kept), onlyObjects(s.readsIn(b, operand))...)
		}
		reads = append(reads, kept...)
		switch next := ts.skip(1).skipAny("-").before(keepObjects...); {
		case ts.beginWith("||"):
			reads = replacedBy(func(member string) bool { return mayHaveMember(next, member) }, reads)
		case ts.beginWith("#", "#-"):
			path := namesInArrayLiteral(next)
			reads = replacedBy(func(member string) bool { return path == nil || path[0] == member }, reads)
		}
	}
	return reads
}

func (s *Statement) readsInCall(b *block, function string, ts tokens) (reads []Read) {
	arguments := ts.skipAny("distinct").before("order", "as").split(",")
	each := func(form func([]Read) []Read) []Read {
		for _, argument := range arguments {
			reads = append(reads, form(s.readsIn(b, argument))...)
		}
		return reads
	}
	function = strings.Replace(function, "jsonb", "json", 1)
	if function == "json_set" && len(arguments) == 3 {
		if path := namesInArrayLiteral(arguments[1]); len(path) == 1 {
			return s.readsInSet(b, arguments[0], path[0], arguments[2])
		}
	}
	switch function {
	case "to_json", "row_to_json", "array_to_json", "json_strip_nulls", "json_pretty", "json":
		return each(func(inner []Read) []Read { return atLeast(Copied, inner) })
	case "cast", "array_remove":
		return each(converted)
	case "json_build_array", "json_array":
		return changed(each(converted), func(r *Read) { r.arrays++ })
	case "row", "json_set", "json_insert", "hstore":
		return flattened(each(converted))
	case "json_agg", "array_agg", "string_agg", "json_group_array":
		return each(aggregated)
	case "json_object_agg":
		return flattened(each(aggregated))
	case "array":
		return changed(aggregated(s.readsInScalar(b, ts)), func(r *Read) { r.belowAggregate = 0 })
	case "coalesce", "ifnull", "nullif":
		return s.readsInCoalesce(b, arguments)
	case "json_build_object", "json_object":
		return s.readsInObject(b, arguments)
	}
	return s.computedFrom(b, ts)
}

// readsInSet takes the arguments of jsonb_set for one member.
func (s *Statement) readsInSet(b *block, object tokens, member string, value tokens) []Read {
	kept := withoutMembers([]string{member}, converted(s.readsIn(b, object)))
	return append(kept, asMember(member, s.readsIn(b, value))...)
}

// readsInCoalesce takes a choice between stored values for a computation.
func (s *Statement) readsInCoalesce(b *block, arguments []tokens) (reads []Read) {
	isChoice := false
	for i, argument := range arguments {
		more := s.readsIn(b, argument)
		isChoice = isChoice || i > 0 && len(more) > 0
		reads = append(reads, more...)
	}
	if isChoice {
		return onlyObjects(reads)
	}
	var constants []string
	for _, t := range slices.Concat(arguments[min(1, len(arguments)):]...) {
		constants = append(constants, cmp.Or(s.nameOf(t), t.Text))
	}
	text := strings.Join(constants, "")
	return changed(converted(reads), func(r *Read) { r.Default = text })
}

func (s *Statement) readsInObject(b *block, arguments []tokens) (reads []Read) {
	for pair := range slices.Chunk(arguments, 2) {
		value := s.readsIn(b, pair[len(pair)-1])
		if name := pair[0]; isLiteral(name) {
			reads = append(reads, asMember(name[0].Text, value)...)
		} else {
			reads = append(reads, flattened(converted(value))...)
		}
	}
	return replacedBy(func(member string) bool { return countPairsNamed(arguments, member) > 1 }, reads)
}

// computedFrom finds the operands of an expression of any form.
func (s *Statement) computedFrom(b *block, ts tokens) (reads []Read) {
	for len(ts) > 0 {
		qualifier, name, rest := ts.cutName()
		switch {
		case ts.beginWith("(") && isAny(ts.at(1), "select", "with"):
			var subquery tokens
			subquery, rest = ts.cutParentheses()
			reads = append(reads, s.readsInScalar(b, subquery)...)
		case ts.beginWith("exists"):
			_, rest = rest.cutParentheses()
		case !rest.beginWith("("):
			reads = append(reads, s.readsOfName(b, qualifier, name)...)
		}
		ts = rest
	}
	return atLeast(Computed, flattened(reads))
}

func atLeast(form Form, reads []Read) []Read {
	return changed(reads, func(r *Read) { r.Form = max(r.Form, form) })
}

func asMember(name string, reads []Read) []Read {
	return changed(atLeast(Copied, reads), func(r *Read) {
		r.Path = slices.Concat([]string{name}, r.Path)
		r.arrays = 0
	})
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
		if r.Path == nil && r.IsNamed {
			r.Form = Computed
		}
	})
}

func itemOf(array []Read) []Read {
	return changed(onlyObjects(array), func(r *Read) { r.arrays = max(r.arrays-1, 0) })
}

func aggregated(reads []Read) []Read {
	return changed(converted(reads), func(r *Read) {
		r.belowAggregate = len(r.Row)
		if r.IsAggregated {
			r.belowAggregate = 0
		}
		r.IsAggregated = true
		r.arrays++
	})
}

// flattened takes objects whose members can no longer be told apart.
func flattened(reads []Read) []Read {
	return changed(reads, func(r *Read) {
		if r.Path != nil {
			r.Path = nil
			r.Form = max(r.Form, Converted)
		}
	})
}
