package admin

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/node/failing"
	"github.com/tidewire/tidewire/mutation"
)

// storageFindings reports the documents and the durable streams that cannot be written or read.
func (a *API) storageFindings(r *http.Request) (found []finding.Finding) {
	for _, f := range a.Documents.FailingSaves() {
		found = append(found, finding.Finding{
			Code: "DOCUMENT_SAVE_FAILING", Severity: finding.Critical, Subject: f.Group,
			Message: fmt.Sprintf("Edits of %s cannot be saved, and exist only in browsers: %s.", documentsOf(f), causeOf(r, f)),
			Fix:     "Correct the error, and run tidewire doctor. Open editors then send their edits again, so ask users to keep them open.",
		})
	}
	for _, f := range a.Documents.FailingLoads() {
		fix := "Correct the error, and run tidewire doctor. Editors try again by themselves."
		if documents.IsMemoryFull(f.Err) {
			fix = "Raise limits.document_bytes, or add a node."
		}
		if documents.IsUnreadable(f.Err) {
			fix = "Convert the row to update format v1, or delete it. tidewire doctor lists such rows."
		}
		found = append(found, finding.Finding{
			Code: "DOCUMENT_LOAD_FAILING", Severity: finding.Critical, Subject: f.Group, Fix: fix,
			Message: fmt.Sprintf("Node %s cannot open %s: %s.", a.node(), documentsOf(f), causeOf(r, f)),
		})
	}
	const checkStore = "Check the store of durable streams: its disk space, its permissions and its connection."
	for _, f := range a.Streams.FailingWrites() {
		found = append(found, finding.Finding{
			Code: "STREAM_WRITE_FAILING", Severity: finding.Critical, Subject: f.Group, Fix: checkStore,
			Message: fmt.Sprintf("Node %s cannot write the streams of %s: %s.", a.node(), f.Group, causeOf(r, f)),
		})
	}
	for _, f := range a.Streams.FailingReads() {
		found = append(found, finding.Finding{
			Code: "STREAM_READ_FAILING", Severity: finding.Critical, Subject: f.Group, Fix: checkStore,
			Message: fmt.Sprintf("Node %s cannot read the streams of %s: %s.", a.node(), f.Group, causeOf(r, f)),
		})
	}
	return found
}

func documentsOf(f failing.Failure) string {
	if f.Subjects == 1 {
		return "the document " + f.Subject
	}
	return fmt.Sprintf("%d documents, such as %s,", f.Subjects, f.Subject)
}

// causeOf returns the error of a failure. What a trigger has raised may quote a row, so it is only
// for keys that may read rows.
func causeOf(r *http.Request, f failing.Failure) string {
	refusal, refused := errors.AsType[*mutation.Refusal](f.Err)
	if refused && refusal.Reason == mutation.Raised && keyOf(r).Role.Require(access.RoleRead) != nil {
		return "a trigger raised an error, which is in the server log"
	}
	return activity.Clip(f.Err.Error())
}
