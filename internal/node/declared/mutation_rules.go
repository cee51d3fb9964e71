package declared

import (
	"cmp"
	"slices"
	"strings"
)

// EntityNamed returns the zero value if there is no such entity.
func (c All) EntityNamed(name string) Entity {
	if i := slices.IndexFunc(c.Entities, func(e Entity) bool { return e.Name == name }); i >= 0 {
		return c.Entities[i]
	}
	return Entity{}
}

// RulesOf lists the conditions of a mutation beside its guard, as the configuration has them.
func (c All) RulesOf(m Mutation) (lines []string) {
	add := func(key, condition string) {
		line := key + ": " + strings.TrimSpace(condition)
		if condition != "" && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	add("require", m.Require)
	for _, w := range m.PlainWrites() {
		e := c.EntityNamed(w.Entity)
		key, own := "update", e.Update
		switch {
		case w.Insert != nil:
			key, own = "insert", e.Insert
		case w.Delete:
			key, own = "delete", e.Delete
		}
		if key != "insert" || own == "" {
			add(e.Name+".visible", e.Visible)
		}
		if key == "update" {
			add(e.Name+".update_check", e.UpdateCheck)
		}
		if own == "" {
			key = "write"
		}
		add(e.Name+"."+key, cmp.Or(own, e.Write))
		add(e.Name+".policy", e.Policy)
		if e.RowSecurity {
			add(e.Name+".row_security", "the policies of "+e.From)
		}
	}
	return lines
}
