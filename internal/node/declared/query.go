package declared

import (
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/query"
)

// Rule declares a named condition: see query.Rule.
type Rule struct {
	Name  string   `koanf:"name" yaml:"name"`
	Args  []string `koanf:"args" yaml:"args"`
	Where string   `koanf:"where" yaml:"where"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

// Definition returns the rule as the node takes it.
func (r Rule) Definition() query.Rule { return query.Rule(r) }

// Set declares a named SELECT: see query.Set.
type Set struct {
	Name       string            `koanf:"name" yaml:"name,omitempty"`
	SQL        string            `koanf:"sql" yaml:"sql,omitempty"`
	Watch      map[string]string `koanf:"watch" yaml:"watch,omitempty"`
	Entities   []string          `koanf:"entities" yaml:"entities,omitempty"`
	Unfiltered bool              `koanf:"unfiltered" yaml:"unfiltered,omitempty"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

// Definition returns the set as the node takes it.
func (s Set) Definition() query.Set { return query.Set(s) }

// Query declares a live query: see query.Definition.
type Query struct {
	Name    string   `koanf:"name" yaml:"name"`
	Entity  string   `koanf:"entity" yaml:"entity"`
	From    string   `koanf:"from" yaml:"from"`
	Where   string   `koanf:"where" yaml:"where"`
	Visible string   `koanf:"visible" yaml:"visible,omitempty"`
	Policy  string   `koanf:"policy" yaml:"policy,omitempty"`
	Order   string   `koanf:"order" yaml:"order"`
	Limit   int      `koanf:"limit" yaml:"limit"`
	Columns []string `koanf:"columns" yaml:"columns,omitempty"`
	Guard   string   `koanf:"guard" yaml:"guard"`

	Every  time.Duration     `koanf:"every" yaml:"every,omitempty"`
	Orders map[string]string `koanf:"orders" yaml:"orders,omitempty"`
	Filter []string          `koanf:"filter" yaml:"filter,omitempty"`
	Sort   []string          `koanf:"sort" yaml:"sort,omitempty"`
	Page   Page              `koanf:"page" yaml:"page,omitempty"`

	Include map[string]Include `koanf:"include" yaml:"include,omitempty"`

	Group  []string          `koanf:"group" yaml:"group,omitempty"`
	Values map[string]string `koanf:"values" yaml:"values,omitempty"`

	SQL        string            `koanf:"sql" yaml:"sql,omitempty"`
	Key        []string          `koanf:"key" yaml:"key,omitempty"`
	Watch      map[string]string `koanf:"watch" yaml:"watch,omitempty"`
	Entities   []string          `koanf:"entities" yaml:"entities,omitempty"`
	Unfiltered bool              `koanf:"unfiltered" yaml:"unfiltered,omitempty"`

	RowSecurity bool `koanf:"row_security" yaml:"row_security,omitempty"`

	Input []Param `koanf:"input" yaml:"input"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

// Param declares an input of a query: see query.Param.
type Param struct {
	Name     string `koanf:"name" yaml:"name"`
	Type     string `koanf:"type" yaml:"type"`
	List     bool   `koanf:"list" yaml:"list"`
	Optional bool   `koanf:"optional" yaml:"optional"`
	Max      int    `koanf:"max" yaml:"max"`
}

// Definition returns the query as the node takes it.
func (q Query) Definition() query.Definition {
	d := query.Definition{Name: q.Name, From: q.From, Where: q.Where, Visible: q.Visible, Order: q.Order, Limit: q.Limit, Columns: NoneIsNil(q.Columns)}
	d.Every, d.Orders, d.Page, d.Include = q.Every, q.Orders, query.Page(q.Page), includes(q.Include)
	d.Filter, d.Sort = q.Filter, q.Sort
	d.Group, d.Values = q.Group, q.Values
	d.SQL, d.Key, d.Watch, d.Entities, d.Unfiltered = q.SQL, q.Key, q.Watch, q.Entities, q.Unfiltered
	d.RowSecurity = q.RowSecurity
	for _, p := range q.Input {
		if d.Input == nil {
			d.Input = map[string]query.Param{}
		}
		d.Input[p.Name] = query.Param{Type: p.Type, List: p.List, Optional: p.Optional, Max: p.Max}
	}
	return d
}

// Page makes a query paginated: see query.Page.
type Page struct {
	Size int `koanf:"size" yaml:"size"`
	Max  int `koanf:"max" yaml:"max"`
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
