package analysis

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// column is a column of one use of a table.
type column struct {
	use   *use
	index int
}

func (c column) described() *row.Column { return &c.use.table.Columns[c.index] }

func (c column) profile() Profile { return c.use.table.Profiles[c.index] }

// item is a name in FROM.
type item struct {
	name row.Name // as it is written, or its alias
	// column finds the column of a table behind one of the item's. It is nil if none is known.
	column func(name string) (column, bool)
	// An item is a followed table, a subquery of one block, or neither.
	table *Table
	block *block
}

// scope has the names that an expression can use.
type scope struct {
	outer  *scope
	items  []item
	common *commonTable // the last that it defines
	// aliases are those of the SELECT list, which SQLite lets a condition use.
	aliases []string
	// mergesColumns means that USING or NATURAL makes one column of two.
	mergesColumns bool
}

func (a *analyzer) isSameName(x, y string) bool {
	return x == y || !a.dialect.TypedParams && strings.EqualFold(x, y)
}

func (a *analyzer) containsName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return a.isSameName(other, name) })
}

// match is the outcome of looking for a column in one scope.
type match uint8

const (
	found   match = iota
	missing       // An outer scope may have it.
	unclear       // It may be in this scope, but leads to no single column of a table.
)

// column returns the column of a table that an expression consists of.
func (a *analyzer) column(expression sqltext.Tokens, s *scope) (column, bool) {
	parts, rest := unwrap(expression).Dotted()
	if parts == nil || len(rest) > 0 {
		return column{}, false
	}
	name, qualifier := parts[len(parts)-1], row.Name{}
	if len(parts) > 1 {
		qualifier = tableName(parts[:len(parts)-1])
	}
	for ; s != nil; s = s.outer {
		c, outcome := a.find(s, qualifier, name)
		if outcome != missing {
			return c, outcome == found
		}
	}
	return column{}, false
}

// find looks for a column in one scope. The qualifier may be empty.
func (a *analyzer) find(s *scope, qualifier row.Name, name string) (column, match) {
	isQualified := qualifier.Table != ""
	a.spend(len(s.items))
	if !isQualified && s.mergesColumns || a.isSpent() {
		return column{}, unclear
	}
	if !isQualified {
		a.spend(len(s.aliases) / 8)
	}
	var matches []column
	mayHaveIt := !isQualified && a.containsName(s.aliases, name)
	for _, it := range s.items {
		if isQualified && !a.isSameName(it.name.Table, qualifier.Table) {
			continue
		}
		if qualifier.Schema != "" && qualifier.Schema != it.name.Schema {
			return column{}, unclear
		}
		mayHaveIt = mayHaveIt || isQualified || it.table == nil
		if it.column == nil {
			continue
		}
		if c, ok := it.column(name); ok {
			matches = append(matches, c)
		}
	}
	switch {
	case len(matches) == 1: // The database would reject the name if another item had it too.
		return matches[0], found
	case len(matches) == 0 && !mayHaveIt:
		return column{}, missing
	}
	return column{}, unclear
}

// aliasOf returns the name that an element of a SELECT list ends with. isAlias is false if the
// element is just a column, or has no name. For a + b, it takes b for an alias, which is harmless.
func aliasOf(element sqltext.Tokens) (name string, isAlias bool) {
	last := len(element) - 1
	if last < 0 || !element[last].IsName() {
		return "", false
	}
	return element[last].Text, last > 0 && !element[last-1].Is(".")
}

// output returns the column of a table that a block returns under a name. b may be nil.
func (a *analyzer) output(b *block, name string) (column, bool) {
	if b == nil || a.isSpent() {
		return column{}, false
	}
	a.spend(len(b.list))
	for _, element := range b.list {
		if own, _ := aliasOf(element); a.isSameName(own, name) {
			return a.returned(b, element)
		}
		qualifier, isStar := starOf(element)
		if !isStar {
			continue
		}
		if c, outcome := a.find(b.scope, row.Name{Table: qualifier}, name); outcome == found {
			return c, a.isKept(b, c)
		}
	}
	return column{}, false
}

// returned finds the column of a table that an element of a block's list consists of.
func (a *analyzer) returned(b *block, element sqltext.Tokens) (column, bool) {
	expression, _ := element.Cut("as")
	c, ok := a.column(expression, b.scope)
	return c, ok && a.isKept(b, c)
}

// isKept reports whether all rows behind a row of the result have its value in a column.
func (a *analyzer) isKept(b *block, c column) bool {
	return b.groupBy == nil || slices.ContainsFunc(b.groupBy, func(expression sqltext.Tokens) bool {
		grouped, ok := a.column(expression, b.scope)
		return ok && grouped == c
	})
}
