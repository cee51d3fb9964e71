package mutations

import "slices"

// Redeclare takes the declarations of mutations that have never run. Writes in progress finish
// under the old ones, and stored responses stay available.
func (ms *Mutations) Redeclare(from *Mutations) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.byName, ms.claims = from.byName, from.claims
	ms.shown = from.shown
	for _, store := range from.stores {
		if !slices.Contains(ms.stores, store) {
			ms.stores = append(ms.stores, store)
		}
	}
}
