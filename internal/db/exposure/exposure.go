// Package exposure tracks the columns that queries show, so that writes reveal no others.
package exposure

import (
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/live/row"
)

// Columns is safe for concurrent use. The zero value is ready to use.
type Columns struct {
	mu      sync.RWMutex
	sources []source
}

// source is an entity, or a query that names its table. A nil list means all columns.
type source struct {
	entity, from string
	columns      []string
	queries      [][]string
}

// AddEntity records an entity. Until it has a query, all of its columns count as shown.
func (c *Columns) AddEntity(name, from string, columns []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sources = append(c.sources, source{entity: name, from: from, columns: slices.Clone(columns)})
}

// AddQuery records a query over an entity or, if that is empty, over a table.
func (c *Columns) AddQuery(entity, from string, columns []string) {
	if entity == "" {
		c.AddEntity("", from, columns)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, s := range c.sources {
		if s.entity == entity {
			c.sources[i].queries = append(s.queries, slices.Clone(columns))
		}
	}
}

// Shown reports whether a query of the entity shows a column. With an empty entity, any query of
// the table counts, and a table that nothing declares has no restriction.
func (c *Columns) Shown(entity string, table row.Name, column string) bool {
	has := func(list []string) bool { return list == nil || slices.Contains(list, column) }
	c.mu.RLock()
	defer c.mu.RUnlock()
	declared := false
	for _, s := range c.sources {
		if entity != "" && s.entity != entity || entity == "" && !s.reads(table) {
			continue
		}
		if has(s.columns) && (s.queries == nil || slices.ContainsFunc(s.queries, has)) {
			return true
		}
		declared = true
	}
	return !declared
}

func (s source) reads(table row.Name) bool {
	return strings.EqualFold(s.from, table.String()) ||
		strings.EqualFold(s.from, table.Table) && (table.Schema == "public" || table.Schema == "main")
}
