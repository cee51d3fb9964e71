package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// RowSecurity says which PostgreSQL role and settings stand for an actor.
type RowSecurity = live.RowSecurity

// RefreshRowSecurity applies the database's present policies and grants at once, which a running
// node otherwise does within a few seconds: see [live.Engine.RefreshRowSecurity].
func (n *Node) RefreshRowSecurity(ctx context.Context) error {
	if n.queries == nil {
		return nil
	}
	return n.queries.RefreshRowSecurity(ctx)
}

// RowSecurityPlans says how the entities with row-level security are served.
func (n *Node) RowSecurityPlans() []live.RowSecurityPlan {
	if n.queries == nil {
		return nil
	}
	return n.queries.RowSecurityPlans()
}

// RowSecurityWarnings lists the declarations that read or write past PostgreSQL's policies: see
// [live.Engine.RowSecurityWarnings].
func (n *Node) RowSecurityWarnings() []live.RowSecurityWarning {
	if n.queries == nil {
		return nil
	}
	return n.queries.RowSecurityWarnings()
}

// rowSecurityReport shows the plans as a metric, and their problems as findings.
type rowSecurityReport struct{ node *Node }

var rowSecurityDesc = prometheus.NewDesc("tidewire_row_security_plan", "1, with the plan of each entity that has row-level security.", []string{"entity", "plan"}, nil)

func (rowSecurityReport) Describe(descs chan<- *prometheus.Desc) { descs <- rowSecurityDesc }

func (r rowSecurityReport) Collect(metrics chan<- prometheus.Metric) {
	for _, p := range r.node.RowSecurityPlans() {
		metrics <- prometheus.MustNewConstMetric(rowSecurityDesc, prometheus.GaugeValue, 1, p.Entity, p.Plan)
	}
}

// Findings implements [admin.FindingSource].
func (r rowSecurityReport) Findings() (found []finding.Finding) {
	for _, p := range r.node.RowSecurityPlans() {
		for _, f := range p.Findings {
			severity := finding.Warning
			if p.Plan == string(rlsplan.Closed) || f.Code == rlsplan.CodeOutdated {
				severity = finding.Critical
			}
			found = append(found, finding.Finding{
				Code: f.Code, Severity: severity, Subject: p.Entity, Message: fmt.Sprintf("Entity %s: %s.", p.Entity, f.Message), Fix: f.Fix,
			})
		}
	}
	for _, w := range r.node.RowSecurityWarnings() {
		message := fmt.Sprintf("%s%s %s: %s.", strings.ToUpper(w.Kind[:1]), w.Kind[1:], w.Name, w.Message)
		found = append(found, finding.Finding{Code: w.Code, Severity: finding.Warning, Subject: w.Name, Message: message, Fix: w.Fix})
	}
	return found
}
