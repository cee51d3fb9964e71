package forwarded_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/forwarded"
)

func FuzzClient(f *testing.F) {
	trusted, err := forwarded.Networks([]string{"10.0.0.0/8", "::1"})
	if err != nil {
		f.Fatal(err)
	}
	client := func(peer, header string) string {
		return forwarded.Client(&http.Request{RemoteAddr: peer, Header: http.Header{"X-Forwarded-For": strings.Split(header, "\n")}}, trusted)
	}
	for header, want := range map[string]string{
		"":                               "[::1]:1",
		"192.0.2.9, 192.0.2.1, 10.0.0.2": "192.0.2.1:0",
		"192.0.2.9\n[2001:db8::1]:80":    "[2001:db8::1]:0",
		"192.0.2.9, unknown":             "[::1]:1",
		"192.0.2.1:80, ::ffff:10.0.0.2":  "192.0.2.1:0",
	} {
		if got := client("[::1]:1", header); got != want {
			f.Errorf("Client(%q) = %s, want %s", header, got, want)
		}
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, sent string) {
		if client("192.0.2.7:1", sent) != "192.0.2.7:1" || client("10.0.0.1:1", sent+", 192.0.2.7") != "192.0.2.7:0" {
			t.Errorf("a client changed its address with %q", sent)
		}
	})
}
