// Package exposure tracks the columns that queries show, and to whom, so that writes reveal no
// others.
package exposure

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Columns is safe for concurrent use. The zero value is ready to use. A public struct has such a
// field, so what only Tidewire needs are functions and not methods.
type Columns struct {
	mu      sync.RWMutex
	sources []source
}

// source is an entity, or a query that names its table.
type source struct {
	from  string
	whole *View // counts while there are no views
	views []*View
}

// AddEntity records an entity. Until it has a query, all of its columns count as shown.
func (c *Columns) AddEntity(name, from string, columns []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	whole := &View{Entity: name, Columns: slices.Clone(columns), secrets: &sync.Map{}}
	c.sources = append(c.sources, source{from: from, whole: whole})
}

// NoteSecrets makes the views of a table show its secret columns only if they list them. Views are
// declared without the database, so whoever has described the table calls this.
func NoteSecrets(c *Columns, name row.Name, table *row.Table) {
	for _, v := range Views(c, "", name) {
		for _, column := range table.Columns {
			if column.Secret {
				v.secrets.Store(column.Name, true)
			}
		}
	}
}

// AddQuery records an unrestricted query over an entity or, if that is empty, over a table.
func (c *Columns) AddQuery(entity, from string, columns []string) {
	c.add(from, &View{Entity: entity, Columns: columns})
}

// Declare records a query and its includes.
func Declare(c *Columns, q *Query) {
	def := q.Definition
	c.add(def.From, &View{Query: q, Entity: def.Entity, Columns: def.Exposed()})
	c.addIncludes(q, nil, def.Include)
}

func (c *Columns) addIncludes(q *Query, parent []string, includes map[string]query.Include) {
	for _, name := range slices.Sorted(maps.Keys(includes)) {
		inc, path := includes[name], append(slices.Clip(parent), name)
		if entity := cmp.Or(inc.One, inc.Many); entity != "" {
			c.add("", &View{Query: q, Path: path, Entity: entity, Columns: inc.Columns})
			c.addIncludes(q, path, inc.Include)
		}
	}
}

func (c *Columns) add(from string, v *View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v.Columns = slices.Clone(v.Columns)
	if v.Entity == "" {
		v.secrets = &sync.Map{}
		c.sources = append(c.sources, source{from: from, whole: v})
		return
	}
	for i, s := range c.sources {
		if s.whole.Entity != v.Entity {
			continue
		}
		v.secrets = s.whole.secrets
		v.Columns = slices.DeleteFunc(v.Columns, func(name string) bool { return !s.whole.Shows(name) })
		if v.Columns == nil {
			v.Columns = s.whole.Columns
		}
		c.sources[i].views = append(s.views, v)
	}
}

// Views returns the views of an entity or, if that is empty, all those of a table.
func Views(c *Columns, entity string, table row.Name) (views []*View) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, s := range c.sources {
		switch {
		case entity != "" && s.whole.Entity != entity, entity == "" && !s.reads(table):
		case s.views == nil:
			views = append(views, s.whole)
		default:
			views = append(views, s.views...)
		}
	}
	return views
}

// Count returns a number that grows with each declaration.
func Count(c *Columns) (n int) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, s := range c.sources {
		n += 1 + len(s.views)
	}
	return n
}

// Shown reports whether a query of the entity shows a column to anybody. With an empty entity, any
// query of the table counts, and a table that nothing declares has no restriction.
func (c *Columns) Shown(entity string, table row.Name, column string) bool {
	views := Views(c, entity, table)
	return views == nil || slices.ContainsFunc(views, func(v *View) bool { return v.Shows(column) })
}

func (s source) reads(table row.Name) bool {
	return strings.EqualFold(s.from, table.String()) ||
		strings.EqualFold(s.from, table.Table) && (table.Schema == "public" || table.Schema == "main")
}
