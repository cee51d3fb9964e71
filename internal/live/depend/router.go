// Package depend tracks the rows of inner tables on which a live result depends, such as the
// memberships of its actor. [Load] reads them, and a [Router] finds the results whose rows a change
// affects.
package depend

import (
	"hash/maphash"
	"iter"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/oldrows"
	"github.com/tidewire/tidewire/internal/query"
)

// Router finds the trackers that a change affects. The zero value is ready. A router and its
// trackers are not safe for concurrent use.
type Router struct {
	// OldRows is asked for the old rows that watchers without rows rely on. It may be nil. The
	// caller passes transactions through it before [Router.Commit].
	OldRows *oldrows.Store
	// Ledger counts the memory of the trackers. It may be nil.
	Ledger *held.Ledger

	lender *Lender                            // nil unless it lends the rows of its trackers
	tables map[row.Name]map[*row.Table]*index // by the description that queries were compiled for
}

// index holds the watchers of one table by hashes. A collision only adds a candidate.
type index struct {
	table    *row.Table
	oldRows  *oldrows.Store
	postings postings
	layouts  map[columns]struct{} // that postings were made for
	copies   int                  // of its watchers together
}

// columns are those of a [query.Access].
type columns struct {
	numbers  [3]int // Each is a position plus one. Negative values name other postings.
	foldings query.Foldings
}

var (
	seed = maphash.MakeSeed()

	everyWatcher = posting(columns{numbers: [3]int{-1}})
	// withoutRows has the watchers that cannot recognize a row by its key.
	withoutRows = posting(columns{numbers: [3]int{-2}})
	byKey       = columns{numbers: [3]int{-3}}
)

func posting(on columns, values ...row.Value) uint64 {
	key := struct {
		on     columns
		values [3]row.Value
	}{on: on}
	copy(key.values[:], values)
	return maphash.Comparable(seed, key)
}

// Lender returns the lender that was made over the router, or nil.
func (r *Router) Lender() *Lender { return r.lender }

// Add begins to route changes to a tracker.
func (r *Router) Add(t *Tracker) {
	for _, w := range t.watchers {
		x := r.index(w.Query.Table)
		w.index = x
		w.countIn(r.Ledger)
		w.post(everyWatcher)
		access := w.conditions()
		w.access = nil
		w.postKeys(access)
		for _, a := range access {
			on := columns{foldings: a.Foldings}
			for i, c := range a.Columns {
				on.numbers[i] = c + 1
			}
			if x.layouts[on] = struct{}{}; len(a.Columns) == 0 {
				w.post(posting(on))
			}
			for _, values := range a.Keys {
				w.post(posting(on, values...))
			}
		}
	}
}

// postKeys files a watcher under the keys of its rows. That is needless if its access reads only
// columns of the key, which every change has.
func (w *watcher) postKeys(access []query.Access) {
	outsideKey := func(column int) bool { return !slices.Contains(w.Query.Table.Key, column) }
	needed := slices.ContainsFunc(access, func(a query.Access) bool { return slices.ContainsFunc(a.Columns, outsideKey) })
	if needed {
		for key := range w.rows {
			w.post(posting(byKey, key))
		}
	}
	if w.rows == nil {
		w.postWithoutRows()
	}
	w.replaceCopies()
}

// postWithoutRows files a watcher that can recognize a row only by its old values.
func (w *watcher) postWithoutRows() {
	w.post(withoutRows)
	w.needOldRows()
}

func (w *watcher) needOldRows() {
	x := w.index
	stored := x.table.Schema != "" // The table of a named set has no schema, and no changes.
	if x.oldRows != nil && stored {
		w.release = x.oldRows.Need(x.table, w.Query.Reads)
	}
}

func (w *watcher) post(p uint64) {
	w.index.postings.add(p, w)
	w.postings = append(w.postings, p)
}

func (w *watcher) unpost(p uint64) {
	w.index.postings.remove(p, w)
	w.postings = slices.DeleteFunc(w.postings, func(other uint64) bool { return other == p })
}

func (r *Router) index(t *row.Table) *index {
	if r.tables == nil {
		r.tables = map[row.Name]map[*row.Table]*index{}
	}
	if r.tables[t.Identity()] == nil {
		r.tables[t.Identity()] = map[*row.Table]*index{}
	}
	versions := r.tables[t.Identity()]
	if versions[t] == nil {
		versions[t] = &index{table: t, oldRows: r.OldRows, postings: postings{}, layouts: map[columns]struct{}{}}
	}
	return versions[t]
}

// Remove undoes Add. The tracker may be nil.
func (r *Router) Remove(t *Tracker) {
	if t == nil {
		return
	}
	for _, w := range t.watchers {
		if w.release != nil {
			w.release()
			w.release = nil
		}
		w.countIn(nil)
		x := w.index
		x.copies -= w.copies
		w.copies = 0
		for _, p := range w.postings {
			x.postings.remove(p, w)
		}
		if w.postings = nil; len(x.postings) == 0 {
			delete(r.tables[x.table.Identity()], x.table)
		}
	}
}

// Commit applies a transaction to the trackers, and returns those that it concerns: true if
// it affects their inner rows, and false if they only have changes for [Tracker.TakeDeltas].
func (r *Router) Commit(tx *feed.Tx) map[*Tracker]bool {
	if len(r.tables) == 0 {
		return nil
	}
	affected, candidates := map[*Tracker]bool{}, map[*watcher]struct{}{}
	kept := copies{}
	for _, ch := range tx.Changes {
		for _, x := range r.tables[ch.Table.Identity()] {
			c := changeOf(ch, x.table, kept)
			for p := range x.postingsOf(c) {
				x.postings.collect(p, candidates)
			}
			for w := range candidates {
				outdated := w.apply(c)
				if outdated && r.lender != nil {
					w.offer.unchanged = r.lender.now
				}
				if outdated || len(w.tracker.deltas) > 0 {
					affected[w.tracker] = affected[w.tracker] || outdated
				}
			}
			clear(candidates)
		}
	}
	return affected
}

// Routes reports whether [Router.Commit] would pass a change to any tracker.
func (r *Router) Routes(ch feed.Change) bool {
	for _, x := range r.tables[ch.Table.Identity()] {
		for p := range x.postingsOf(changeOf(ch, x.table, nil)) {
			if _, filed := x.postings[p]; filed {
				return true
			}
		}
	}
	return false
}

// postingsOf yields the postings of the watchers that a change may concern.
func (x *index) postingsOf(c change) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		if c.Old == nil && c.New == nil {
			yield(everyWatcher)
			return
		}
		if !yield(posting(byKey, c.key)) {
			return
		}
		for on := range x.layouts {
			if c.Old != nil && !yield(x.postingOf(on, c.Old, withoutRows)) {
				return
			}
			if c.New != nil && !yield(x.postingOf(on, c.New, everyWatcher)) {
				return
			}
		}
	}
}

// postingOf returns the posting of a row, or the fallback if a value is unknown.
func (x *index) postingOf(on columns, r row.Row, fallback uint64) uint64 {
	var values [3]row.Value
	for i := 0; i < len(on.numbers) && on.numbers[i] > 0; i++ {
		c := on.numbers[i] - 1
		if r[c].Kind() == row.Absent {
			return fallback
		}
		values[i] = on.foldings.Key(i, &x.table.Columns[c], r[c])
	}
	return posting(on, values[:]...)
}
