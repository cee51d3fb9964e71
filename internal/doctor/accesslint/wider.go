package accesslint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/server/config"
)

// view is a query over an entity, or an include of the entity in a query.
type view struct {
	query    *config.Query
	columns  []string // empty means all
	where    string   // with those of the includes on its way
	included bool
}

func viewsOf(cfg config.Config, entity string) (views []view) {
	var addIncludes func(parent view, includes map[string]config.Include)
	addIncludes = func(parent view, includes map[string]config.Include) {
		for _, name := range slices.Sorted(maps.Keys(includes)) {
			inc := includes[name]
			if cmp.Or(inc.One, inc.Many) != entity && !includesEntity(inc.Include, entity) {
				continue
			}
			where := fmt.Sprintf("(%s\n) AND (%s\n)", cmp.Or(parent.where, "TRUE"), cmp.Or(inc.Where, "TRUE"))
			v := view{query: parent.query, columns: inc.Columns, where: where, included: true}
			if cmp.Or(inc.One, inc.Many) == entity {
				views = append(views, v)
			}
			addIncludes(v, inc.Include)
		}
	}
	for i := range cfg.Queries {
		q := &cfg.Queries[i]
		if q.Entity != entity && !includesEntity(q.Include, entity) {
			continue
		}
		v := view{query: q, where: q.Where}
		if q.Entity == entity {
			def := q.Definition()
			v.columns = def.Exposed()
			if !def.Derived() || len(def.Group) > 0 {
				views = append(views, v)
			}
		}
		addIncludes(v, q.Include)
	}
	return views
}

// includesEntity reports whether an include on any level shows rows of an entity.
func includesEntity(includes map[string]config.Include, entity string) bool {
	for _, inc := range includes {
		if cmp.Or(inc.One, inc.Many) == entity || includesEntity(inc.Include, entity) {
			return true
		}
	}
	return false
}

func (v view) shows(column string) bool { return len(v.columns) == 0 || hasName(v.columns, column) }

// admitsAllOf reports whether the view's guard allows everybody whom that of a mutation allows.
func (v view) admitsAllOf(m config.Mutation) bool {
	own, other := strings.TrimSpace(v.query.Guard), strings.TrimSpace(m.Guard)
	return isPublic(own) || own == other && own != config.ByApp || openGuard.MatchString(own) && !isPublic(other)
}

// restriction names what keeps some users of a mutation from rows of the entity, or is empty.
func (v view) restriction(e config.Entity, m config.Mutation) string {
	adds := func(sql string) bool {
		return restricts(sql) && !slices.Equal(conditionOf(sql), conditionOf(e.Visible))
	}
	switch {
	case adds(v.query.Visible):
		return "visible"
	case v.query.Policy != "" && v.query.Policy != e.Policy:
		return "policy"
	case adds(v.where) && slices.ContainsFunc(conditionOf(v.where), isActor):
		return "where"
	case openGuard.MatchString(m.Guard) && !v.admitsAllOf(m):
		return "guard"
	}
	return ""
}

// Wider names each mutation that reaches more than the queries of its entity show. A restriction on
// a query looks like protection, but does not limit which rows are written.
func Wider(cfg config.Config) (found []finding.Finding) {
	for _, m := range plainWrites(cfg) {
		e := cfg.EntityNamed(m.Entity)
		if e.Name == "" {
			continue
		}
		if views := viewsOf(cfg, e.Name); len(views) > 0 {
			found = append(found, widerRows(m, e, views)...)
		} else if !m.Delete {
			found = append(found, widerColumns(cfg, m, e)...)
		}
	}
	return slices.Compact(found)
}

// widerRows warns if all views are restricted, and the mutation has no rule beyond the entity's
// visible.
func widerRows(m config.Mutation, e config.Entity, views []view) []finding.Finding {
	rule := e.Update
	if m.Delete {
		rule = e.Delete
	}
	// The count of a where reveals columns that a total lacks, so a total does not excuse it.
	isTotal := func(v view) bool { return v.query.Definition().Derived() }
	if lists := slices.DeleteFunc(slices.Clone(views), isTotal); m.Where != "" && len(lists) > 0 {
		views = lists
	}
	hasRule := cmp.Or(rule, e.Write, m.Require, e.ImportedPolicies) != "" || e.RowSecurity || slices.ContainsFunc(conditionOf(m.Where), isActor)
	if len(m.Insert) > 0 || hasRule || slices.ContainsFunc(views, func(v view) bool { return v.restriction(e, m) == "" }) {
		return nil
	}
	return []finding.Finding{mutationNamed(m.Name).warn(CodeWider,
		fmt.Sprintf("it can change rows that its user cannot query: the %s of query %q does not apply to writes", views[0].restriction(e, m), views[0].query.Name),
		fmt.Sprintf(`move the condition to the visible or write of entity %q; set write: "TRUE" there if this is intended`, e.Name))}
}

// widerColumns warns if an entity without queries returns a column that the queries of another
// entity over its table show only to some users.
func widerColumns(cfg config.Config, m config.Mutation, e config.Entity) []finding.Finding {
	var views []view
	for _, other := range entitiesOver(cfg, tableOf(e)) {
		views = append(views, viewsOf(cfg, other.Name)...)
	}
	isPrivate := func(column string) bool {
		return entityShows(e, column) && !slices.ContainsFunc(views, func(v view) bool { return v.shows(column) && v.restriction(e, m) == "" })
	}
	for _, v := range views {
		const unlisted = "*" // stands for the columns that no declaration names
		if slices.ContainsFunc(v.columns, isPrivate) || len(v.columns) == 0 && isPrivate(unlisted) {
			return []finding.Finding{mutationNamed(m.Name).warn(CodeWider,
				fmt.Sprintf("entity %q has no queries, so it returns columns that query %q shows only to some users", e.Name, v.query.Name),
				fmt.Sprintf("list the columns of entity %q that every user of the mutation may see", e.Name))}
		}
	}
	return nil
}
