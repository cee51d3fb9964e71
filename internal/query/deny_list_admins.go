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
var adminName = regexp.MustCompile(`(?i)(^|[.:])(is_?staff|owner|` +
	`(is_?|role_)?((super|site|system|org|team|workspace)[_-]?)?(admin|administrator|moderator|superuser)s?)$`)

// onlyAsksForAdmin reports whether a test admits only admins, whatever the row of the list is.
func (s *statement) onlyAsksForAdmin(n *node, list *source) bool {
	return len(s.termsRead(n, list)) == 0 && s.q.operandsOf(n).actor && s.requiresAdmin(n)
}

func (s *statement) requiresAdmin(n *node) bool {
	if i := slices.IndexFunc(s.q.tests, func(t valueTest) bool { return t.name == n.arg.param }); i >= 0 {
		t := s.q.tests[i]
		return s.isAffirmative(n) && (equatesAdmin(t.left.Text, t.right.Text) || equatesAdmin(t.right.Text, t.left.Text))
	}
	switch n.op {
	case opOr:
		return !slices.ContainsFunc(n.kids, func(kid *node) bool { return !s.requiresAdmin(kid) })
	case opAnd:
		return slices.ContainsFunc(n.kids, s.requiresAdmin)
	case opExists:
		listsAdmins := func(from *source) bool { return adminName.MatchString(strings.TrimPrefix(from.table.Table, "set ")) }
		return slices.ContainsFunc(n.sub.sources, listsAdmins) || s.requiresAdmin(n.sub.withLink())
	case opParam, opParamGiven:
		return adminName.MatchString(n.arg.param)
	case opTrue:
		return adminName.MatchString(s.q.terms[n.col].Name)
	case opEq, opIn, opContains:
		isOther := func(a arg) bool { return !equatesAdmin(s.q.terms[n.col].Name, a.value.String()) }
		if len(n.list) > 0 {
			return !slices.ContainsFunc(n.list, isOther)
		}
		return !isOther(n.arg)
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
