package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

// nodeConfig is the state of a node's configuration.
type nodeConfig struct {
	Node     string    `json:"node"`
	LoadedAt time.Time `json:"loadedAt"`
	Digest   string    `json:"digest,omitempty"`  // of the settings in force that all nodes share
	Applied  []string  `json:"applied,omitempty"` // keys that the last successful reload changed
	Pending  []string  `json:"pending,omitempty"` // changed keys that need a restart
	Rejected bool      `json:"rejected"`          // the last reload failed
	Code     wire.Code `json:"code,omitempty"`    // CONFIG_INVALID or DATABASE_UNAVAILABLE
	Error    string    `json:"error,omitempty"`
}

// ReportReload records the outcome of a reload. Calls must not overlap.
func (a *API) ReportReload(applied, pending []string, err error) {
	next := nodeConfig{LoadedAt: time.Now().UTC(), Applied: slices.Clone(applied), Pending: slices.Clone(pending)}
	if err != nil {
		next = a.config.Load().rejectedWith(err)
	}
	a.config.Store(&next)
}

// ReportDigest records the digest of the settings in force.
func (a *API) ReportDigest(digest string) { a.digest.Store(digest) }

func (c nodeConfig) rejectedWith(err error) nodeConfig {
	c.Rejected, c.Code = true, wire.CodeConfigInvalid
	if wire.AsError(err).Code == wire.CodeDatabaseUnavailable {
		c.Code = wire.CodeDatabaseUnavailable
	}
	c.Error = activity.Clip(strings.ReplaceAll(err.Error(), string(c.Code)+": ", ""))
	return c
}

// failure is the response to a reload that this node rejected.
func (c nodeConfig) failure(outcome string) error {
	if c.Code == wire.CodeDatabaseUnavailable {
		return wire.Busy(c.Code, outcome+": "+c.Error)
	}
	return wire.Errorf(wire.CodeConfigInvalid, "%s: %s", outcome, c.Error)
}

// localConfig omits the error unless the key is an admin's, because it can quote the file.
func (a *API) localConfig(r *http.Request) nodeConfig {
	c := *a.config.Load()
	c.Digest, _ = a.digest.Load().(string)
	if c.Node = a.node(); keyOf(r).Role != access.RoleAdmin {
		c.Error = ""
	}
	return c
}

func (a *API) gatherConfig(r *http.Request, local nodeConfig) List[nodeConfig] {
	l := gather(a, r, []nodeConfig{local})
	slices.SortFunc(l.Items, func(a, b nodeConfig) int { return strings.Compare(a.Node, b.Node) })
	return l
}

func (a *API) listConfig(r *http.Request) (any, error) {
	return a.gatherConfig(r, a.localConfig(r)), nil
}

// reload reloads this node, and the others only if this one accepts its configuration.
func (a *API) reload(r *http.Request) (any, error) {
	if a.Reload == nil {
		return nil, wire.Errorf(wire.CodeNotFound, "this server does not reload its configuration on request")
	}
	err := a.reloadLocal(r)
	local := a.localConfig(r)
	if err != nil {
		local = local.rejectedWith(err)
	}
	switch {
	case err != nil && r.Context().Err() != nil:
		return nil, wire.Busy(wire.CodeTimeout, "the request ended before the reload did")
	case a.forwarded(r): // an error status would count as no reply
		return a.gatherConfig(r, local), nil
	case err != nil:
		return nil, local.failure("nothing was changed")
	}
	forward, ordered := a.orderReload(r)
	l := a.gatherConfig(forward, local)
	l.Partial = l.Partial || !ordered
	for _, c := range l.Items {
		if c.Rejected {
			return nil, c.failure(fmt.Sprintf("node %s reloaded, but node %s keeps its previous configuration", local.Node, c.Node))
		}
	}
	return l, nil
}

func (a *API) configFindings(r *http.Request) (found []finding.Finding) {
	c := a.localConfig(r)
	if c.Rejected {
		f := finding.Finding{
			Code: "CONFIG_REJECTED", Severity: finding.Critical, Subject: c.Node,
			Message: fmt.Sprintf("Node %s rejected its changed configuration, and keeps the previous one.", c.Node),
			Fix:     "Correct the error in the server log, and reload.",
		}
		if c.Code == wire.CodeDatabaseUnavailable {
			f.Message = fmt.Sprintf("Node %s could not check its changed configuration, and keeps the previous one.", c.Node)
			f.Fix = "Reload when the database is available."
		} else if c.Error != "" {
			f.Fix = "Correct this, and reload: " + c.Error
		}
		found = append(found, f)
	}
	if len(c.Pending) > 0 {
		found = append(found, finding.Finding{
			Code: "CONFIG_PENDING", Severity: finding.Warning, Subject: c.Node,
			Message: fmt.Sprintf("Changed settings of node %s are not in force: %s.", c.Node, strings.Join(c.Pending, ", ")),
			Fix:     "Check the file with tidewire doctor, then restart the node.",
		})
	}
	return found
}
