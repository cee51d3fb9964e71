package server

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/base/finding"
)

// The values of the gauge of [configHealth].
const (
	reloadApplied  = 0
	reloadRejected = 1
)

// configHealth reports whether the last reload failed, as a metric, and what the checks have found
// in the configuration in force. Those findings change no metric, so they cause no alert.
type configHealth struct {
	prometheus.Gauge
	found atomic.Pointer[[]finding.Finding]
}

func newConfigHealth() *configHealth {
	opts := prometheus.GaugeOpts{Name: "tidewire_config_rejected", Help: "1 if the last reload failed."}
	return &configHealth{Gauge: prometheus.NewGauge(opts)}
}

// Findings implements [admin.FindingSource].
func (h *configHealth) Findings() []finding.Finding {
	if found := h.found.Load(); found != nil {
		return *found
	}
	return nil
}

// ShowFindings replaces the findings about the configuration in /v1/findings. It does not wait.
func (s *Server) ShowFindings(found []finding.Finding) { s.configHealth.found.Store(&found) }
