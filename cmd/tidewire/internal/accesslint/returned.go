package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/finding"
)

// Returned names each sql mutation whose RETURNING has * or a hidden column. The server omits plain
// hidden columns, but not expressions over them, nor the columns of a table without an entity.
// It also names the entities whose writes return what another entity hides.
func Returned(cfg config.Config) (found []finding.Finding) {
	for _, m := range cfg.Mutations {
		var risks []string
		for _, sql := range m.SQL {
			risks = append(risks, returnedRisks(cfg, statementOf(sql))...)
		}
		slices.Sort(risks)
		if len(risks) > 0 && !m.WithholdRows {
			found = append(found, mutationNamed(m.Name).warn(CodeReturning,
				"its RETURNING rows are sent to the client, and it returns "+strings.Join(slices.Compact(risks), " and "),
				"list only the columns that clients may see, or set withhold_rows: true"))
		}
	}
	return append(found, returnedBySecondEntities(cfg)...)
}

func returnedRisks(cfg config.Config, statement condition) (risks []string) {
	var target source
	for i, t := range statement {
		if statement.namesWrittenTable(i) {
			target = writtenTable(cfg, statement[i+1:])
		}
		if t != "returning" {
			continue
		}
		list := statement[i+1 : statement.end(i+1)]
		for j, item := range list {
			name := unquote(item)
			switch {
			case item == "*" && slices.Contains([]string{"", ",", "."}, list.at(j-1)):
				risks = append(risks, "*")
			case !list.isColumn(j):
			case list.at(j-1) == "(" && (name == target.table || name == target.alias):
				risks = append(risks, "the whole row of "+target.table)
			case target.secrecyOf(name) != shown || hiddenInAny(cfg, statement, name):
				risks = append(risks, "the hidden column "+name)
			}
		}
	}
	return risks
}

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
func writtenTable(cfg config.Config, c condition) source {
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

// hiddenInAny reports whether a table that the statement names has the column in hide.
func hiddenInAny(cfg config.Config, statement condition, column string) bool {
	return slices.ContainsFunc(cfg.Entities, func(e config.Entity) bool {
		return statement.mentions(tableOf(e)) && source{entities: entitiesOver(cfg, tableOf(e))}.secrecyOf(column) == hidden
	})
}
