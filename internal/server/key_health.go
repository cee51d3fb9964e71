package server

import (
	"errors"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/finding"
)

// keyHealth reports issuers whose keys cannot be fetched, as metrics and as findings.
type keyHealth struct {
	server           *Server
	started          time.Time
	unavailable, age *prometheus.Desc
}

func newKeyHealth(s *Server) keyHealth {
	return keyHealth{
		server:      s,
		started:     time.Now(),
		unavailable: prometheus.NewDesc("tidewire_auth_keys_unavailable", "1 while an issuer has no usable keys, or its last fetch failed.", nil, nil),
		age:         prometheus.NewDesc("tidewire_auth_keys_age_seconds", "Time since the oldest key set was fetched.", nil, nil),
	}
}

// Describe implements [prometheus.Collector].
func (h keyHealth) Describe(out chan<- *prometheus.Desc) {
	out <- h.unavailable
	out <- h.age
}

// Collect implements [prometheus.Collector].
func (h keyHealth) Collect(out chan<- prometheus.Metric) {
	var unavailable, age float64
	for _, issuer := range h.server.Issuers {
		status := issuer.KeyStatus()
		if !status.Usable || status.Err != nil {
			unavailable = 1
		}
		switch {
		case !status.Fetched.IsZero():
			age = max(age, time.Since(status.Fetched).Seconds())
		case !status.Usable: // A key set that never arrived is as old as the server.
			age = max(age, time.Since(h.started).Seconds())
		}
	}
	out <- prometheus.MustNewConstMetric(h.unavailable, prometheus.GaugeValue, unavailable)
	out <- prometheus.MustNewConstMetric(h.age, prometheus.GaugeValue, age)
}

// Findings implements [admin.FindingSource].
func (h keyHealth) Findings() []finding.Finding {
	var findings []finding.Finding
	for _, issuer := range h.server.Issuers {
		status := issuer.KeyStatus()
		if status.Err == nil {
			continue
		}
		severity, effect := finding.Critical, "has no usable keys, so its tokens are rejected"
		if status.Usable {
			severity, effect = finding.Warning, "uses cached keys, because the last fetch failed"
		}
		fix := FixForKeys(status.Err)
		findings = append(findings, finding.Finding{
			Code: "KEYS_UNAVAILABLE", Severity: severity, Subject: issuer.Key,
			Message: issuer.Key + " " + effect + ": " + withoutURL(status.Err).Error() + ".",
			Fix:     strings.ToUpper(fix[:1]) + fix[1:] + ".",
		})
	}
	return findings
}

// FixForKeys says what to do about a key set that could not be loaded.
func FixForKeys(err error) string {
	if errors.Is(err, auth.ErrNoKeys) {
		return "if the provider signs with a shared secret, set secret instead of jwks_url or jwks_file; otherwise add a signing key"
	}
	return "correct issuer or jwks_url, or make the provider reachable"
}
