package sqlinfo

import (
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// OmissionObserver learns which keys a transaction frees and takes, if the feed replaces its
// changes by [feed.Invalidate]. It is called before the sink, on the same goroutine.
type OmissionObserver interface {
	// WantsOmitted reports whether the changes of a table are worth decoding.
	WantsOmitted(table *row.Table) bool
	// Omitted gets the changes in their order, but may miss updates. It must not block. The
	// transaction may begin again after a lost connection.
	Omitted(change feed.Change)
	// Rekeyed gets each update of a key, in a transaction of any size, ahead of the deletion and
	// the insert that stand for it. isFirst means that it is the first since the transaction began.
	Rekeyed(table *row.Table, before, after row.Row, isFirst bool)
}
