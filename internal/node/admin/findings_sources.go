package admin

import (
	"sync"

	"github.com/tidewire/tidewire/internal/base/finding"
)

// FindingSource is a part of the server, outside the node, that can have problems.
type FindingSource interface {
	// Findings returns the present problems. It must not wait.
	Findings() []finding.Finding
}

// sources is a list of finding sources. It is safe for concurrent use.
type sources struct {
	mu  sync.Mutex
	all []FindingSource
}

// AddSource makes a source's findings part of this node's.
func (a *API) AddSource(s FindingSource) {
	a.sources.mu.Lock()
	defer a.sources.mu.Unlock()
	a.sources.all = append(a.sources.all, s)
}

func (a *API) sourceFindings() (found []finding.Finding) {
	a.sources.mu.Lock()
	all := a.sources.all
	a.sources.mu.Unlock()
	for _, s := range all {
		found = append(found, s.Findings()...)
	}
	return found
}
