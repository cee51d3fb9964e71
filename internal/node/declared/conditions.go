package declared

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
	// Args are the arguments of a named rule.
	Args []string
}

// ReadsInputs reports whether the condition may read what a client sends. Access rules may not.
func (c Condition) ReadsInputs() bool {
	return c.Kind == "mutation" || c.Kind == "query" && c.Key != "visible"
}

// Conditions returns the conditions of all declarations, except those copied from policies into an
// entity.
func (c All) Conditions() (all []Condition) {
	add := func(kind, name, table string, byKey map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			if byKey[key] != "" {
				all = append(all, Condition{Kind: kind, Name: name, Key: key, Table: table, SQL: byKey[key]})
			}
		}
	}
	for _, r := range c.Rules {
		all = append(all, Condition{Kind: "rule", Name: r.Name, Key: "where", SQL: r.Where, Args: r.Args})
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
			add("query", q.Name, tables[inc.Entity()], map[string]string{"include " + strings.Join(inc.Path, "."): inc.Where})
		}
	}
	for _, m := range c.Mutations {
		add("mutation", m.Name, "", map[string]string{"require": m.Require})
		for _, w := range m.PlainWrites() {
			add("mutation", m.Name, tables[w.Entity], map[string]string{"where": w.Where})
		}
	}
	for _, g := range c.RowGuards {
		add("pattern", g.Pattern, tables[g.Row.Entity], map[string]string{"row.write": g.Row.Write})
	}
	return all
}

// Entity returns the name of the entity that an include reads. An aggregate names it together with
// a column.
func (inc Include) Entity() string {
	aggregated, _, _ := strings.Cut(cmp.Or(inc.Sum, inc.Min, inc.Max), ".")
	return cmp.Or(inc.One, inc.Many, inc.Count, aggregated)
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
