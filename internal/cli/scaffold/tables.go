package scaffold

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// These match the singular of a table's name, in snake_case. Django joins the words of a model, so
// some match inside a word.
var (
	credentialTable = regexp.MustCompile(`(token|secret|credential|(api|access|ssh|deploy)_?key|passkey|password(_?reset)?|authenticator|verification|` +
		`magic_?link|two_?factor|(recovery|backup|login|verification)_?code|emailconfirmation)$|(^|_)(oauth2?|webauthn|mfa|t?otp|jwk|socialaccount)(_|$)|` +
		`^((user|auth|login)_)session$`)
	loginTable      = regexp.MustCompile(`(session|account|identity|authentication|authorization|login|connection)$`)
	membershipTable = regexp.MustCompile(`(member|membership|collaborator|participant)$|(^|_)users?(_|$)`)
	grantTable      = regexp.MustCompile(`(member|membership|collaborator|participant|permission|privilege|entitlement|subscription|invitation|invite|role)$|` +
		`(^|_)(admin|moderator|manager|owner|staff|grant|acl|access|share|auth_group)$`)
	banTable       = regexp.MustCompile(`(^|_)ban$|suspension$|(user|account|member)_?(ban|block)$`)
	notJoinedTable = regexp.MustCompile(`invit|request|suspension|pending|applica|(^|_)(ban|bans|banned|block|blocks|blocked|muted?)(_|$)`)
	reactionTable  = regexp.MustCompile(`(like|favou?rite|bookmark|vote|reaction)$|(^|_)(star|view|read)$`)
	tenantTable    = regexp.MustCompile(`(^|_)(org|organi[sz]ation|tenant|workspace|team|company|account)$`)
)

// These match a column's name, in snake_case.
var (
	loginName   = regexp.MustCompile(`^(provider_(account|user)_id|(access|refresh|id|session)_token|token(_hash|_digest)?|user_agent)$`)
	expiryName  = regexp.MustCompile(`expir`)
	roleName    = regexp.MustCompile(`^(is_)?(admin|owner)$|(^|_)(roles?|permissions?|access_level)(_id)?$|^can_`)
	blockedName = regexp.MustCompile(`^(user|blocked(_user)?)_id$`)
	contentName = regexp.MustCompile(`^(content|body|text|message|parts)$`)
	memberName  = regexp.MustCompile(`^(\w*user|member|profile|person|account|a|b)(_id)?$`)
	profileName = regexp.MustCompile(`^(((first|last|middle|full|display|given|family|nick)_?)?name|bio|about|headline|pronouns|location|` +
		`(avatar|image|picture|photo|website)(_url)?|locale|language|time_?zone|theme)$`)
)

func noun(t *survey.Table) string { return singular(snake.Case(bareName(t))) }

func hasColumn(t *survey.Table, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(t.Def.Columns, func(c row.Column) bool { return pattern.MatchString(snake.Case(c.Name)) })
}

// soleKey returns the primary key if it is one column, and otherwise "".
func soleKey(t *survey.Table) string {
	if t.Def == nil || len(t.Def.Key) != 1 {
		return ""
	}
	return t.Def.Columns[t.Def.Key[0]].Name
}

// holdsCredentials recognizes login sessions, tokens and linked accounts. Hiding columns is not
// enough for them: the key may be the cookie, and a new row may be a way to sign in.
func holdsCredentials(t *survey.Table) bool {
	name := noun(t)
	_, provider := t.Columns["provider"]
	return credentialTable.MatchString(name) || loginTable.MatchString(name) && (provider || hasColumn(t, loginName)) ||
		strings.HasSuffix(name, "session") && hasColumn(t, expiryName) || name == "session" && onlyLinks(t)
}

// keyMayBeCookie recognizes a table of login sessions by its columns too. Clients always receive
// the key, and policies that were written for a backend may show them the sessions of others.
func keyMayBeCookie(t *survey.Table) bool {
	isSession := strings.HasSuffix(noun(t), "session")
	return isSession && (hasColumn(t, expiryName) || hasColumn(t, loginName) || onlyLinks(t))
}

