package config

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/query"
)

// Rule declares a named condition: see query.Rule.
type Rule struct {
	Name  string   `koanf:"name" yaml:"name"`
	Args  []string `koanf:"args" yaml:"args"`
	Where string   `koanf:"where" yaml:"where"`

	Accept nameList `koanf:"accept" yaml:"accept,omitempty"`
}

// Definition returns the rule as the node takes it.
func (r Rule) Definition() query.Rule { return query.Rule{Name: r.Name, Args: r.Args, Where: r.Where} }

// Set declares a named SELECT: see query.Set.
type Set struct {
	Name       string            `koanf:"name" yaml:"name,omitempty"`
	SQL        string            `koanf:"sql" yaml:"sql,omitempty"`
	Watch      map[string]string `koanf:"watch" yaml:"watch,omitempty"`
	Entities   []string          `koanf:"entities" yaml:"entities,omitempty"`
	Unfiltered bool              `koanf:"unfiltered" yaml:"unfiltered,omitempty"`

	Accept nameList `koanf:"accept" yaml:"accept,omitempty"`
}

// Definition returns the set as the node takes it.
func (s Set) Definition() query.Set {
	return query.Set{Name: s.Name, SQL: s.SQL, Watch: s.Watch, Entities: s.Entities, Unfiltered: s.Unfiltered}
}

// nameList is a list, or one name by itself.
type nameList []string

type pageConfig struct {
	Size int `koanf:"size" yaml:"size"`
	Max  int `koanf:"max" yaml:"max"`
}

// defaultOrders makes the first of a query's orders its default. Only the syntax tree knows which
// one that is.
func defaultOrders(root *yaml.Node, settings map[string]any) {
	var file struct{ Queries []struct{ Orders yaml.Node } }
	queries, _ := settings["queries"].([]any)
	if root.Decode(&file) != nil || len(file.Queries) != len(queries) {
		return // checkKeys reports other shapes
	}
	for i, q := range file.Queries {
		if q.Orders.Alias != nil {
			q.Orders = *q.Orders.Alias
		}
		if declared, ok := queries[i].(map[string]any); ok && declared["order"] == nil && len(q.Orders.Content) > 0 {
			declared["order"] = q.Orders.Content[0].Value
		}
	}
}

// Include declares related rows or an aggregate: see query.Include.
type Include struct {
	One     string             `koanf:"one" yaml:"one,omitempty"`
	Many    string             `koanf:"many" yaml:"many,omitempty"`
	Count   string             `koanf:"count" yaml:"count,omitempty"`
	Sum     string             `koanf:"sum" yaml:"sum,omitempty"`
	Min     string             `koanf:"min" yaml:"min,omitempty"`
	Max     string             `koanf:"max" yaml:"max,omitempty"`
	By      any                `koanf:"by" yaml:"by,omitempty"` // a column, or a mapping of columns
	Through string             `koanf:"through" yaml:"through,omitempty"`
	Where   string             `koanf:"where" yaml:"where,omitempty"`
	Order   string             `koanf:"order" yaml:"order,omitempty"`
	Limit   int                `koanf:"limit" yaml:"limit,omitempty"`
	Columns []string           `koanf:"columns" yaml:"columns,omitempty"`
	Include map[string]Include `koanf:"include" yaml:"include,omitempty"`
}

func includes(all map[string]Include) map[string]query.Include {
	out := map[string]query.Include{}
	for name, c := range all {
		inc := query.Include{
			One: c.One, Many: c.Many, Count: c.Count, Sum: c.Sum, Min: c.Min, Max: c.Max, On: map[string]string{}, Through: c.Through,
			Where: c.Where, Order: c.Order, Limit: c.Limit, Columns: c.Columns, Include: includes(c.Include),
		}
		inc.By, _ = c.By.(string)
		on, _ := c.By.(map[string]any)
		for related, parent := range on {
			inc.On[related] = fmt.Sprint(parent)
		}
		out[name] = inc
	}
	return out
}
