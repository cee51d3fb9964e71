// Package nested marks the context in which a node runs mutations. A client in the same process may
// be waiting for one of them, so it must not queue a write that is made with this context.
package nested

import "context"

type contextKey struct{}

// Mark returns the context for a mutation's guard and handler.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Is reports whether a context derives from one that [Mark] returned.
func Is(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
