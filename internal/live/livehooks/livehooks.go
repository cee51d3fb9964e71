// Package livehooks is what the live query engine asks and tells the subscriptions of a node,
// beyond its public options. The type parameters stand for the engine's entry and frame.
package livehooks

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/base/attach"
)

// Hooks are attached to the options of an engine. Each may be nil.
type Hooks[E, F any] struct {
	Commits Commits[E, F]
	Room    Room
	Results *Results[E]
}

// Of returns the hooks of an engine's options.
func Of[E, F any](options attach.Holder[Hooks[E, F]]) *Hooks[E, F] { return attach.Of(options) }

// Commits lets subscribers see a commit in all their results at once, also if some of these are
// late, which means that they need a read for it. No method may wait.
type Commits[E, F any] interface {
	// Wanted reports whether any subscriber asks for that.
	Wanted() bool
	// ShownWith returns all results that the subscribers of some results would wait for. It may
	// name one several times.
	ShownWith(results []E) []E
	// Await says that some results are late for a commit, before that is settled. The engine calls
	// release once, when they have caught up or have taken too long.
	Await(commit uint64, late []E) (release func())
	// SettledExceptLate takes the place of the option Settled if a result is late for the commit.
	SettledExceptLate(commit uint64, published []E)
	// PublishLate takes the place of the option Publish for a frame with which a late result
	// catches up. SettledLate follows for these results, just before their release.
	PublishLate(result E, frame F)
	SettledLate(commit uint64, published []E)
	// Revoked follows a frame that may take access away, or such a commit that a result has missed.
	Revoked(Revocation[E])
}

// Revocation says that the subscribers of a result may have lost access to something.
type Revocation[E any] struct {
	Result E
	// Latest is the last commit that must not wait for a late result.
	Latest uint64
	// RefutedBy, unless nil, reports whether the results of one subscriber prove that it has lost
	// nothing. It takes the engine's locks.
	RefutedBy func(results []E) bool
}

// Results describes results for the frames of a node. The engine fills it in when it is made.
type Results[E any] struct {
	// Harmless returns the last versions of a result between which no access was revoked. The epoch
	// is empty if the query has no rules.
	Harmless func(result E) (epoch string, from, to uint64)
	// Totals returns the member origin.totals of the protocol, or nil if a client can predict none
	// of the query's values.
	Totals func(result E) json.RawMessage
	// Unchanged returns the short checksums of a result's rows, in their order, if the rows have
	// the checksum sum. Otherwise it returns nil.
	Unchanged func(result E, sum string) []uint32
	// Cost returns what the reads of a result have taken so far.
	Cost func(result E) Cost[E]
	// SQL returns the statement for the rows of a result, with literals in place of parameters.
	SQL func(result E) string
}

// Cost is the work of the database for one result.
type Cost[E any] struct {
	Reads uint64
	Time  time.Duration
	// Shared is the result whose rows it shows, if any. That one has a cost of its own.
	Shared E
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

// IsSpare reports whether a context comes from [WithSpare].
func IsSpare(ctx context.Context) bool { return ctx.Value(spareKey{}) != nil }

type copyKey struct{}

// WithCopy asks for the nth copy of a result, which is an entry with an id of its own. Copy 0 is
// the result itself.
func WithCopy(ctx context.Context, n int) context.Context {
	return context.WithValue(ctx, copyKey{}, n)
}

// CopyOf returns the number that [WithCopy] has set, or 0.
func CopyOf(ctx context.Context) int {
	n, _ := ctx.Value(copyKey{}).(int)
	return n
}
