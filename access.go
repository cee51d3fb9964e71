package tidewire

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
)

// An Actor is the user behind a client.
type Actor struct {
	// ID identifies the actor. Zero means anonymous.
	ID string
	// Claims are what is known of the actor: the claims of a token, or what the authenticator
	// found. In a token's a whole number is an int64: fmt.Sprint(claims["uid"]) == params["id"]
	// holds for 42 and for "42". [auth.Identity] has the other types.
	Claims map[string]any
}

// A Grant is the result of authentication: an actor, and how long its credential lasts.
type Grant struct {
	Actor Actor
	// ExpiresAt is when the grant must be decided again. Zero means never.
	ExpiresAt time.Time
	// Refresh decides again. A nil grant means no, an error that it could not decide: the
	// connection is kept and asked for again, for five to ten minutes. Nil closes an expired
	// connection with 1008, so that the client comes back with a fresh credential.
	Refresh func(ctx context.Context) (*Grant, error)
	// Session marks a grant that stands for a server-side session, such as a cookie's. The client
	// is not told of ExpiresAt, and [Node.Reauthorize] calls Refresh.
	Session bool
	// Data is JSON for the client's welcome frame. Nil means none.
	Data json.RawMessage
	// Revoked reports whether the credential has been withdrawn. It is called when a connection
	// takes the grant and by [Node.DisconnectRevoked], from any goroutine. Nil means never.
	Revoked func() bool
}

func (g *Grant) toNode() *node.Grant {
	if g == nil {
		return nil
	}
	converted := &node.Grant{
		Actor:     node.Actor(g.Actor),
		ExpiresAt: g.ExpiresAt,
		Session:   g.Session,
		Data:      g.Data,
		Revoked:   g.Revoked,
	}
	if refresh := g.Refresh; refresh != nil {
		converted.Refresh = func(ctx context.Context) (*node.Grant, error) {
			next, err := refresh(ctx)
			return next.toNode(), err
		}
	}
	return converted
}

func grantFromNode(g *node.Grant) *Grant {
	if g == nil {
		return nil
	}
	converted := &Grant{
		Actor:     Actor(g.Actor),
		ExpiresAt: g.ExpiresAt,
		Session:   g.Session,
		Data:      g.Data,
		Revoked:   g.Revoked,
	}
	if refresh := g.Refresh; refresh != nil {
		converted.Refresh = func(ctx context.Context) (*Grant, error) {
			next, err := refresh(ctx)
			return grantFromNode(next), err
		}
	}
	return converted
}

// AuthenticateWith returns a function for [Options.Authenticate] that checks credentials with v.
// The actor has the token's subject and claims, and the grant expires with the token.
func AuthenticateWith(v auth.Verifier) func(*http.Request) (*Grant, error) {
	authenticate := node.AuthenticateWith(v)
	return func(r *http.Request) (*Grant, error) {
		grant, err := authenticate(r)
		return grantFromNode(grant), err
	}
}

// ReauthenticateWith is like [AuthenticateWith], for [Options.Reauthenticate].
func ReauthenticateWith(v auth.Verifier) func(context.Context, string) (*Grant, error) {
	reauthenticate := node.ReauthenticateWith(v)
	return func(ctx context.Context, token string) (*Grant, error) {
		grant, err := reauthenticate(ctx, token)
		return grantFromNode(grant), err
	}
}

// RoleClaim names the claim that has the role of a backend key, in the identity that
// [Options.Backend] returns. The role is "backend", which is the default, "view", "read" or
// "admin".
const RoleClaim = access.RoleClaim

// A Guard says who may use a query, a mutation or a channel at all. It returns nil to allow a
// request and [ErrDenied] to deny it. Any other error means that it could not decide: a new
// subscription is then refused, and an open one is kept. A guard is called from many goroutines,
// and must respect ctx, which ends after [Options.CommandTimeout].
type Guard func(ctx context.Context, a Access) error

// Public is a guard that allows every request, also from anonymous users.
func Public(ctx context.Context, a Access) error { return node.Public(ctx, a.toNode()) }

// Authenticated is a guard that allows every request from a signed-in user.
func Authenticated(ctx context.Context, a Access) error {
	return node.Authenticated(ctx, a.toNode())
}

// ReadOnly is a guard that allows everyone to subscribe and to use presence, but not to publish or
// to run a mutation.
func ReadOnly(ctx context.Context, a Access) error { return node.ReadOnly(ctx, a.toNode()) }

// toNode replaces a built-in guard by the node's own, which the node recognizes by its address.
// A wrapper would hide, for example, that a table is public on purpose.
func (g Guard) toNode() node.Guard {
	switch addressOf(g) {
	case addressOf(nil):
		return nil
	case addressOf(Public):
		return node.Public
	case addressOf(Authenticated):
		return node.Authenticated
	case addressOf(ReadOnly):
		return node.ReadOnly
	}
	return func(ctx context.Context, a node.Access) error { return g(ctx, accessFromNode(a)) }
}

