package keyreuse

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// This file chooses the columns for which the record of a document is written again.

// worthAWrite returns the columns that PostgreSQL's record of a document has. Its feed does not
// repeat them with a deletion, so each change of one costs the application's database a write.
func (r *revision) worthAWrite(all digests) digests {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(name, _ string) bool {
		return !r.isInRule(name) && !isCreationColumn(name) && !slices.Contains(r.audience.Key, name)
	})
	return kept
}

func (r *revision) isInRule(column string) bool {
	return slices.Contains(r.ruleColumns, column) || slices.Contains(r.basis.Columns, column)
}

func (l *Ledger) ruleColumnsLocked(table row.Name) (columns []string) {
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
// database. Those are in columns that the rule does not read.
func (r *revision) essential(o, before owner, stored storedRecord) *owner {
	if !stored.inDatabase || before.Columns == nil {
		return &o
	}
	// SQLite reports the other columns with the row's deletion.
	if r.onSQLite() && o.Columns.agreeOn(r.audience.Columns, before.Columns) {
		o.Columns = before.Columns
	}
	return &o
}
