// Package workers spreads calls that mostly wait over a bounded number of goroutines.
package workers

import "golang.org/x/sync/errgroup"

// Each calls f for each item, at most limit times at once, and returns when all calls have.
func Each[T any](items []T, limit int, f func(T)) {
	var all errgroup.Group
	all.SetLimit(limit)
	for _, item := range items {
		all.Go(func() error {
			f(item)
			return nil
		})
	}
	_ = all.Wait() // No call returns an error.
}
