// Package asking says how long a node waits for the other nodes' answers to one request.
package asking

import (
	"context"
	"time"
)

// UsualTimeout is enough for a node to list what it has in memory.
const UsualTimeout = time.Second

type contextKey struct{}

// WithTimeout returns the context for a request that gives the other nodes more work.
func WithTimeout(ctx context.Context, timeout time.Duration) context.Context {
	return context.WithValue(ctx, contextKey{}, timeout)
}

// Timeout returns the time that was given to [WithTimeout], or else a second.
func Timeout(ctx context.Context) time.Duration {
	if timeout, ok := ctx.Value(contextKey{}).(time.Duration); ok {
		return timeout
	}
	return UsualTimeout
}
