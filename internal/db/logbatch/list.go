package logbatch

import (
	"context"

	"github.com/tidewire/tidewire/stream"
)

// Lister passes the names of the logs with a prefix to visit, some at a time. The prefix consists
// of letters, "-" and "/". visit may call the store.
//
// A name may come twice, and its log may be empty unless the store is in memory. Redis can leave a
// name out during a failover or a move of slots, and NATS while subjects expire.
type Lister func(ctx context.Context, prefix string, visit func(names []string) error) error

// ListerOf returns nil for a store that is not one of Tidewire's.
func ListerOf(s stream.Store) Lister {
	if memory, ok := s.(*stream.Memory); ok {
		return func(_ context.Context, prefix string, visit func([]string) error) error {
			return visit(memory.Names(prefix))
		}
	}
	if store, ok := asStore(s); ok {
		return store.ListNames
	}
	return nil
}

// Paged makes the lister of a store that can return, in order, the first names between two others.
func Paged(between func(ctx context.Context, after, before string) ([]string, error)) Lister {
	return func(ctx context.Context, prefix string, visit func([]string) error) error {
		for after := prefix; ; {
			names, err := between(ctx, after, prefix+"\xff")
			if err != nil || len(names) == 0 {
				return err
			}
			after = names[len(names)-1]
			if err := visit(names); err != nil {
				return err
			}
		}
	}
}
