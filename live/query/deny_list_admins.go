package query

import (
	"regexp"
	"slices"
	"strings"
)

// The entity of a deny list may have $actor.role = 'admin' to keep the list private, or
// $actor.role = 'child' to apply it only to children. Nothing but the name tells the two apart, and
// no list is meant to bind admins while it spares other users.

// adminName matches a role, a flag or a table, also at the end of the path of a claim.
var adminName = regexp.MustCompile(`(?i)(^|[.:])(is_?)?((super|site|org)[_-]?)?(admin|administrator|moderator|staff|superuser)s?$`)

// onlyAsksForAdmin reports whether a test admits admins, whatever the row of the list is.
func (s *statement) onlyAsksForAdmin(n *node, list *source) bool {
	return len(s.termsRead(n, list)) == 0 && s.q.operandsOf(n).actor && s.admitsAdmins(n)
}

func (s *statement) admitsAdmins(n *node) bool {
	if i := slices.IndexFunc(s.q.tests, func(t valueTest) bool { return t.name == n.arg.param }); i >= 0 {
		t := s.q.tests[i]
		return s.isAffirmative(n) && (equatesAdmin(t.left.Text, t.right.Text) || equatesAdmin(t.right.Text, t.left.Text))
	}
	switch n.op {
	case opAnd, opOr:
		return slices.ContainsFunc(n.kids, s.admitsAdmins)
	case opExists:
		listsAdmins := func(from *source) bool { return adminName.MatchString(from.table.Table) }
		return slices.ContainsFunc(n.sub.sources, listsAdmins) || s.admitsAdmins(n.sub.where)
	case opParam, opParamGiven:
		return adminName.MatchString(n.arg.param)
	case opTrue:
		return adminName.MatchString(s.q.terms[n.col].Name)
	case opEq, opIn, opContains:
		isAdmin := func(a arg) bool { return equatesAdmin(s.q.terms[n.col].Name, a.value.String()) }
		return isAdmin(n.arg) || slices.ContainsFunc(n.list, isAdmin)
	}
	return false
}

// equatesAdmin recognizes role = 'admin' and is_admin = true.
func equatesAdmin(name, value string) bool {
	if slices.Contains([]string{"true", "t", "1"}, strings.ToLower(value)) {
		return adminName.MatchString(name)
	}
	return !strings.HasPrefix(value, actorPrefix) && adminName.MatchString(value)
}
