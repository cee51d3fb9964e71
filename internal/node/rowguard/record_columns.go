package rowguard

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/live/row"
)

// This file chooses the columns for which the record of a document is written again.

// worthAWrite returns the columns that PostgreSQL's record of a document has. Its feed does not
// repeat them with a deletion, so each change of one costs the application's database a write.
func (r *revision) worthAWrite(all digests) digests {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(name, _ string) bool {
		isContent := slices.Contains(r.basis.content, name)
		return !r.isInRule(name) && !isContent && !isCreationColumn(name) && !slices.Contains(r.audience.Key, name)
	})
	return kept
}

func (r *revision) isInRule(column string) bool {
	return slices.Contains(r.ruleColumns, column) || slices.Contains(r.basis.Columns, column)
}

func (l *ledger) ruleColumnsLocked(table row.Name) (columns []string) {
	for entity, audience := range l.audiences {
		if audience.Table != table {
			continue
		}
		columns = append(columns, audience.Columns...)
		if b := l.bases[entity]; b != nil {
			columns = append(columns, b.Columns...)
		}
	}
	return columns
}

// essential returns a record without the changes that are not worth a write to the application's
// database. Those are in columns that the rule does not read. A row without a time of creation of
// its own may be compared by its content, though.
func (r *revision) essential(o, before owner, stored storedRecord) *owner {
	if !stored.inDatabase || before.Columns == nil {
		return &o
	}
	if r.isContentKept(&o) && o.Columns.differIn(slices.Concat(r.basis.content, r.basis.Columns), before.Columns) {
		return &o
	}
	// SQLite reports the other columns with the row's deletion.
	if r.onSQLite() && o.Columns.agreeOn(r.audience.Columns, before.Columns) {
		o.Columns = before.Columns
	}
	if r.mayHaveOldContent(&o) {
		o.Columns = r.withContentOf(o.Columns, before.Columns)
	}
	return &o
}

func (r *revision) isContentKept(o *owner) bool { return r.basis != nil && !o.hasOwnTime() }

// mayHaveOldContent reports whether the record of a PostgreSQL document is spared edits of its row.
func (r *revision) mayHaveOldContent(o *owner) bool {
	return r.basis != nil && r.keeper.Database != nil && !r.onSQLite() && o.hasOwnTime()
}

// withContentOf returns a row with the values of another in the columns that no rule reads.
func (r *revision) withContentOf(columns, other digests) digests {
	mixed := maps.Clone(columns)
	for _, name := range r.basis.content {
		if mixed != nil && other[name] != "" && !r.isInRule(name) {
			mixed[name] = other[name]
		}
	}
	return mixed
}

// renewContent keeps the edits that a record was spared from making an undo look like a new row.
func (r *revision) renewContent(o *owner, e rowEvent) {
	if r.mayHaveOldContent(o) && o.isIdentifiedBy(e) {
		o.Columns = r.withContentOf(o.Columns, e.columns)
	}
}
