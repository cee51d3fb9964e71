package sqlrole

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// Database is a database that has row-level security.
type Database interface {
	PolicyCatalog() Catalog
}

// Catalog reads what decides the access of roles. It changes nothing in the database.
type Catalog interface {
	// Version returns a text that changes with policies, grants, roles, functions, views, triggers
	// and columns, and when another role publishes a table. It waits for no lock.
	Version(ctx context.Context) (string, error)
	// HasPolicies reports whether any table has a policy.
	HasPolicies(ctx context.Context) (bool, error)
	// Survey describes the database for two client roles.
	Survey(ctx context.Context, role, anonymousRole string) (*survey.Database, error)
	// Try runs a statement under an identity, in a read-only transaction. It returns nil if that
	// succeeds. The error means that the database does not answer.
	Try(ctx context.Context, id Identity, sql string) (*Failure, error)
	// DiscardPlans says whether connections discard their cached plans before each actor, because a
	// plan may hold a value of the previous one.
	DiscardPlans(discard bool)
}

// Failure is an error that PostgreSQL has raised.
type Failure struct {
	State, Message string
	// InFunction means that the body of a function has raised it.
	InFunction bool
	// Deliberate means that it comes from a RAISE, whose author may have chosen any State.
	Deliberate bool
}

// Read is a statement that selects rows under an identity.
type Read struct {
	Identity  Identity
	Statement sqltx.Statement
}

// Snapshot is a snapshot that can read as another role. Each switch undoes what the statements
// under the previous identity have left behind, such as settings.
type Snapshot interface {
	feed.BatchSnapshot
	// Assume makes the following reads run under an identity, or, for nil, as Tidewire again.
	Assume(ctx context.Context, id *Identity) error
	// SelectAs returns the rows of each read, in one round trip. It leaves the last identity in
	// force. The reads are of one table, and fail if all their rows exceed maxBytes.
	SelectAs(ctx context.Context, reads []Read, maxBytes int) ([][]row.Row, error)
	// Locked returns to Tidewire's role, and names the tables that were read since the last call,
	// apart from system catalogs. It also names those that were read before the first switch.
	Locked(ctx context.Context) ([]row.Name, error)
	// FailureOf describes the error of a read. It returns nil unless PostgreSQL has raised it.
	FailureOf(err error) *Failure
}

// Switcher is a write's transaction that can run its remaining statements under an identity.
type Switcher interface {
	// RunAs takes effect with the next statement. The transaction runs [CheckDeferred] and
	// [ResetRole] before it stores the answer. Neither takes a round trip of its own.
	RunAs(id Identity)
}

// Error marks the error of a statement that ran as a client role. A missing privilege is then a
// verdict on the actor, and no fault of the server.
type Error struct{ Err error }

func (e Error) Error() string { return e.Err.Error() }
func (e Error) Unwrap() error { return e.Err }

// Unassumable means that Tidewire's role cannot switch to a client role.
type Unassumable struct {
	Role, User string
	// Missing means that there is no such role.
	Missing bool
}

func (u *Unassumable) Error() string {
	if u.Missing {
		return "there is no role " + u.Role
	}
	return u.User + " may not switch to the role " + u.Role
}

// Fix returns what an operator has to do.
func (u *Unassumable) Fix() string {
	grant := "GRANT " + survey.Quote(u.Role) + " TO " + survey.Quote(u.User)
	if u.Missing {
		return "name another role in postgres.row_security, or CREATE ROLE " + survey.Quote(u.Role) + "; " + grant
	}
	return grant
}
