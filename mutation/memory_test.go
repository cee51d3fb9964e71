package mutation_test

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/mutationtest"
	"github.com/tidewire/tidewire/mutation"
)

func TestMemory(t *testing.T) {
	t.Parallel()
	mutationtest.Run(t, func(*testing.T) mutationtest.Driver {
		store := mutation.NewMemory()
		var mu sync.Mutex
		var list []string
		return mutationtest.Driver{
			Stores: []mutation.Store{store, store}, NoRollback: true,
			Add: func(_ context.Context, _ mutation.Tx, text string) error {
				mu.Lock()
				defer mu.Unlock()
				list = append(list, text)
				return nil
			},
			List: func(*testing.T) []string {
				mu.Lock()
				defer mu.Unlock()
				return slices.Clone(list)
			},
		}
	})
}
