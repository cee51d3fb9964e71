// Package rejection carries the cause of a rejected write or token to the admin API, without
// changing what clients and logs get. It also words the errors of inputs for clients.
package rejection

import (
	"context"
	"strings"
	"sync/atomic"
)

const maxValueBytes = 200

// Write wraps the error of a write with the entity rules behind it.
type Write struct {
	Err      error
	Cause    string // has no application data
	Rule     string // a line for each rule: "entity.key: condition"
	Operands []Operand
	// Blamed has the paths of the claims that a condition reads which is known to have failed.
	Blamed []string
}

func (w *Write) Error() string { return w.Err.Error() }
func (w *Write) Unwrap() error { return w.Err }

// Operand is a value that a rule reads.
type Operand struct {
	Name    string `json:"name"`
	Value   string `json:"value,omitempty"` // as JSON, possibly truncated
	Missing bool   `json:"missing,omitempty"`
}

// NewOperand returns an operand with a JSON value, truncated if it is long. Nil means missing.
func NewOperand(name string, value []byte) Operand {
	text := string(value[:min(len(value), maxValueBytes)])
	if len(value) > maxValueBytes {
		text += "…"
	}
	return Operand{Name: name, Value: strings.ToValidUTF8(text, ""), Missing: value == nil}
}

type contextKey struct{}

// WithReason returns a context for an authenticator, and a function that returns the last reason
// given to [SetReason], or "".
func WithReason(ctx context.Context) (context.Context, func() string) {
	reason := new(atomic.Value)
	return context.WithValue(ctx, contextKey{}, reason), func() string {
		text, _ := reason.Load().(string)
		return text
	}
}

// SetReason records why a token was rejected. The reason must not contain the token.
func SetReason(ctx context.Context, reason string) {
	if v, ok := ctx.Value(contextKey{}).(*atomic.Value); ok {
		v.Store(reason)
	}
}
