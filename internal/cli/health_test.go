package cli

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHealthReadsTheAddressAsTheServerDoes(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	_, port, _ := net.SplitHostPort(s.Listener.Addr().String())
	for _, c := range []struct {
		yaml string
		env  env
	}{
		{`addr: "127.0.0.1:${PORT}"`, env{"PORT": port}},
		{"addr: ${PORT:-" + port + "}", nil},
		{"addr: " + port, nil},
		{"addr: 1", env{"TIDEWIRE_ADDR": port}},
		{"addr: ${PORT}\nenv_file: " + file(t, ".env", "PORT="+port), nil},
		{"addr: 1\nenv_file: " + file(t, ".env", "TIDEWIRE_ADDR="+port), nil},
		{"x-port: &port " + port + "\naddr: *port", nil},
		{"addr: " + port + "\ntls: {cert: '${CERT:-}'}", nil},
		{"addr: " + port + "\ndatabase: ${UNSET}\nauth: {jwt: {secret_env: UNSET}}", env{"TIDEWIRE_LIMITS_CONNECTIONS": "many"}},
	} {
		if out, _, err := tw(t, c.env, "health", "-c", file(t, "tidewire.yaml", c.yaml)); err != nil {
			t.Errorf("%s with %v: %q, %v", c.yaml, c.env, out, err)
		}
	}
	if _, _, err := tw(t, nil, "health", "-c", file(t, "tidewire.yaml", "addr: ${PORT}")); err == nil || !strings.Contains(err.Error(), "PORT is not set") {
		t.Errorf("without the variable: %v", err)
	}
}

func TestHealthIgnoresAnIdentityProviderThatIsDown(t *testing.T) {
	t.Parallel()
	p := newProvider(t, "", "ES256")
	p.down.Store(true)
	s := serve(t, sprintf("streams: {objects: memory}\nauth: {jwt: {issuer: %q, audience: '*'}}", p.issuer), nil)
	if out, _, err := tw(t, nil, "health", "--url", s.url); err != nil || !strings.Contains(out, "identity provider") {
		t.Errorf("got %q, %v", out, err)
	}
}
