// Package declared has the declarations of a node as plain values. A configuration file decodes
// into them, and a Go program's declarations are converted to them, so that package verdict judges
// both alike. It imports neither CEL nor YAML, and so a Go program links neither.
package declared

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// ByApp marks a decision that the application makes by code of its own: in its backend, or in a Go
// function.
const ByApp = "app"

// All has the declarations that decide about access to the database.
type All struct {
	Rules     []Rule
	Sets      []Set
	Entities  []Entity
	Queries   []Query
	Mutations []Mutation
	RowGuards []GuardedPattern

	Engine row.Engine
	// Outline returns the structure of a guard or a policy in CEL, as the tokens of an SQL
	// condition. It is nil for a Go program, which has no CEL.
	Outline func(expression string) []string
}

// Tables returns the tables that the entities and the queries name.
func (c All) Tables() (names []row.Name) {
	for _, e := range c.Entities {
		names = append(names, row.ParseName(c.Engine, e.From))
	}
	for _, q := range c.Queries {
		if q.From != "" {
			names = append(names, row.ParseName(c.Engine, q.From))
		}
	}
	return names
}

// Declaration is one item of a list such as entities or channels.
type Declaration struct {
	Kind  string // such as entity
	List  string // the key of its list
	Index int
	// Name is its name or its pattern.
	Name   string
	Accept []string

	aliases []string
}

// String returns the place with which an error begins, by which its line in a file is found.
func (d Declaration) String() string { return fmt.Sprintf("%s[%d] %q", d.List, d.Index, d.Name) }

// Named returns all declarations but the patterns, in the order in which they are made.
func (c All) Named() []Declaration {
	return slices.Concat(c.ofKind("rule"), c.ofKind("set"), c.ofKind("entity"), c.ofKind("query"), c.ofKind("mutation"))
}

// Find returns the first declaration of a kind that has a name, or the zero value.
func (c All) Find(kind, name string) Declaration {
	list := c.ofKind(kind)
	if i := slices.IndexFunc(list, func(d Declaration) bool { return d.Name == name }); i >= 0 {
		return list[i]
	}
	return Declaration{}
}

func (c All) ofKind(kind string) (list []Declaration) {
	switch kind {
	case "rule":
		for i, r := range c.Rules {
			list = append(list, Declaration{kind, "rules", i, r.Name, r.Accept, nil})
		}
	case "set":
		for i, s := range c.Sets {
			list = append(list, Declaration{kind, "sets", i, s.Name, s.Accept, nil})
		}
	case "entity":
		for i, e := range c.Entities {
			list = append(list, Declaration{kind, "entities", i, e.Name, e.Accept, nil})
		}
	case "query":
		for i, q := range c.Queries {
			list = append(list, Declaration{kind, "queries", i, q.Name, q.Accept, nil})
		}
	case "mutation":
		for i, m := range c.Mutations {
			list = append(list, Declaration{kind, "mutations", i, m.Name, m.Accept, m.Aliases})
		}
	case "pattern", "document":
		for _, g := range c.RowGuards {
			if kind == "pattern" || g.Updates != "" {
				list = append(list, Declaration{kind, g.List, g.Index, g.Pattern, g.Accept, nil})
			}
		}
	}
	return list
}
