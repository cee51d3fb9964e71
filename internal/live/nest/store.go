// Package nest keeps the included rows and aggregates of live results, once for all results.
//
// # Groups and cells
//
// A [Group] is the related rows of one parent, or their aggregate, at one point of the log. It is
// immutable. A cell is the place of its latest version in the [Store]. Cells are identified by the
// include, by the parent's values, and by what the include reads of the input. So an include that
// reads no attribute of the actor has one cell for all actors, and one that does affects no other.
//
// The store applies each transaction to its cells once, in the feed's goroutine. A result holds the
// cells of its rows through a [Lease], which yields their new versions as an [Update]. The result's
// worker, which may be behind the feed, puts updates into its [Tree] and renders rows from that.
//
// # Proofs
//
// Some includes are hidden. They have the rows by which a rule decides their parent, such as the
// memberships of an author, and [Rules] apply them for one actor. A proof is never rendered, and
// counts toward no limit of a result. One that nothing holds is kept for a while: see [idleProofs].
//
// # What memory cannot decide
//
// A cell becomes stale when a change needs the database: a parent is new to the store, the spare
// rows have run out, or a condition cannot be decided. Its group is then not ready, and the results
// that need it wait for a [Fetch] of that cell alone.
//
// A cell is retired when the inner rows of the include's subqueries change, or when the feed cannot
// say what changed. Its results have to be read whole.
//
// # Reading
//
// A read fills a [Draft], which is a private store in the state of the read's snapshot. Once the
// feed has passed that snapshot, the draft applies the transactions that it lacks, and its cells
// move to the store or replace the contents of the store's own. A read need not repeat what the
// store has: see [Store.Lend].
//
// # Concurrency
//
// A store, its leases and its fetches need one lock around all calls. Groups and updates may be
// used concurrently. A tree belongs to one goroutine at a time.
package nest

import (
	"maps"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/oldrows"
)

// Limits bound the includes of one result: the rows of a many without a limit, and the bytes of
// all rows.
type Limits struct{ Rows, Bytes int }

// Store holds the cells of all results. It keeps a cell while a lease or another cell holds it.
type Store struct {
	limits   Limits
	includes map[*nested]*include
	tables   index[row.Name, *include] // by related table, and by junction
	router   depend.Router             // of the scopes
	oldRows  *oldrows.Store            // nil in a draft
	cells    int
	idle     idleProofs
	ledger   *held.Ledger // nil in a draft that will be adopted
	// draft is set in the store of a draft, which frees nothing.
	draft *Draft
	// unindexed means that no change can be applied yet: see [Draft.index].
	unindexed bool

	// The queues of cells for an [Audit], and the number of its round.
	presumed, verified queue
	round              int32

	// Of the present step, which is a transaction or the adoption of a draft.
	tx       *feed.Tx
	sifted   bool               // tx lacks the changes that no cell needed before it
	removals map[row.Name]bool  // the tables in which tx removes rows; nil until it is needed
	edited   [][]*cell          // by depth
	changes  map[*cell][]Change // in a cell and below it
	released []*cell
	touched  []*Lease

	// revoking serializes the use of [scope.loaded], which builds its indexes on demand.
	revoking sync.Mutex
}

// NewStore returns an empty store. The caller passes transactions through oldRows, which may be
// nil, before it gives them to the store. The ledger, which may be nil too, counts its memory.
func NewStore(limits Limits, oldRows *oldrows.Store, ledger *held.Ledger) *Store {
	s := &Store{limits: limits, oldRows: oldRows, includes: map[*nested]*include{}, tables: index[row.Name, *include]{}}
	s.changes = map[*cell][]Change{}
	s.ledger = ledger
	s.router.OldRows = oldRows
	s.router.Ledger = ledger
	return s
}

// Router returns the router of the inner rows of includes, for a [depend.Lender].
func (s *Store) Router() *depend.Router { return &s.router }

// Cells returns the number of cells.
func (s *Store) Cells() int { return s.cells }

// Begin begins a transaction. [Lease.Hold] is then called for the rows that it may bring into a
// result, and [Store.Commit] ends it.
func (s *Store) Begin(tx *feed.Tx) {
	s.tx = tx
	s.sifted = false
	s.removals = nil
	for tracker := range s.router.Commit(tx) {
		sc := tracker.Owner.(*scope)
		s.retire(sc.level, tracker.Altered)
	}
}

// Commit applies the transaction, and returns the leases that have something to [Lease.Take]. The
// slice is valid until the next call.
//
// Includes are changed from the top down. So the cells of a row that is new on one level exist
// before the changes of the next level are applied, whatever their order in the transaction.
func (s *Store) Commit() []*Lease {
	for depth := 0; depth < len(s.edited); depth++ {
		for i := range s.tx.Changes {
			ch := &s.tx.Changes[i]
			for inc := range s.tables[ch.Table.Identity()].all() {
				if inc.depth == depth {
					s.apply(inc, ch)
				}
			}
		}
	}
	s.tx = nil
	return s.endStep()
}

// Reset retires all cells, after the feed has lost changes.
func (s *Store) Reset() []*Lease {
	for _, inc := range s.includes {
		s.retireAll(inc, false)
	}
	return s.endStep()
}

// endStep publishes the edited cells from the bottom up, and frees those that nothing holds.
func (s *Store) endStep() (touched []*Lease) {
	touched = s.publishEdited()
	s.freeReleased()
	return touched
}

func (s *Store) publishEdited() (touched []*Lease) {
	for depth := range slices.Backward(s.edited) {
		for _, c := range s.edited[depth] {
			s.publish(c)
		}
		clear(s.edited[depth])
		s.edited[depth] = s.edited[depth][:0]
	}
	touched = s.touched
	s.touched = nil
	for _, l := range touched {
		l.touched = false
	}
	return touched
}

// isFirstVersion reports whether a row that the transaction inserts cannot have existed before it,
// so that the transaction has all rows that refer to it.
func (s *Store) isFirstVersion(table *row.Table) bool {
	if s.sifted {
		return false
	}
	if s.removals == nil {
		s.removals = map[row.Name]bool{}
		for _, ch := range s.tx.Changes {
			if ch.Op != feed.Insert && ch.Op != feed.Update {
				s.removals[ch.Table.Identity()] = true
			}
		}
	}
	return !s.removals[table.Identity()]
}

func (s *Store) retireAll(inc *include, altered bool) {
	for _, l := range slices.Collect(maps.Values(inc.levels)) {
		s.retire(l, altered)
	}
}

// retire takes a level and those above it out of use, and tells their leases. The cells still
// follow the feed while they are held, because their results need to know what is revoked.
func (s *Store) retire(l *level, altered bool) {
	if !l.retired {
		l.retired = true
		delete(l.include.levels, l.input)
	}
	above := map[*level]bool{}
	for c := range l.cells.all() {
		for upper := range c.uppers.all() {
			above[upper.level] = true
		}
		for lease := range c.leases.all() {
			lease.pending.Outdated = true
			lease.pending.Altered = lease.pending.Altered || altered
			s.touch(lease)
		}
	}
	for upper := range above {
		s.retire(upper, altered)
	}
}

func (s *Store) touch(l *Lease) {
	if !l.touched {
		l.touched = true
		s.touched = append(s.touched, l)
	}
}