// onlyLinks reports whether a table has nothing but keys and timestamps.
func onlyLinks(t *survey.Table) bool {
	return !slices.ContainsFunc(t.Def.Columns, func(c row.Column) bool {
		name := snake.Case(c.Name)
		return name != "id" && !strings.HasSuffix(name, "_id") && !strings.HasSuffix(name, "_at") && !createdName.MatchString(name) &&
			!updatedName.MatchString(name) && !refers(t.ForeignKeys, c.Name)
	})
}

func refers(keys []survey.ForeignKey, column string) bool {
	return slices.ContainsFunc(keys, func(k survey.ForeignKey) bool { return slices.Contains(k.Columns, column) })
}

// findUsers returns the tables whose primary key is taken to be $actor.id: the likeliest table of
// users, and profiles that share its key. Others, such as admin_users, number different people.
func findUsers(db *survey.Database) map[row.Name]bool {
	score := map[row.Name]int{}
	for _, t := range db.Tables {
		score[t.Name] += map[string]int{"user": 1000, "auth_user": 1000, "profile": 1}[noun(t)]
		for _, k := range t.ForeignKeys {
			if name := snake.Case(k.Columns[0]); name == "user_id" || ownerName.MatchString(name) && usersTable.MatchString(snake.Case(k.Table)) {
				score[k.Name] += 2
			}
		}
	}
	var best row.Name
	for _, t := range db.Tables {
		if _, another := t.Columns["user_id"]; score[t.Name] > score[best] && (!another || soleKey(t) == "user_id") {
			best = t.Name
		}
	}
	users := map[row.Name]bool{best: true}
	for _, t := range db.Tables {
		for _, k := range t.ForeignKeys {
			if k.Columns[0] == soleKey(t) && (t.Name == best || k.Name == best && usersTable.MatchString(snake.Case(t.Table))) {
				users[t.Name], users[k.Name] = true, true
			}
		}
	}
	return users
}

// shape is what a table's names and keys say about access to it.
type shape struct {
	owner   string              // the column that names the user who owns a row
	users   []string            // all columns that hold a user's id
	keys    []survey.ForeignKey // declared, or implied by a name such as project_id
	parents []survey.ForeignKey // the keys that do not refer to users
	person  bool                // a row describes a user
	grants  bool                // a row gives somebody access
}

// classify finds the shape of every table, selected or not, and the memberships among them.
func (p *Plan) classify() {
	p.shapes, p.members = map[row.Name]*shape{}, map[row.Name][]membership{}
	byNoun := map[row.Name]*survey.Table{}
	for _, t := range p.db.Tables {
		if soleKey(t) != "" {
			byNoun[row.Name{Schema: t.Schema, Table: noun(t)}] = t
		}
	}
	for _, t := range p.db.Tables {
		if t.Def == nil {
			// Rails creates projects_users without a key. It counts, though no rule can read it.
			rest := singular(membershipTable.ReplaceAllString(noun(t), ""))
			if group := byNoun[row.Name{Schema: t.Schema, Table: strings.Trim(rest, "_")}]; group != nil && rest != noun(t) {
				p.members[group.Name] = append(p.members[group.Name], membership{table: t})
			}
			continue
		}
		s := &shape{keys: withImpliedKeys(t, byNoun)}
		p.findOwner(t, s)
		name := noun(t)
		links := s.users != nil && s.parents != nil && onlyLinks(t) && len(s.keys) <= 2 && !reactionTable.MatchString(name)
		hasRole := s.users != nil && hasColumn(t, roleName) && !hasColumn(t, contentName)
		s.person = p.users[t.Name] || strings.HasSuffix(name, "profile") && s.owner != ""
		s.grants = !s.person && (grantTable.MatchString(name) || holdsBans(t, s) || strings.HasSuffix(name, "user") || links || hasRole)
		p.shapes[t.Name] = s
		if s.person || s.grants && (hasRole || membershipTable.MatchString(name)) && !notJoinedTable.MatchString(name) {
			p.noteMembership(t, s)
		}
	}
}

