package write

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

var (
	// embeddedParam matches a JSON string with a parameter inside. One that begins with $ has been
	// escaped on purpose.
	embeddedParam = regexp.MustCompile(`^"[^$].*\$\{?[A-Za-z_]`)
	sqlQuoted     = regexp.MustCompile(`^"'.*'"$`)
)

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
	return w.lintValues(p)
}

// countedUpsert returns an earlier step that upserts into another table, such as a like, if this
// write counts it by a constant amount. An upsert that has an amount itself is meant to be
// repeated.
func (w *Write) countedUpsert(p *plan) *step {
	if !w.inSteps || !slices.ContainsFunc(p.sets, func(s set) bool { return s.adds && s.param == "" }) {
		return nil
	}
	for _, earlier := range w.whole.steps[:w.step.index] {
		if earlier.Upsert != nil && earlier.Increment == nil && earlier.insert.table != w.table {
			return earlier
		}
	}
	return nil
}

func (w *Write) lintValues(p *plan) (mistakes []string) {
	if upsert := w.countedUpsert(p); upsert != nil {
		mistakes = append(mistakes, "it counts again whenever the upsert of "+upsert.label()+" finds its row: to count each row once, use insert there")
	}
	upserts := w.def.Insert != nil && w.step != nil && w.step.Upsert != nil
	if missing := w.missingColumns(p); missing != "" {
		mistakes = append(mistakes, missing+", unless a trigger does")
	}
	for _, s := range p.sets {
		switch name := p.table.Columns[s.column].Name; {
		case upserts && s.fromClient() && slices.Contains(p.table.Key, s.column) && hasSequence(p.table.Columns[s.column]):
			mistakes = append(mistakes, "the upsert inserts the client's "+name+", which does not advance its sequence, so a later insert can fail "+
				"with UNIQUE: find the row by another unique key with on, or use a UUID")
		case embeddedParam.Match(s.literal):
			mistakes = append(mistakes, fmt.Sprintf(
				"column %s gets the literal text %s, because values are not computed: send the value as an input, or use sql", name, s.literal))
		case sqlQuoted.Match(s.literal):
			mistakes = append(mistakes, fmt.Sprintf("column %s gets the literal text %s, with its single quotes: remove them", name, s.literal))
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

// verifyRequired fails if an insert omits required columns that no trigger could fill.
func (w *Write) verifyRequired(ctx context.Context, p *plan) error {
	missing := w.missingColumns(p)
	if missing == "" {
		return nil
	}
	triggers, err := p.dialect().Triggers(ctx, sqldialect.Latest{DB: w.db}, p.table.Identity())
	if err != nil || slices.ContainsFunc(triggers, func(t sqldialect.Trigger) bool { return t.FillsInserts }) {
		return err
	}
	return w.errorf("%w: %s", feed.ErrStatement, missing)
}
