package ruletimes

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// checkInstants returns the warnings for a column that is compared with a plain $now.
func checkInstants(ctx context.Context, db feed.Database, c timeformat.Comparison) (found []finding.Finding) {
	column, err := columnOf(ctx, db, c)
	reader := timeformat.ReaderOf(column)
	if err != nil || reader == nil || !reader.Texts {
		return nil
	}
	values, err := sample(ctx, db, c.Table, c.Column)
	if err != nil {
		return nil
	}
	name := c.Table.Table + "." + c.Column
	unreadable := func(v row.Value) bool {
		_, ok := reader.Instant(v)
		return !ok && !v.IsNull()
	}
	if slices.ContainsFunc(values, unreadable) {
		found = append(found, finding.Warn(Code, name,
			name+" holds values that are no times, but is compared with $now, so their rows grant nothing",
			"convert them to ISO 8601, to Unix times in a numeric column, or to NULL"))
	}
	// SQLite's own form, with a space, is in UTC. This one often comes from a datetime-local input.
	if c.Format != timeformat.Local && slices.Contains(formsOf(values, false), zoneless) {
		found = append(found, finding.Warn(Code, name,
			name+" holds "+string(zoneless)+", which $now takes for UTC, so access can begin or end at the wrong time",
			"write $now.local in the rule if the values are in UTC, or store them with their offset"))
	}
	return found
}

func columnOf(ctx context.Context, db feed.Database, c timeformat.Comparison) (row.Column, error) {
	t, err := db.Table(ctx, c.Table)
	if err != nil {
		return row.Column{}, err
	}
	if i := t.Column(c.Column); i >= 0 {
		return t.Columns[i], nil
	}
	return row.Column{}, feed.ErrAltered
}
