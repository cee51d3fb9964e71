package accesslint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// These match the usual names of the table of users, and of a column that refers to it.
var (
	userTable  = regexp.MustCompile(`(?i)(^|_)users?$`)
	userColumn = regexp.MustCompile(`(?i)^user_?id$`)
)

// requireUser reports a key of another table that is compared with $actor.id, although a column of
// the same row refers to users. An example is team_id = $actor.id on a table with an author_id.
func (w *keyWalk) requireUser(compared tableColumn) {
	if compared.name == "" {
		return
	}
	origins := w.origins(compared)
	isKey := len(origins) > 1 || strings.EqualFold(compared.name, "id") && w.isKey(compared)
	if !isKey {
		return
	}
	for _, c := range w.tables[compared.table].Columns {
		meant := tableColumn{compared.table, c.Name}
		if meant != compared && len(w.origins(meant)) > 1 && !w.holdsUserID(compared) && w.holdsUserID(meant) {
			w.warn(CodeWrongTable,
				fmt.Sprintf("compares $actor.id with %s, which holds the keys of %s and not of users, so unrelated rows can match",
					compared, origins[len(origins)-1].table.Table),
				fmt.Sprintf("compare $actor.id with a column that refers to users, such as %s", meant.name))
			return
		}
	}
}

// holdsUserID reports whether a column is in the table of users and refers to nothing else, or
// foreign keys lead from it to such a column.
func (w *keyWalk) holdsUserID(c tableColumn) bool {
	origins := w.origins(c)
	return w.isUserTable(origins[len(origins)-1].table)
}

// isUserTable reports whether the rows of a table are users, by its name or by references to it.
func (w *keyWalk) isUserTable(name row.Name) bool {
	return userTable.MatchString(name.Table) && !w.linksUsers(name) || slices.Contains(w.userTables(), name)
}

// linksUsers recognizes a table of memberships such as project_users. It refers to a user, and to
// what its name begins with. A table of profiles such as app_users has no app_id, and one of
// accounts such as tenant_users refers to no user.
func (w *keyWalk) linksUsers(name row.Name) bool {
	t := w.schema.Table(name.String())
	if t == nil {
		return false
	}
	prefix := strings.ToLower(userTable.ReplaceAllString(name.Table, ""))
	group := strings.TrimSuffix(strings.ReplaceAll(prefix, "_", ""), "s")
	var hasUser, hasGroup bool
	for i, c := range t.Columns {
		stem := snake.IDStem(c.Name)
		switch {
		case stem == "" || slices.Equal(t.Key, []int{i}):
		case stem == "user" || stem == "member":
			hasUser = true
		case group != "" && (strings.HasSuffix(group, stem) || strings.HasPrefix(stem, group)):
			hasGroup = true // as in shop_project_users.project_id and org_users.organization_id
		}
	}
	return hasUser && hasGroup
}

// findUserTables returns the tables to which foreign keys lead from a column named user_id, or from
// one that a mutation sets to $actor.id.
func (w *keyWalk) findUserTables() (tables []row.Name) {
	note := func(c tableColumn) {
		if c.name == "" {
			return
		}
		if origins := w.origins(c); len(origins) > 1 {
			tables = append(tables, origins[len(origins)-1].table)
		}
	}
	for _, e := range w.cfg.Entities {
		if t := w.schema.Table(e.From); t != nil {
			w.tables[t.Identity()] = t
		}
	}
	for name, t := range w.tables {
		for _, c := range t.Columns {
			if userColumn.MatchString(c.Name) {
				note(tableColumn{name, c.Name})
			}
		}
	}
	for _, m := range w.cfg.PlainWrites() {
		for column, value := range m.Insert {
			if value == any(actorID) {
				note(w.columnOf(w.cfg.EntityNamed(m.Entity), column))
			}
		}
	}
	return tables
}

// columnOf returns the zero value if the table of an entity has no such column.
func (w *keyWalk) columnOf(e declared.Entity, column string) tableColumn {
	t := w.schema.Table(e.From)
	if t == nil {
		return tableColumn{}
	}
	return keyScope{tables: []aliased{{table: t}}}.resolve(syntax.Operand{Kind: syntax.IsColumn, Text: column})
}
