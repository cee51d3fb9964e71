package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Condition is a SQL condition with its place in the configuration.
type Condition struct {
	// Kind and Name identify the declaration, and Key is the key that holds the condition.
	Kind, Name, Key string
	// Table has the rows that it judges. It is empty for a named rule and a require.
	Table string
	SQL   string
}

// Conditions returns the conditions of all declarations, except those copied from policies into an
// entity.
func (c *Config) Conditions() (all []Condition) {
	add := func(kind, name, table string, byKey map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			if byKey[key] != "" {
				all = append(all, Condition{Kind: kind, Name: name, Key: key, Table: table, SQL: byKey[key]})
			}
		}
	}
	for _, r := range c.Rules {
		add("rule", r.Name, "", map[string]string{"where": r.Where})
	}
	tables := map[string]string{}
	for _, e := range c.Entities {
		tables[e.Name] = e.From
		if e.ImportedPolicies == "" {
			add("entity", e.Name, e.From, map[string]string{
				"visible": e.Visible, "write": e.Write, "insert": e.Insert, "update": e.Update, "update_check": e.UpdateCheck, "delete": e.Delete,
			})
		}
	}
	for _, q := range c.Queries {
		add("query", q.Name, cmp.Or(q.From, tables[q.Entity]), map[string]string{"visible": q.Visible, "where": q.Where})
		for _, inc := range q.AllIncludes() {
			entity, _, _ := strings.Cut(cmp.Or(inc.One, inc.Many, inc.Count, inc.Sum, inc.Min, inc.Max), ".")
			add("query", q.Name, tables[entity], map[string]string{"include " + strings.Join(inc.Path, "."): inc.Where})
		}
	}
	for _, m := range c.Mutations {
		add("mutation", m.Name, "", map[string]string{"require": m.Require})
		for _, w := range m.PlainWrites() {
			add("mutation", m.Name, tables[w.Entity], map[string]string{"where": w.Where})
		}
	}
	for _, g := range c.RowGuards() {
		add("pattern", g.Pattern, tables[g.Row.Entity], map[string]string{"row.write": g.Row.Write})
	}
	return all
}

// PlacedInclude is an include with the names that lead to it.
type PlacedInclude struct {
	Include
	Path []string
}

// AllIncludes returns the includes of all levels, each before its own.
func (q Query) AllIncludes() []PlacedInclude { return placeIncludes(nil, q.Include) }

func placeIncludes(parent []string, includes map[string]Include) (all []PlacedInclude) {
	for _, name := range slices.Sorted(maps.Keys(includes)) {
		path := append(slices.Clone(parent), name)
		all = append(all, PlacedInclude{includes[name], path})
		all = append(all, placeIncludes(path, includes[name].Include)...)
	}
	return all
}
