package mutations

import (
	"errors"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/node/webhooks/committed"
	"github.com/tidewire/tidewire/mutation"
)

// checkWebhooks returns an error that continues a sentence about a mutation's webhooks.
func (ms *Mutations) checkWebhooks(m Mutation) error {
	if len(m.Webhooks) == 0 {
		return nil
	}
	own, _ := m.Run.(mutation.Mutation)
	if _, stores := own.Store.(interface{ Outbox() outbox.Database }); !stores {
		return errors.New("needs a transaction in the node's database, which stores the event")
	}
	return ms.Committed.Check(m.Webhooks)
}

// runnerOf returns what runs one call of a mutation, and stores its event if it has the webhook.
// That is not part of the declaration, which a reload takes from another node.
func (ms *Mutations) runnerOf(d *declared) mutation.Runner {
	if len(d.Webhooks) == 0 {
		return d.Run
	}
	content := committed.Result
	if d.Write != nil && d.Write.SQL == nil {
		content = committed.Records
	}
	return ms.Committed.Recording(d.Run.(mutation.Mutation), content)
}
