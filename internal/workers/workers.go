// Package workers spreads calls that mostly wait over a bounded number of goroutines.
package workers

import "sync"

// Each calls f for each item, at most limit times at once, and returns when all calls have.
func Each[T any](items []T, limit int, f func(T)) {
	var all sync.WaitGroup
	defer all.Wait()
	for first := range min(limit, len(items)) {
		all.Go(func() {
			for i := first; i < len(items); i += limit {
				f(items[i])
			}
		})
	}
}
