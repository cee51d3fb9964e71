package scaffold

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
)

const (
	pageSize    = 50
	maxIncludes = 8
)

// Queries says which queries a table gets.
type Queries string

// The choices.
const (
	PerTable Queries = "per-table" // a list
	PerKey   Queries = "per-key"   // also one for each foreign key
	Auto     Queries = "auto"      // PerKey for up to maxTablesPerKey tables
)

// maxTablesPerKey keeps the file of a large schema short enough to review.
const maxTablesPerKey = 50

// junction is a many-to-many relation, seen from one side.
type junction struct {
	through   *Entity
	near, far survey.ForeignKey
}

func (p *Plan) compiles(e *Entity, d query.Definition) bool {
	d.Name, d.Entity, d.EntityVisible, d.Columns = e.list, e.Name, p.catalog.Entities[e.Name].Visible, e.shown
	_, err := query.CompileWith(d, e.Table.Def, p.catalog)
	return err == nil
}

// proposeList adds the query that lists a table, with related rows.
func (p *Plan) proposeList(e *Entity) {
	list := query.Definition{Name: e.list, Order: e.order(), Page: query.Page{Size: pageSize}}
	if !p.compiles(e, list) {
		list = query.Definition{Name: e.list, Limit: pageSize}
	}
	list.Include = p.includes(e, list)
	list = p.withFilterAndSort(e, list, "")
	e.Queries = []query.Definition{list}
}

// proposeQueriesByKey adds a variant of the list for each foreign key.
func (p *Plan) proposeQueriesByKey(e *Entity) {
	list := e.Queries[0]
	for _, k := range e.Table.ForeignKeys {
		by := list
		by.Include = maps.Clone(list.Include) // without the parent, which is the same for all rows
		maps.DeleteFunc(by.Include, func(_ string, include query.Include) bool {
			return include.By == k.Columns[0] || len(include.On) == 1 && include.On[k.Targets[0]] == k.Columns[0]
		})
		reserved := namespace{"order": true, "limit": true, "from": true, "reverse": true, "filter": true, "sort": true}
		by.Where = survey.Quote(k.Columns[0]) + " = $" + parameter(k.Columns[0], reserved)
		if len(k.Columns) == 1 && e.shows(k.Columns) && !e.isKey(k.Columns) && p.compiles(e, by) {
			by.Name = p.names.take(camel(e.list + "_by_" + relationName(k)))
			e.Queries = append(e.Queries, p.withFilterAndSort(e, by, k.Columns[0]))
		}
	}
}

func (p *Plan) includes(e *Entity, list query.Definition) map[string]query.Include {
	list.Include = map[string]query.Include{}
	taken := namespace{}
	for name := range e.Table.Columns {
		taken.take(name)
	}
	add := func(name string, include query.Include) {
		if taken[strings.ToLower(name)] {
			name += "Row"
		}
		name = taken.take(name)
		if list.Include[name] = include; len(list.Include) > maxIncludes || !p.compiles(e, list) {
			delete(list.Include, name)
		}
	}
	for _, k := range e.Table.ForeignKeys {
		target := p.byTable[k.Name]
		if target == nil || !e.shows(k.Columns) || !target.shows(k.Targets) {
			continue
		}
		include := query.Include{One: target.Name, By: k.Columns[0]}
		if !target.isKey(k.Targets) {
			include.By, include.On = "", map[string]string{}
			for i, column := range k.Targets {
				include.On[column] = k.Columns[i]
			}
		}
		if target != e && include.By != "" && target.Table.Def.Column(include.By) >= 0 {
			// The file alone would not say whose column the short form names.
			include = query.Include{One: target.Name, On: map[string]string{k.Targets[0]: k.Columns[0]}}
		}
		add(relationName(k), include)
	}
	for _, j := range e.junctions {
		target := p.byTable[j.far.Name]
		through := fmt.Sprintf("VISIBLE %s (%s, %s)", j.through.Name, survey.Quote(j.near.Columns[0]), survey.Quote(j.far.Columns[0]))
		add(target.list, query.Include{Many: target.Name, Through: through, Limit: pageSize})
	}
	return list.Include
}

// noteJunction recognizes a table that has two foreign keys and no data of its own.
func (p *Plan) noteJunction(e *Entity) {
	keys := e.Table.ForeignKeys
	if len(keys) != 2 || slices.ContainsFunc(keys, func(k survey.ForeignKey) bool {
		return p.byTable[k.Name] == nil || !p.byTable[k.Name].isKey(k.Targets) || !e.shows(k.Columns)
	}) {
		return
	}
	for name := range e.Table.Columns {
		if name != "id" && name != keys[0].Columns[0] && name != keys[1].Columns[0] && !createdName.MatchString(snake.Case(name)) && !updatedName.MatchString(snake.Case(name)) {
			return
		}
	}
	for i, k := range keys {
		side := p.byTable[k.Name]
		side.junctions = append(side.junctions, junction{e, k, keys[1-i]})
	}
}

func relationName(k survey.ForeignKey) string {
	if name := strings.TrimSuffix(snake.Case(k.Columns[0]), "_id"); len(k.Columns) == 1 && len(name) > 2 {
		return camel(name)
	}
	return camel(singular(snake.Case(k.Table)))
}

func (e *Entity) shows(columns []string) bool {
	return !slices.ContainsFunc(columns, func(c string) bool { return !slices.Contains(e.shown, c) })
}

// isKey reports whether the columns are a primary key of one column.
func (e *Entity) isKey(columns []string) bool {
	return len(columns) == 1 && slices.Equal(e.Table.Def.Key, []int{e.Table.Def.Column(columns[0])})
}

// order sorts by position, or else newest first. An integer key is preferred: it has an index.
func (e *Entity) order() string {
	find := func(pattern *regexp.Regexp) int {
		return slices.IndexFunc(e.shown, func(name string) bool { return pattern.MatchString(snake.Case(name)) })
	}
	if i := find(positionName); i >= 0 {
		return survey.Quote(e.shown[i])
	}
	if key := e.Table.Def.Columns[e.Table.Def.Key[0]]; len(e.Table.Def.Key) == 1 && key.Type.Kind == row.Int {
		return survey.Quote(key.Name) + " DESC"
	}
	if i := find(createdName); i >= 0 {
		return survey.Quote(e.shown[i]) + " DESC"
	}
	return ""
}

var parameterName = regexp.MustCompile(`^[A-Za-z]\w{0,55}$`)

// parameter names the input for a column.
func parameter(column string, taken namespace) string {
	if !parameterName.MatchString(column) {
		column = camel(column)
	}
	if column == "now" || column == "actor" {
		column += "Value"
	}
	return taken.take(column)
}
