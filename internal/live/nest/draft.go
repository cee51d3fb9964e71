package nest

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/query"
)

// Draft is the cells that one read has filled. Until [Store.Adopt], it needs no lock.
type Draft struct {
	// Statements and Rows count what was read.
	Statements, Rows int
	// Private, if not nil, is called before the statements of each include. Such a draft has one
	// request and is never adopted, so it reads no inner rows: see [Tree.Concerns].
	Private func(include *query.Query) error
	// Ruled lets the tree of a private draft ignore updates of other columns. It may be nil.
	Ruled RuledColumns

	// Loan lets it borrow the inner rows of its includes. It may be nil.
	Loan *depend.Loan

	store    *Store
	scopes   []*scope
	began    time.Time // before its statements
	fence    feed.Fence
	requests []*Request
	changes  []Change // of the transactions that the snapshot lacked
}

// NewDraft returns an empty draft.
func NewDraft(limits Limits) *Draft {
	d := &Draft{store: NewStore(limits, nil, nil), began: time.Now()}
	d.store.draft = d
	d.store.unindexed = true
	return d
}

// index builds the indexes that lead a change to the draft's cells and scopes. A draft that gets no
// transaction needs none, so its cells are indexed only once, by the store that adopts them.
func (d *Draft) index() {
	s := d.store
	if !s.unindexed {
		return
	}
	s.unindexed = false
	for _, c := range s.allCells() {
		inc := c.level.include
		inc.byLink.add(inc.linkOfParent(c.parent), c)
		for _, m := range c.group.rows {
			inc.indexMember(m.key, c)
		}
	}
	for _, sc := range d.scopes {
		if sc.holders > 0 {
			s.router.Add(sc.tracker)
		}
	}
}

// Adopt takes over the cells of a draft, and gives each of its requests a lease. since are all
// transactions that the store has applied since before the draft's snapshot, which the feed has
// passed. It returns the leases that have something to [Lease.Take].
//
// The tree of a request stays in the state of the snapshot. The first update of its lease leads
// from there to the present.
func (s *Store) Adopt(d *Draft, since []*feed.Tx) []*Lease {
	d.catchUp(since)
	a := adoption{store: s, draft: d, cells: map[*cell]*cell{}, levels: map[*level]*level{}, scopes: map[*scope]*scope{}}
	for _, c := range d.store.allCells() {
		a.adopt(c)
	}
	// New leases are made once the groups are published, and nothing is freed before that.
	touched := s.publishEdited()
	for _, r := range d.requests {
		if r.Exceeded == "" {
			a.lease(r)
		}
	}
	s.freeReleased()
	return touched
}

// catchUp applies the transactions that the draft's snapshot or its borrowed rows lack.
func (d *Draft) catchUp(since []*feed.Tx) {
	for _, tx := range since {
		d.index()
		if !d.fence.Includes(tx) {
			d.store.Begin(tx)
			d.store.Commit()
			continue
		}
		for _, sc := range d.scopes {
			if sc.tracker.CatchUpLoans(tx) {
				d.store.retire(sc.level, sc.tracker.Altered)
			}
		}
	}
}

// adoption maps what a draft has to its counterparts in the store.
type adoption struct {
	store  *Store
	draft  *Draft
	cells  map[*cell]*cell // without those that have moved
	levels map[*level]*level
	scopes map[*scope]*scope
}

// lease makes the lease of a request hold the cells that were read for it.
func (a *adoption) lease(r *Request) {
	if r.Lease == nil {
		r.Lease = a.store.newLease(r)
	}
	l := r.Lease
	l.tree = r.Tree
	for g := range r.Tree.groups.all() {
		if r.lent[g.id()] != nil {
			continue
		}
		c := a.adopt(g.cell)
		l.add(c)
		l.pending.Outdated = l.pending.Outdated || c.level.retired
		if unchanged := g == g.cell.group; unchanged {
			r.Tree.groups.put(c.group)
		} else {
			l.changed = append(l.changed, c)
		}
	}
	if len(l.changed) > 0 {
		l.pending.Changes = append(l.pending.Changes, a.draft.changes...)
	}
}

