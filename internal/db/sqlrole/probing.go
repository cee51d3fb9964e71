package sqlrole

import "context"

type probingKey struct{}

// WithProbes asks a database for a snapshot whose statements may probe the policies for updates and
// deletes. Such a snapshot is not read-only, but it is rolled back like any other.
func WithProbes(ctx context.Context) context.Context {
	return context.WithValue(ctx, probingKey{}, true)
}

// Probes reports whether a context comes from [WithProbes].
func Probes(ctx context.Context) bool { return ctx.Value(probingKey{}) != nil }
