package queries

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
)

// ResultCost is what an open result has cost. Its actor and input are those of one subscriber.
type ResultCost struct {
	Actor       access.Actor
	Input       json.RawMessage
	Subscribers int
	Reads       uint64
	Time        time.Duration
	// SQL reads its rows, with literals in place of parameters.
	SQL string
}

// Costliest returns the results of a query whose reads have taken longest, in that order. The
// subscribers of a shared result count as one result, whose cost includes that of their gates.
func (qs *Queries) Costliest(name string, limit int) (list []ResultCost) {
	results, counted := map[*live.Entry]*ResultCost{}, map[*live.Entry]bool{}
	charge := func(r *ResultCost, en *live.Entry) {
		if !counted[en] {
			counted[en] = true
			cost := en.Cost()
			r.Reads += cost.Reads
			r.Time += cost.Time
		}
	}
	for s, own := range qs.entriesOf(name) {
		source := cmp.Or(own.Cost().Shared, own)
		r := results[source]
		if r == nil {
			r = &ResultCost{Actor: s.client.Actor(), Input: s.input}
			results[source] = r
		}
		r.Subscribers++
		charge(r, own)
		charge(r, source)
	}
	byCost := slices.SortedFunc(maps.Keys(results), func(a, b *live.Entry) int { return cmp.Compare(results[b].Time, results[a].Time) })
	for _, en := range byCost[:min(limit, len(byCost))] {
		results[en].SQL = en.SQL()
		list = append(list, *results[en])
	}
	return list
}

// entriesOf returns the subscriptions of a query that have an entry.
func (qs *Queries) entriesOf(name string) map[*subscription]*live.Entry {
	qs.mu.RLock()
	all := slices.Collect(maps.Values(qs.lists))
	qs.mu.RUnlock()
	entries := map[*subscription]*live.Entry{}
	for _, l := range all {
		l.mu.Lock()
		for _, s := range l.subs {
			if s.name == name && s.entry != nil {
				entries[s] = s.entry
			}
		}
		l.mu.Unlock()
	}
	return entries
}
