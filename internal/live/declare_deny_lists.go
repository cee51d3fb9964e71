package live

import (
	"log/slog"
	"sync"

	"github.com/tidewire/tidewire/internal/query"
)

// denyListWarnings logs each filtered deny list once. A program that declares its sets in Go has no
// file in which tidewire check could find them. It is safe for concurrent use.
type denyListWarnings struct{ logged sync.Map }

func (w *denyListWarnings) warn(log *slog.Logger, q *query.Query) {
	for _, list := range q.FilteredDenyLists {
		if _, isLogged := w.logged.LoadOrStore(list, true); isLogged {
			continue
		}
		log.Warn("a set denies access, but does not say whether the rows that an entity hides from the user count",
			"code", "DENY_LIST_FILTERED", "subject", list.Set, "entity", list.Entity,
			"fix", "make the set unfiltered so that all rows count, or add the entity to its entities if only visible rows should")
	}
}
