package keyreuse

import (
	"context"

	"github.com/tidewire/tidewire/stream"
)

// prefetchBatch is how many changed rows share one statement that loads their records.
const prefetchBatch = 500

// prefetched is the record of a row as a flush has found it in the database. The ledger's mutex
// guards it. The next revision of the row takes it from the backlog, so it is never used after this
// node has written a newer one.
type prefetched struct {
	entry    stream.Entry
	isLoaded bool
}

// prefetch takes rows of one rule. After a failure, each loads its own record.
func (l *Ledger) prefetch(ctx context.Context, ids []rowID) {
	db, places, slots := l.reservePrefetches(ids)
	if len(places) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
	defer cancel()
	entries, err := db.Load(ctx, places...)
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, slot := range slots {
		*slot = prefetched{entries[i], true}
	}
}

func (l *Ledger) reservePrefetches(ids []rowID) (db DatabaseKeeper, places []Place, slots []*prefetched) {
	l.mu.Lock()
	defer l.mu.Unlock()
	rule := l.rules[ids[0].scope]
	if rule == nil || l.opts.Keepers[rule.Kind].Database == nil {
		return nil, nil, nil
	}
	for _, id := range ids {
		if b := l.backlogs[id]; b != nil && l.busy[id] == nil {
			b.prefetched = &prefetched{}
			r := revision{id: id, rule: rule, audience: l.audiences[rule.Entity]}
			places = append(places, r.place())
			slots = append(slots, b.prefetched)
		}
	}
	return l.opts.Keepers[rule.Kind].Database, places, slots
}

func (r *revision) takePrefetchedLocked() {
	b := r.backlogs[r.id]
	if b == nil || b.prefetched == nil {
		return
	}
	if !r.used {
		r.prefetched = *b.prefetched
	}
	b.prefetched = nil
}

func (r *revision) loadFromDatabase(ctx context.Context) (stream.Entry, error) {
	if r.prefetched.isLoaded {
		r.prefetched.isLoaded = false // A second attempt needs the record of the node that was first.
		return r.prefetched.entry, nil
	}
	entries, err := r.keeper.Database.Load(ctx, r.place())
	if err != nil {
		return stream.Entry{}, err
	}
	return entries[0], nil
}
