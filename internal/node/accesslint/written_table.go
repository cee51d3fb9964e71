package accesslint

import (
	"slices"

	"github.com/tidewire/tidewire/internal/node/declared"
)

// namesWrittenTable reports whether the token at i is followed by a table that the statement
// writes.
func (c condition) namesWrittenTable(i int) bool {
	switch c[i] {
	case "from":
		return c.at(i-1) == "delete"
	case "update":
		return !slices.Contains([]string{"do", "for", "key", "then"}, c.at(i-1))
	}
	return c[i] == "into"
}

// writtenTable reads [OR action | ONLY] [schema.]table [AS alias].
func writtenTable(cfg declared.All, c condition) source {
	i := 0
	switch c.at(0) {
	case "or":
		i = 2
	case "only":
		i = 1
	}
	if c.at(i+1) == "." {
		i += 2
	}
	s := source{table: unquote(c.at(i)), alias: unquote(c.at(i + 1))}
	if s.alias == "as" {
		s.alias = unquote(c.at(i + 2))
	}
	s.entities = entitiesOver(cfg, s.table)
	return s
}
