package admin

import (
	"net/http"
	"slices"

	"github.com/tidewire/tidewire/internal/base/buildinfo"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/internal/node/webhooks/committed"
)

// Node describes a node of the cluster.
type Node struct {
	Name        string   `json:"name"`
	Build       string   `json:"build,omitempty"`
	Version     string   `json:"version,omitempty"`
	Reachable   bool     `json:"reachable"`
	StoodDown   string   `json:"stoodDown,omitempty"` // why it sends its clients to other nodes
	Connections int      `json:"connections"`
	Channels    int      `json:"channels"`
	Results     int      `json:"results"`
	LagMs       *float64 `json:"lagMs,omitempty"` // nil without a database
	// Transports divides Connections by their protocol.
	Transports map[string]int `json:"transports,omitempty"`
	// Webhooks is nil unless a webhook is declared.
	Webhooks *webhooks.Status `json:"webhooks,omitempty"`
	// Committed is nil unless that webhook is declared or has a backlog.
	Committed *committed.Status `json:"committed,omitempty"`
}

func (a *API) listNodes(r *http.Request) (any, error) {
	stats := a.Sessions.Hub.Stats()
	local := Node{Name: a.node(), Build: a.Sessions.Build, Reachable: true, Connections: stats.Conns, Channels: stats.Channels}
	local.Version = buildinfo.Version()
	if a.Cluster != nil {
		if reason := a.Cluster.Health.Down(); reason != nil {
			local.StoodDown = reason.Error()
		}
	}
	local.Transports = a.Sessions.CountByProtocol()
	if a.Queries != nil {
		local.Results, local.LagMs = a.Queries.Stats().Entries, new(milliseconds(a.Queries.Lag()))
	}
	if a.Webhooks != nil && a.Webhooks.Enabled() {
		local.Webhooks = new(a.Webhooks.Status())
	}
	if a.Committed.InUse() {
		local.Committed = new(a.Committed.Status())
	}
	l := gather(a, r, []Node{local})
	if l.Partial {
		for _, n := range slices.Concat(a.Cluster.Nodes(), a.Cluster.Absent()) {
			l.Items = append(l.Items, Node{Name: n.Name, Build: n.Build, Version: n.Version})
		}
	}
	l.Items = merge(l.Items, func(n Node) string { return n.Name }, func(*Node, Node) {})
	return l, nil
}
