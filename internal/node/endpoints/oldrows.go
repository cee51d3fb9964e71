package endpoints

import (
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/oldrows"
)

// oldColumns asks the engine to restore those columns of old rows that subscriptions need.
type oldColumns struct {
	store   *oldrows.Store
	ask     askFunc
	byTable map[row.Name]*need
}

// askFunc is [oldrows.Store.Need] or [oldrows.Store.Prefer].
type askFunc func(*row.Table, row.Mask) (release func())

func newOldColumns(store *oldrows.Store, ask askFunc) oldColumns {
	return oldColumns{store: store, ask: ask, byTable: map[row.Name]*need{}}
}

func anyColumn(string) bool { return true }

type need struct {
	table   *row.Table
	mask    row.Mask
	release func()
	// loadedAt is when a sweep first found that the index was not loading. It is zero before.
	loadedAt time.Time
}

func (n *need) wasLoaded(at time.Time) bool { return !n.loadedAt.IsZero() && n.loadedAt.Before(at) }

// add asks for some columns of a table, in addition to earlier ones.
func (o *oldColumns) add(table *row.Table, isNeeded func(column string) bool) {
	before := o.byTable[table.Name]
	next := &need{table: table}
	hasGrown := before == nil || before.table != table
	if !hasGrown {
		next.mask = before.mask
	}
	for i, c := range table.Columns {
		if !next.mask.Has(i) && !c.Unreadable && isNeeded(c.Name) {
			next.mask = next.mask.With(i)
			hasGrown = true
		}
	}
	if !hasGrown {
		return
	}
	next.release = o.ask(table, next.mask)
	o.byTable[table.Name] = next
	if before != nil {
		before.release()
	}
}

// sweep asks for all columns of the tables that requests update, even before a subscription: its
// request's own update comes earlier. It gives up the other tables on which no path begins, and
// notes which are loaded.
func (o *oldColumns) sweep(paths map[row.Name][]*path, updated map[row.Name]*row.Table) {
	for _, table := range updated {
		o.add(table, anyColumn)
	}
	for name, n := range o.byTable {
		switch {
		case paths[name] == nil && updated[name] == nil:
			n.release()
			delete(o.byTable, name)
		case o.store.Loads(n.table):
			n.loadedAt = time.Time{}
		case n.loadedAt.IsZero():
			n.loadedAt = time.Now()
		}
	}
}
