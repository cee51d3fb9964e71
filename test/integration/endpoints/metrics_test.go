package endpoints_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

// byRoute returns the values of a metric of routes.
func (s *site) byRoute(name string) map[string]float64 {
	s.t.Helper()
	families, err := s.Metrics().Gather()
	check(s.t, err)
	values := map[string]float64{}
	for _, f := range families {
		if f.GetName() == "tidewire_endpoint_route_"+name {
			for _, m := range f.GetMetric() {
				values[m.GetLabel()[0].GetValue()] = m.GetGauge().GetValue()
			}
		}
	}
	return values
}

func TestMetricsHaveTheShareAndThePeriod(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{0, 100} {
		s := startPaced(t, app.NewDatabase(t, app.SQLite), app.OpenOptions{}, limit)
		if share := s.metric("share_workers"); (share > 0) != (limit == 0) {
			t.Errorf("the share under the limit %d = %v, want one only without a limit", limit, share)
		}
		if period := s.metric("period_seconds"); period != 30 {
			t.Errorf("the period under the limit %d = %v, want 30", limit, period)
		}
	}
}

func TestMetricsHaveEachRouteUnderAValidLabel(t *testing.T) {
	t.Parallel()
	s := start(t, app.NewDatabase(t, app.SQLite), app.OpenOptions{})
	long := "/" + strings.Repeat("é", 300) // It is cut inside a character.
	for _, route := range []string{"", "/teams/7", "/a/%FF", "/a/{%FE}", "/b/%22%0A%5C", long} {
		body := strings.NewReader(`{"age_ms": 500}`)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/v1/tickets", body)
		check(t, err)
		request.Header.Set("Authorization", "Bearer "+backendKey)
		request.Header.Set("Tidewire-Route", route)
		request.Header.Set("Tidewire-Took-Ms", "250")
		response, err := s.HTTP.Client().Do(request)
		check(t, err)
		check(t, response.Body.Close())
	}
	for name, seconds := range map[string]float64{"cost_seconds": 0.25, "wait_seconds": 0} {
		want := map[string]float64{}
		for _, route := range []string{"(no route)", "/teams/:id", "/a/:id", "/b/:id", long[:511] + "…"} {
			want[route] = seconds
		}
		if diff := cmp.Diff(want, s.byRoute(name)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
