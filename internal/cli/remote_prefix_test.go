package cli

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
)

func TestURLMayHaveAPathPrefix(t *testing.T) {
	t.Parallel()
	target, _ := url.Parse(serve(t, openConfig, nil).url)
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.Transport = &http.Transport{DisableKeepAlives: true}
	proxy := httptest.NewServer(http.StripPrefix("/realtime", forward))
	defer proxy.Close()
	for _, path := range []string{"/realtime", "/realtime/", "/realtime/v1/socket"} {
		if _, stderr, err := tw(t, nil, "pub", "--url", proxy.URL+path, "--key", "backend-key-0123456789", "open.1", "1"); err != nil {
			t.Errorf("%s: %v: %s", path, err, stderr)
		}
	}
}
