package postgres

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/db/row"
)

// layout is the structure of a table at one time.
type layout struct {
	table     *row.Table
	columns   []relationColumn // of the table; key is not used
	generated []bool
}

// equal reports whether rows are the same in both. What new rows begin with does not count.
func (l *layout) equal(o *layout) bool {
	return reflect.DeepEqual(rowsOf(l.table), rowsOf(o.table)) && slices.Equal(l.columns, o.columns) && slices.Equal(l.generated, o.generated)
}

// rowsOf is the table without what only writes ask for.
func rowsOf(t *row.Table) row.Table {
	plain := *t
	plain.Columns = slices.Clone(t.Columns)
	for i := range plain.Columns {
		plain.Columns[i].Default, plain.Columns[i].Computed = "", false
	}
	return plain
}

// fits reports whether the columns of the stream are those of the layout, and old rows have the
// key. Generated columns may be missing, as they always are before version 18.
func (l *layout) fits(columns []relationColumn) bool {
	for _, c := range columns {
		i := indexOf(l.columns, c.name)
		if i < 0 || l.columns[i].oid != c.oid || l.columns[i].mod != c.mod {
			return false
		}
	}
	for i, c := range l.columns {
		if !l.generated[i] && indexOf(columns, c.name) < 0 {
			return false
		}
	}
	for _, k := range l.table.Key {
		if !identified(columns, l.columns[k].name) {
			return false
		}
	}
	return true
}

// identified reports whether old rows have a column of the key. If the stream marks no key columns
// at all, the server refuses every update and delete, so there are no old rows.
func identified(columns []relationColumn, name string) bool {
	i := indexOf(columns, name)
	return i >= 0 && columns[i].key || !slices.ContainsFunc(columns, func(c relationColumn) bool { return c.key })
}

// maxLayouts bounds the layouts that are remembered for each table. A stream that is behind needs
// an older one.
const maxLayouts = 8

// followed is a table of the feed.
type followed struct {
	// told is the description at the last comparison. A change of rows is found by comparing with
	// it, and thus reported once, even if the table was described in between.
	told    *description
	last    *description // the newest description
	passed  []uint32     // partitions with changes since the last comparison; they may be gone at the next
	layouts []*layout    // newest last
}

func (f *followed) fitting(columns []relationColumn) *layout {
	for _, l := range slices.Backward(f.layouts) {
		if l.fits(columns) {
			return l
		}
	}
	return nil
}

// registry has the tables of the feed.
type registry struct {
	generation atomic.Uint64 // changes with every change below
	migrations atomic.Uint64 // counts how often a table has left the feed or got another layout
	// describing holds an element while tables are described, until the descriptions are here. So
	// an older one never replaces a newer one. It is a lock that a context can give up waiting for.
	describing chan struct{}

	mu     sync.Mutex // guards below
	byOID  map[uint32]*followed
	leaves map[uint32]uint32 // partitions: their root
}

func (r *registry) hold(ctx context.Context) error {
	select {
	case r.describing <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *registry) release() { <-r.describing }

// put adopts a description and returns the layout. The pointer stays the same until the table is
// altered. A table that has taken the name of another one is compared with that: lists may still
// have the other's rows.
func (r *registry) put(x *description) *layout {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byOID == nil {
		r.byOID, r.leaves = map[uint32]*followed{}, map[uint32]uint32{}
	}
	told := x
	for oid, f := range r.byOID {
		if f.last.name() == x.name() && oid != x.OID {
			told = f.told
			r.removeLocked(oid)
		}
	}
	f := r.byOID[x.OID]
	if f == nil {
		f = &followed{told: told}
		r.byOID[x.OID] = f
	}
	f.last = x
	maps.DeleteFunc(r.leaves, func(_, root uint32) bool { return root == x.OID })
	for _, n := range x.Nodes {
		r.leaves[n.OID] = x.OID
		f.passLocked(n.OID)
	}
	r.generation.Add(1)
	l := x.layout()
	if n := len(f.layouts); n > 0 && !f.layouts[n-1].equal(l) {
		r.migrations.Add(1)
	}
	return f.addLocked(l)
}

func (f *followed) passLocked(leaf uint32) {
	if !slices.Contains(f.passed, leaf) && !slices.ContainsFunc(f.told.Nodes, func(n node) bool { return n.OID == leaf }) {
		f.passed = append(f.passed, leaf)
	}
}

// pass notes that a partition had changes. A root of 0 means that the root is not known: then all
// partitioned tables are compared.
func (r *registry) pass(root, leaf uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for oid, f := range r.byOID {
		if f.last.Kind == "p" && (oid == root || root == 0) {
			f.passLocked(leaf)
		}
	}
}

func (f *followed) addLocked(l *layout) *layout {
	if i := slices.IndexFunc(f.layouts, l.equal); i >= 0 {
		l = f.layouts[i]
		f.layouts = slices.Delete(f.layouts, i, i+1)
	}
	f.layouts = append(f.layouts, l)
	if len(f.layouts) > maxLayouts {
		f.layouts = slices.Delete(f.layouts, 0, 1)
	}
	return l
}

// remember adds an older layout.
func (r *registry) remember(oid uint32, l *layout) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.byOID[oid]
	switch {
	case f == nil:
	case len(f.layouts) < maxLayouts:
		f.layouts = slices.Insert(f.layouts, 0, l)
	default:
		f.layouts[0] = l
	}
}

func (r *registry) removeLocked(oid uint32) {
	delete(r.byOID, oid)
	maps.DeleteFunc(r.leaves, func(_, root uint32) bool { return root == oid })
	r.generation.Add(1)
	r.migrations.Add(1)
}

func (r *registry) remove(oid uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removeLocked(oid)
}

// root returns the table that a relation of the stream belongs to: itself, or the root of the
// partition. It is 0 if the feed does not follow it.
func (r *registry) root(oid uint32) uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byOID[oid] != nil {
		return oid
	}
	return r.leaves[oid]
}

// fitting returns the newest layout that fits the columns, and the newest description.
func (r *registry) fitting(oid uint32, columns []relationColumn) (*layout, *description) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.byOID[oid]
	if f == nil {
		return nil, nil
	}
	return f.fitting(columns), f.last
}

// all returns a copy of all tables of the feed.
func (r *registry) all() map[uint32]followed {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[uint32]followed, len(r.byOID))
	for oid, f := range r.byOID {
		out[oid] = followed{told: f.told, last: f.last, passed: slices.Clone(f.passed)}
	}
	return out
}

// tell notes that a table was compared with a description. Partitions that had changes since then
// are left for the next comparison.
func (r *registry) tell(oid uint32, x *description, compared []uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f := r.byOID[oid]; f != nil {
		f.told = x
		f.passed = slices.DeleteFunc(f.passed, func(leaf uint32) bool { return slices.Contains(compared, leaf) })
	}
}

// partitioned reports whether any table has partitions.
func (r *registry) partitioned() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.byOID {
		if f.last.Kind == "p" {
			return true
		}
	}
	return false
}
