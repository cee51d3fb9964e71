package lineage

import (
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
		return onlyObjects(s.readsIn(b, ts[:len(ts)-2]))
	case ts.at(len(ts)-3).Is("[") && ts.at(len(ts)-2).Kind == sqltext.Number:
		return onlyObjects(s.readsIn(b, ts[:len(ts)-3]))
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
	return reads
}

func (s *Statement) readsInScalar(b *block, ts tokens) []Read {
	from := s.subquerySource(scalarSource, s.parseBlock(ts, b))
	return atLeast(Copied, from.outputs[0].reads)
}

func (s *Statement) readsInOperands(b *block, ts tokens) (reads []Read) {
	for ; len(ts) > 0; ts = ts.skip(1) {
		operand := ts.before(keepObjects...)
		kept := onlyObjects(s.readsIn(b, operand))
		for ts = ts[len(operand):]; ts.beginWith("-") && ts.at(1).Kind == sqltext.String; ts = ts[2:] {
			kept = slices.DeleteFunc(kept, func(r Read) bool { return r.Path != nil && r.Path[0] == ts[1].Text && !r.IsAggregated })
		}
		reads = append(reads, kept...)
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
	if len(arguments) > 0 && slices.Contains([]string{"to_json", "row_to_json", "json_agg"}, function) {
		s.noteRowInJSON(b, arguments[0])
	}
	switch function {
	case "to_json", "row_to_json", "array_to_json", "json_strip_nulls", "json_pretty", "json":
		return each(func(inner []Read) []Read { return atLeast(Copied, inner) })
	case "cast", "json_build_array", "json_array":
		return each(converted)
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

// noteRowInJSON takes the argument of a conversion to JSON. The row of a block's only source is
// never NULL, so a row that is built from its columns can stand in for it.
func (s *Statement) noteRowInJSON(b *block, argument tokens) {
	if len(argument) != 1 || len(b.sources) != 1 || s.catalog == nil || s.columnNamed(b, argument[0]) != nil {
		return
	}
	if s.sourceNamed(b, argument[0]) == b.sources[0] {
		s.understood[argument[0].Pos] = true
		b.rowsInJSON = append(b.rowsInJSON, argument[0])
	}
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
	return converted(reads)
}

func (s *Statement) readsInObject(b *block, arguments []tokens) (reads []Read) {
	for pair := range slices.Chunk(arguments, 2) {
		value := s.readsIn(b, pair[len(pair)-1])
		if name := pair[0]; len(name) == 1 && name[0].Raw == sqltext.Literal(name[0].Text) {
			reads = append(reads, asMember(name[0].Text, value)...)
		} else {
			reads = append(reads, flattened(converted(value))...)
		}
	}
	return reads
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
	return changed(atLeast(Copied, reads), func(r *Read) { r.Path = slices.Concat([]string{name}, r.Path) })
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

func aggregated(reads []Read) []Read {
	return changed(converted(reads), func(r *Read) {
		r.belowAggregate = len(r.Row)
		if r.IsAggregated {
			r.belowAggregate = 0
		}
		r.IsAggregated = true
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
