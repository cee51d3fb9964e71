package node

import (
	"context"
	"net/http"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/channels"
	"github.com/tidewire/tidewire/internal/node/mutations"
	"github.com/tidewire/tidewire/internal/node/objects"
	"github.com/tidewire/tidewire/internal/node/queries"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/inputs"
	"github.com/tidewire/tidewire/wire"
)

// These types describe users and their permissions. Package [access] documents their fields.
type (
	// Actor is the user behind a client, with an id and claims.
	Actor = access.Actor
	// Action is the kind of operation that an actor requests.
	Action = access.Action
	// Access is the request that a [Guard] decides: an actor, an action and its target.
	Access = access.Access
	// Guard says who may use a query, a mutation or a channel at all. It returns nil to allow a
	// request and [ErrDenied] to deny it. Any other error means that it could not decide.
	Guard = access.Guard
	// Grant is the result of authentication: an actor, and the expiry of its credential.
	Grant = access.Grant
)

// These are the actions that a [Guard] decides.
const (
	ActionSubscribe = access.Subscribe
	ActionPublish   = access.Publish
	ActionPresence  = access.Presence // join a channel's presence, or see its members
	ActionQuery     = access.Query    // subscribe to a live query
	ActionMutate    = access.Mutate   // run a mutation
)

// ErrDenied is the error with which a [Guard] denies a request. It may be wrapped.
var ErrDenied = access.ErrDenied

// Public is a guard that allows every request, also from anonymous users.
func Public(ctx context.Context, a Access) error { return access.Public(ctx, a) }

// Authenticated is a guard that allows every request from a signed-in user.
func Authenticated(ctx context.Context, a Access) error { return access.Authenticated(ctx, a) }

// Refuse returns an [ErrDenied] whose reason, such as TOO_LONG, and message reach the client.
func Refuse(reason, message string) error { return &access.Refusal{Reason: reason, Message: message} }

// ErrHandled, returned by ChannelOptions.Incoming, confirms a message without publishing it.
var ErrHandled = channels.ErrHandled

// ReadOnly is a guard that allows everyone to subscribe and to use presence, but not to publish or
// to run a mutation.
func ReadOnly(ctx context.Context, a Access) error { return access.ReadOnly(ctx, a) }

// AuthenticateWith returns a function for [Options.Authenticate] that checks credentials with v.
// The actor has the token's subject and claims, and the grant expires with the token.
func AuthenticateWith(v auth.Verifier) func(*http.Request) (*Grant, error) {
	return access.AuthenticateWith(v)
}

// ReauthenticateWith is like [AuthenticateWith], for [Options.Reauthenticate].
func ReauthenticateWith(v auth.Verifier) func(context.Context, string) (*Grant, error) {
	return access.ReauthenticateWith(v)
}

// ChannelName returns the channel name that a pattern, such as "user.{id}", has with these
// parameters. A parameter may be any text: characters that a name cannot contain are escaped, and
// guards see the original text.
func ChannelName(pattern string, params map[string]string) (string, error) {
	return wire.ChannelName(pattern, params)
}

// These types declare and use channels. Package [channels] documents their fields.
type (
	// ChannelOptions configures the channels that [Node.Channel] declares.
	ChannelOptions = channels.Options
	// Incoming is a message that a client wants to publish.
	Incoming = channels.Incoming
	// Policy says what happens to a message for a subscriber that is too slow.
	Policy = channels.Policy
	// History says which messages a channel keeps for clients that have missed them.
	History = channels.History
	// PublishOptions are the optional arguments of [Node.Publish].
	PublishOptions = channels.PublishOptions
	// Published is the result of [Node.Publish].
	Published = channels.Published
	// Message is one message of a channel's history.
	Message = channels.Message
	// HistoryPage is a page of consecutive messages from a channel's history.
	HistoryPage = channels.HistoryPage
	// HistorySince selects the messages that [Node.History] returns.
	HistorySince = channels.HistorySince
	// Acks reports what a channel's subscribers on this node have acknowledged.
	Acks = channels.Acks
	// AckState reports what one subscriber has acknowledged.
	AckState = channels.AckState
)

// MaxHistoryPage is the largest number of messages in a [HistoryPage].
const MaxHistoryPage = channels.MaxHistoryPage

// These are the policies for slow subscribers. [channels.Policy] describes each.
const (
	PolicyDropNewest = channels.DropNewest
	PolicyDropOldest = channels.DropOldest
	PolicyDisconnect = channels.Disconnect
	PolicyCatchUp    = channels.CatchUp
	PolicyLatest     = channels.Latest
)

// These types declare live queries and their rules. Package [live] explains how results are kept up
// to date.
type (
	// Query declares a live query, whose rows follow the database.
	Query = queries.Query
	// Entity is a table together with its access rules, which govern its queries, declared writes
	// and row guards.
	Entity = live.Entity
	// Rule is a named SQL condition for entities and queries.
	Rule = query.Rule
	// Set is a named SELECT of one column, which conditions test with "column IN SET name".
	Set = query.Set
	// Include adds related rows or an aggregate to the rows of a query.
	Include = query.Include
)

// Mutation declares a named write that takes effect at most once. Package mutation has the
// guarantees.
type Mutation = mutations.Mutation

// Write declares what a [Mutation] changes, in place of a Go function. Package [write] has the
// details.
type Write = write.Definition

// Input declares one input of a [Mutation]: see docs/guides/mutations.md#validate-input.
type Input = inputs.Field

// Bounds are the inclusive Min and Max of an [Input]. Each is a number, or nil for none.
type Bounds = inputs.Bounds

// Step is one write of [Write].Steps.
type Step = write.Step

// ObjectOptions configures the durable objects that [Node.Object] declares.
type ObjectOptions = objects.Options

// These types describe the errors of the HTTP API.
type (
	// Problem is the body of an error response, with the media type application/problem+json.
	Problem = rest.Problem
	// ProblemPosition is the position of a log, as a [Problem] reports it.
	ProblemPosition = rest.Position
)
