package accesslint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// view is a query over an entity, or an include of the entity in a query.
type view struct {
	query    *declared.Query
	columns  []string // empty means all
	where    string   // with those of the includes on its way
	included bool
}

func viewsOf(cfg declared.All, entity string) (views []view) {
	var addIncludes func(parent view, includes map[string]declared.Include)
	addIncludes = func(parent view, includes map[string]declared.Include) {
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
func includesEntity(includes map[string]declared.Include, entity string) bool {
	for _, inc := range includes {
		if cmp.Or(inc.One, inc.Many) == entity || includesEntity(inc.Include, entity) {
			return true
		}
	}
	return false
}

func (v view) shows(column string) bool { return len(v.columns) == 0 || hasName(v.columns, column) }

// admitsAllOf reports whether the view's guard allows everybody whom that of a mutation allows.
func (v view) admitsAllOf(m declared.Mutation) bool {
	own, other := strings.TrimSpace(v.query.Guard), strings.TrimSpace(m.Guard)
	return isPublic(own) || own == other && own != declared.ByApp || openGuard.MatchString(own) && !isPublic(other)
}

// isRestricted reports whether the view keeps some users of a mutation from rows of the entity.
func (v view) isRestricted(e declared.Entity, m declared.Mutation) bool {
	adds := func(sql string) bool { return restricts(sql) && !isSameRule(sql, e.Visible) }
	return adds(v.query.Visible) || v.query.Policy != "" && v.query.Policy != e.Policy ||
		adds(v.where) && mentionsActor(normalForm(v.where)) ||
		openGuard.MatchString(m.Guard) && !v.admitsAllOf(m)
}

// Wider names each mutation whose response has more columns than the queries of its table show.
func Wider(cfg declared.All) (found []finding.Finding) {
	for _, m := range plainWrites(cfg) {
		if e := cfg.EntityNamed(m.Entity); e.Name != "" && !m.Delete && len(viewsOf(cfg, e.Name)) == 0 {
			found = append(found, widerColumns(cfg, m, e)...)
		}
	}
	return slices.Compact(found)
}

// widerColumns warns if an entity without queries returns a column that the queries of another
// entity over its table show only to some users.
func widerColumns(cfg declared.All, m declared.Mutation, e declared.Entity) []finding.Finding {
	var views []view
	for _, other := range entitiesOver(cfg, tableOf(e)) {
		views = append(views, viewsOf(cfg, other.Name)...)
	}
	isPrivate := func(column string) bool {
		return entityShows(e, column) && !slices.ContainsFunc(views, func(v view) bool { return v.shows(column) && !v.isRestricted(e, m) })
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
