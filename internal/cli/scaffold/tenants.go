package scaffold

import (
	"regexp"
	"slices"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// These match the name of a column that holds a user's id, in snake_case.
var (
	holderName    = regexp.MustCompile(`^(user|owner|owned_by)(_id)?$`)
	authorName    = regexp.MustCompile(`^(author|sender|from|creator|(created|uploaded|posted)_by)(_user)?(_id)?$`)
	writerName    = regexp.MustCompile(`^(author|sender|from|posted)`)
	editorName    = regexp.MustCompile(`^(last_)?(updated|modified|edited)_by(_user)?(_id)?$`)
	recipientName = regexp.MustCompile(`^(recipient|receiver|to)(_user)?(_id)?$`)
	assigneeName  = regexp.MustCompile(`(^|_)(assignee|assigned(_to)?|reviewer|responsible|lead|manager|agent)(_user)?(_id)?$`)
)

// These mark rows that an author may not want teammates to read.
var (
	privateTable = regexp.MustCompile(`(draft|notification|bookmark|preference)$|(^|_)(private|personal|direct)_`)
	privateName  = regexp.MustCompile(`^(is_)?(private|draft|confidential|public|shared|visibility)$`)
)

// user returns the first user column whose name matches, or "".
func (s *shape) user(pattern *regexp.Regexp) string {
	for _, column := range s.users {
		if pattern.MatchString(snake.Case(column)) {
			return column
		}
	}
	return ""
}

// authored reports whether the owner column only records who created the row.
func (s *shape) authored() bool { return authorName.MatchString(snake.Case(s.owner)) }

// attributes reports whether a column records who created or last changed the row.
func (s *shape) attributes(column string) bool {
	return slices.Contains(s.users, column) && (authorName.MatchString(snake.Case(column)) || editorName.MatchString(snake.Case(column)))
}

// inTenant reports whether a table is a tenant, or refers to one through tables not yet seen.
func (p *Plan) inTenant(name row.Name, seen map[row.Name]bool) bool {
	s := p.shapes[name]
	if s == nil || s.person || seen[name] {
		return false
	}
	seen[name] = true
	return p.members[name] != nil || tenantTable.MatchString(singular(snake.Case(name.Table))) ||
		slices.ContainsFunc(s.parents, func(k survey.ForeignKey) bool { return p.inTenant(k.Name, seen) })
}

// tenantKeys returns the references that place a row in a tenant, required ones first. Beside a
// required one, an optional one counts only if its target has members of its own.
func (p *Plan) tenantKeys(t *survey.Table) []survey.ForeignKey {
	s := p.shapes[t.Name]
	if s.person || s.grants && s.owner != "" && !s.authored() { // an invitation precedes the membership
		return nil
	}
	var required, optional []survey.ForeignKey
	for _, k := range s.parents {
		switch {
		case !p.inTenant(k.Name, map[row.Name]bool{t.Name: true}):
		case nullTests(t, k) == "":
			required = append(required, k)
		case !p.isChild(k.Name, t.Name): // as an organization's default project is
			optional = append(optional, k)
		}
	}
	if required != nil {
		optional = slices.DeleteFunc(optional, func(k survey.ForeignKey) bool { return p.members[k.Name] == nil })
	}
	return append(required, optional...)
}

func (p *Plan) isChild(child, parent row.Name) bool {
	return slices.ContainsFunc(p.shapes[child].parents, func(k survey.ForeignKey) bool {
		return k.Name == parent && nullTests(p.db.Find(child), k) == ""
	})
}

// teamReads reports whether rows that have an author are for everybody who sees their parents.
func (p *Plan) teamReads(t *survey.Table) bool {
	s := p.shapes[t.Name]
	return s.authored() && !s.grants && p.members[t.Name] == nil && len(p.tenantKeys(t)) > 0 && !holdsCredentials(t) &&
		s.user(recipientName) == "" && !privateTable.MatchString(noun(t)) && !hasColumn(t, privateName)
}

// teamWrites tells shared work, such as a task, from one user's words, such as a comment.
func (p *Plan) teamWrites(t *survey.Table) bool {
	s := p.shapes[t.Name]
	return p.teamReads(t) && (s.user(assigneeName) != "" ||
		s.user(writerName) == "" && !hasColumn(t, contentName) && !reactionTable.MatchString(noun(t)))
}

// membersOnly reports whether a table is a top-level tenant, whose creator may have left it.
func (p *Plan) membersOnly(t *survey.Table) bool {
	return p.members[t.Name] != nil && p.shapes[t.Name].authored() && len(p.tenantKeys(t)) == 0
}
