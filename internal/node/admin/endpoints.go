package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/wire"
)

const (
	typeTicket = "ticket"
	keyFix     = "If the backend is yours, give it one of the backend_keys without a role, and restart it."
)

func (a *API) listEndpoints(r *http.Request) (any, error) {
	var local []endpoints.Route
	if a.Endpoints != nil {
		local = a.Endpoints.Record.Routes()
	}
	l := gather(a, r, local)
	l.Items = merge(l.Items, func(route endpoints.Route) uint32 { return route.ID }, (*endpoints.Route).Add)
	if !a.forwarded(r) { // The node that asks may know the name.
		l.Items = slices.DeleteFunc(l.Items, func(route endpoints.Route) bool { return route.Name == "" })
	}
	slices.SortFunc(l.Items, func(a, b endpoints.Route) int { return cmp.Compare(a.Name, b.Name) })
	return l, nil
}

// endpointStats returns the figures of live endpoints, and whether this node has served any.
func (a *API) endpointStats() (s endpoints.Stats, isUsed bool) {
	if a.Endpoints != nil {
		s = a.Endpoints.Stats()
	}
	// In a cluster, a node may signal tickets without having issued any.
	return s, s.Tickets+s.Subscriptions+s.Signals > 0
}

// ticketRejected records a backend's request for a ticket, whose key is missing, wrong or of
// another role. Its pages only poll, so nothing else would show that.
func (a *API) ticketRejected(r *http.Request, err error) {
	known := wire.AsError(err)
	if known.Code != wire.CodeAPIKeyRequired && known.Code != wire.CodeTopicForbidden {
		return
	}
	address := strings.TrimPrefix(access.Address(r.RemoteAddr), "address ")
	a.rejectedTokens.add(Event{Type: typeTicket, Code: known.Code, Message: known.Message, Address: address})
	a.Door.Logger.Warn("a backend's key was rejected, so its endpoints are not live",
		"address", address, "reason", known.Message, "fix", keyFix)
}

// keyFinding is only a warning, because anybody can send a wrong key.
func keyFinding(e Event) finding.Finding {
	const format = "A backend at %s got no ticket at %s UTC, because %s. Without tickets, pages poll."
	message := fmt.Sprintf(format, e.Address, e.Time.Format(time.TimeOnly), e.Message)
	fix := fmt.Sprintf("%s This finding ends %.0f minutes after that time.", keyFix, findingWindow.Minutes())
	return finding.Warn("ENDPOINT_KEY_REJECTED", e.Address, message, fix)
}
