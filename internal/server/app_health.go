package server

import (
	"context"
	"errors"
	"net/url"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/server/app"
)

// appHealth reports an outage of the authorization backend, as a metric and as a finding.
type appHealth struct {
	prometheus.GaugeFunc
	backend *app.Authorizer
}

func newAppHealth(backend *app.Authorizer) appHealth {
	opts := prometheus.GaugeOpts{Name: "tidewire_app_unavailable", Help: "1 while the backend at app.url cannot be reached, or admits nobody."}
	return appHealth{backend: backend, GaugeFunc: prometheus.NewGaugeFunc(opts, func() float64 {
		if backend != nil && backend.Outage() != nil {
			return 1
		}
		return 0
	})}
}

// Findings implements [admin.FindingSource].
func (h appHealth) Findings() []finding.Finding {
	if h.backend == nil {
		return nil
	}
	err := h.backend.Outage()
	if err == nil {
		return nil
	}
	return []finding.Finding{{
		Code: "APP_UNAVAILABLE", Severity: finding.Critical, Subject: "app.url",
		Message: "The backend at app.url fails, so clients that need its decision are rejected: " + withoutURL(err).Error() + ".",
		Fix:     "Check the backend, and run tidewire doctor to try app.url.",
	}}
}

// withoutURL drops the address from an error of the HTTP client, because it may hold a secret.
func withoutURL(err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Err
	}
	return err
}

// CheckApp sends the backend a signed request: see [app.Authorizer.Check].
func (s *Server) CheckApp(ctx context.Context) (status int, err error) {
	status, err = s.app.Check(ctx, s.cfg.App.Authenticates())
	return status, withoutURL(err)
}
