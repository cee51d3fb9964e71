package analysis

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// This file finds the uses whose inserts do not matter. In
//
//	SELECT * FROM tasks LEFT JOIN users ON users.id = owner_id WHERE team_id = 7
//
// a user matters only if a task refers to it. Under an enforced foreign key, no task did so before
// the user existed. So that task has changed too, in the same transaction or later, and the keys of
// tasks signal it. A user may also be deleted and inserted again while the constraint is deferred.
// Therefore only a table that is followed whole skips inserts: there, the delete signals.

// Reference is a foreign key of one column that every row is known to meet.
type Reference struct {
	Column       string
	Target       row.Name
	TargetColumn string
}

// isParent reports whether a row of a use matters only if a row of another table refers to it. It
// then notes that this table relies on the other one.
func (k knowledge) isParent(u *use) bool {
	for _, c := range k.columnsOf(u) {
		for _, peer := range k.equalTo(c) {
			child, reference := peer.use.table, Reference{peer.described().Name, u.table.Name, c.described().Name}
			// If tables relied on each other, rows that are inserted together would signal nothing.
			if slices.Contains(child.References, reference) && !k.a.reliesOn(child.Name, u.table.Name) {
				k.a.children[u.table.Name] = append(k.a.children[u.table.Name], child.Name)
				return true
			}
		}
	}
	return false
}

// reliesOn reports whether a table is another one, or may leave its inserts to it.
func (a *analyzer) reliesOn(table, other row.Name) bool {
	a.spend(1)
	return table == other || a.isSpent() ||
		slices.ContainsFunc(a.children[table], func(child row.Name) bool { return a.reliesOn(child, other) })
}
