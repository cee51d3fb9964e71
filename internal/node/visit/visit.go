// Package visit lets other HTTP features use what package objects does for a request: it finds out
// who asks, asks the guards, bounds the requests that wait, and ends them when access is revoked.
package visit

import (
	"context"
	"net/http"

	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/node/access"
)

// Subject is what a request is about.
type Subject struct {
	// Kind names it in errors and metrics, such as "stream".
	Kind   string
	Name   string
	Params map[string]string
	Guard  *access.Declared
	// Row is nil without a row guard.
	Row *rowguard.Rule
}

// Door admits requests.
type Door interface {
	// Admit returns the visit of a backend, or of a client whom the guards allow an action. The
	// error is a [*wire.Error].
	Admit(r *http.Request, s Subject, action access.Action) (Visit, error)
}

// Visit is one admitted request.
type Visit interface {
	// IsBackend reports whether the request has a backend key.
	IsBackend() bool
	// Stay takes a place among the requests that wait or hold a page in memory. The context ends
	// when access is revoked, the credential expires or the node drains. leave must be called.
	Stay(ctx context.Context) (allowed context.Context, leave func(), err error)
	// Clear returns nil if data that was just read may be sent: all revocations from before that
	// data are applied, and none concerns the request. allowed comes from Stay.
	Clear(allowed context.Context) error
	// End must be called when the request is over.
	End()
}
