package checks

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// app tries the endpoint that decides for the server. A backend that is down is only a warning,
// because a deployment may well run doctor before it starts the backend.
func (x *examination) app(ctx context.Context) {
	if !x.cfg.AsksApp() {
		return
	}
	switch status, err := x.server.CheckApp(ctx); {
	case err == nil:
		x.passed("app.url: the backend answers a signed request with status %d and valid answers", status)
	case status == 0, status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout:
		x.warn("APP_UNAVAILABLE", "app.url",
			fmt.Sprintf("app.url: the backend cannot be reached: %v", err),
			"start the backend, or correct app.url; until then, clients that need its decision are rejected")
	default:
		const otherwise = `respond with status 200 and {"answers": […]}, also to a request without cookies`
		x.fail("APP_UNAVAILABLE", "app.url",
			fmt.Sprintf("app.url: the backend fails on a signed request: %v", err),
			fixApp(status, otherwise))
	}
}

// fixApp returns the fix for a status that means the same for all requests, or otherwise the one
// given.
func fixApp(status int, otherwise string) string {
	switch {
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return "give both sides the same app.secret, and exempt the route from login and CSRF middleware"
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		return "correct the path in app.url, which must accept POST"
	case status/100 == 3:
		return "name the final address in app.url, with or without its trailing slash: redirects are not followed"
	}
	return otherwise
}

// origins says which pages may connect, because a browser cannot tell a page that it was rejected.
func (x *examination) origins(context.Context) {
	if len(x.cfg.AllowedOrigins) == 0 {
		x.passed("origins: only pages of the server's own host; list others in allowed_origins")
		return
	}
	x.passed("origins: pages of the server's own host, and %s", strings.Join(x.cfg.AllowedOrigins, ", "))
}
