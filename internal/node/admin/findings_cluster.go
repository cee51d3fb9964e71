package admin

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
)

// engineFindings reports that this node cannot reach the cluster engine.
func (a *API) engineFindings() []finding.Finding {
	if a.Cluster == nil {
		return nil
	}
	away := a.Cluster.Away()
	if away == 0 {
		return nil
	}
	return []finding.Finding{{
		Code: "ENGINE_UNREACHABLE", Severity: finding.Critical, Subject: a.node(),
		Message: fmt.Sprintf("Node %s has not reached the cluster engine for %s, so it cannot publish and may withhold data.", a.node(), away.Round(time.Second)),
		Fix:     "Check the engine and the network to it. The node reconnects by itself.",
	}}
}

// clusterFindings are about the cluster as a whole, so only the node that was asked reports them.
// unanswered is the number of nodes whose findings are missing.
func (a *API) clusterFindings(r *http.Request, asked, unanswered int) (found []finding.Finding) {
	if a.Cluster == nil || a.forwarded(r) {
		return nil
	}
	absent := a.Cluster.Absent()
	for _, n := range absent {
		found = append(found, finding.Finding{
			Code: "NODE_AWAY", Severity: finding.Critical, Subject: n.Name,
			Message: fmt.Sprintf("Node %s has crashed or is cut off from the cluster engine. It was last heard at %s UTC.", n.Name, n.Seen.UTC().Format(time.TimeOnly)),
			Fix:     "Check that the node runs and reaches the engine. If it was replaced, this ends five minutes after it was last heard.",
		})
	}
	if silent := unanswered - len(absent); silent > 0 {
		found = append(found, finding.Finding{
			Code: "NODE_UNREACHABLE", Severity: finding.Critical,
			Message: fmt.Sprintf("%d of %d nodes did not reply.", silent, asked),
			Fix:     "Check that every node is running, is reachable at its cluster address and has this key. Until then, clients without WebSocket need sticky sessions.",
		})
	}
	forConfig := r.Clone(r.Context())
	forConfig.URL = &url.URL{Path: "/v1/config"}
	return append(found, digestFindings(a.gatherConfig(forConfig, a.localConfig(r)).Items)...)
}

// digestFindings reports nodes whose settings differ. Nodes that report no digest are left out.
func digestFindings(configs []nodeConfig) []finding.Finding {
	nodes := map[string][]string{}
	for _, c := range configs {
		if c.Digest != "" {
			nodes[c.Digest] = append(nodes[c.Digest], c.Node)
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	var groups []string
	for _, digest := range slices.Sorted(maps.Keys(nodes)) {
		groups = append(groups, digest+" on "+strings.Join(nodes[digest], ", "))
	}
	return []finding.Finding{{
		Code: "CONFIG_DIFFERS", Severity: finding.Critical,
		Message: "Nodes apply different configurations: " + strings.Join(groups, "; ") + ".",
		Fix:     "Give every node the same file and environment, and reload. This is expected during a rollout.",
	}}
}
