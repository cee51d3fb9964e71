package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// standardConstructors build JSON with the syntax of the SQL standard, from PostgreSQL 16 on.
var standardConstructors = strings.Fields("json_object json_array json_objectagg json_arrayagg")

// readsInConstructor is [Statement.readsInCall] for one of the [standardConstructors].
func (s *Statement) readsInConstructor(b *block, function string, ts, clauses tokens) (reads []Read) {
	returnedType := withoutJSONOptions(ts.after("returning"))
	ts = withoutJSONOptions(ts.before("returning"))
	var arguments []tokens
	for _, argument := range argumentsIn(ts) {
		arguments = append(arguments, splitPair(withoutJSONOptions(argument))...)
	}
	switch {
	case function == "json_object":
		reads = s.readsInObject(b, arguments)
	case function == "json_objectagg":
		reads = s.readsInPairs(b, aggregateOf(ts, clauses), arguments)
	case function == "json_arrayagg":
		reads = aggregated(aggregateOf(ts, clauses), s.readsInAll(b, arguments))
	case isSubquery(ts):
		reads = s.readsInCall(b, "array", ts, nil)
	default:
		reads = inArray(s.readsInAll(b, arguments))
	}
	if len(returnedType) > 0 {
		return s.castTo(returnedType, reads)
	}
	return reads
}

// jsonOptions may follow a value. Those that come last in a call are first here.
var jsonOptions = [][]string{
	{"with", "unique", "keys"},
	{"without", "unique", "keys"},
	{"with", "unique"},
	{"without", "unique"},
	{"null", "on", "null"},
	{"absent", "on", "null"},
	{"format", "json", "encoding", "utf8"},
	{"format", "json"},
}

func withoutJSONOptions(ts tokens) tokens {
	for _, words := range jsonOptions {
		start := len(ts) - len(words)
		if start > 0 && slices.EqualFunc(ts[start:], words, sqltext.Token.Is) {
			ts = ts[:start]
		}
	}
	return ts
}

// splitPair takes 'name': x or 'name' VALUE x apart, and returns any other argument whole.
func splitPair(ts tokens) []tokens {
	for _, i := range slices.Concat(ts.operators(":"), ts.operators("value")) {
		// A column can be named value too, but that does not follow another operand.
		followsOperand := i > 0 && (ts[i-1].Kind != sqltext.Symbol || isAny(ts[i-1], ")", "]"))
		if followsOperand && i < len(ts)-1 {
			return []tokens{ts[:i], ts[i+1:]}
		}
	}
	return []tokens{ts}
}
