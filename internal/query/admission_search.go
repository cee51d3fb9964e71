package query

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/candidates"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// No column can stand for the end of a range, or for an input of a subquery. If such an input is
// constrained, or the guard may read it, a second admission keeps it as a parameter, and is run
// with candidates for it. This file finds the terms from which those come.

// maxSamples bounds the terms that are read. Inputs get no values from further ones.
const maxSamples = 16

// sampler plans the search of an admission.
type sampler struct {
	*compiler
	inputs  []candidates.Input
	samples []sample
	// onlySecrets means that the first admission has tried all values that SQL can find.
	onlySecrets bool
}

// planSearch is called while the parameters still say whether they are optional.
func (c *compiler) planSearch(where *node) *InputSearch {
	isKept := func(p param) bool { return isClientInput(p.name) && c.admission.keeps(p.name) }
	s := &sampler{compiler: c, onlySecrets: !slices.ContainsFunc(c.q.params, isKept)}
	c.admission.constrained = c.constrainedInputs(where, c.needsNoSecret)
	for _, p := range c.q.params {
		if !isKept(p) {
			continue
		}
		in := candidates.Input{Name: p.name, Type: p.inputType(), List: p.list, Optional: p.spec.Optional || p.spec.Default != nil}
		in.Literals = c.q.literalsComparedWith(p.name)
		in.Affixes = c.admission.affixes[p.name]
		in.Extractor = c.admission.extractors[p.name]
		in.Unguarded = !c.admission.GuardReads(p.name)
		if !p.list {
			in.MaxBytes = p.spec.Max
		}
		s.inputs = append(s.inputs, in)
	}
	s.visit(where, nil, true)
	return &InputSearch{Inputs: s.inputs, q: c.q, samples: s.samples}
}

// literalsComparedWith returns, as JSON, the literals of tests such as $view = 'all'.
func (q *Query) literalsComparedWith(input string) (literals []string) {
	for _, t := range q.tests {
		for _, sides := range [][2]syntax.Operand{{t.left, t.right}, {t.right, t.left}} {
			switch literal := sides[1]; {
			case sides[0].Kind != syntax.IsParam || sides[0].Text != input:
			case literal.Kind == syntax.IsString:
				quoted, _ := json.Marshal(literal.Text) // A string always has an encoding.
				literals = append(literals, string(quoted))
			case literal.Kind == syntax.IsNumber:
				literals = append(literals, withNeighbors(literal.Text, t.op)...)
			}
		}
	}
	return literals
}

// withNeighbors returns a number, and the integers next to it if a comparison excludes it.
func withNeighbors(number string, o op) []string {
	n, err := strconv.Atoi(number)
	if err != nil || o != opLt && o != opGt {
		return []string{number}
	}
	return []string{strconv.Itoa(n - 1), strconv.Itoa(n + 1), number}
}

// visit notes the sources in a condition. necessary means that it must hold if its inputs are
// given.
func (s *sampler) visit(n *node, within []*subquery, necessary bool) {
	switch {
	case !n.leaf():
		alternatives := slices.DeleteFunc(slices.Clone(n.kids), func(kid *node) bool { return kid.op == opParamNull })
		for _, kid := range n.kids {
			s.visit(kid, within, necessary && (n.op == opAnd || len(alternatives) == 1))
		}
	case n.op == opExists:
		s.visitSubquery(n.sub, within)
	case n.sub == nil:
		s.visitTest(n, within, necessary)
		for _, scalar := range slices.Concat(s.q.scalarsOf(n.col), s.q.scalarsOf(n.col2)) {
			s.visitSubquery(s.q.asMembership(scalar, n), within)
		}
	}
}

func (s *sampler) visitSubquery(sub *subquery, within []*subquery) {
	s.visit(sub.withLink(), append(slices.Clip(within), sub), false)
}

// asMembership takes team = (SELECT id …) for team IN (SELECT id …), so that the values come from
// the rows that relate to the record.
func (q *Query) asMembership(scalar *subquery, test *node) *subquery {
	isScalar := func(side int) bool { return side >= 0 && len(q.terms[side].sql) == 1 && q.terms[side].sql[0] == scalar }
	link := *test
	switch {
	case scalar.aggregate == "count":
		return scalar
	case isScalar(test.col):
		link.col = scalar.result
	case isScalar(test.col2):
		link.col2 = scalar.result
	default:
		return scalar
	}
	linked := *scalar
	linked.link = &link
	return &linked
}

func (s *sampler) visitTest(n *node, within []*subquery, necessary bool) {
	read := s.q.operandsOf(n)
	for i := range s.inputs {
		if in := &s.inputs[i]; slices.Contains(read.inputs, in.Name) {
			sources := slices.Concat(s.sourcesOf(in.Name, n, n.col, within), s.sourcesOf(in.Name, n, n.col2, within))
			in.Sources = append(in.Sources, sources...)
			in.Determined = in.Determined || len(sources) > 0 && necessary && n.col2 < 0 && n.op != opNe
			in.Nullable = in.Nullable || n.op == opParamNull || n.op == opNotDistinct
		}
	}
}