// holdsBans recognizes bans, blocks and suspensions, which their users must not lift. A block of a
// page or a calendar does not name one user who is blocked and another who blocks.
func holdsBans(t *survey.Table, s *shape) bool {
	isBlock := strings.HasSuffix(noun(t), "block") && len(s.users) > 1 && hasColumn(t, blockedName)
	return isBlock || banTable.MatchString(noun(t))
}

// withImpliedKeys adds the references that ORMs can leave without a constraint.
func withImpliedKeys(t *survey.Table, byNoun map[row.Name]*survey.Table) []survey.ForeignKey {
	keys := slices.Clone(t.ForeignKeys)
	for _, c := range t.Def.Columns {
		stem, isID := strings.CutSuffix(snake.Case(c.Name), "_id")
		if stem == "parent" {
			stem = noun(t)
		}
		target := byNoun[row.Name{Schema: t.Schema, Table: stem}]
		if isID && target != nil && !refers(keys, c.Name) && !polymorphic(t, c.Name) && (target != t || c.Name != soleKey(t)) {
			keys = append(keys, survey.ForeignKey{Name: target.Name, Columns: []string{c.Name}, Targets: []string{soleKey(target)}})
		}
	}
	return keys
}

// polymorphic recognizes a reference whose table another column names, as in Rails and Django.
func polymorphic(t *survey.Table, column string) bool {
	stem, isID := strings.CutSuffix(snake.Case(column), "_id")
	return isID && slices.ContainsFunc(t.Def.Columns, func(c row.Column) bool {
		return snake.Case(c.Name) == stem+"_type" || stem == "object" && c.Name == "content_type_id"
	})
}

// findOwner sorts a table's references into users and parents, and picks the owner.
func (p *Plan) findOwner(t *survey.Table, s *shape) {
	for _, k := range s.keys {
		if !p.users[k.Name] {
			s.parents = append(s.parents, k)
		} else if target := p.db.Find(k.Name); target == nil || target.Def == nil || slices.Equal(k.Targets, []string{soleKey(target)}) {
			s.users = append(s.users, k.Columns[0])
		}
	}
	for _, c := range t.Def.Columns {
		if !ownerName.MatchString(snake.Case(c.Name)) {
			continue
		}
		if !refers(s.keys, c.Name) && !polymorphic(t, c.Name) {
			s.users = append(s.users, c.Name)
		}
		if s.owner == "" && slices.Contains(s.users, c.Name) {
			s.owner = c.Name
		}
	}
	if s.owner == "" || s.authored() {
		s.owner = cmp.Or(s.user(holderName), s.owner, s.user(authorName), s.user(recipientName))
	}
	if p.users[t.Name] {
		s.owner = soleKey(t)
	} else if s.owner == "" && len(s.users) == 1 && s.parents == nil {
		s.owner = s.users[0]
	}
}

// membership says that a table's rows make users members of another table's rows.
type membership struct {
	table *survey.Table
	user  string
	group survey.ForeignKey
}

func (p *Plan) noteMembership(t *survey.Table, s *shape) {
	user := s.owner
	if !s.person {
		i := slices.IndexFunc(s.users, func(c string) bool {
			return memberName.MatchString(snake.Case(c)) && !strings.Contains(snake.Case(c), "_by")
		})
		if i < 0 {
			return
		}
		user = s.users[i]
	}
	var named, tenants []survey.ForeignKey
	for _, k := range s.parents {
		name := singular(snake.Case(strings.TrimPrefix(k.Table, t.Prefix)))
		if !s.person && (len(s.parents) == 1 || strings.Contains(snake.Case(t.Table), name)) {
			named = append(named, k)
		} else if tenantTable.MatchString(name) {
			tenants = append(tenants, k)
		}
	}
	if named == nil { // a project's guest is no member of its organization
		named = tenants
	}
	for _, k := range named {
		if len(k.Columns) == 1 && user != "" {
			p.members[k.Name] = append(p.members[k.Name], membership{t, user, k})
		}
	}
}
