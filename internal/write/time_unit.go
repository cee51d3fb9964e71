package write

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// A time in the wrong unit is off by millennia, so a plain $now is stored in a column of numbers
// only if its default or its rows show the unit. The rows are read before the transaction, which
// may run as a client role that sees few of them.

// columnsNeedingUnit returns the columns that get a plain $now in the unit of their rows.
func (p *plan) columnsNeedingUnit() (columns []row.Column) {
	if p == nil {
		return nil
	}
	for _, s := range p.sets {
		if c := p.table.Columns[s.column]; s.now == timeformat.Auto && timeformat.NeedsUnit(c) {
			columns = append(columns, c)
		}
	}
	return columns
}

// sampleUnits brings [Write.units] up to date. A unit stays known when its last row is deleted.
func (w *Write) sampleUnits(ctx context.Context) error {
	p := w.plan.Load()
	for _, c := range p.columnsNeedingUnit() {
		kept := w.unitOf(c)
		if time.Since(kept.taken) < sampleLifetime || c.Unreadable {
			continue
		}
		unit, err := timeformat.Unit(ctx, sqldialect.Latest{DB: w.db}, p.table, c)
		// A migration may have invalidated the statement, which the transaction will notice.
		if err != nil && kept.Format == "" && !errors.Is(err, feed.ErrStatement) {
			return w.errorf("%w", err)
		}
		if unit != "" {
			kept.Format = unit
		}
		if kept.Format != "" {
			kept.taken = time.Now()
			w.units.Store(c.Name, kept)
		}
	}
	return nil
}

// unitOf returns the zero value if no row has shown the unit of a column.
func (w *Write) unitOf(c row.Column) keptSample {
	entry, _ := w.units.Load(c.Name)
	kept, _ := entry.(keptSample)
	return kept
}

// UnitFix says what to do about one of [Write.UnknownUnits].
const UnitFix = "write $now.s or $now.ms in place of $now"

// UnknownUnits returns a reason for each column whose $now a prepared write would reject.
func (w *Write) UnknownUnits() (reasons []string) {
	for _, part := range append(w.parts(), w) {
		p := part.plan.Load()
		for _, c := range p.columnsNeedingUnit() {
			if part.unitOf(c).Format == "" {
				reasons = appendNew(reasons, timeformat.UnknownUnit(p.table, c))
			}
		}
	}
	return reasons
}
