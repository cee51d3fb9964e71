package scaffold

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/rls"
)

type mutation struct {
	name, operation string
	values          mapping
	mayHide         string // a column, or ""
}

func (p *Plan) proposeMutations(e *Entity) {
	t := e.Table
	if reason := p.readOnlyReason(e); reason != "" {
		e.Notes = append(e.Notes, "no mutations: "+reason)
		return
	}
	all := rls.Access{Columns: e.shown}
	access := &rls.Table{Insert: all, Update: all}
	if e.hasPolicies() {
		access = e.allowedWrites()
	} else if p.shapes[t.Name].person { // signing up and closing an account are the backend's
		access.Insert.Condition, access.Delete.Condition = rls.Closed, rls.Closed
	} else if p.membersOnly(t) {
		access.Insert.Condition = rls.Closed
		e.Notes = append(e.Notes, "no insert mutation: create a row and its first membership in one sql mutation")
	}
	var chat speaker
	if !e.hasPolicies() {
		chat = speakerOf(t)
	}
	if chat.column != "" {
		access.Update.Condition = rls.Closed
		e.Notes = append(e.Notes, "it seems to hold an assistant's replies: clients cannot choose "+chat.column+", or update rows")
	}
	insert, update, missing := p.assignments(e, access, chat)
	add := func(verb, operation string, values mapping, rule rls.Access, granted bool) {
		switch {
		case rule.Condition == rls.Closed:
		case !granted:
			e.Notes = append(e.Notes, "no "+operation+" mutation: the database role lacks the privilege")
		case operation == "insert" && missing != nil:
			e.Notes = append(e.Notes, "no insert mutation: clients must not set the required "+strings.Join(missing, ", "))
		case operation == "delete" || values != nil:
			e.mutations = append(e.mutations, mutation{name: p.names.take(camel(verb + "_" + e.Name)), operation: operation, values: values})
		}
	}
	mayInsert, mayUpdate, mayDelete := p.ownPrivileges(e)
	add("create", "insert", insert, access.Insert, mayInsert)
	add("update", "update", update, access.Update, mayUpdate)
	add("delete", "delete", nil, access.Delete, mayDelete)
	if e.mutations == nil {
		e.writable = nil
	}
	if e.hasPolicies() && p.shapes[t.Name].person {
		harmless := func(column string) bool {
			return !privilegeName.MatchString(snake.Case(column)) && snake.Case(column) != "role"
		}
		if privileges := slices.DeleteFunc(slices.Clone(e.writable), harmless); len(privileges) > 0 {
			e.Notes = append(e.Notes, "check that a policy or a trigger protects these writable columns: "+strings.Join(privileges, ", "))
		}
	}
	if e.fixed != nil {
		e.Notes = append(e.Notes, "set on insert only, so that rows cannot move to another tenant: "+strings.Join(e.fixed, ", "))
	}
	if e.withheld != nil {
		e.Notes = append(e.Notes, "not writable, because access may depend on it: "+strings.Join(e.withheld, ", "))
	}
}

// ownPrivileges reports for which writes Tidewire's own role has what it needs. Under row-level
// security a write runs as the client's role. Tidewire only locks rows to check copied rules.
func (p *Plan) ownPrivileges(e *Entity) (mayInsert, mayUpdate, mayDelete bool) {
	t := e.Table
	switch {
	case e.trash.at != "":
		return t.MayInsert, t.MayUpdate, t.MayUpdate
	case !e.hasPolicies():
		return t.MayInsert, t.MayUpdate, t.MayDelete && t.MayUpdate // the row is locked first
	case p.copies:
		return true, t.MayLock, t.MayLock
	}
	return true, true, true
}

// readOnlyReason says why a table gets no mutations, or returns "".
func (p *Plan) readOnlyReason(e *Entity) string {
	switch s := p.shapes[e.Table.Name]; {
	case holdsCredentials(e.Table) && !s.person:
		return "it seems to hold credentials"
	case e.hasPolicies():
	case s.grants:
		return "its rows seem to grant access, so users could join or promote themselves"
	case p.members[e.Table.Name] != nil && s.owner == "":
		return "it has members and no owner column, so any member could change or delete it"
	}
	return ""
}

// mayGrantAccess reports whether a column is a privilege, or a reference that no rule can check.
// Privileges have too many names to list, so a user's own row has a list of harmless ones instead.
func (p *Plan) mayGrantAccess(e *Entity, column string) bool {
	s, name := p.shapes[e.Table.Name], snake.Case(column)
	switch {
	case e.hasPolicies():
		return false
	case s.person:
		return !profileName.MatchString(name) || refers(s.keys, column)
	case refers(s.keys, column):
		return slices.ContainsFunc(s.keys, func(k survey.ForeignKey) bool { return p.byTable[k.Name] == nil && slices.Contains(k.Columns, column) })
	}
	stem, isID := strings.CutSuffix(name, "_id")
	isKind := strings.HasSuffix(name, "_type") && slices.ContainsFunc(e.Table.Def.Columns, func(c row.Column) bool {
		return snake.Case(c.Name) == strings.TrimSuffix(name, "_type")+"_id"
	})
	namesUser := ownerName.MatchString(name) || editorName.MatchString(name)
	return privilegeName.MatchString(name) || namesUser || name == "org" || name == "tenant" ||
		isID && tenantTable.MatchString(stem) || isKind || polymorphic(e.Table, column) ||
		p.namesAnotherEntity(e, column)
}

