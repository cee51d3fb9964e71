package live

import "context"

// This file has what the engine asks and tells the subscriptions of a node, beside their frames.

// Commits lets subscribers see a commit in all their results at once, also if some of these are
// late, which means that they need a read for it. No method may wait.
type Commits interface {
	// Wanted reports whether any subscriber asks for that.
	Wanted() bool
	// ShownWith returns all results that the subscribers of some results would wait for. It may
	// name one several times.
	ShownWith(results []*Entry) []*Entry
	// Await says that some results are late for a commit, before that is settled. The engine calls
	// release once, when they have caught up or have taken too long.
	Await(commit uint64, late []*Entry) (release func())
	// SettledExceptLate takes the place of the option Settled if a result is late for the commit.
	SettledExceptLate(commit uint64, published []*Entry)
	// PublishLate takes the place of the option Publish for a frame with which a late result
	// catches up. SettledLate follows for these results, just before their release.
	PublishLate(result *Entry, frame Frame)
	SettledLate(commit uint64, published []*Entry)
	// Revoked follows a frame that may take access away, or such a commit that a result has missed.
	Revoked(Revocation)
}

// Revocation says that the subscribers of a result may have lost access to something.
type Revocation struct {
	Result *Entry
	// Latest is the last commit that must not wait for a late result.
	Latest uint64
	// RefutedBy, unless nil, reports whether the results of one subscriber prove that it has lost
	// nothing. It takes the engine's locks.
	RefutedBy func(results []*Entry) bool
}

// Room ends the subscriptions that clients only keep in case they need them again.
type Room interface {
	// Freed counts the subscriptions that have been ended.
	Freed() uint64
	// Make ends some, unless others have ended since Freed returned a number. It reports whether a
	// result that the engine has refused should be tried again.
	Make(ctx context.Context, freed uint64, most int) bool
}

type spareKey struct{}

// WithSpare marks the request of such a subscription. It displaces nothing, and its refusal is not
// counted.
func WithSpare(ctx context.Context) context.Context { return context.WithValue(ctx, spareKey{}, true) }

// isSpare reports whether a context comes from [WithSpare].
func isSpare(ctx context.Context) bool { return ctx.Value(spareKey{}) != nil }

type copyKey struct{}

// WithCopy asks for the nth copy of a result, which is an entry with an id of its own. Copy 0 is
// the result itself.
func WithCopy(ctx context.Context, n int) context.Context {
	return context.WithValue(ctx, copyKey{}, n)
}

// copyOf returns the number that [WithCopy] has set, or 0.
func copyOf(ctx context.Context) int {
	n, _ := ctx.Value(copyKey{}).(int)
	return n
}