func addressOf(g Guard) uintptr { return reflect.ValueOf(g).Pointer() }

// ErrDenied is the error with which a [Guard] denies a request. It may be wrapped.
var ErrDenied = node.ErrDenied

// Refuse returns an [ErrDenied] whose reason, such as TOO_LONG, and message reach the client.
func Refuse(reason, message string) error { return node.Refuse(reason, message) }

// Access is the request that a [Guard] decides.
type Access struct {
	Actor  Actor
	Action Action
	// Channel is the name of the channel, query, mutation, stream, document or object.
	Channel string
	// Params are the parts of that name at the {placeholders} of its pattern.
	Params map[string]string
	// Input is the input of a live query as the client sent it, not yet validated.
	Input json.RawMessage
}

func (a Access) toNode() node.Access {
	return node.Access{
		Actor:   node.Actor(a.Actor),
		Action:  a.Action,
		Channel: a.Channel,
		Params:  a.Params,
		Input:   a.Input,
	}
}

func accessFromNode(a node.Access) Access {
	return Access{
		Actor:   Actor(a.Actor),
		Action:  a.Action,
		Channel: a.Channel,
		Params:  a.Params,
		Input:   a.Input,
	}
}

// hookToNode converts a function that computes something for a request.
func hookToNode[T any](
	hook func(context.Context, Access) (T, error),
) func(context.Context, node.Access) (T, error) {
	if hook == nil {
		return nil
	}
	return func(ctx context.Context, a node.Access) (T, error) {
		return hook(ctx, accessFromNode(a))
	}
}

// Action is the kind of operation that an actor requests.
type Action = node.Action

// These are the actions that a [Guard] decides.
const (
	ActionSubscribe Action = node.ActionSubscribe
	ActionPublish   Action = node.ActionPublish
	ActionPresence  Action = node.ActionPresence // join a channel's presence, or see its members
	ActionQuery     Action = node.ActionQuery    // subscribe to a live query
	ActionMutate    Action = node.ActionMutate   // run a mutation
)

// Operation is what [Node.Can] asks about: "read", "update" or "delete".
type Operation = node.Operation

// A RowGuard lets a row of the database decide who may use a channel, a stream, a document or an
// object. An actor may subscribe while an entity shows it the row whose key is in the name. The
// [Guard] is asked first, and both must allow. Backends bypass both.
type RowGuard struct {
	// Entity names the entity of the row. It is required.
	Entity string
	// Key maps columns of the primary key to placeholders of the pattern. A column that is not
	// listed takes the placeholder with its own name.
	Key map[string]string
	// Write is an SQL condition on the row that publishing needs as well. It may use named rules
	// and subqueries. Empty means that clients cannot publish.
	Write string
	// NoBarrier delivers the messages of backends at once. By default they wait until the node has
	// applied every revocation that was committed before them.
	NoBarrier bool
	// Every accepts that access ends up to this late where only a read can find out: under policies
	// that PostgreSQL evaluates and that read the clock, dynamic SQL or a table which the change
	// feed lacks. The row is then reread at this interval, which is at least a second. With zero,
	// such a guard admits nobody.
	Every time.Duration
	// NeverReused promises that the key of a deleted row never goes to another row. Members are
	// then not compared after an undo, and a deletion and an insert in one PostgreSQL transaction
	// count as an update.
	NeverReused bool
	// Accept lists the codes of findings that are intended for this pattern: see [Node.Run].
	Accept []string
}

// RowSecurity says which PostgreSQL role and settings stand for an actor, for entities with
// [Entity.RowSecurity]. The zero value fits Supabase.
type RowSecurity struct {
	// Role is the role of actors with an id. Empty means authenticated.
	Role string
	// AnonymousRole is the role of the others. Empty means anon.
	AnonymousRole string
	// Settings maps the names that policies pass to current_setting to their values. A value is the
	// path of a claim, where sub is the actor's id, or the same as in rules ($actor.id,
	// $actor.org); "$claims" for all claims as JSON; an SQL string such as "'off'" for a constant;
	// "$unset" for no value; or a map[string]any of these, which becomes a JSON object. If no
	// setting holds a claim, request.jwt.claims is "$claims".
	Settings map[string]any
	// AllowedRoles are the roles that the claim role may choose, at most 16. An actor whose claim
	// names another role of the database, which may have less access than Role, is refused.
	AllowedRoles []string
	// IgnoreRoleClaim runs such an actor as Role, for tokens whose claim role means something else.
	IgnoreRoleClaim bool
}
