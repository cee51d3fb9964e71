package keyreuse

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/logbatch"
)

// Under a pattern with many names for a row, only a search of the store shows that a deleted row
// has no data. A few such rows get records, which a sweep removes. Many rows share a search first.
const (
	minBulk = 1000
	// searchTimePerRow ends a search that would take longer than writing the records.
	searchTimePerRow = time.Millisecond
)

// searchForBulk marks the backlogs of deleted rows without data, if there are many. The rows are
// those of one rule. After a failure it marks none, so that all get a record.
func (l *Ledger) searchForBulk(ctx context.Context, ids []rowID) {
	p, empty := l.unsearchedDeletions(ids)
	if len(empty) < minBulk {
		return
	}
	keeper, began := l.opts.Keepers[p.rule.Kind], time.Now()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(len(empty))*searchTimePerRow)
	defer cancel()
	for range 2 { // A lister can leave a name out.
		err := logbatch.ListerOf(keeper.data)(ctx, keeper.Prefix, func(names []string) error {
			for _, log := range names {
				if id, matches := p.rowOf(strings.TrimPrefix(log, keeper.Prefix)); matches {
					delete(empty, id)
				}
			}
			return nil
		})
		if err != nil {
			return
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range empty {
		b.emptyAt = began
	}
}

// unsearchedDeletions returns no backlogs unless their rule needs a search, and allows one.
func (l *Ledger) unsearchedDeletions(ids []rowID) (followedPattern, map[rowID]*backlog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	rule := l.rules[ids[0].scope]
	if rule == nil || rule.isFormer || !l.opts.Keepers[rule.Kind].isSwept() {
		return followedPattern{}, nil
	}
	p := followedPattern{rule, l.audiences[rule.Entity]}
	hasOneName := len(rule.Placeholders) == len(p.audience.Key) && !strings.Contains(rule.Pattern, "*")
	if p.audience.Key == nil || hasOneName {
		return p, nil
	}
	deleted := map[rowID]*backlog{}
	for _, id := range ids {
		if b := l.backlogs[id]; b != nil && hasDeletionSince(b.events, b.emptyAt) {
			deleted[id] = b
		}
	}
	return p, deleted
}

func hasDeletionSince(events []rowEvent, since time.Time) bool {
	return slices.ContainsFunc(events, func(e rowEvent) bool { return isDeletion(e) && !e.deletedBy.Before(since) })
}
