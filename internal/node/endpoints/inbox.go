package endpoints

import (
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// inbox gathers what the matcher has not seen yet. It is a [feed.Sink], and never waits.
type inbox struct {
	tables *tables
	wake   chan struct{} // closed by nobody

	mu            sync.Mutex // guards below
	changes       *batch     // nil if there are none
	arrived, left []*subscription
	hidden        map[*subscription]bool // for those whose page has been hidden or shown
}

func newInbox(t *tables) *inbox { return &inbox{tables: t, wake: make(chan struct{}, 1)} }

// Commit implements [feed.Sink].
func (in *inbox) Commit(tx *feed.Tx) {
	followed := in.tables.current()
	for _, c := range tx.Changes {
		if followed.table(c.Table.Identity()) != nil {
			in.addChange(c)
		}
	}
}

// Reset implements [feed.Sink].
func (in *inbox) Reset(feed.Position, string) {
	for _, known := range in.tables.current().byName {
		if known.table != nil {
			in.invalidate(known.table.Table)
		}
	}
	in.tables.describeAgain(true)
}

// invalidate signals all tickets for a table whose requests began before now.
func (in *inbox) invalidate(t *row.Table) { in.addChange(feed.Change{Op: feed.Invalidate, Table: t}) }

func (in *inbox) addChange(c feed.Change) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.changes == nil {
		in.changes = &batch{begun: time.Now(), byTable: map[row.Name][]*change{}}
	}
	in.changes.add(c)
	nudge(in.wake)
}

func (in *inbox) arrive(sub *subscription) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.arrived = append(in.arrived, sub)
	nudge(in.wake)
}

func (in *inbox) leave(sub *subscription) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.left = append(in.left, sub)
	nudge(in.wake)
}

func (in *inbox) setHidden(sub *subscription, isHidden bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.hidden == nil {
		in.hidden = map[*subscription]bool{}
	}
	in.hidden[sub] = isHidden
	nudge(in.wake)
}

func (in *inbox) takeChanges() *batch {
	in.mu.Lock()
	defer in.mu.Unlock()
	taken := in.changes
	in.changes = nil
	return taken
}

func (in *inbox) takeSubscriptions() (arrived, left []*subscription, hidden map[*subscription]bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	arrived, left, hidden = in.arrived, in.left, in.hidden
	in.arrived, in.left, in.hidden = nil, nil, nil
	return arrived, left, hidden
}
