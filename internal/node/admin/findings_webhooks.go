package admin

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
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

// committedFindings have no node as their subject, because all nodes see the same backlog.
func (a *API) committedFindings() (found []finding.Finding) {
	if !a.Committed.InUse() {
		return nil
	}
	status := a.Committed.Status()
	if status.Error != "" {
		found = append(found, finding.Finding{
			Code: "WEBHOOKS_TABLE", Severity: finding.Critical, Subject: "committed",
			Message: fmt.Sprintf("Mutations with the webhook committed cannot store their events: %s.", status.Error),
			Fix:     "Check the database, and run tidewire doctor, which prints the SQL for missing tables and privileges.",
		})
	}
	if status.Delayed || status.SetAside > 0 {
		found = append(found, finding.Finding{
			Code: "WEBHOOKS_BACKLOG", Severity: finding.Critical, Subject: "committed",
			Message: fmt.Sprintf("Committed events have waited for up to %.0f s. Waiting: %d. Set aside after rejections: %d.",
				status.BacklogSeconds, status.Backlog, status.SetAside),
			Fix: "Check the backend and its log. Events stay in the database until it acknowledges them.",
		})
	}
	return found
}
