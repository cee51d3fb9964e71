package budget

import (
	"context"
	"errors"
)

type admittedKey struct{}

// WithAdmission marks a request for something that its client has had until a moment ago. A budget
// of memory does not refuse it.
func WithAdmission(ctx context.Context) context.Context {
	return context.WithValue(ctx, admittedKey{}, true)
}

// HasAdmission reports whether a context comes from [WithAdmission].
func HasAdmission(ctx context.Context) bool { return ctx.Value(admittedKey{}) != nil }

// ErrBehind means that a node admits no new subscription until it has caught up with its feed.
var ErrBehind = errors.New("the node is overloaded, and behind its database")
