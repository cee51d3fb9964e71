package rlsplan

import (
	"iter"
	"slices"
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

// isKeyword reports whether one of some words is at a position, and is not used as a name.
func (s text) isKeyword(i int, words ...string) bool {
	return isAny(s.at(i), words) && !s.at(i-1).Is(".") && !s.isKeyword(i-1, "as")
}

// topLevel yields the positions in a span that are outside of brackets and CASE. It also yields a
// closing bracket that has no partner, and ends there.
func (s text) topLevel(e span) iter.Seq[int] {
	return func(yield func(int) bool) {
		brackets, cases := 0, 0
		for i := e.from; i <= e.to && i < len(s) && brackets >= 0; i++ {
			outside := brackets == 0 && cases == 0
			switch {
			case s[i].Is("("), s[i].Is("["):
				brackets++
			case s[i].Is(")"), s[i].Is("]"):
				brackets--
			case brackets == 0 && s.isKeyword(i, "case"):
				cases++
			case brackets == 0 && cases > 0 && s.isKeyword(i, "end"):
				cases--
			}
			if outside && !yield(i) {
				return
			}
		}
	}
}

// find returns the first top-level position in a span that passes a test, or the one behind it.
func (s text) find(e span, passes func(int) bool) int {
	for i := range s.topLevel(e) {
		if passes(i) {
			return i
		}
	}
	return e.to + 1
}

// split cuts a span at each top-level symbol.
func (s text) split(e span, symbol string) (parts []span) {
	for e.from <= e.to {
		end := s.find(e, func(i int) bool { return s[i].Is(symbol) })
		parts = append(parts, span{e.from, end - 1})
		e.from = end + 1
	}
	return parts
}

// arguments returns those of the call whose parenthesis opens at a position.
func (s text) arguments(open int) []span { return s.split(span{open + 1, s.closing(open) - 1}, ",") }

// unwrap removes the parentheses around an expression, but not those of a subquery.
func (s text) unwrap(e span) span {
	for s.at(e.from).Is("(") && s.closing(e.from) == e.to && !s.beginsQuery(e.from+1) {
		e = span{e.from + 1, e.to - 1}
	}
	return e
}

func (s text) beginsQuery(i int) bool { return s.isKeyword(i, "select", "with", "values") }

// conjuncts returns conditions that are all true if a condition is.
func (s text) conjuncts(e span) (all []span) {
	e = s.unwrap(e)
	var ands []int
	inBetween := false
	for i := range s.topLevel(e) {
		switch {
		case s.isKeyword(i, "or", "select"):
			return nil
		case s.isKeyword(i, "between"):
			inBetween = true
		case s.isKeyword(i, "and") && inBetween:
			inBetween = false
		case s.isKeyword(i, "and"):
			ands = append(ands, i)
		}
	}
	if ands == nil {
		return []span{e}
	}
	for _, end := range append(ands, e.to+1) {
		all = append(all, s.conjuncts(span{e.from, end - 1})...)
		e.from = end + 1
	}
	return all
}

// definesQuery reports whether WITH may define a name.
func (s text) definesQuery(name string) bool {
	for i := range s {
		if s.name(i) != name || !s.isKeyword(i-1, "with", "recursive", ",") {
			continue
		}
		next := i + 1
		if s.at(next).Is("(") {
			next = s.closing(next) + 1
		}
		if s.at(next).Is("as") && isAny(s.at(next+1), []string{"(", "materialized", "not"}) {
			return true
		}
	}
	return false
}

// selectBlocks reports false if the text has a FROM that it does not understand.
func (s text) selectBlocks() (all []*block, ok bool) {
	understood := map[int]bool{}
	for i := range s {
		if !s.isKeyword(i, "select", "perform") {
			continue
		}
		b := &block{span: span{i, s.blockEnd(i) - 1}}
		all = append(all, b)
		if from := s.find(b.span, s.beginsFrom); from <= b.to {
			understood[from] = s.readClauses(b, from)
		}
	}
	for i := range s {
		if s.beginsFrom(i) && !understood[i] && !isAny(s.at(s.opening(i)-1), takeWordFrom) {
			return nil, false
		}
	}
	return all, true
}

func (s text) beginsFrom(i int) bool { return s.isKeyword(i, "from") && !s.isKeyword(i-1, "distinct") }

// blockEnd returns the position behind the block that begins at a position.
func (s text) blockEnd(start int) int {
	before := start
	for before >= 0 && !s.isKeyword(before, ";", "loop", "for") {
		before--
	}
	headsLoop := s.at(before).Is("for") && s.beginsStatement(before)
	return s.find(span{start, len(s) - 1}, func(i int) bool {
		return s[i].Is(")") || s[i].Is(";") || s.isKeyword(i, "union", "intersect", "except") || headsLoop && s.isKeyword(i, "loop")
	})
}

// readClauses gives a block the sources after the FROM at a position, with their filters.
func (s text) readClauses(b *block, from int) (ok bool) {
	endsClause := func(i int) bool { return s.isKeyword(i, afterFrom...) }
	end := s.find(span{from + 1, b.to}, endsClause)
	for _, item := range s.split(span{from + 1, end - 1}, ",") {
		sources, ok := s.joined(b, item)
		if !ok {
			return false
		}
		b.sources = append(b.sources, sources...)
	}
	if end <= b.to && s[end].Is("where") {
		filter(b.sources, span{end + 1, s.find(span{end + 1, b.to}, endsClause) - 1})
	}
	return true
}

func filter(sources []*source, condition span) {
	for _, from := range sources {
		from.filters = append(from.filters, condition)
	}
}

// beginsJoin reports whether a word of a join is at a position. Left and right are also functions.
func (s text) beginsJoin(i int) bool {
	return s.isKeyword(i, joinWords...) && (s.at(i).Is("join") || !s.at(i+1).Is("("))
}

// joined reads a span that has one source, or several with joins between them.
func (s text) joined(b *block, e span) (sources []*source, ok bool) {
	end := s.find(e, s.beginsJoin)
	sources, ok = s.sources(b, span{e.from, end - 1})
	for ok && end <= e.to {
		start := end
		for end <= e.to && s.beginsJoin(end) {
			end++
		}
		has := func(words ...string) bool {
			return slices.ContainsFunc(s[start:end], func(t sqltext.Token) bool { return isAny(t, words) })
		}
		keepsRight, keepsLeft := has("right", "full"), has("left", "full")
		natural, needsCondition := has("natural"), !has("natural", "cross")
		item := span{end, s.find(span{end, e.to}, s.beginsJoin) - 1}
		condition := s.find(item, func(i int) bool { return s.isKeyword(i, "on", "using") })
		if hasCondition := condition <= item.to; hasCondition != needsCondition { // as in a JOIN b JOIN c ON … ON …
			return nil, false
		}
		var right []*source
		right, ok = s.sources(b, span{item.from, condition - 1})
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

// sources reads a span that has one source with its alias, or joins in parentheses.
func (s text) sources(b *block, e span) (_ []*source, ok bool) {
	i, from := e.from, &source{}
	if s.isKeyword(i, "lateral", "only") {
		i++
	}
	switch {
	case i > e.to:
		return nil, false
	case s.at(i).Is("(") && !s.beginsQuery(i+1):
		if s.closing(i) != e.to {
			return nil, false
		}
		return s.joined(b, span{i + 1, e.to - 1})
	case s.at(i + 1).Is("."):
		from.schema, from.name = s.name(i), s.name(i+2)
		i += 3
	case !s.at(i).Is("("):
		from.name = s.name(i)
		i++
	}
	from.alias = from.name
	if i <= e.to && s.at(i).Is("(") { // the arguments of a function, or a subquery
		from.name, from.opaque = "", true
		i = s.closing(i) + 1
	}
	if s.at(i).Is("with") && s.at(i+1).Is("ordinality") {
		i += 2
	}
	if s.at(i).Is("as") {
		i++
	}
	if i <= e.to && s.name(i) != "" {
		from.alias = s.name(i)
		i++
	}
	if i <= e.to && s.at(i).Is("(") { // other names for the columns
		from.opaque = true
		i = s.closing(i) + 1
	}
	return []*source{from}, i == e.to+1 && (from.opaque || from.name != "")
}
