package write

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// expression matches a JSON string that was probably meant to be evaluated.
var expression = regexp.MustCompile(`(?i)^"([a-z_][\w.]*\(('.*'|\d*)\)|current_(timestamp|date)|(actor|new)\.\S+)"$`)

// Lint returns likely mistakes in the declaration, each with its fix. [Write.Prepare] has been
// called.
func (w *Write) Lint() (mistakes []string) {
	if w.steps != nil {
		mistakes, _ = w.ofParts(func(part *Write) ([]string, error) { return part.Lint(), nil })
		return mistakes
	}
	p := w.plan.Load()
	if p == nil {
		return nil
	}
	if missing := w.missingColumns(p); missing != "" {
		mistakes = append(mistakes, missing+", unless a trigger does")
	}
	for _, s := range p.sets {
		switch name := p.table.Columns[s.column].Name; {
		case expression.Match(s.literal):
			mistakes = append(mistakes, fmt.Sprintf(
				"column %s gets the literal text %s: for a computed value, use $new.uuid, $now or $actor.CLAIM", name, s.literal))
		case s.param == "uuid" && name != "uuid":
			mistakes = append(mistakes, "column "+name+" gets $uuid from the client: for a server-generated id, use $new.uuid")
		}
	}
	return mistakes
}

// ofParts collects the warnings of the writes of all steps, each once and with its place.
func (w *Write) ofParts(warningsOf func(*Write) ([]string, error)) (all []string, err error) {
	for _, part := range w.parts() {
		warnings, err := warningsOf(part)
		if err != nil {
			return all, err
		}
		for _, warning := range warnings {
			if part.inSteps {
				warning = part.step.label() + ": " + warning
			}
			all = appendNew(all, warning)
		}
	}
	return all, nil
}

// missingColumns describes the required columns that an insert omits, or returns "".
func (w *Write) missingColumns(p *plan) string {
	var names []string
	for i, c := range p.table.Columns {
		if c.NotNull && c.Default == "" && !c.Computed && !slices.ContainsFunc(p.sets, func(s set) bool { return s.column == i }) {
			names = append(names, c.Name)
		}
	}
	if w.def.Insert == nil || names == nil {
		return ""
	}
	return "the insert omits " + strings.Join(names, ", ") +
		" (NOT NULL, no database default): set each from $new.uuid, $now, the input or a literal"
}

// verifyRequired fails if an insert omits required columns that no trigger could fill. Those of
// SQLite never can.
func (w *Write) verifyRequired(ctx context.Context, p *plan) error {
	missing := w.missingColumns(p)
	if missing == "" {
		return nil
	}
	failure := fmt.Errorf("%s: %w: %s", w.title(), feed.ErrStatement, missing)
	if p.table.Engine == row.SQLite {
		return failure
	}
	return w.db.Read(ctx, func(s feed.Snapshot) error {
		q := p.fingerprint // also returns one text and takes the table's name
		q.SQL = `SELECT tgname FROM pg_catalog.pg_trigger WHERE tgtype & 7 = 7 -- BEFORE INSERT, FOR EACH ROW
			AND (tgrelid = $1::regclass OR tgrelid IN (SELECT relid FROM pg_partition_tree($1::regclass)))`
		triggers, err := s.Select(ctx, q)
		if err == nil && len(triggers) == 0 {
			return failure
		}
		return err
	})
}
