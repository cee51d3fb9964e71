package sqlinfo

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
)

// This file has optional interfaces of a [feed.Database], which [feed.As] finds. The adapters of
// database servers implement them.

// Gated is a database that bounds its connections by their use.
type Gated interface{ Gate() *lanes.Gate }

// GateOf returns nil unless a database is [Gated].
func GateOf(db feed.Database) *lanes.Gate {
	if gated, ok := feed.As[Gated](db); ok {
		return gated.Gate()
	}
	return nil
}

// LockReporter is a database that can say who waits for whom.
type LockReporter interface {
	LockWaits(context.Context) ([]activity.LockWait, error)
}

// KeylessFollower is a database whose feed can deliver changes of a table that has no key.
type KeylessFollower interface {
	// TableWithoutKey is like [feed.Database.Table], but may also return a table that is
	// [row.Table.Keyless]. Its changes are delivered even for rows that have an equal.
	TableWithoutKey(context.Context, row.Name) (*row.Table, error)
}

// Versioned is a database that can tell cheaply whether its catalog has changed.
type Versioned interface {
	// CatalogVersion returns a text that changes with each migration.
	CatalogVersion(context.Context) (string, error)
}

// SelectChecker is a database that may reject a SELECT which the compiler has accepted, as for an
// operator that a type lacks.
type SelectChecker interface {
	// CheckSelects prepares statements without running them, and returns the errors by statement.
	// That of a rejected one wraps [feed.ErrStatement].
	CheckSelects(ctx context.Context, selects []string) map[string]error
}

// Validating is a database whose types reject values.
type Validating interface {
	// IsBadValue reports whether an error is that of a type which has rejected a value.
	IsBadValue(error) bool
	// IsBadParameter reports whether such a value is a parameter of the statement.
	IsBadParameter(error) bool
}

// IsBadValue is [Validating.IsBadValue], and false for any other database.
func IsBadValue(db feed.Database, err error) bool {
	validating, ok := feed.As[Validating](db)
	return ok && validating.IsBadValue(err)
}

// IsBadParameter is [Validating.IsBadParameter], and false for any other database.
func IsBadParameter(db feed.Database, err error) bool {
	validating, ok := feed.As[Validating](db)
	return ok && validating.IsBadParameter(err)
}

// Sessions is a database that knows how its sessions are set up.
type Sessions interface {
	// IsPooled reports whether a second connection may be served only after the first has been
	// returned.
	IsPooled() bool
}

// IsPooled is [Sessions.IsPooled], and false for any other database.
func IsPooled(db feed.Database) bool {
	sessions, ok := feed.As[Sessions](db)
	return ok && sessions.IsPooled()
}

// Omitting is a database whose feed leaves out the changes of a transaction that is too large.
type Omitting interface {
	// ObserveOmissions replaces the one observer of the database.
	ObserveOmissions(OmissionObserver)
}
