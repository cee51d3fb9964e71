package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// A set under NOT IN in an access rule is a deny list. Entities apply inside it, and a list may
// rely on that to choose its rows: SELECT author FROM mutes means the user's own. But where an
// entity only says who may read the bans, it must not lift them for everybody else. That is so in
// four cases:
//
//   - Its rule is false, as for an entity that only serves writes.
//   - The set itself chooses the rows, by user_id = $actor.id, and the rule does not read that
//     column. Its tests of the reader, such as moderates(board), are then waived for those rows.
//     Its other tests stay, such as lifted_at IS NULL or org = $actor.org.
//   - A test of its rule asks only whether the reader is an admin. That test is waived.
//   - A test admits only the admins of the row's tenant. See [statement.rankTests].
//
// A statement can have fewer values when it reads more rows. So the set is tested twice, with and
// without the hidden rows, and either test denies. In the second, a NULL on either side denies
// nothing, since no ban names it.

// maxRepeatedSources bounds the tables of rules that are expanded again, and of the second tests.
// Those double with each deny list in the rule of another one's entity.
const maxRepeatedSources = 8 * maxSources

// denyList is the state of the compiler for the statement of such a set.
type denyList struct {
	countsHidden bool // this is the second test
	hasHidden    bool // the second test is needed
}

// inNamedSet compiles IN SET.
func (c *compiler) inNamedSet(t syntax.Test, not bool) *node {
	isRequire := c.q.Table.Name == NoTable
	if !not || c.negations != c.negationsAroundRule || !c.inAccessRule() && !isRequire {
		return c.testSet(t, not, nil)
	}
	tests, sources := c.tests, c.countedSources()
	first := &denyList{}
	visible := c.testSet(t, not, first)
	if !first.hasHidden {
		return visible
	}
	// The bounds of a condition are on what was declared, so only one of the tests counts.
	c.tests = tests
	c.repeatedSources += c.countedSources() - sources
	if c.repeatedSources > maxRepeatedSources*c.scale() {
		c.fail(t.Pos, "set %s: deny lists are nested too deeply: give it unfiltered: true, or name its entities", t.Set)
	}
	hidden := c.testSet(t, not, &denyList{countsHidden: true})
	if t.Left.Kind == syntax.IsColumn || t.Left.Kind == syntax.IsParam {
		hidden = &node{op: opOr, kids: []*node{c.null(t, false), hidden}}
	}
	return conjunction([]*node{visible, hidden})
}

func (c *compiler) countedSources() int { return len(c.q.sources) - c.repeatedSources - c.joinSources }

// ruleInDenyList returns the condition by which the rows of an entity count in the statement.
func (s *statement) ruleInDenyList(r *tableRead, src *source, rule *node) *node {
	if s.denyList == nil || slices.Contains(s.spec.Entities, r.entity) {
		return rule
	}
	if !r.handWritten {
		return rule
	}
	var forAdmins, ofReader, ofRow, ofRank []*node
	waiver := s.waiverOf(src, rule)
	for _, n := range conjuncts(rule) {
		ofRank = append(ofRank, s.rankTests(n, src)...)
		switch {
		case s.onlyAsksForAdmin(n, src):
			forAdmins = append(forAdmins, n)
		case waiver != "" && n.everyLeaf(func(leaf *node) bool { return s.testsReader(leaf, src) }):
			ofReader = append(ofReader, n)
		default:
			ofRow = append(ofRow, n)
		}
	}
	if ofReader == nil && forAdmins == nil && ofRank == nil {
		return rule
	}
	s.denyList.hasHidden = true
	if !s.denyList.countsHidden {
		return rule
	}
	for _, test := range ofRank { // Each test of the set compiles its own copy of the rule.
		*test = *s.unlessWaived([]*node{new(*test)}, "TRUE", r, src)
	}
	if ofReader != nil {
		ofRow = append(ofRow, s.unlessWaived(ofReader, waiver, r, src))
	}
	if forAdmins != nil {
		ofRow = append(ofRow, s.unlessWaived(forAdmins, "TRUE", r, src))
	}
	return conjunction(ofRow)
}

// unlessWaived keeps the tests even if the waiver always holds, since their tables are sources of
// the query by now.
func (s *statement) unlessWaived(tests []*node, waiver string, r *tableRead, src *source) *node {
	return &node{op: opOr, kids: []*node{s.entityRule(r.label, waiver, src, 0), conjunction(tests)}}
}

// testsReader reports whether a leaf is about who reads, and not about the state or the tenant of
// the row. A negated test is none, since it exempts some users from the list, as an appeal does.
func (s *statement) testsReader(n *node, src *source) bool {
	claims := s.q.operandsOf(n).claims
	switch {
	case n.op == opConst:
		return n.arg.value != row.BoolValue(true)
	case !s.isAffirmative(n):
		return false
	case n.byList, len(s.termsRead(n, src)) == 0:
		return len(claims) > 0
	}
	return slices.ContainsFunc(claims, isActorID)
}

func (s *statement) isAffirmative(n *node) bool {
	if i := slices.IndexFunc(s.q.tests, func(t valueTest) bool { return t.name == n.arg.param }); i >= 0 {
		return n.op == opParam && (s.q.tests[i].op == opEq || s.q.tests[i].op == opIn)
	}
	return slices.Contains([]op{opEq, opIn, opContains, opExists, opParam}, n.op)
}

// termsRead returns the columns of a source that a condition reads.
func (s *statement) termsRead(n *node, src *source) []int {
	return slices.DeleteFunc(s.q.operandsOf(n).columns, func(term int) bool { return s.q.terms[term].source != src })
}

func isActorID(param string) bool { return param == actorPrefix+"id" || param == actorPrefix+"sub" }

// waiverOf returns the condition under which a row counts whoever may read it, or "" for none.
func (s *statement) waiverOf(src *source, rule *node) string {
	if rule.op == opConst {
		return "TRUE"
	}
	read := s.termsRead(rule, src)
	var tests []string
	for i, p := range s.params {
		if !isActorID(p.param) {
			continue
		}
		for _, at := range columnsEqualTo(s.text, p.param, src.table) {
			column := src.table.Columns[at]
			// A name without a table may be that of another table's column.
			fits := src.reads.Has(at) && (!s.q.dialect().TypedParams || s.info.Params[i].Kind == column.Type.Kind)
			if fits && !slices.Contains(read, src.base+at) {
				tests = append(tests, sqltext.Quote(column.Name)+" = $"+p.param)
			}
		}
	}
	return strings.Join(tests, " OR ")
}

// columnsEqualTo returns the columns of a table that the text compares with a parameter by =. It
// returns none unless such a comparison follows each read of the table, because a read without one,
// as in one branch of a UNION, relies on the entity.
func columnsEqualTo(s sqltext.Tokens, param string, t *row.Table) (columns []int) {
	isParam := func(i int) bool { return s.At(i).Kind == sqltext.Param && s.At(i).Text == param }
	comparisons := slices.DeleteFunc(mentionsIn(s, t), func(m mention) bool {
		isCompared := s.At(m.before).Is("=") && isParam(m.before-1) || s.At(m.after).Is("=") && isParam(m.after+1)
		return !isCompared
	})
	nextRead := len(s)
	for i := range slices.Backward(s) {
		if !s[i].Names(t.Table) || s.At(i+1).Is(".") {
			continue
		}
		if !slices.ContainsFunc(comparisons, func(m mention) bool { return i < m.after && m.after <= nextRead }) {
			return nil
		}
		nextRead = i
	}
	for _, m := range comparisons {
		columns = append(columns, m.column)
	}
	return columns
}
