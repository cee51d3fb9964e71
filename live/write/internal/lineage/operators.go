package lineage

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// testOperators bind least, and give a truth value.
var testOperators = strings.Fields("or and not is isnull notnull in like ilike = <> != < > <= >=")

// valueOperators has the other levels of PostgreSQL's precedence, from the lowest.
var valueOperators = [][]string{strings.Fields("|| -> ->> #> #>> #- @> <@ && @@ @? ? ?| ?& ~ ~* !~ !~* ~~ ~~*"), {"+", "-"}, {"*", "/", "%"}}

// readsInChain takes the positions of operators of one level, and applies them from the left.
func (s *Statement) readsInChain(b *block, ts tokens, operators []int) []Read {
	reads := s.readsIn(b, ts[:operators[0]])
	ends := slices.Concat(operators[1:], []int{len(ts)})
	for i, at := range operators {
		reads = s.readsInOperation(b, ts[:at], reads, ts[at].Text, ts[at+1:ends[i]])
	}
	return reads
}

// readsInOperation takes one of the [valueOperators].
func (s *Statement) readsInOperation(b *block, left tokens, leftReads []Read, operator string, right tokens) []Read {
	object := onlyObjects(leftReads)
	operand := onlyObjects(s.readsIn(b, right))
	switch {
	case s.dialect == sqltext.SQLite, operator == "||" && (isPlainText(left) || isPlainText(right)):
		return computed(slices.Concat(object, operand))
	case operator == "||":
		return s.concatenated(left, right, object, operand)
	case operator == "-":
		object = removedBy(right, object)
	case operator == "#-":
		object = removedAt(namesInArrayLiteral(right), object)
	case operator == "#>", operator == "#>>":
		object = atPath(namesInArrayLiteral(right), object)
	case operator == "->", operator == "->>":
		object = selectedBy(right, object)
	default: // It gives a number or a truth value.
		object = atLeast(Computed, flattened(object))
	}
	if strings.HasSuffix(operator, ">>") {
		object = flattened(object)
	}
	return slices.Concat(object, atLeast(Computed, flattened(operand)))
}

// isPlainText recognizes an operand with which || joins texts instead of objects.
func isPlainText(operand tokens) bool {
	value := withoutCasts(operand)
	return operand.last().Is("text") || isLiteral(value) && !json.Valid([]byte(value[0].Text))
}

// selectedBy applies the right operand of -> or ->>.
func selectedBy(operand tokens, object []Read) []Read {
	value := withoutCasts(operand).skipAny("-")
	switch {
	case len(value) == 1 && value[0].Kind == sqltext.Number:
		return itemOf(object)
	case isLiteral(value) && !mayTruncate(operand) && strings.Trim(value[0].Text, "-0123456789") != "":
		return memberOf(value[0].Text, object)
	}
	return computed(object)
}

// atPath applies the right operand of #> or #>>. The path is nil if it is unknown.
func atPath(path []string, object []Read) []Read {
	if path == nil {
		return computed(object)
	}
	for _, step := range path {
		if strings.Trim(step, "0123456789") == "" { // It may be an index or a name.
			return computed(object)
		}
		object = memberOf(step, object)
	}
	return object
}

// readsInCase takes what follows the keyword CASE.
func (s *Statement) readsInCase(b *block, ts tokens) (reads []Read) {
	var conditions []tokens // what is between the results so far
	start, afterResult := 0, 0
	for _, end := range ts.operators("when", "then", "else", "end") {
		part := onlyObjects(s.readsIn(b, ts[start:end]))
		if isAny(ts.at(start-1), "then", "else") {
			conditions = append(conditions, ts[afterResult:start])
			afterResult = end
			noteGuard(b, guard{parts: conditions}, ts[start:end], part)
		} else {
			part = atLeast(Computed, flattened(part))
		}
		reads = append(reads, part...)
		start = end + 1
	}
	if start < len(ts) { // Its END was not recognized.
		return unresolved()
	}
	return reads
}

// afterOperand returns what follows the first name, constant, call, CASE or pair of parentheses.
func afterOperand(ts tokens) (rest tokens) {
	switch {
	case ts.beginWith("case"):
		return ts[1:].skip(ts[1:].firstOperator("end") + 1)
	case ts.beginWith("("):
		_, rest = ts.cutParentheses()
		if rest.beginWith(".") {
			return rest.skip(2)
		}
		return rest
	case !isName(ts.at(0)):
		return ts.skip(1)
	}
	_, _, rest = ts.cutName()
	if !rest.beginWith("(") {
		return rest
	}
	_, rest = rest.cutParentheses()
	if rest.beginWith("within") {
		_, rest = rest.skip(2).cutParentheses()
	}
	if rest.beginWith("filter") {
		_, rest = rest[1:].cutParentheses()
	}
	if rest.beginWith("over") {
		return afterOperand(rest[1:])
	}
	return rest
}

// computedFrom finds the operands of an expression of any form.
func (s *Statement) computedFrom(b *block, ts tokens) (reads []Read) {
	for len(ts) > 0 {
		rest := afterOperand(ts)
		switch {
		case ts.beginWith("::"): // A type may have the name of a table.
			rest = afterOperand(rest)
		case ts.beginWith(testOperators...):
			rest = ts[1:]
		case ts.beginWith("["):
			reads = append(reads, s.readsInAll(b, rest.before("]").split(","))...)
			rest = rest.after("]")
		case len(rest) == 0 && ts.operators(testOperators...) != nil: // Its brackets do not match.
		default:
			reads = append(reads, s.readsInOperand(b, ts[:len(ts)-len(rest)])...)
		}
		ts = rest
	}
	return computed(reads)
}

// readsInOperand takes an unknown name for a part of the syntax, as in AT TIME ZONE or days => 1.
func (s *Statement) readsInOperand(b *block, ts tokens) []Read {
	if ref, rest := cutReference(ts); len(rest) == 0 {
		reads, _ := s.resolve(b, ref)
		return reads
	}
	return s.readsIn(b, ts)
}

// computedBy takes a call of a function whose effect is unknown.
func (s *Statement) computedBy(b *block, function string, arguments tokens) []Read {
	if isSubquery(arguments) {
		return computed(s.readsInScalar(b, arguments))
	}
	return passedTo(function, s.readsInAll(b, argumentsIn(arguments)))
}

func passedTo(function string, arguments []Read) []Read {
	return changed(computed(arguments), func(r *Read) {
		r.Functions = slices.Concat(r.Functions, []string{function})
	})
}

// computed takes the operands of an expression whose effect is unknown. Single values become
// [Computed], and rows and objects [Rearranged].
func computed(reads []Read) []Read { return rearranged(onlyObjects(reads)) }

func rearranged(reads []Read) []Read { return atLeast(Rearranged, flattened(reads)) }