func (s *sampler) sourcesOf(input string, n *node, side int, within []*subquery) (sources []candidates.Source) {
	for _, relation := range s.q.relationsFor(input, n, side) {
		for _, from := range s.samplesOf(n, side, within) {
			if at, ok := s.place(from); ok {
				isOperand := from.policyOf != "" && from.term != side
				sources = append(sources, candidates.Source{Type: s.typ(from.term), Relation: relation, Sample: at, AnyCase: isOperand})
			}
		}
	}
	return sources
}

// relationsFor is [relationsOf], except for a side such as meta ->> $key. The sample of that is the
// whole object.
func (q *Query) relationsFor(input string, n *node, side int) []candidates.Relation {
	keys := q.operandsOfTerm(side).inputs
	switch {
	case keys == nil, q.terms[side].Name != jsonFieldTerm, n.op == opTrue, n.op == opFalse:
		return relationsOf(n, side)
	case slices.Contains(keys, input):
		return []candidates.Relation{candidates.FieldName}
	}
	return append([]candidates.Relation{candidates.FieldValue}, relationsOf(n, side)...)
}

// samplesOf returns the reads that give the values of one side of a test which the actor knows.
func (s *sampler) samplesOf(n *node, side int, within []*subquery) (samples []sample) {
	if !s.onlySecrets {
		for _, term := range s.knowableTerms(n, side, within) {
			samples = append(samples, sample{term: term, within: within})
		}
	}
	for _, column := range s.q.operandsOfTerm(side).columns {
		for _, name := range s.entitiesShowing(column) {
			if s.catalog.Entities[name].Policy && s.q.isInScope(column, within) {
				samples = append(samples, sample{term: column, within: within, policyOf: name})
			}
		}
	}
	return samples
}

func (q *Query) isInScope(column int, within []*subquery) bool {
	from := q.terms[column].source
	return from.index == 0 || slices.ContainsFunc(within, func(sub *subquery) bool { return slices.Contains(sub.sources, from) })
}

// place returns the position of a sample, unless there are too many.
func (s *sampler) place(from sample) (at int, ok bool) {
	at = slices.IndexFunc(s.samples, func(other sample) bool {
		return other.term == from.term && other.policyOf == from.policyOf && slices.Equal(other.within, from.within)
	})
	if at < 0 && len(s.samples) < maxSamples {
		at = len(s.samples)
		s.samples = append(s.samples, s.completed(from))
	}
	return at, at >= 0
}

// relationsOf says how an input may satisfy a test, given the value of one of its sides.
func relationsOf(n *node, side int) []candidates.Relation {
	switch {
	case n.op == opNotLike, n.op == opFalse:
		return []candidates.Relation{candidates.Unlike}
	case n.arg.words, n.op == opLike && n.arg.substring: // The input has no wildcards.
		return []candidates.Relation{candidates.Part}
	case n.op == opLike && n.col2 >= 0: // The rest of the pattern may have some.
		return []candidates.Relation{candidates.Part, candidates.Pattern}
	case side == n.col:
		return relationsToLeft[n.op]
	}
	return relationsToRight[n.op]
}

var (
	relationsToLeft = map[op][]candidates.Relation{
		opEq: {candidates.Equal}, opNotDistinct: {candidates.Equal}, opIn: {candidates.Equal},
		opLt: {candidates.Greater}, opLe: {candidates.AtLeast}, opGt: {candidates.Less}, opGe: {candidates.AtMost},
		opLike: {candidates.Pattern}, opContains: {candidates.Member}, opNe: {candidates.Greater},
		opTrue: {candidates.Member, candidates.Part}, // an operator such as && or @@
	}
	relationsToRight = map[op][]candidates.Relation{
		opEq: {candidates.Equal}, opNotDistinct: {candidates.Equal},
		opLt: {candidates.Less}, opLe: {candidates.AtMost}, opGt: {candidates.Greater}, opGe: {candidates.AtLeast},
	}
)

// knowableTerms returns the side of a test or, if that has an input itself, its columns. It leaves
// out secrets, whose values the client could not send.
func (s *sampler) knowableTerms(n *node, side int, within []*subquery) []int {
	isInScope := func(term int) bool { return s.q.isInScope(term, within) }
	isUnknown := func(term int) bool { return s.isSecret(term) || !isInScope(term) && s.whereKnown([]int{term}) != nil }
	read := s.q.operandsOfTerm(side)
	if len(read.inputs) == 0 && len(read.columns) > 0 && !slices.ContainsFunc(read.columns, isUnknown) {
		return []int{side}
	}
	if n.search != nil && side == n.col && within == nil { // On SQLite, it reads only an index.
		read.columns = nil
		for _, name := range n.search.Columns {
			read.columns = append(read.columns, s.q.Table.Column(name))
		}
	}
	if i := slices.IndexFunc(read.columns, func(term int) bool { return s.typ(term).Name == "tsvector" }); i >= 0 {
		read.columns = append(read.columns, textColumnsOf(s.q.terms[read.columns[i]].source)...)
	}
	return slices.DeleteFunc(read.columns, func(term int) bool { return !isInScope(term) || s.isSecret(term) })
}

// textColumnsOf returns the terms from which a tsvector of a source may have been made.
func textColumnsOf(from *source) (terms []int) {
	for i, column := range from.table.Columns {
		if column.Type.Kind == row.Text && !column.Unreadable && !slices.Contains(from.table.Key, i) {
			terms = append(terms, from.base+i)
		}
	}
	return terms
}
