package write

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// This file has the warnings that need more of the catalog than a plan holds.

const uuidLength = 36

// shortUUIDWarnings names the columns that are too short for their generated UUID. SQLite does not
// enforce lengths.
func (w *Write) shortUUIDWarnings(ctx context.Context, p *plan) (warnings []string, err error) {
	generated := slices.DeleteFunc(slices.Clone(p.sets), func(s set) bool {
		return !isNew(s.param) || p.table.Columns[s.column].Type.Kind == row.UUID
	})
	if len(generated) == 0 || p.table.Engine != row.PostgreSQL {
		return nil, nil
	}
	var o *origins
	err = w.db.Read(ctx, func(s feed.Snapshot) (err error) {
		o, err = w.readOrigins(ctx, s, p)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, s := range generated {
		limited := limitedText.FindStringSubmatch(o.columns[s.column].cast)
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
	err = w.db.Read(ctx, func(s feed.Snapshot) (err error) {
		c.origins, err = w.readOrigins(ctx, s, p)
		return err
	})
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
	triggers, err := w.triggersSetting(ctx, p, c.origins.triggers, read)
	if err != nil {
		return nil, err
	}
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

// postgresBeforeTriggers selects the name and the source of each BEFORE ... FOR EACH ROW trigger
// that is written in PL/pgSQL, or is the built-in one for search vectors.
const postgresBeforeTriggers = `SELECT tgname::text, prosrc FROM pg_catalog.pg_trigger
	JOIN pg_catalog.pg_proc f ON f.oid = tgfoid JOIN pg_catalog.pg_language l ON l.oid = prolang
	WHERE tgrelid = $1::regclass AND tgtype & 3 = 3
		AND (lanname = 'plpgsql' OR lanname = 'internal' AND starts_with(prosrc, 'tsvector_update_trigger'))`

// triggersSetting returns the triggers without those that plainly leave some columns alone, as one
// does that fills a search vector. Only the warning depends on this, and no check of a write.
func (w *Write) triggersSetting(ctx context.Context, p *plan, triggers []string, columns []int) ([]string, error) {
	isComputed := func(column int) bool { return p.table.Columns[column].Computed }
	if len(triggers) == 0 || p.table.Engine != row.PostgreSQL || slices.ContainsFunc(columns, isComputed) {
		return triggers, nil
	}
	var names []string
	for _, column := range columns {
		names = append(names, p.table.Columns[column].Name)
	}
	var sources []row.Row
	err := w.db.Read(ctx, func(s feed.Snapshot) (err error) {
		sources, err = p.textRows(ctx, s, 2, postgresBeforeTriggers)
		return err
	})
	return slices.DeleteFunc(slices.Clone(triggers), func(trigger string) bool {
		return slices.ContainsFunc(sources, func(r row.Row) bool { return r[0].Text() == trigger && !maySet(r[1].Text(), names) })
	}), err
}

// maySet reports whether a trigger function names one of the columns of NEW, uses NEW as a whole,
// or returns another row. The catalog has no compiled form to ask.
func maySet(source string, columns []string) bool {
	tokens := significant(source, sqltext.PostgreSQL)
	for i := 1; i+2 < len(tokens); i++ { // BEGIN and END enclose the statements.
		switch t := tokens[i]; {
		case tokens[i-1].Is("return"):
			if !t.Is("new") {
				return true
			}
		case t.Is("new"):
			if !tokens[i+1].Is(".") || slices.ContainsFunc(columns, func(c string) bool { return isNameOf(tokens[i+2], c) }) {
				return true
			}
		}
	}
	return false
}
