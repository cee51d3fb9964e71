package write

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
)

// Two writes at once can both pass a rule that each of them breaks for the other: two owners remove
// each other, or two users book the last seat. So a write that changes what its own rule reads is
// strict, unless its entity forbids that. Other writes take no lock for their rules.

// strictness is what a write does to keep its rules true until it commits.
type strictness uint8

const (
	lax strictness = iota
	// locksRows locks the rows that the subqueries of the rules find.
	locksRows
	// takesTurns also waits for other such writes: see [Write.serialLocks].
	takesTurns
)

func (p *plan) isStrict() bool { return p.strictness != lax }

// innerReads returns what the rules read beside the written row.
func (p *plan) innerReads() (reads []query.InnerRead) {
	for _, q := range p.ruleQueries() {
		reads = append(reads, q.InnerReads()...)
	}
	return reads
}

// strictnessOf returns what a plan with compiled rules needs. SQLite has one writer anyway.
func (w *Write) strictnessOf(p *plan) strictness {
	if p.dialect().OneWriter || w.entity.NeverStrict {
		return lax
	}
	needed := lax
	for _, read := range p.innerReads() {
		if !w.entity.Strict && !w.undercuts(p, read) {
			continue
		}
		if !read.Protected() {
			return takesTurns
		}
		needed = locksRows
	}
	return needed
}

// undercuts reports whether the write can make a read of its rules fail for another such write.
func (w *Write) undercuts(p *plan, read query.InnerRead) bool {
	switch {
	case read.Table.Identity() != p.table.Identity():
		return false
	case read.OwnRow: // The write locks that row in any case.
		return false
	case read.ByKey && read.Effect == query.Grants:
		// A child depends on its parent and not the reverse, so the child's write counts as first.
		return false
	case w.def.Insert != nil:
		return read.Effect != query.Grants
	case w.def.Delete:
		return read.Effect != query.Denies
	}
	for i, c := range p.table.Columns {
		isSet := slices.ContainsFunc(p.sets, func(s set) bool { return s.column == i })
		if read.Columns.Has(i) && (isSet || c.Computed && !slices.Contains(p.table.Key, i)) {
			return true
		}
	}
	return false
}

// updatesLockedTable reports whether a strict update may change a row that its rules lock. Within
// that statement PostgreSQL's lock would skip the row, so only the checks before it take locks.
func (r *run) updatesLockedTable() bool {
	isOwn := func(t *row.Table) bool { return t.Identity() == r.table.Identity() }
	return r.isStrict() && r.w.def.Update != nil && slices.ContainsFunc(r.allows.InnerTables(), isOwn)
}

// lacksLocksFor reports whether such an update has stored another row than those checks have seen.
func (r *run) lacksLocksFor(old, stored row.Row) bool {
	judged := r.proposedRow
	if judged == nil {
		judged = old
	}
	return r.updatesLockedTable() && r.allows.Filter.Differs(judged, stored)
}

// whyStrict is the start of an error about the locks of a write.
func (w *Write) whyStrict() string {
	if w.entity.Strict {
		return fmt.Sprintf("entity %q is strict", w.entity.Name)
	}
	return fmt.Sprintf("it changes rows that the rules of entity %q read, "+
		"so two writes at once could both pass them", w.entity.Name)
}

// Locks returns the inner tables in which a prepared strict write locks rows.
func (w *Write) Locks() (tables []row.Name) {
	for _, part := range w.parts() {
		tables = append(tables, part.Locks()...)
	}
	p := w.plan.Load()
	if p == nil || !p.isStrict() {
		return tables
	}
	for _, read := range p.innerReads() {
		if read.Locked {
			tables = appendNew(tables, read.Table.Name)
		}
	}
	return tables
}

// CheckLocks fails if the database would not let a prepared strict write lock its rows.
func (w *Write) CheckLocks(ctx context.Context) error {
	for _, part := range w.parts() {
		if err := part.CheckLocks(ctx); err != nil {
			return err
		}
	}
	sql := w.dialect().GrantForLock
	if w.steps != nil || sql == "" {
		return nil
	}
	for _, table := range w.Locks() {
		question := sqldialect.TextQuery(w.db.Engine(), table, sql, sqltext.QuoteTable(table))
		grants, err := sqldialect.Latest{DB: w.db}.Select(ctx, question)
		if err != nil {
			return catalogError(ctx, err)
		}
		if len(grants) > 0 {
			return w.errorf("%w", misdeclared(
				"%s, and the role may not lock rows of %s: run %s; or write strict: false in the entity",
				w.whyStrict(), table.Table, grants[0][0].Text()))
		}
	}
	return nil
}
