package documents

import (
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/failing"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// FailingSaves returns the patterns whose edits cannot be stored. The subjects are documents.
func (s *Service) FailingSaves() []failing.Failure { return s.stats.saves.Current() }

// FailingLoads returns the patterns whose documents cannot be read.
func (s *Service) FailingLoads() []failing.Failure { return s.stats.loads.Current() }

// IsMemoryFull reports whether a load failed because of [Config.MemoryBytes].
func IsMemoryFull(err error) bool { return errors.Is(err, errMemory) }

func (s *Service) saveFailed(m *member, err error) {
	s.stats.failedCommits.Add(1)
	s.log.Warn("edits could not be stored; their editors will send them again", fmt.Sprint(err))
	// An edit may meet the deletion of its row. That document is gone, and is never saved again.
	refusal, refused := errors.AsType[*mutation.Refusal](err)
	if !refused || refusal.Reason != mutation.ForeignKey {
		s.stats.saves.Fail(m.decl.Load().pattern, m.name, err)
	}
}

func (s *Service) loadFailed(decl *declaration, name string, err error) {
	s.log.Warn("a document could not be read", fmt.Sprintf("%q: %v", name, err))
	s.stats.loads.Fail(decl.pattern, name, err)
}

// reportRejection passes on why a member was not allowed in, or to edit. A failure of the database
// has no code, and is reported as a failed load.
func (m *member) reportRejection(err error) { m.socket.service.reportRejection(m.name, m.actor, err) }

func (s *Service) reportRejection(name, actor string, err error) {
	if _, hasCode := errors.AsType[*wire.Error](err); hasCode && s.Rejected != nil {
		s.Rejected(clients.Rejection{Kind: "document", Name: name, Actor: actor, Err: err})
	}
}
