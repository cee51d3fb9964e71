package integration_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// shake sends an upgrade with exactly these header lines and returns the answer.
func (s *server) shake(path string, lines ...string) (resp *http.Response, body string) {
	s.t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.http.URL, "http://"))
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(testenv.Patience))
	if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\n"+strings.Join(lines, "\r\n")+"\r\n\r\n"); err != nil {
		s.t.Fatal(err)
	}
	resp, err = http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		s.t.Fatalf("%q: %v", lines, err)
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return resp, ""
	}
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp, string(b)
}

const (
	keyLine     = "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="
	versionLine = "Sec-WebSocket-Version: 13"
	nativeLine  = "Sec-WebSocket-Protocol: tidewire.1"
)

func TestOffersOfCompressionAreDeclinedOneByOne(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Compression: true})
	const accepted = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
	for offer, want := range map[string]string{
		"permessage-deflate":                                             accepted,
		"permessage-deflate; client_max_window_bits":                     accepted,
		"permessage-deflate; client_max_window_bits=10":                  accepted,
		`permessage-deflate; client_max_window_bits="10"`:                accepted,
		"permessage-deflate; server_no_context_takeover":                 accepted,
		"permessage-deflate;client_no_context_takeover":                  accepted,
		"x-webkit-deflate-frame, permessage-deflate":                     accepted,
		",permessage-deflate,":                                           accepted,
		"permessage-deflate, permessage-deflate; client_max_window_bits": accepted,
		// Declined, and the next one taken.
		"permessage-deflate; server_max_window_bits=10, permessage-deflate":           accepted,
		"permessage-deflate; unknown, permessage-deflate":                             accepted,
		"permessage-deflate; server_max_window_bits=16, permessage-deflate":           accepted,
		"permessage-deflate; unknown\r\nSec-WebSocket-Extensions: permessage-deflate": accepted,
		"permessage-deflate; ;=\r\nSec-WebSocket-Extensions: permessage-deflate":      accepted,
		"permessage-deflate; server_max_window_bits=10":                               "",
		"permessage-deflate; unknown":                                                 "",
		"permessage-deflate; unknown=1":                                               "",
		"permessage-deflate; server_max_window_bits":                                  "",
		"permessage-deflate; server_max_window_bits=16":                               "",
		"permessage-deflate; server_max_window_bits=7":                                "",
		"permessage-deflate; client_max_window_bits=16":                               "",
		"permessage-deflate; client_max_window_bits=010":                              "",
		"permessage-deflate; client_max_window_bits=x":                                "",
		"permessage-deflate; client_no_context_takeover=true":                         "",
		"permessage-deflate; server_no_context_takeover=1":                            "",
		"permessage-deflate; server_no_context_takeover; server_no_context_takeover":  "",
		"permessage-deflate; client_max_window_bits; client_max_window_bits":          "",
		"permessage-deflate; client_max_window_bits=9; client_max_window_bits=9":      "",
		"permessage-bzip2": "",
		"":                 "",
		";":                "",
	} {
		for _, path := range []string{"/v1/socket", "/ws"} {
			resp, body := s.shake(path, "Host: a", "Connection: Upgrade", "Upgrade: websocket", keyLine, versionLine, nativeLine, "Sec-WebSocket-Extensions: "+offer)
			if got := resp.Header.Get("Sec-WebSocket-Extensions"); resp.StatusCode != 101 || got != want {
				t.Errorf("%s: %q: %s %s with %q, want 101 with %q", path, offer, resp.Status, body, got, want)
			}
		}
	}
}

func TestHandshakeHeadersMayTakeAnyFormOfAList(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{})
	for _, c := range []struct {
		lines  string
		status int
	}{
		{"Connection: Upgrade|Upgrade: websocket", 101},
		{"Connection: keep-alive, Upgrade|Upgrade: websocket", 101},
		{"Connection: keep-alive|Connection: Upgrade|Upgrade: websocket", 101},
		{"Connection: Upgrade|Connection: keep-alive|Upgrade: WebSocket", 101},
		{"connection: ,upgrade,|upgrade: ,websocket", 101},
		{"Connection: upgrade|Upgrade: foo, websocket", 101},
		{"Connection: upgrade|Upgrade: foo|Upgrade: websocket", 101},
		{"Connection: upgrade|Upgrade: websocket|Sec-WebSocket-Protocol: tidewire.token.a==|Sec-WebSocket-Protocol: ,other", 101},
		{"Connection: keep-alive|Upgrade: websocket", 426},
		{"Connection: Upgrade|Upgrade: websockets", 426},
		{"Connection: Upgrade|Upgrade: websocket|Host:", 400},
	} {
		for _, path := range []string{"/v1/socket", "/ws"} {
			lines := append(strings.Split(c.lines, "|"), keyLine, versionLine, nativeLine)
			if !strings.Contains(c.lines, "Host:") {
				lines = append(lines, "Host: a")
			}
			resp, body := s.shake(path, lines...)
			if resp.StatusCode != c.status {
				t.Errorf("%s: %s: %s %s, want %d", path, c.lines, resp.Status, body, c.status)
			}
			if typ := resp.Header.Get("Content-Type"); resp.StatusCode != 101 && typ != "application/problem+json" {
				t.Errorf("%s: %s: the answer is %s: %s", path, c.lines, typ, body)
			}
			if p := resp.Header.Get("Sec-WebSocket-Protocol"); resp.StatusCode == 101 && path == "/v1/socket" && p != "tidewire.1" {
				t.Errorf("%s: the subprotocol is %q", c.lines, p)
			}
		}
	}
	for _, lines := range []string{"Sec-WebSocket-Version: 12|" + keyLine, versionLine, versionLine + "|Sec-WebSocket-Key: short"} {
		resp, body := s.shake("/v1/socket", append(strings.Split(lines, "|"), "Host: a", "Connection: Upgrade", "Upgrade: websocket", nativeLine)...)
		if typ := resp.Header.Get("Content-Type"); resp.StatusCode < 400 || typ != "application/problem+json" {
			t.Errorf("%s: %s, %s: %s", lines, resp.Status, typ, body)
		}
	}
}

func TestAStreamMayBeAskedForInAnyLineOfAccept(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{}, func(n *tidewire.Node) error { return n.Object("**", tidewire.ObjectOptions{Guard: tidewire.Public}) })
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.http.URL+"/v1/objects/a/log", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	r.Header["Accept"] = []string{"application/json", "Text/Event-Stream"}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if typ := resp.Header.Get("Content-Type"); !strings.HasPrefix(typ, "text/event-stream") {
		t.Errorf("the answer is %s", typ)
	}
}
