package queries

import (
	"github.com/tidewire/tidewire/node/dialect"
	"github.com/tidewire/tidewire/wire"
)

// StallStatus returns the status frames for a connection whose patches wait for the control
// commands of the cluster: one for the time of the wait, and one for afterwards.
func (s *subscription) StallStatus() (stale, restored dialect.Said, ok bool) {
	e := s.held()
	if e == nil {
		return nil, nil, false
	}
	status := func(stale bool) wire.Reply { return wire.Reply{Type: wire.TypeStatus, QID: e.ID(), Stale: &stale} }
	return status(true), status(s.stale), true
}
