package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/syntax"
)

// A deny list that each tenant's admins keep must bind the tenant's other users too, and must not
// reach those of other tenants. So only the part of its rule is waived that asks for the rank:
//
//	org IN (SELECT org FROM members WHERE who = $actor.id AND role = 'admin')
//
// then holds for all members. A table such as moderators has no such part. It is waived as a whole,
// but only where the denied rows belong to single tenants.

// rankTests returns those parts of an operand of the rule.
func (s *statement) rankTests(n *node, list *source) (tests []*node) {
	tenant := s.termsRead(n, list)
	if len(tenant) == 0 || !s.q.operandsOf(n).actor || !s.requiresAdmin(n) {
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
	readsOnlyAdmins := len(n.sub.sources) == 1 && listsAdmins(n.sub.sources[0])
	if readsOnlyAdmins && s.deniesRowsOf(s.q.terms[tenant[0]].Name) {
		return []*node{n}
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

// deniesRowsOf reports whether NOT IN SET tests a tenant, or the key of a row that has one. An
// author or a row that all tenants share must not be denied everywhere by one tenant's list.
func (s *statement) deniesRowsOf(tenantColumn string) bool {
	if s.denyList.tested.Kind != syntax.IsColumn {
		return false
	}
	tested := s.q.terms[s.denyList.tested.Term]
	if tested.source == nil {
		return false
	}
	t := tested.source.table
	tenant := strings.TrimSuffix(strings.TrimSuffix(tenantColumn, "_id"), "Id")
	isTenant := strings.EqualFold(t.Table, tenant) || strings.EqualFold(t.Table, tenant+"s")
	isKey := slices.Equal(t.Key, []int{t.Column(tested.Name)})
	return tested.Name == tenantColumn || isKey && (isTenant || t.Column(tenantColumn) >= 0)
}
