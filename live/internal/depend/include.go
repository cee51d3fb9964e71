package depend

import (
	"github.com/tidewire/tidewire/internal/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Change is a change that may concern an include. It leaves the tracker exact.
type Change struct {
	Index    int // of the include
	Key      row.Value
	Row      row.Row // nil if it is deleted
	Inserted bool
}

// include is the part of a watcher that follows the table of an include. The watcher has no rows
// then: its postings say which keys the include may hold.
type include struct {
	*query.Nested
	keys   []row.Value // until they are posted
	totals bool        // it also counts rows whose keys it does not know
	added  int
}

// Include makes the tracker follow the next include of its query. inner has the inner rows of the
// include's conditions, and keys are those of its rows.
func (t *Tracker) Include(n *query.Nested, inner *Tracker, keys []row.Value, totals bool) error {
	route, err := inner.Sets().Route()
	if err != nil {
		return err
	}
	for _, w := range inner.watchers {
		w.tracker = t
	}
	own := &watcher{Watch: &query.Watch{Query: n.Query}, tracker: t, bound: route, include: &include{Nested: n, keys: keys, totals: totals}}
	t.watchers, t.includes = append(append(t.watchers, inner.watchers...), own), append(t.includes, inner)
	return nil
}

// AllSets returns [Tracker.Sets], followed by the sets of each include.
func (t *Tracker) AllSets() []*query.Sets {
	all := []*query.Sets{t.Sets()}
	for _, inner := range t.includes {
		all = append(all, inner.Sets())
	}
	return all
}

// Take returns the changes of includes since the last call.
func (t *Tracker) Take() (changes []Change) {
	changes, t.changes = t.changes, nil
	return changes
}

// forward keeps a change for [Tracker.Take]. It reports whether the result has to be read instead,
// which also bounds the keys that accumulate.
func (w *watcher) forward(c change) bool {
	if w.unchanged(c.Old, c.New, c.Op) {
		return false
	}
	held := w.index.postings.has(posting(byKey, c.key), w) // a collision only forwards a change too many
	enters := w.mayMatch(c.New)
	if !held && !enters {
		return w.include.totals && w.mayMatch(c.Old)
	}
	if len(w.tracker.changes) == sqlinfo.MaxWatchedRows || !held && w.include.added == sqlinfo.MaxWatchedRows {
		return true
	}
	if !held {
		w.include.added++
		w.post(posting(byKey, c.key))
	}
	w.tracker.changes = append(w.tracker.changes, Change{w.include.Index, c.key, c.New, c.Op == feed.Insert})
	return false
}
