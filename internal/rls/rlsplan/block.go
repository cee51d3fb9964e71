package rlsplan

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// This file finds the SELECTs of a text, the relations that each reads, and the conditions that a
// row of such a relation has to meet to have any effect. It does not parse expressions.

// block is one SELECT or PERFORM, without those that UNION adds.
type block struct {
	span
	sources []*source
	// merges means that USING or NATURAL has made one column of two.
	merges bool
}

// source is one item of FROM.
type source struct {
	schema, name string // empty for a subquery or a function
	alias        string
	tables       []*survey.Table // that the name may mean
	// opaque means that the names of its columns are unknown.
	opaque bool
	// filters are the conditions of WHERE and ON without which its rows count for nothing.
	filters []span
}

var (
	afterFrom    = strings.Fields("where group having window order limit offset fetch for")
	joinWords    = strings.Fields("join inner left right full outer cross natural")
	takeWordFrom = strings.Fields("extract substring trim overlay")
)

// find returns the first top-level position in a span that passes a test, or the one behind it.
func find(s sqltext.Tokens, e span, passes func(int) bool) int {
	for i := range s[:e.to+1].TopLevel(e.from) {
		if passes(i) {
			return i
		}
	}
	return e.to + 1
}

// findAny is [find] for some keywords or symbols.
func findAny(s sqltext.Tokens, e span, words ...string) int {
	return find(s, e, func(i int) bool { return s.Has(i, words...) })
}

// split cuts a span at each top-level symbol.
func split(s sqltext.Tokens, e span, symbol string) (parts []span) {
	for e.from <= e.to {
		end := findAny(s, e, symbol)
		parts = append(parts, span{e.from, end - 1})
		e.from = end + 1
	}
	return parts
}

// argumentsAt returns the arguments of the call whose parenthesis opens at a position.
func argumentsAt(s sqltext.Tokens, open int) []span {
	return split(s, span{open + 1, s.Closing(open) - 1}, ",")
}

// unwrap removes the parentheses around an expression, but not those of a subquery.
func unwrap(s sqltext.Tokens, e span) span {
	for s.At(e.from).Is("(") && s.Closing(e.from) == e.to && !beginsQuery(s, e.from+1) {
		e = span{e.from + 1, e.to - 1}
	}
	return e
}

func beginsQuery(s sqltext.Tokens, i int) bool { return s.Has(i, "select", "with", "values") }

// conjuncts returns conditions that are all true if a condition is.
func conjuncts(s sqltext.Tokens, e span) (all []span) {
	e = unwrap(s, e)
	var ands []int
	for i := range s[:e.to+1].TopLevel(e.from) {
		switch {
		case s.Has(i, "or", "select"):
			return nil
		case s.Has(i, "and"):
			ands = append(ands, i)
		}
	}
	if ands == nil {
		return []span{e}
	}
	for _, end := range append(ands, e.to+1) {
		all = append(all, conjuncts(s, span{e.from, end - 1})...)
		e.from = end + 1
	}
	return all
}

// definesQuery reports whether WITH may define a name.
func definesQuery(s sqltext.Tokens, name string) bool {
	for i := range s {
		if nameAt(s, i) != name || !s.Has(i-1, "with", "recursive", ",") {
			continue
		}
		next := i + 1
		if s.At(next).Is("(") {
			next = s.Closing(next) + 1
		}
		if s.At(next).Is("as") && s.At(next+1).IsAny("(", "materialized", "not") {
			return true
		}
	}
	return false
}

// selectBlocks reports false if the text has a FROM that it does not understand.
func selectBlocks(s sqltext.Tokens) (all []*block, ok bool) {
	understood := map[int]bool{}
	for i := range s {
		if !s.Has(i, "select", "perform") {
			continue
		}
		b := &block{span: span{i, blockEnd(s, i) - 1}}
		all = append(all, b)
		if from := findAny(s, b.span, "from"); from <= b.to {
			understood[from] = readClauses(s, b, from)
		}
	}
	for i := range s {
		if s.Has(i, "from") && !understood[i] && !s.At(s.Opening(i)-1).IsAny(takeWordFrom...) {
			return nil, false
		}
	}
	return all, true
}

