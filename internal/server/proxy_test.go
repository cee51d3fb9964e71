package server

import (
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
)

func TestProxyConnectionsCountForTheirClient(t *testing.T) {
	t.Parallel()
	conns := newPlainConns(10)
	srv := &http.Server{Handler: http.NotFoundHandler()}
	conns.behind([]netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, srv)
	conn, _ := net.Pipe()
	conns.changed(conn, http.StateNew)
	r := httptest.NewRequestWithContext(srv.ConnContext(t.Context(), conn), http.MethodGet, "/", nil)
	r.RemoteAddr = "10.0.0.1:1"
	r.Header.Set("X-Forwarded-For", "192.0.2.7")
	srv.Handler.ServeHTTP(httptest.NewRecorder(), r)
	if want := map[string]int{"address 192.0.2.7": 1}; !maps.Equal(conns.of, want) {
		t.Errorf("connections = %v, want %v", conns.of, want)
	}
}
