package rowguard

import (
	"context"
	"maps"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

const (
	// censusBatch bounds the rows that share one scan.
	censusBatch = 4096
	// maxWaitingBytes bounds the keys in a checkpoint.
	maxWaitingBytes = 32 << 10
	// censusRest is how many times as long as a scan took the next waits, up to maxCensusRest.
	censusRest    = 200
	maxCensusRest = 10 * time.Minute
)

// census finds out in the background whether rows have [twins], where that takes a scan of their
// table. Until then they are compared like rows without a time of creation.
//
// The ledger's mutex guards its maps. No row joins the queue while they have maxRowEvents. It is
// then added when it is next read.
type census struct {
	waiting map[rowID]storedTime
	// counted has the results that the next read of each row takes to its record.
	counted map[rowID]twins
	due     chan struct{} // has an element if rows may be waiting
}

func newCensus() census {
	return census{waiting: map[rowID]storedTime{}, counted: map[rowID]twins{}, due: make(chan struct{}, 1)}
}

func (l *ledger) noteCountedLocked(id rowID, found twins) {
	delete(l.census.waiting, id)
	l.census.counted[id] = found
	l.backlogLocked(id).notes++
	l.signal()
}

// waitingKeys returns a batch for a [checkpoint], from which the next start resumes the census.
func (l *ledger) waitingKeys(rule *Rule) (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := 0
	for id := range l.census.waiting {
		if id.scope == rule.scope && size < maxWaitingBytes && len(keys) < censusBatch {
			keys = append(keys, id.key)
			size += len(id.key)
		}
	}
	return keys
}

// noteUncountedLocked queues a row whose read has left its twins unknown.
func (r *revision) noteUncountedLocked(o owner) {
	if r.read.time.digest == "" || r.read.twins != (twins{}) || o.isYoung() {
		return
	}
	c := &r.census
	if !o.Twins.areOf(r.read.columns) && len(c.waiting)+len(c.counted) < maxRowEvents {
		c.waiting[r.id] = r.read.time
		notify(c.due)
	}
}

// runCensus returns when ctx ends.
func (l *ledger) runCensus(ctx context.Context) {
	// The pause lets the patterns of one row share a scan.
	for received(ctx, l.census.due) && backoff.Sleep(ctx, ledgerPause) {
		rule, batch := l.nextCensus()
		if rule == nil {
			continue
		}
		began := time.Now()
		err := l.countTwins(ctx, rule, batch)
		took := time.Since(began)
		// A table that cannot be scanned in time is not tried for the same rows again.
		if ctx.Err() == nil && (err == nil || took > ledgerRetry) {
			l.dropFromCensus(batch)
		}
		if err != nil && ctx.Err() == nil {
			took = max(took, ledgerPause)
			l.guards.log.Warn("a table that guards retained data could not be searched, and may need an index on its time of creation", rule.subject+": "+err.Error())
		}
		backoff.Sleep(ctx, min(censusRest*took, maxCensusRest))
		notify(l.census.due)
	}
}

func (l *ledger) dropFromCensus(batch map[rowID]storedTime) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.census.waiting, func(id rowID, t storedTime) bool { return batch[id].digest == t.digest })
}

// nextCensus returns waiting rows of one entity, and one of its rules.
func (l *ledger) nextCensus() (rule *Rule, batch map[rowID]storedTime) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.census
	maps.DeleteFunc(c.waiting, func(id rowID, _ storedTime) bool { return l.rules[id.scope] == nil })
	batch = map[rowID]storedTime{}
	for id, t := range c.waiting {
		if rule == nil {
			rule = l.rules[id.scope]
		}
		if l.rules[id.scope].Entity == rule.Entity && len(batch) < censusBatch {
			batch[id] = t
		}
	}
	return rule, batch
}

// countTwins scans a table for the times of some rows, and has those rows read again.
func (l *ledger) countTwins(ctx context.Context, rule *Rule, batch map[rowID]storedTime) error {
	b, err := l.basisOf(ctx, rule)
	if b == nil {
		return err
	}
	batch = maps.Clone(batch)
	maps.DeleteFunc(batch, func(_ rowID, t storedTime) bool { return t.column != b.timing.column.Name })
	if len(batch) == 0 {
		return nil
	}
	isUnique, err := l.uniqueTimes(ctx, b, batch)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, t := range batch {
		keys := unlistedTwins
		if isUnique[t.digest] {
			keys = noTwins
		}
		if l.census.waiting[id].digest == t.digest { // Otherwise the feed has brought later news.
			l.noteCountedLocked(id, t.with(keys))
		}
	}
	return nil
}

// uniqueTimes returns the digests of the times that only one row has.
func (l *ledger) uniqueTimes(ctx context.Context, b *basis, batch map[rowID]storedTime) (map[string]bool, error) {
	var values []row.Value
	for _, t := range batch {
		values = append(values, t.value)
	}
	name := b.timing.column.Name
	column := b.Table.Column(name)
	projected, _ := rowscan.Project(b.Table, []int{column})
	isUnique := map[string]bool{}
	err := l.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) error {
		found, err := rowscan.UniqueValues(ctx, s, b.Table, column, values)
		for _, r := range found {
			isUnique[digestsOf(projected, r)[name]] = true
		}
		return err
	})
	return isUnique, err
}
