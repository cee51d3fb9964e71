package queries

import (
	"slices"

	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/wire"
)

// keptFormerIDs bounds how many earlier results of a subscription are remembered.
const keptFormerIDs = 4

// rememberLocked keeps the id of a result that the subscription has left. If the reply about the
// next result is withheld, the client still knows only that id.
func (s *subscription) rememberLocked(id string) {
	s.formerIDs = slices.DeleteFunc(s.formerIDs, func(other string) bool { return other == id })
	if len(s.formerIDs) == keptFormerIDs {
		s.formerIDs = slices.Delete(s.formerIDs, 0, 1)
	}
	s.formerIDs = append(s.formerIDs, id)
}

// StallStatus returns the status frames for a connection whose patches wait for the control
// commands of the cluster: those for the time of the wait, and those for afterwards. Clients ignore
// the status of an id that they do not have.
func (s *subscription) StallStatus() (stale, restored []dialect.Said) {
	s.lists.mu.Lock()
	ids := slices.Clone(s.formerIDs)
	if s.entry != nil && !slices.Contains(ids, s.entry.ID()) {
		ids = append(ids, s.entry.ID())
	}
	s.lists.mu.Unlock()
	for _, id := range ids {
		stale = append(stale, wire.Reply{Type: wire.TypeStatus, QID: id, Stale: new(true)})
		restored = append(restored, wire.Reply{Type: wire.TypeStatus, QID: id, Stale: new(s.stale)})
	}
	return stale, restored
}
