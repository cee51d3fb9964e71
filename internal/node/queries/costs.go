package queries

import (
	"cmp"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/resultcost"
)

// costPoint gives the admin API [Queries.costliest].
type costPoint = attach.Point[resultcost.Lister]

// costliest is a [resultcost.Lister]. The subscribers of a shared result count as one result,
// whose cost includes that of their gates.
func (qs *Queries) costliest(name string, limit int) (list []resultcost.Result) {
	results, counted := map[*live.Entry]*resultcost.Result{}, map[*live.Entry]bool{}
	charge := func(r *resultcost.Result, en *live.Entry) {
		if !counted[en] {
			counted[en] = true
			cost := qs.results.Cost(en)
			r.Reads += cost.Reads
			r.Time += cost.Time
		}
	}
	for s, own := range qs.entriesOf(name) {
		source := cmp.Or(qs.results.Cost(own).Shared, own)
		r := results[source]
		if r == nil {
			r = &resultcost.Result{Actor: s.client.Actor(), Input: s.input}
			results[source] = r
		}
		r.Subscribers++
		charge(r, own)
		charge(r, source)
	}
	byCost := slices.SortedFunc(maps.Keys(results), func(a, b *live.Entry) int { return cmp.Compare(results[b].Time, results[a].Time) })
	for _, en := range byCost[:min(limit, len(byCost))] {
		results[en].SQL = qs.results.SQL(en)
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
