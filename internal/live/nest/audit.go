package nest

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/query"
)

// Audit compares some cells with the database. It reads them into a draft, like a [Fetch], but no
// result waits for it. The draft then applies the transactions that its snapshot lacks, so both
// sides stand at the same commit, however busy the tables are. A cell that differs becomes stale,
// and its results fetch it. An audit changes nothing else.
type Audit struct {
	fetch    Fetch
	presumed bool
}

const (
	// maxAuditCells and maxAuditBytes bound one audit, as far as memory knows the sizes.
	maxAuditCells = 1000
	maxAuditBytes = 4 << 20
	// uncountedBytes is the weight of a total whose rows are too many to keep.
	uncountedBytes = 64 << 10
)

// AuditPresumed returns an audit of cells that began empty on the word of a foreign key, and have
// not been read since. It returns nil if there are none.
func (s *Store) AuditPresumed() *Audit {
	return s.nextAudit(&Audit{presumed: true}, &s.presumed, s.round)
}

// AuditOldest returns an audit of cells that were last read at least some rounds ago, or nil.
func (s *Store) AuditOldest(rounds int) *Audit {
	return s.nextAudit(&Audit{}, &s.verified, s.round-int32(rounds))
}

// NextRound advances the clock of [Store.AuditOldest], and that of the idle proofs.
func (s *Store) NextRound() {
	s.round++
	s.freeReleased()
}

// nextAudit takes cells from the front of a queue, up to those that entered it in a round.
func (s *Store) nextAudit(a *Audit, from *queue, round int32) *Audit {
	room := min(maxAuditBytes, s.limits.Bytes/4)
	for taken := 0; taken < maxAuditCells && room > 0; taken++ {
		c := from.first
		if c == nil || c.round > round {
			break
		}
		s.enqueue(c, false)
		if c.comparable() {
			a.fetch.cells = append(a.fetch.cells, c)
			room -= c.weight()
		}
	}
	if a.fetch.Empty() {
		return nil
	}
	return a
}

// comparable reports whether the cell claims to be what the database has. Any other is read before
// a result shows it again.
func (c *cell) comparable() bool { return !c.group.stale && !c.level.retired }

// weight estimates the bytes that a read of the cell and of those below it takes.
func (c *cell) weight() (bytes int) {
	if c.level.include.uncounted[c] {
		return uncountedBytes
	}
	for _, m := range c.group.rows {
		bytes += rowstream.Size(m.row)
		for _, lower := range m.below {
			if lower != nil {
				bytes += lower.cell.weight()
			}
		}
	}
	return bytes + recordBytes*len(c.records)
}

// Load reads the cells into a draft. It needs no lock.
func (a *Audit) Load(ctx context.Context, s feed.Snapshot, d *Draft) error {
	if err := a.fetch.Load(ctx, s, d); !errors.Is(err, ErrLimit) {
		return err
	}
	return nil // The cells that were not read whole are stale in the draft, and are not compared.
}

// Abandon ends an audit that cannot be compared. Its presumed cells wait for another.
func (s *Store) Abandon(a *Audit) {
	for _, c := range a.fetch.cells {
		if a.presumed && c.stored() {
			s.enqueue(c, true)
		}
	}
}

// Difference names an include in which an audit has found wrong cells.
type Difference struct{ Query, Include string }

// Compare ends an audit, and makes the cells stale that differ from its draft. since is that of
// [Store.Adopt]. It returns the number of wrong cells by include, and the leases that have
// something to [Lease.Take].
func (s *Store) Compare(d *Draft, since []*feed.Tx) (map[Difference]int, []*Lease) {
	d.catchUp(since)
	found := map[Difference]int{}
	for _, read := range d.store.allCells() {
		c := s.counterpart(read)
		if c == nil || !c.comparable() || !read.comparable() || read.presumed {
			continue
		}
		s.enqueue(c, false)
		if c.agreesWith(read) {
			continue
		}
		s.markStale(c)
		if root := c.rootQuery(); root != nil && changesOnlyByWrites(root) {
			found[Difference{root.Definition.Name, read.nested().Name}]++
		}
	}
	return found, s.endStep()
}

// counterpart returns the store's cell for one of a draft, or nil.
func (s *Store) counterpart(of *cell) *cell {
	inc := s.includes[of.nested()]
	if inc == nil || inc.levels[of.level.input] == nil {
		return nil
	}
	return inc.levels[of.level.input].cells.get(of.id())
}

// rootQuery returns the query of the results that hold the cell, or nil if none does.
func (c *cell) rootQuery() *query.Query {
	for l := range c.leases.all() {
		return l.query
	}
	for upper := range c.uppers.all() {
		return upper.rootQuery()
	}
	return nil
}

// changesOnlyByWrites reports whether the feed announces every change of a query's includes. For
// other queries, a difference is no fault.
func changesOnlyByWrites(q *query.Query) bool {
	clock := q.Clock
	return q.Definition.Every == 0 && !q.Audited() && (clock == nil || !clock.InIncludes)
}

// agreesWith reports whether two cells can both be right at one commit. They may have different
// numbers of spare rows, and either may have a total in place of its rows.
func (c *cell) agreesWith(other *cell) bool {
	n, a, b := c.nested(), c.group, other.group
	sameRow := func(x, y *member) bool { return !n.Query.Reads.Differs(x.row, y.row) }
	switch {
	case !c.sameRecords(other):
		return false
	case folded(n):
		return sameTotal(a.total, b.total) && (!a.complete || !b.complete || maps.EqualFunc(byKey(a.rows), byKey(b.rows), sameRow))
	case a.complete && len(a.rows) < len(b.rows), b.complete && len(b.rows) < len(a.rows):
		return false
	}
	both := min(len(a.rows), len(b.rows))
	return slices.EqualFunc(a.rows[:both], b.rows[:both], sameRow)
}

// sameTotal ignores the scale of a number. It accepts any two floating-point sums, because these
// depend on the order in which the database visits the rows.
func sameTotal(a, b row.Value) bool {
	return a.Kind() == row.Float && b.Kind() == row.Float || row.Canonical(a, row.C) == row.Canonical(b, row.C)
}

func byKey(rows []*member) map[row.Value]*member {
	all := make(map[row.Value]*member, len(rows))
	for _, m := range rows {
		all[m.key] = m
	}
	return all
}

// sameRecords reports whether two cells have the same junction rows, if both keep them.
func (c *cell) sameRecords(other *cell) bool {
	if c.level.include.unlinked[c] || other.level.include.unlinked[other] {
		return true
	}
	own := make(map[record]bool, len(c.records))
	for _, r := range c.records {
		own[r] = true
	}
	return len(c.records) == len(other.records) && !slices.ContainsFunc(other.records, func(r record) bool { return !own[r] })
}
