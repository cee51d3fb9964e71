package documents

import (
	"errors"
	"sync"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// storedRow names a row of a table of updates.
type storedRow struct {
	table row.Name
	id    row.Value
}

// repairs has the standbys that wait for an unreadable row to be changed or deleted. It is safe for
// concurrent use.
type repairs struct {
	mu      sync.Mutex // guards waiting
	waiting map[storedRow]map[*standby]struct{}
}

// awaitRepair puts the address of a member on standby, if an unreadable row has kept it out. It is
// called before the client is told, so that no repair that follows is missed.
func (m *member) awaitRepair(failure error) {
	k := m.socket
	unreadable, ok := errors.AsType[*unreadableError](failure)
	if !ok || !k.isHocuspocus() {
		return
	}
	st := &standby{socket: k, address: m.address, grant: m.grant(), unreadable: &storedRow{unreadable.table, unreadable.ID}}
	k.service.repairs.add(st)
	if !k.addStandby(st) {
		k.service.repairs.remove(st)
	}
}

func (r *repairs) add(st *standby) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting == nil {
		r.waiting = map[storedRow]map[*standby]struct{}{}
	}
	if r.waiting[*st.unreadable] == nil {
		r.waiting[*st.unreadable] = map[*standby]struct{}{}
	}
	r.waiting[*st.unreadable][st] = struct{}{}
}

func (r *repairs) remove(st *standby) {
	if st.unreadable == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.waiting[*st.unreadable], st)
	if len(r.waiting[*st.unreadable]) == 0 {
		delete(r.waiting, *st.unreadable)
	}
}

// follow wakes the standbys whose rows a transaction has touched.
func (r *repairs) follow(tx *feed.Tx) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 {
		return
	}
	for i := range tx.Changes {
		change := &tx.Changes[i]
		table := change.Table.Identity()
		switch change.Op {
		case feed.Insert:
		case feed.Update:
			r.wakeLocked(storedRow{table, change.Table.KeyOf(change.New)})
		case feed.Delete:
			r.wakeLocked(storedRow{table, change.Table.KeyOf(change.Old)})
		default:
			for stored := range r.waiting {
				if stored.table == table {
					r.wakeLocked(stored)
				}
			}
		}
	}
}

// wakeAll is for a feed that may have missed changes.
func (r *repairs) wakeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for stored := range r.waiting {
		r.wakeLocked(stored)
	}
}

// wakeLocked only queues tasks. In the lane of the inbox they follow the refusal that they undo.
func (r *repairs) wakeLocked(stored storedRow) {
	for st := range r.waiting[stored] {
		st.socket.conn.Must(laneInbox, st.wake)
	}
	delete(r.waiting, stored)
}
