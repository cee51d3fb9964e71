package config

import (
	"fmt"
	"slices"
	"strings"
)

// Acceptable has the codes of the findings that refuse a configuration, unless their declaration
// lists the code in accept. They come from heuristics, so a flagged rule can be right.
var Acceptable = []string{
	"RULE_WITHOUT_PARENTHESES", "SUBQUERY_UNFILTERED", "RULE_WRONG_TABLE", "RULE_WITHOUT_JOIN", "CONDITION_SUSPECT",
	"MUTATION_WITHOUT_RULE", "ACCESS_ESCALATION", "REFERENCE_UNCHECKED", "WRITE_WIDER_THAN_QUERIES",
	"WRITE_ALWAYS_FORBIDDEN", "WHERE_UNBOUNDED", "DENY_LIST_FILTERED", "HIDDEN_DATA_LEAK", "HIDDEN_DATA_RETURNED",
	"DOCUMENT_EXPOSED", "DOCUMENT_SHARED", "EXPRESSION_AS_TEXT",
}

// Declaration is one item of a list such as entities or channels.
type Declaration struct {
	List  string // the key of its list
	Index int
	// Name is its name or its pattern.
	Name   string
	Accept []string
}

// String returns the place with which an error begins, so that [Locate] finds its line.
func (d Declaration) String() string { return fmt.Sprintf("%s[%d] %q", d.List, d.Index, d.Name) }

// listsOf has the lists in which each kind of declaration can be.
var listsOf = map[string][]string{
	"rule": {"rules"}, "set": {"sets"}, "entity": {"entities"}, "query": {"queries"}, "mutation": {"mutations"},
	"document": {"documents"}, "pattern": {"channels", "objects", "durable_streams", "documents"},
}

// Find returns the first declaration of a kind, such as entity, that has a name. It returns the
// zero value if there is none.
func (c *Config) Find(kind, name string) Declaration {
	for _, d := range c.declarations() {
		if d.Name == name && slices.Contains(listsOf[kind], d.List) {
			return d
		}
	}
	return Declaration{}
}

func (c *Config) declarations() (all []Declaration) {
	for i, r := range c.Rules {
		all = append(all, Declaration{"rules", i, r.Name, r.Accept})
	}
	for i, s := range c.Sets {
		all = append(all, Declaration{"sets", i, s.Name, s.Accept})
	}
	for i, e := range c.Entities {
		all = append(all, Declaration{"entities", i, e.Name, e.Accept})
	}
	for i, q := range c.Queries {
		all = append(all, Declaration{"queries", i, q.Name, q.Accept})
	}
	for i, m := range c.Mutations {
		all = append(all, Declaration{"mutations", i, m.Name, m.Accept})
	}
	for i, ch := range c.Channels {
		all = append(all, Declaration{"channels", i, ch.Pattern, ch.Accept})
	}
	for i, o := range c.Objects {
		all = append(all, Declaration{"objects", i, o.Pattern, o.Accept})
	}
	for i, s := range c.DurableStreams {
		all = append(all, Declaration{"durable_streams", i, s.Pattern, s.Accept})
	}
	for i, d := range c.Documents {
		all = append(all, Declaration{"documents", i, d.Pattern, d.Accept})
	}
	return all
}

func (c *Config) checkAccepted() error {
	for _, d := range c.declarations() {
		for _, code := range d.Accept {
			if !slices.Contains(Acceptable, code) {
				return Errorf("%s: accept has %q, want one of %s", d, code, strings.Join(Acceptable, ", "))
			}
		}
	}
	return nil
}
