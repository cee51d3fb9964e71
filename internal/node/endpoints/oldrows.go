package endpoints

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/oldrows"
)

// oldColumns asks the engine to restore those columns of old rows that subscriptions need.
type oldColumns struct {
	store   *oldrows.Store
	byTable map[row.Name]*need
}

type need struct {
	table   *row.Table
	mask    row.Mask
	release func()
}

// add asks for some columns of a table, in addition to earlier ones.
func (o *oldColumns) add(table *row.Table, isNeeded func(column string) bool) {
	before := o.byTable[table.Name]
	next := &need{table: table}
	hasGrown := before == nil || before.table != table
	if !hasGrown {
		next.mask = before.mask
	}
	for i, c := range table.Columns {
		if !next.mask.Has(i) && isNeeded(c.Name) {
			next.mask = next.mask.With(i)
			hasGrown = true
		}
	}
	if !hasGrown {
		return
	}
	next.release = o.store.Need(table, next.mask)
	o.byTable[table.Name] = next
	if before != nil {
		before.release()
	}
}

// releaseUnless gives up the tables on which no path begins.
func (o *oldColumns) releaseUnless(paths map[row.Name][]*path) {
	for name, n := range o.byTable {
		if paths[name] == nil {
			n.release()
			delete(o.byTable, name)
		}
	}
}
