package query

import (
	"regexp"
	"slices"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

// This file notes how to get from a stored text back to the inputs that || has joined.

// noteAffixes notes the literals of an expression such as 'room:' || $id.
func (c *compiler) noteAffixes(o syntax.Operand) {
	if !o.Calls("||") {
		return
	}
	joined := syntax.Test{Left: o}
	for _, input := range inputsIn(joined) {
		if c.admission.extractors[input] == nil { // The whole expression comes before its parts.
			c.admission.extractors[input] = extractorOf(input, o)
		}
		for _, part := range syntax.All[syntax.Operand](joined) {
			if part.Kind == syntax.IsString && !slices.Contains(c.admission.affixes[input], part.Text) {
				c.admission.affixes[input] = append(c.admission.affixes[input], part.Text)
			}
		}
	}
}

// extractorOf returns a pattern for the value of an expression, whose first group is an input.
func extractorOf(input string, joined syntax.Operand) *regexp.Regexp {
	extractor, _ := regexp.Compile("(?s)^" + patternOf(input, joined) + "$") // A failure only costs a candidate.
	return extractor
}

func patternOf(input string, o syntax.Operand) string {
	switch {
	case o.Calls("||"):
		return patternOf(input, o.Call.Args[0]) + patternOf(input, o.Call.Args[1])
	case o.Kind == syntax.IsString:
		return regexp.QuoteMeta(o.Text)
	case slices.Contains(inputsIn(syntax.Test{Left: o}), input):
		return "(.*?)"
	}
	return ".*?"
}

func inputsIn(e syntax.Expr) (names []string) {
	for _, o := range syntax.All[syntax.Operand](e) {
		if o.Kind == syntax.IsParam && !o.IsNow() {
			names = append(names, o.Text)
		}
	}
	return names
}
