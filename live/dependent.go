package live

import (
	"sync"
	"time"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// dependents connects the entries whose queries have subqueries or includes to the feed.
//
// Such an entry is read together with the inner rows that it depends on. While these stay the same,
// they decide in memory about changes of its own table. When they change, the entry is stale and is
// read again, so that the whole transaction shows in one frame. If that takes longer than
// revokeAfter, the rows that were revoked meanwhile leave first.
type dependents struct {
	// mu is held for a whole commit, and while a read joins the feed. It guards below and the
	// matcher's state, and is taken before all other locks.
	mu      sync.Mutex
	router  depend.Router
	cuts    []*cut
	waiting sync.WaitGroup // cuts that wait for the feed
}

// maxMissed bounds the changed rows that a stale entry remembers, beyond its own.
const maxMissed = 1024

// dependent is the state of one such entry, guarded by its mu.
type dependent struct {
	pausing

	tracker *depend.Tracker // changed and used with dependents.mu
	route   *query.Bound    // guarded by the table's mu instead
	torn    int             // reads in a row whose snapshot was no point of the log
	audit   bool            // it is being read although no change has reached it

	// While the entry is stale.
	missed  map[rowID]row.Row // the latest version of changed rows; nil if gone
	timer   *time.Timer
	revoke  []*query.Sets // for the worker: remove the rows that these do not allow
	revoked bool
}

// rowID names a row of the entry's table (level 0) or of an include.
type rowID struct {
	level uint8
	key   row.Value
}

// commitLocked makes the entries stale whose inner rows a transaction changes, and appends those
// whose includes it changes.
func (d *dependents) commitLocked(tx *feed.Tx, touched []*Entry) []*Entry {
	for _, c := range d.cuts {
		c.keep(tx)
	}
	for t, outdated := range d.router.Commit(tx) {
		en := t.Owner.(*Entry)
		if outdated {
			en.outdate(t)
		}
		if en.touchNested(t.Take()); en.touched {
			touched = append(touched, en)
		}
	}
	return touched
}

func (en *Entry) outdate(t *depend.Tracker) {
	en.mu.Lock()
	defer en.mu.Unlock()
	en.dependent.audit = false
	if t.Altered {
		en.e.checkTable(en.plan.table)
	}
	if !en.stale {
		en.rereadLocked()
	}
	en.revokeSoonLocked()
}

// missLocked notes the changes that a dependent entry drops in favor of a read.
func (en *Entry) missLocked(jobs ...job) {
	d := en.dependent
	if d == nil || len(jobs) == 0 || en.dead.Load() {
		return
	}
	d.audit = false
	if d.missed == nil {
		d.missed = map[rowID]row.Row{}
	}
	for _, j := range jobs {
		for _, h := range append([]hit{j.hit}, j.more...) {
			if h.img != nil && (len(d.missed) < maxMissed || h.level > 0 || en.held(h.img.key) != nil) {
				d.missed[rowID{h.level, h.img.key}] = h.img.row
			}
		}
	}
	en.revokeSoonLocked()
}

// denies reports whether the inner rows exclude a row. A held row has passed them already.
func (w *window) denies(img *image) bool {
	held := w.get(img.key)
	return (held == nil || w.q.Filter.Differs(held.row, img.row)) && w.sets.Match(img.row) == query.False
}

// rerouteLocked files an entry under the values that its inner rows allow.
func (t *table) rerouteLocked(en *Entry, route *query.Bound) {
	access := route.Access()
	for i := range access {
		access[i].Whole = false
	}
	t.index.remove(en)
	t.index.add(en, access)
	en.dependent.route = route
}

// mayMatch reports whether a row can be in the result. The caller holds the table's mu.
func (en *Entry) mayMatch(r row.Row) bool {
	if d := en.dependent; d != nil && d.route != nil && d.route.Query.Table == en.bound.Query.Table && d.route.Match(r) != query.True {
		return false
	}
	return en.bound.Match(r) == query.True
}

// forget ends the tracking of an entry that has ended.
func (d *dependents) forget(en *Entry) {
	if en.dependent == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	en.mu.Lock()
	defer en.mu.Unlock()
	d.router.Remove(en.dependent.tracker)
	en.dependent.tracker = nil
}
