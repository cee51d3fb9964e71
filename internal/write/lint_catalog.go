package write

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file has the warnings that need more of the catalog than a plan holds.

const uuidLength = 36

// shortUUIDWarnings names the columns that are too short for their generated UUID. SQLite does not
// enforce lengths.
func (w *Write) shortUUIDWarnings(ctx context.Context, p *plan) (warnings []string, err error) {
	generated := slices.DeleteFunc(slices.Clone(p.sets), func(s set) bool {
		return !isNew(s.param) || p.table.Columns[s.column].Type.Kind == row.UUID
	})
	if len(generated) == 0 || p.dialect().DynamicTypes {
		return nil, nil
	}
	o, err := w.currentOrigins(ctx, p)
	if err != nil {
		return nil, err
	}
	for _, s := range generated {
		limited := limitedText.FindStringSubmatch(o.columns[s.column].Cast)
		if limited == nil {
			continue
		}
		if most, _ := strconv.Atoi(limited[1]); most < uuidLength {
			warnings = append(warnings, fmt.Sprintf(
				"$%s has %d characters and column %s holds %d, so the write always fails: widen the column, give it a default, or take the value from the input",
				s.param, uuidLength, p.table.Columns[s.column].Name, most))
		}
	}
	return warnings, nil
}

// lateCheckWarnings describes what keeps the rules from being decided before the statement runs.
func (w *Write) lateCheckWarnings(ctx context.Context, p *plan) (warnings []string, err error) {
	if !w.checksNewRows(p) {
		return nil, nil
	}
	c := proposal{plan: p, given: map[int]row.Value{}}
	c.origins, err = w.currentOrigins(ctx, p)
	if err != nil {
		return nil, err
	}
	for _, s := range p.sets {
		c.given[s.column] = row.IntValue(0) // any value but NULL
	}
	if w.def.Update != nil {
		c.key = []row.Value{}
	}
	read := slices.Concat(p.ruleColumns(), w.policyColumns(p))
	if c.certain(read) || !c.changes(read...) {
		return nil, nil
	}
	triggers := c.triggersSetting(read)
	var sources []string
	for _, name := range triggers {
		sources = append(sources, "trigger "+name)
	}
	for _, column := range c.uncertain(read) {
		if !slices.Contains(p.table.Key, column) { // A mutation cannot be asked to set a serial key.
			sources = append(sources, "the generated value of "+p.table.Columns[column].Name)
		}
	}
	if sources == nil {
		return nil, nil
	}
	advice := "set such columns in the mutation, and keep effects that outlive a rollback out of triggers"
	if len(sources) == len(triggers) {
		advice = "Tidewire cannot see what a trigger sets, and nothing needs doing if it sets no such " +
			"column and has no effect that outlives a rollback; otherwise " + advice
	}
	return []string{fmt.Sprintf("in table %s, %s may supply a column that the rules read, so a forbidden write runs "+
		"before it is rolled back: %s", p.table.Table, strings.Join(sources, " or "), advice)}, nil
}

// triggersSetting names the triggers without those that plainly leave some columns alone, as one
// does that fills a search vector. Only the warning depends on this, and no check of a write.
func (p *proposal) triggersSetting(columns []int) (triggers []string) {
	var names []string
	anyComputed := false
	for _, column := range columns {
		names = append(names, p.table.Columns[column].Name)
		anyComputed = anyComputed || p.table.Columns[column].Computed
	}
	for _, t := range p.origins.triggers {
		// Each partition has a copy of a trigger, and only that of the table itself is readable.
		leavesAlone := func(own sqldialect.Trigger) bool {
			return own.Name == t.Name && own.Readable && !maySet(own.Source, names)
		}
		if anyComputed || !slices.ContainsFunc(p.origins.triggers, leavesAlone) {
			triggers = appendNew(triggers, t.Name)
		}
	}
	return triggers
}

// maySet reports whether a trigger function names one of the columns of NEW, uses NEW as a whole,
// or returns another row. The catalog has no compiled form to ask.
func maySet(source string, columns []string) bool {
	tokens := sqltext.Significant(source, sqltext.PostgreSQL)
	for i := 1; i+2 < len(tokens); i++ { // BEGIN and END enclose the statements.
		switch t := tokens[i]; {
		case tokens[i-1].Is("return"):
			if !t.Is("new") {
				return true
			}
		case t.Is("new"):
			if !tokens[i+1].Is(".") || slices.ContainsFunc(columns, func(c string) bool { return tokens[i+2].Names(c) }) {
				return true
			}
		}
	}
	return false
}
