package endpoints

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

const (
	maxNames = 2000
	// checkEvery is the time between two checks for a migration, and before a failure is retried.
	checkEvery      = 5 * time.Second
	describeTimeout = 30 * time.Second
	// describeTurn is how long a description keeps the next one from beginning. So they mostly run
	// one at a time, but a locked table delays neither the others nor the checks for migrations.
	describeTurn = 100 * time.Millisecond
)

// tables describes the names that tickets use, in the background. It describes a name again after a
// migration or a reset of the feed, and at growing intervals, since a new table may fill quickly.
// It forgets a name when no ticket can need it any more.
type tables struct {
	db     feed.Database
	log    *slog.Logger
	notes  *notes
	schema atomic.Pointer[schema]
	wake   chan struct{} // closed by nobody

	mu     sync.Mutex // guards below
	wanted map[row.Name]*wish
}

// wish is a name that tickets use.
type wish struct {
	first, last time.Time // its uses
	due         time.Time // its next description
	// updated is when a request that read it has last updated it too.
	updated time.Time
	// mayLackChanges means that the feed was reset, and may no longer cover the table.
	mayLackChanges bool
	// isTaken means that its description is in progress, or about to begin.
	isTaken bool
}

// outcome is the result of describing a name. wish is as it was when that became due.
type outcome struct {
	name row.Name
	wish wish
	*description
	err error
}

func newTables(db feed.Database, log *slog.Logger, n *notes) *tables {
	t := &tables{db: db, log: log, notes: n, wake: make(chan struct{}, 1), wanted: map[row.Name]*wish{}}
	t.schema.Store(newSchema(db.Engine(), map[row.Name]*description{}))
	return t
}

func (t *tables) current() *schema { return t.schema.Load() }

// want has a name described, and kept for the life of a ticket. It returns the time since the first
// such call.
func (t *tables) want(name row.Name) time.Duration {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.wanted[name]
	if w == nil && len(t.wanted) >= maxNames {
		return fullLife
	}
	if w == nil {
		w = &wish{first: now}
		t.wanted[name] = w
		nudge(t.wake)
	}
	w.last = now
	return now.Sub(w.first)
}

// noteUpdates notes which of the names that a request reads it also updates. They need not be
// described yet.
func (t *tables) noteUpdates(read []row.Name, writes []*analysis.Write) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, write := range writes {
		for _, name := range read {
			if w := t.wanted[name]; w != nil && write.Columns != nil && isWrittenBy(write, name) {
				w.updated = time.Now()
			}
		}
	}
}

// updated returns the tables that recent requests have both read and updated.
func (t *tables) updated() map[row.Name]*row.Table {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[row.Name]*row.Table{}
	for name, w := range t.wanted {
		if table := t.current().table(name); table != nil && time.Since(w.updated) < fullLife {
			all[table.Name] = table.Table
		}
	}
	return all
}

// describeAgain makes all descriptions due.
func (t *tables) describeAgain(afterReset bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.wanted {
		w.due = time.Time{}
		w.mayLackChanges = w.mayLackChanges || afterReset
	}
	nudge(t.wake)
}

// nudge wakes the receiver of a channel with room for one element.
func nudge(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// run keeps the descriptions current until ctx ends. It calls invalidate for a table whose earlier
// changes may be missing, once the later ones are certain to arrive.
func (t *tables) run(ctx context.Context, invalidate func(*row.Table)) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	var catalog dbschema.Cache
	version := ""
	outcomes := make(chan outcome)
	var describing sync.WaitGroup
	defer describing.Wait()
	for {
		select {
		case o := <-outcomes:
			t.refresh(o, invalidate)
		case <-t.wake:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if !t.forgetUnused() {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, describeTimeout)
		latest := catalog.Version(limited, t.db, checkEvery/2)
		cancel()
		hasMigrated := latest != version
		version = latest
		if hasMigrated {
			t.describeAgain(false)
		}
		for name, w := range t.takeDue() {
			describing.Go(func() { t.describe(ctx, outcome{name: name, wish: w}, outcomes) })
			select {
			case o := <-outcomes:
				t.refresh(o, invalidate)
			case <-time.After(describeTurn):
			case <-ctx.Done():
				return
			}
		}
	}
}

// describe completes an outcome and sends it, unless ctx ends.
func (t *tables) describe(ctx context.Context, o outcome, outcomes chan<- outcome) {
	limited, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	o.description, o.err = describe(limited, t.db, o.name)
	if ctx.Err() != nil {
		return
	}
	select {
	case outcomes <- o:
	case <-ctx.Done():
	}
}

// forgetUnused drops the names that no ticket needs, and reports whether any remain.
func (t *tables) forgetUnused() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.wanted)
	maps.DeleteFunc(t.wanted, func(_ row.Name, w *wish) bool {
		return !w.isTaken && time.Since(w.last) > 2*fullLife
	})
	if len(t.wanted) == before {
		return before > 0
	}
	known, kept := t.current().byName, map[row.Name]*description{}
	for name := range t.wanted {
		if d := known[name]; d != nil {
			kept[name] = d
		}
		if table := t.current().table(name); table != nil {
			kept[table.Name] = known[table.Name]
		}
	}
	t.schema.Store(newSchema(t.db.Engine(), kept))
	return len(t.wanted) > 0
}

// takeDue returns the names to describe now, and schedules their next description.
func (t *tables) takeDue() map[row.Name]wish {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	due := map[row.Name]wish{}
	for name, w := range t.wanted {
		if !w.isTaken && !w.due.After(now) {
			due[name] = *w
			w.isTaken = true
			w.due = now.Add(min(max(now.Sub(w.first), 2*checkEvery), fullLife))
			w.mayLackChanges = false
		}
	}
	return due
}

// refresh puts a new description into the schema.
func (t *tables) refresh(o outcome, invalidate func(*row.Table)) {
	t.release(o)
	name, w, d, before := o.name, o.wish, o.description, t.current()
	if o.err != nil {
		t.log.Warn("describing a table for live endpoints failed", "table", name.Table, "error", o.err)
		if before.byName[name] != nil && !w.mayLackChanges {
			return
		}
		d = unfollowed(name, "Tidewire could not describe it", "See the server's log for the cause.")
	}

	next := maps.Clone(before.byName)
	next[name] = d
	if d.table != nil && d.table.Name != name {
		next[d.table.Name] = d
	}
	t.schema.Store(newSchema(t.db.Engine(), next))

	// If the name stood for another table, the tickets for that one watch the wrong rows.
	if meant := before.table(name); meant != nil && (d.table == nil || d.table.Name != meant.Name) {
		invalidate(meant.Table)
	}
	if d.table == nil {
		return
	}
	if d.stored.FullIdentity == "" {
		t.notes.forget(codeOldRows, d.table.Name)
	}
	former := before.table(d.table.Name)
	isNewOrAltered := former == nil || former.Table != d.table.Table
	if isNewOrAltered || w.mayLackChanges || d.outdates(before.byName[name]) {
		invalidate(d.table.Table)
	}
}

// release lets a name be described again. After a failure, that is due at the next check.
func (t *tables) release(o outcome) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.wanted[o.name] // A taken name is never deleted.
	w.isTaken = false
	if o.err != nil {
		w.due = time.Now().Add(checkEvery / 2)
		w.mayLackChanges = w.mayLackChanges || o.wish.mayLackChanges
	}
	if w.due.IsZero() { // A migration or a reset has come meanwhile.
		nudge(t.wake)
	}
}
