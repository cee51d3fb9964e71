package admin

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/finding"
)

func (a *API) webhookFindings() []finding.Finding {
	if a.Webhooks == nil {
		return nil
	}
	status := a.Webhooks.Status()
	if !status.Failing {
		return nil
	}
	return []finding.Finding{{
		Code: "WEBHOOKS_FAILING", Severity: finding.Critical, Subject: a.node(),
		Message: fmt.Sprintf("Webhooks cannot be delivered from %s: %s. Events waiting: %d.", a.node(), status.LastError, status.Backlog),
		Fix:     "Check the backend, and run tidewire doctor to send a test event. Events are retried for up to 24 hours.",
	}}
}
