package query

import "slices"

// A deny list that each tenant's admins keep must bind the tenant's other users too, and must not
// reach those of other tenants. So only the part of its rule is waived that asks for the rank:
//
//	org IN (SELECT org FROM members WHERE who = $actor.id AND role = 'admin')
//
// then holds for all members. A table such as moderators has no such part. Waiving it whole would
// let one tenant hide the rows of another.

// rankTests returns those parts of an operand of the rule.
func (s *statement) rankTests(n *node, list *source) (tests []*node) {
	if len(s.termsRead(n, list)) == 0 || !s.q.operandsOf(n).actor || !s.requiresAdmin(n) {
		return nil
	}
	for _, kid := range n.kids {
		if n.op == opAnd && s.onlyAsksForAdmin(kid, list) {
			tests = append(tests, kid)
		}
		tests = append(tests, s.rankTests(kid, list)...)
	}
	if n.op != opExists {
		return tests
	}
	conditions := conjuncts(n.sub.withLink())
	for _, test := range conditions {
		if test != n.sub.link && s.testsOwnRank(test, conditions) {
			tests = append(tests, test)
		}
	}
	return tests
}

// testsOwnRank reports whether a test is about the reader's row, and not about the ban's author.
func (s *statement) testsOwnRank(test *node, conditions []*node) bool {
	return test.everyLeaf(func(leaf *node) bool {
		read := s.q.operandsOf(leaf).columns
		if leaf.sub != nil || len(read) == 0 || !s.requiresAdmin(leaf) {
			return false
		}
		return slices.ContainsFunc(conditions, func(other *node) bool {
			return other.op == opEq && isActorID(other.arg.param) && s.q.terms[other.col].source == s.q.terms[read[0]].source
		})
	})
}
