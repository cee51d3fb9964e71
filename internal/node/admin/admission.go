package admin

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/wire"
)

// NotAdmitted records a request that was rejected before anybody knew whose it is: for its origin,
// a limit, or an authenticator that could not decide.
func (a *API) NotAdmitted(r *http.Request, err error) {
	known := wire.AsError(err)
	e := Event{
		Type: "connect", Code: known.Code, Message: known.Message,
		Address: strings.TrimPrefix(access.Address(r.RemoteAddr), "address "),
	}
	if known.Code == wire.CodeOriginForbidden {
		e.Name = r.Header.Get("Origin")
	}
	a.rejectedTokens.add(e)
}

// rejected records a document, a stream or an object that a client was not allowed to use.
func (a *API) rejected(r clients.Rejection) {
	a.rejections.add(Event{Type: r.Kind, Name: r.Name, Actor: r.Actor}.failed(r.Err))
}

// originFinding is only a warning, because any site can make a browser try to connect.
func originFinding(e Event) finding.Finding {
	return finding.Finding{
		Code: "ORIGIN_REJECTED", Severity: finding.Warning, Subject: e.Name,
		Message: fmt.Sprintf("A page from %q was rejected. Its browser reports only a failed connection.", e.Name),
		Fix:     fmt.Sprintf("If the page is yours, add it: allowed_origins: [%q]. Behind a proxy, check that it passes on the Host header.", e.Name),
	}
}
