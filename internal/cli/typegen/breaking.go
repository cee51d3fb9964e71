package typegen

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/write/inputs"
)

// comparison collects the changes between two modules that break a page built with the older one.
// Such a page must be able to read every new row, and the server must accept every old input.
type comparison struct {
	old, next module
	subject   definition
	changes   []string
}

// breakingChanges describes each of those changes in one line.
func breakingChanges(old, next []byte) []string {
	c := comparison{old: parseModule(old), next: parseModule(next)}
	for _, before := range c.old.definitions {
		c.subject = before
		at := slices.IndexFunc(c.next.definitions, func(d definition) bool {
			sameName := patternParameter.ReplaceAllString(d.name, "{}") == patternParameter.ReplaceAllString(before.name, "{}")
			return d.kind == before.kind && (sameName || slices.Contains(d.aliases, before.name))
		})
		if at < 0 {
			c.add("was removed; keep it%s", c.forMutation(", or list its name in the aliases of its successor"))
			continue
		}
		after := c.next.definitions[at]
		c.old.serverNames, c.next.serverNames = before.serverNames, after.serverNames
		for _, alias := range before.aliases {
			if !slices.Contains(after.aliases, alias) && alias != after.name {
				c.add("the alias %s was removed", alias)
			}
		}
		c.input("", before.input, after.input, before.rules, after.rules)
		if before.output != "null" { // No page reads a result that was always null.
			c.output("", before.output, after.output)
		}
	}
	return c.changes
}

func (c *comparison) add(format string, args ...any) {
	c.changes = append(c.changes, fmt.Sprintf("%s %q: ", c.subject.kind, inside(c.subject.name))+fmt.Sprintf(format, args...))
}

func (c *comparison) forMutation(text string) string {
	if c.subject.kind == "mutation" {
		return text
	}
	return ""
}

func pathTo(path, member string) string { return strings.TrimPrefix(path+"."+member, ".") }

// output compares a row, a result, or the member of one at a path.
func (c *comparison) output(path, oldType, nextType string) {
	old, next := c.old.parseType(oldType), c.next.parseType(nextType)
	noun := cmp.Or(c.forMutation("result"), "column")
	if !old.accepts(next) {
		c.add("%s changed from %s to %s", strings.TrimSpace(noun+" "+path), oldType, nextType)
		return
	}
	if old.item != "" && next.item != "" {
		c.output(path, old.item, next.item)
	}
	for _, before := range old.members {
		name := pathTo(path, before.name)
		after, found := next.member(before.name)
		switch {
		case !found:
			c.add("%s %s was removed; keep it until no page reads it", noun, name)
		// In the row of a query, only a pending insert lacks an optional column.
		case after.optional && !before.optional && c.subject.kind == "mutation":
			c.add("%s %s may now be missing", noun, name)
		default:
			c.output(name, before.typ, after.typ)
		}
	}
}

// input compares an input, or the member of one at a path. The rules are those of its members.
func (c *comparison) input(path, oldType, nextType string, oldRules, nextRules inputs.Rules) {
	old, next := c.old.parseType(oldType), c.next.parseType(nextType)
	if !next.accepts(old) {
		c.add("%s changed from %s to %s", strings.TrimSpace("input "+path), oldType, nextType)
		return
	}
	if old.item != "" && next.item != "" {
		c.input(path, old.item, next.item, oldRules, nextRules)
	}
	var accepted []string
	for _, after := range next.members {
		name := pathTo(path, after.name)
		rule := cmp.Or(nextRules.Find(after.name), &inputs.Rule{})
		names := append([]string{after.name}, rule.Aliases...)
		accepted = append(accepted, names...)
		before, found := old.member(names...)
		if !after.optional && (!found || before.optional) {
			c.add("input %s is now required; make it optional%s", name, c.forMutation(", give it a default, or convert queued writes with upgrade"))
		}
		if found {
			oldRule := cmp.Or(oldRules.Find(before.name), &inputs.Rule{})
			c.limits(name, oldRule, rule)
			c.input(name, before.typ, after.typ, oldRule.Members, rule.Members)
		}
	}
	for _, before := range old.members {
		if next.isObject && !next.isOpen && !slices.Contains(accepted, before.name) {
			c.add("input %s was removed; keep it%s", pathTo(path, before.name), c.forMutation(", or list it in the aliases of its successor"))
		}
	}
}

func (c *comparison) limits(name string, old, next *inputs.Rule) {
	if narrows(old.Length, next.Length) || narrows(old.Range, next.Range) || next.Max > 0 && (old.Max == 0 || next.Max < old.Max) {
		c.add("input %s has stricter limits", name)
	}
	for _, alias := range old.Aliases {
		if !slices.Contains(next.Aliases, alias) && alias != next.Name {
			c.add("the alias %s of input %s was removed", alias, name)
		}
	}
}

// narrows reports whether an interval leaves out a value of the old one.
func narrows(old, next inputs.Interval) bool {
	moves := func(from, to string, inwards int) bool {
		a, wasBounded := new(big.Rat).SetString(from)
		b, isBounded := new(big.Rat).SetString(to)
		return isBounded && (!wasBounded || b.Cmp(a) == inwards)
	}
	return moves(old.Min, next.Min, 1) || moves(old.Max, next.Max, -1)
}
