package sqlinfo

import (
	"context"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
)

// Attached is what PostgreSQL's adapter shares with other packages without exporting it.
type Attached struct {
	CheckSelects SelectChecker
	Gate         *lanes.Gate
	LockWaits    activity.LockWaits
	// SchemaVersion returns a text that changes with each migration.
	SchemaVersion func(context.Context) (string, error)
	// IsBadValue reports whether an error is that of a type which has rejected a value, and
	// IsBadParameter whether that value is a parameter.
	IsBadValue, IsBadParameter func(error) bool
	// Pooled means that a second connection may be served only after the first has been returned.
	Pooled bool
	// HasUnknownZone means that timestamp columns get [row.Column.UnknownZone].
	HasUnknownZone bool
	// PoolerFindings are about the settings that the sessions had at the start.
	PoolerFindings []finding.Finding
	// Omissions is set by the row guards of a node.
	Omissions atomic.Pointer[OmissionObserver]
}

// AttachedOf returns that of a database. It is zero for any other database, and for nil.
func AttachedOf(db feed.Database) *Attached {
	if holder, ok := feed.As[attach.Holder[Attached]](db); ok {
		return attach.Of(holder)
	}
	return &Attached{}
}
