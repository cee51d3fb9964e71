package depend

import (
	"maps"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
)

// noteDeleted remembers a row that is about to be deleted, for [Tracker.SetsWith].
func (w *watcher) noteDeleted(key row.Value) {
	r := w.rows[key]
	if r == nil || len(w.deleted) >= sqlinfo.MaxWatchedRows {
		return
	}
	if w.deleted == nil {
		w.deleted = map[row.Value]row.Row{}
	}
	w.deleted[key] = r
}

// SetsWith is [Tracker.Sets] as if some rows of a table had not been deleted.
func (t *Tracker) SetsWith(table *row.Table, undeleted []row.Value) *query.Sets {
	sets := t.Sets()
	for _, w := range t.watchers {
		if w.Query.Table != table || w.rows == nil || len(w.deleted) == 0 || len(undeleted) == 0 {
			continue
		}
		rows := maps.Clone(w.rows)
		for _, key := range undeleted {
			if r := w.deleted[key]; r != nil && rows[key] == nil {
				rows[key] = r
			}
		}
		sets.Load(w.Watch, rows)
	}
	return sets
}