// blockEnd returns the position behind the block that begins at a position.
func blockEnd(s sqltext.Tokens, start int) int {
	before := start
	for before >= 0 && !s.Has(before, ";", "loop", "for") {
		before--
	}
	headsLoop := s.At(before).Is("for") && beginsStatement(s, before)
	return find(s, span{start, len(s) - 1}, func(i int) bool {
		return s.Has(i, ")", "]", ";", "union", "intersect", "except") || headsLoop && s.Has(i, "loop")
	})
}

// readClauses gives a block the sources after the FROM at a position, with their filters.
func readClauses(s sqltext.Tokens, b *block, from int) (ok bool) {
	end := findAny(s, span{from + 1, b.to}, afterFrom...)
	for _, item := range split(s, span{from + 1, end - 1}, ",") {
		sources, ok := joinedSources(s, b, item)
		if !ok {
			return false
		}
		b.sources = append(b.sources, sources...)
	}
	if end <= b.to && s[end].Is("where") {
		filter(b.sources, span{end + 1, findAny(s, span{end + 1, b.to}, afterFrom...) - 1})
	}
	return true
}

func filter(sources []*source, condition span) {
	for _, from := range sources {
		from.filters = append(from.filters, condition)
	}
}

// joinedSources reads a span that has one source, or several with joins between them.
func joinedSources(s sqltext.Tokens, b *block, e span) (sources []*source, ok bool) {
	// Left and right are also functions.
	isJoin := func(i int) bool { return s.Has(i, "join") || s.Has(i, joinWords...) && !s.Has(i+1, "(") }
	end := find(s, e, isJoin)
	sources, ok = sourcesIn(s, b, span{e.from, end - 1})
	for ok && end <= e.to {
		start := end
		for end <= e.to && isJoin(end) {
			end++
		}
		has := s[start:end].Mentions
		keepsRight, keepsLeft := has("right", "full"), has("left", "full")
		natural, needsCondition := has("natural"), !has("natural", "cross")
		item := span{end, find(s, span{end, e.to}, isJoin) - 1}
		condition := findAny(s, item, "on", "using")
		if hasCondition := condition <= item.to; hasCondition != needsCondition { // as in a JOIN b JOIN c ON … ON …
			return nil, false
		}
		var right []*source
		right, ok = sourcesIn(s, b, span{item.from, condition - 1})
		on := needsCondition && s[condition].Is("on")
		if on && !keepsLeft {
			filter(sources, span{condition + 1, item.to})
		}
		if on && !keepsRight {
			filter(right, span{condition + 1, item.to})
		}
		b.merges = b.merges || natural || needsCondition && !on
		sources = append(sources, right...)
		end = item.to + 1
	}
	return sources, ok
}

// sourcesIn reads a span that has one source with its alias, or joins in parentheses.
func sourcesIn(s sqltext.Tokens, b *block, e span) (_ []*source, ok bool) {
	i, from := e.from, &source{}
	if s.Has(i, "lateral", "only") {
		i++
	}
	switch {
	case i > e.to:
		return nil, false
	case s.At(i).Is("(") && !beginsQuery(s, i+1):
		if s.Closing(i) != e.to {
			return nil, false
		}
		return joinedSources(s, b, span{i + 1, e.to - 1})
	case s.At(i + 1).Is("."):
		from.schema, from.name = nameAt(s, i), nameAt(s, i+2)
		i += 3
	case !s.At(i).Is("("):
		from.name = nameAt(s, i)
		i++
	}
	from.alias = from.name
	if i <= e.to && s.At(i).Is("(") { // the arguments of a function, or a subquery
		from.name, from.opaque = "", true
		i = s.Closing(i) + 1
	}
	if s.At(i).Is("with") && s.At(i+1).Is("ordinality") {
		i += 2
	}
	if s.At(i).Is("as") {
		i++
	}
	if i <= e.to && nameAt(s, i) != "" {
		from.alias = nameAt(s, i)
		i++
	}
	if i <= e.to && s.At(i).Is("(") { // other names for the columns
		from.opaque = true
		i = s.Closing(i) + 1
	}
	return []*source{from}, i == e.to+1 && (from.opaque || from.name != "")
}
