package tidewire

import (
	"context"
	"net/http"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/inputs"
	"github.com/tidewire/tidewire/live"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/write"
	"github.com/tidewire/tidewire/node/access"
	"github.com/tidewire/tidewire/node/channels"
	"github.com/tidewire/tidewire/node/mutations"
	"github.com/tidewire/tidewire/node/objects"
	"github.com/tidewire/tidewire/node/queries"
	"github.com/tidewire/tidewire/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// Who may do what: see package access.
type (
	// Actor is who a connection is.
	Actor = access.Actor
	// Action is what an actor wants to do.
	Action = access.Action
	// Access is a question to a [Guard].
	Access = access.Access
	// Guard decides. A nil error means yes, [ErrDenied] no; any other that it could not decide.
	Guard = access.Guard
	// Grant is what an authenticator gives a connection.
	Grant = access.Grant
)

// The actions.
const (
	ActionSubscribe = access.Subscribe
	ActionPublish   = access.Publish
	ActionPresence  = access.Presence // join or see the roster
	ActionQuery     = access.Query    // subscribe to a live query
	ActionMutate    = access.Mutate   // write by a mutation
)

// ErrDenied is a guard's no. It may be wrapped.
var ErrDenied = access.ErrDenied

// Public is a guard that allows everything to everyone.
func Public(ctx context.Context, a Access) error { return access.Public(ctx, a) }

// Authenticated is a guard that allows everything to every actor that is not anonymous.
func Authenticated(ctx context.Context, a Access) error { return access.Authenticated(ctx, a) }

// Refuse returns an [ErrDenied] whose reason, such as TOO_LONG, and message reach the client.
func Refuse(reason, message string) error { return &access.Refusal{Reason: reason, Message: message} }

// ErrHandled, returned by ChannelOptions.Incoming, confirms a message without publishing it.
var ErrHandled = channels.ErrHandled

// ReadOnly is a guard that allows everyone to subscribe and to see the roster.
func ReadOnly(ctx context.Context, a Access) error { return access.ReadOnly(ctx, a) }

// AuthenticateWith makes an authenticator for [Options] of a verifier: the actor is the identity's
// subject with its claims, and the grant expires with the token.
func AuthenticateWith(v auth.Verifier) func(*http.Request) (*Grant, error) {
	return access.AuthenticateWith(v)
}

// ReauthenticateWith is the same for [Options.Reauthenticate].
func ReauthenticateWith(v auth.Verifier) func(context.Context, string) (*Grant, error) {
	return access.ReauthenticateWith(v)
}

// ChannelName returns the name of the channel of a pattern, such as "user.{id}", with these
// parameters. Any text can be one: what a name cannot have is escaped, and guards see it as it was.
func ChannelName(pattern string, params map[string]string) (string, error) {
	return wire.ChannelName(pattern, params)
}

// Channels: see package channels.
type (
	// ChannelOptions declares channels.
	ChannelOptions = channels.Options
	// Incoming is a message that a client wants to publish.
	Incoming = channels.Incoming
	// Policy says what happens to a message for a subscriber that is too slow.
	Policy = channels.Policy
	// History is what a channel keeps of its messages.
	History = channels.History
	// PublishOptions are the optional parts of a publication.
	PublishOptions = channels.PublishOptions
	// Published is what became of a publication.
	Published = channels.Published
	// Message is one message of a channel's history.
	Message = channels.Message
	// HistoryPage is a run of messages.
	HistoryPage = channels.HistoryPage
	// HistorySince says what to read of a history.
	HistorySince = channels.HistorySince
	// Acks is how far the subscribers of a channel that acknowledge have come, on this node.
	Acks = channels.Acks
	// AckState is how far one subscriber has come.
	AckState = channels.AckState
)

// MaxHistoryPage is how many messages one page has at most.
const MaxHistoryPage = channels.MaxHistoryPage

// The policies.
const (
	PolicyDropNewest = channels.DropNewest
	PolicyDropOldest = channels.DropOldest
	PolicyDisconnect = channels.Disconnect
	PolicyCatchUp    = channels.CatchUp
	PolicyLatest     = channels.Latest
)

// Live queries: see package queries, and package live for how they are kept up to date.
type (
	// Query declares a live query.
	Query = queries.Query
	// Entity is what all queries over a table have in common.
	Entity = live.Entity
	// Rule is a named condition for entities and queries.
	Rule = query.Rule
	// Set is a named SELECT for the test "column IN SET name".
	Set = query.Set
	// Include adds related rows or an aggregate to the rows of a query.
	Include = query.Include
)

// Mutation declares a write that clients may ask for: see package mutation for what it promises.
type Mutation = mutations.Mutation

// Write is a mutation without a function: see package write.
type Write = write.Definition

// Input declares one input of a [Mutation]: see docs/reference/mutations.md#input.
type Input = inputs.Field

// Bounds are the inclusive Min and Max of an [Input]. Each is a number, or nil for none.
type Bounds = inputs.Bounds

// Step is one write of [Write].Steps.
type Step = write.Step

// ObjectOptions declares objects.
type ObjectOptions = objects.Options

// Errors over HTTP.
type (
	// Problem is the body of an error, media type application/problem+json.
	Problem = rest.Problem
	// ProblemPosition is where a log is.
	ProblemPosition = rest.Position
)