// adopt returns the store's cell for one of the draft.
//
// If the store has none, and the draft has applied no transaction, the cell itself moves there. Its
// group is then the only version, so the trees of the draft may see it change. After a transaction,
// they need their groups to stay in the state of the snapshot.
func (a *adoption) adopt(from *cell) *cell {
	if hasMoved := !from.level.include.drafted; hasMoved {
		return from
	}
	if c := a.cells[from]; c != nil {
		return c
	}
	read := contents{
		Group: *from.group, records: from.records, presumed: from.presumed,
		linked: !from.level.include.unlinked[from],
	}
	l := a.level(from.level)
	c := l.cells.get(from.id())
	switch {
	case c != nil:
		a.cells[from] = c
	case a.draft.store.unindexed:
		c = from
		a.store.place(c, l)
	default:
		c = a.store.newCell(l, from.key, from.parent)
		a.cells[from] = c
	}
	a.fill(c, &read)
	return c
}

// contents are what a draft has in one cell.
type contents struct {
	Group
	records  []record
	linked   bool // records are all junction rows
	presumed bool
}

// fill gives a cell of the store what was read. That replaces what the store had, because only a
// read notices the passing of time, or a change that no watch has reported.
func (a *adoption) fill(c *cell, read *contents) {
	s, l := a.store, c.level
	if read.stale && !c.group.stale {
		return
	}
	s.enqueue(c, read.presumed)
	rows := make([]*member, len(read.rows))
	for i, m := range read.rows {
		rows[i] = a.member(l.include, m)
	}
	if sc := a.scope(read.scope, l); sc != c.scope {
		s.setScope(c, sc)
	}
	if !slices.Equal(read.records, c.records) || read.linked == l.include.unlinked[c] {
		c.setRecords(read.records, read.linked)
	}
	old := c.group
	sameState := old.stale == read.stale && old.complete == read.complete && old.total == read.total
	if sameState && slices.EqualFunc(old.rows, rows, sameMember) {
		return
	}
	s.deleteMembers(c)
	c.group.rows = rows[:0] // Each row is inserted where it is.
	for i, m := range rows {
		s.insertMember(c, i, m)
	}
	s.setComplete(c, read.complete)
	c.group.total = read.total
	c.group.stale = read.stale
}

// member returns a row of the draft with the store's cells. It shares the row's memory with the
// cells that have it already.
func (a *adoption) member(inc *include, m *member) *member {
	var room [8]*Group
	below := append(room[:0], m.below...)
	for i, lower := range below {
		if lower != nil {
			below[i] = a.adopt(lower.cell).group
		}
	}
	for holder := range inc.eachHolder(m.key) {
		if held := holder.group.rows[holder.indexOf(m.key)]; sameCells(inc, held.row, m.row) {
			m = held
		}
		break
	}
	if slices.Equal(m.below, below) {
		return m
	}
	return m.with(slices.Clone(below))
}

// sameCells compares the columns that an include reads.
func sameCells(inc *include, a, b row.Row) bool { return !inc.Query.Reads.Differs(a, b) }

// sameMember reports whether two members share their row and have the same cells below.
func sameMember(a, b *member) bool {
	sameCell := func(x, y *Group) bool { return x == y || x != nil && y != nil && x.cell == y.cell }
	return &a.row[0] == &b.row[0] && slices.EqualFunc(a.below, b.below, sameCell)
}

func (a *adoption) level(from *level) *level {
	if l := a.levels[from]; l != nil {
		return l
	}
	var l *level
	if inc := from.include; from.retired {
		l = a.store.includeOf(inc.nested, inc.depth).newLevel(from.inputs)
		l.retired = true
	} else {
		l = a.store.levelOf(inc.nested, inc.depth, from.inputs)
	}
	a.levels[from] = l
	if from.scope != nil {
		a.store.replaceScope(&l.scope, a.scope(from.scope, l))
	}
	return l
}

// scope moves a scope from the draft to a level of the store. The level's own takes its place if
// both are the same.
func (a *adoption) scope(from *scope, l *level) *scope {
	switch {
	case from == nil:
		return nil
	case a.scopes[from] != nil:
	case l.scope != nil && (!from.hasInnerRows() || from.equals(l.scope)):
		a.scopes[from] = l.scope
	default:
		a.draft.store.unroute(from)
		sc := &scope{level: l, tracker: from.tracker, sets: from.sets, loaded: from.loaded}
		sc.tracker.Owner = sc
		if lender := a.store.router.Lender(); lender != nil {
			lender.Offer(sc.tracker)
		}
		a.scopes[from] = sc
	}
	return a.scopes[from]
}

// Fence returns the fence of the snapshot in which the draft was read.
func (d *Draft) Fence() feed.Fence { return d.fence }