// namesAnotherEntity reports whether tidewire check takes a column for a reference by its name.
func (p *Plan) namesAnotherEntity(e *Entity, column string) bool {
	return slices.ContainsFunc(p.Entities, func(other *Entity) bool {
		return other != e && strings.EqualFold(snake.IDStem(column), other.Name)
	})
}

// generatesKey reports whether an insert can leave a column of the key to the database. Without
// RETURNING, only the value of a counter can be read back.
func (p *Plan) generatesKey(c row.Column) bool {
	if d := sqldialect.Of(p.db.Engine); d.NoReturning {
		return c.Default == d.CountedKey
	}
	return c.Default != ""
}

// assignments decides where each column's value comes from, and notes the writable columns. missing
// are the required columns that an insert cannot set.
func (p *Plan) assignments(e *Entity, access *rls.Table, chat speaker) (insert, update mapping, missing []string) {
	t, taken, editable := e.Table, namespace{}, false
	owner := p.shapes[t.Name].owner
	if e.hasPolicies() && !strings.Contains(" "+access.Insert.Condition, " "+survey.Quote(owner)+" = $actor.id") &&
		!strings.Contains(access.Insert.Condition, "$actor.id = "+survey.Quote(owner)) {
		owner = "" // the policy may let users create rows for others
	}
	inputs := map[int]string{}
	for _, k := range t.Def.Key { // updates take the key under its own name
		inputs[k] = parameter(t.Def.Columns[k].Name, taken)
	}
	for i, c := range t.Def.Columns {
		name, key, now := snake.Case(c.Name), slices.Contains(t.Def.Key, i), p.now(t, c)
		isOwnKey := key && !refers(p.shapes[t.Name].keys, c.Name) // A generated reference is arbitrary.
		// Under row-level security, a statement may name only the granted columns.
		mayInsert := !e.hasPolicies() || slices.Contains(access.Insert.Columns, c.Name)
		mayUpdate := !e.hasPolicies() || slices.Contains(access.Update.Columns, c.Name)
		switch {
		case c.Computed, e.trash.sets(c.Name):
		case strings.Contains(c.Type.Name, "tsvector"): // A trigger or the application keeps a search index.
		case c.Name == chat.column && chat.human != "":
			insert.set(c.Name, chat.human)
		case c.Name == owner, c.Default == "auth.uid()": // that default is NULL unless the write runs as the user
			if mayInsert {
				insert.set(c.Name, "$actor.id")
			}
		case !e.hasPolicies() && p.shapes[t.Name].attributes(c.Name):
			insert.set(c.Name, "$actor.id")
			if !key && editorName.MatchString(name) {
				update.set(c.Name, "$actor.id")
			}
		case isOwnKey && p.generatesKey(c):
		case isOwnKey && mayInsert && takesUUID(t, c):
			insert.set(c.Name, "$new.uuid")
		case now != "" && (createdName.MatchString(name) || updatedName.MatchString(name)):
			if mayInsert && (c.Default == "" || sqldialect.Of(p.db.Engine).DynamicTypes) {
				insert.set(c.Name, now)
			}
			if mayUpdate && !key && updatedName.MatchString(name) {
				update.set(c.Name, now)
			}
			if now == timeformat.Auto && timeformat.NeedsUnit(c) {
				e.Notes = append(e.Notes, "nothing shows the unit of "+c.Name+": replace $now with $now.s or $now.ms")
			}
		default:
			if !key {
				inputs[i] = parameter(c.Name, taken)
			}
			protected := c.Unreadable || slices.Contains(e.Hide, c.Name) || p.keptByRails(t, c.Name) || chat.reserves(c.Name)
			if !protected && p.mayGrantAccess(e, c.Name) {
				protected, e.withheld = true, append(e.withheld, c.Name)
			}
			allows := func(a rls.Access) bool {
				return !protected && a.Condition != rls.Closed && slices.Contains(a.Columns, c.Name)
			}
			if allows(access.Insert) {
				insert.set(c.Name, "$"+inputs[i])
			} else if c.NotNull && c.Default == "" {
				missing = append(missing, c.Name)
			}
			switch {
			case key || !allows(access.Update):
			case refers(e.scope, c.Name):
				e.fixed = append(e.fixed, c.Name)
			default:
				update.set(c.Name, "$"+inputs[i])
				editable = true
			}
			if !key && (allows(access.Insert) || allows(access.Update)) {
				e.writable = append(e.writable, c.Name)
			}
		}
	}
	if !editable {
		update = nil
	}
	return insert, update, missing
}
