package lineage

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// output is a column of a block or a source, or all columns of a table.
type output struct {
	name   string
	isStar bool
	// isExpanded means that a star of the list has produced it, so its position is unknown.
	isExpanded bool
	// routes has an entry for each table that may have the column. An expression has none.
	routes []route
	// operands are the names in its item, or in the list of its scalar subquery.
	operands []string
}

// route leads to a stored column. That of a star has no column.
type route struct {
	row    Row
	column string
}

// These bound the analysis, since each level of subqueries can multiply the outputs and routes of
// the one below. Neither database returns more columns than maxOutputs.
const (
	maxOutputs = 2000
	maxRoutes  = 64
)

func unknownOutputs() []output { return []output{{isStar: true, isExpanded: true}} }

func (s *Statement) parseList(b *block) {
	for _, item := range b.list.split(",") {
		if qualifier, name, rest := item.cutName(); name.Is("*") && len(rest) == 0 {
			s.expandStar(b, qualifier)
		} else {
			b.outputs = append(b.outputs, s.parseItem(b, item))
		}
	}
	if len(b.outputs) == 0 || len(b.outputs) > maxOutputs {
		b.outputs = unknownOutputs()
	}
}

func (s *Statement) expandStar(b *block, qualifier sqltext.Token) {
	sources := s.sourcesNamed(b, qualifier)
	if sources == nil {
		b.outputs = append(b.outputs, unknownOutputs()...)
	}
	for _, from := range sources {
		s.understood[qualifier.Pos] = true
		from.isExpanded = true
		for _, o := range from.outputs {
			o.isExpanded = true
			b.outputs = append(b.outputs, o)
		}
	}
}

// parseItem looks through parentheses and casts, as PostgreSQL does if a cast changes nothing.
func (s *Statement) parseItem(b *block, item tokens) (o output) {
	value := item.skipAny("(", "cast")
	qualifier, name, rest := value.cutName()
	switch {
	case value.beginWith("select", "with"):
		scalar := &source{position: value[0].Pos, isScalar: true, block: s.parseBlock(value.before(")"), b)}
		o.routes = through(scalar, scalar.block.outputs)[0].routes
		o.operands = s.namesIn(scalar.block.list)
	case item.last().Is("*"), name.Is("*"): // It expands a composite value.
		return unknownOutputs()[0]
	case isName(name) && !rest.beginWith("(") && !slices.ContainsFunc(rest, isOperator):
		o.name = s.nameOf(name)
		o.routes = s.resolve(b, qualifier, o.name)
	}
	if o.operands == nil {
		o.operands = s.namesIn(item.before("as"))
	}
	if label := item.last(); isName(label) && !isAny(item.at(len(item)-2), "::", "collate", ".") {
		o.name = s.nameOf(label)
	}
	return o
}

func (s *Statement) namesIn(ts tokens) (names []string) {
	for _, t := range ts {
		if isName(t) {
			names = append(names, s.nameOf(t))
		}
	}
	return names
}

func isOperator(t sqltext.Token) bool {
	return t.Kind == sqltext.Symbol && !isAny(t, "(", ")", "[", "]", ",", ".", "::")
}

// resolve finds a column in the innermost block that has a source for it.
func (s *Statement) resolve(b *block, qualifier sqltext.Token, name string) []route {
	for ; b != nil; b = b.parent {
		var outputs []output
		for _, from := range s.sourcesNamed(b, qualifier) {
			outputs = append(outputs, from.outputs...)
		}
		if outputs != nil {
			return routesByName(outputs, name)
		}
	}
	return nil
}

// sourcesNamed returns all sources of a block if the qualifier is missing.
func (s *Statement) sourcesNamed(b *block, qualifier sqltext.Token) []*source {
	if !isName(qualifier) {
		return b.sources
	}
	for _, from := range slices.Concat(b.sources, b.versions) {
		if s.nameOf(from.alias) == s.nameOf(qualifier) {
			return []*source{from}
		}
	}
	return nil
}

func routesByName(outputs []output, name string) (routes []route) {
	for _, o := range outputs {
		switch {
		case o.isStar && o.routes != nil:
			routes = append(routes, route{o.routes[0].row, name})
		case o.name == name:
			routes = append(routes, o.routes...)
		}
	}
	if len(routes) > maxRoutes {
		return nil
	}
	return routes
}

// through returns the outputs of a subquery as the block around it sees them.
func through(from *source, inner []output) (outer []output) {
	for _, o := range inner {
		seen := output{name: o.name, isStar: o.isStar, isExpanded: o.isExpanded, operands: o.operands}
		for _, r := range o.routes {
			seen.routes = append(seen.routes, route{slices.Concat(Row{from}, r.row), r.column})
		}
		outer = append(outer, seen)
	}
	return outer
}

// renamed applies a list of column names, as in WITH paid (who, amount).
func (s *Statement) renamed(outputs []output, list tokens) []output {
	outputs = slices.Clone(outputs)
	for i, name := range list.split(",") {
		if i >= len(outputs) || outputs[i].isStar || outputs[i].isExpanded {
			return unknownOutputs()
		}
		outputs[i].name = s.nameOf(name.at(0))
	}
	return outputs
}
