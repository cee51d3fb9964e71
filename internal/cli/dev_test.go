package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/cli/dev"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// devServer is a running `tidewire dev`.
type devServer struct {
	*running
	dev.Facts
	config string // the file
}

// startDev starts `tidewire dev` with a configuration, which may be none.
func startDev(t *testing.T, yaml string, args ...string) *devServer {
	t.Helper()
	d := &devServer{config: filepath.Join(t.TempDir(), "tidewire.yaml")}
	if yaml != "" {
		d.write(t, yaml)
		args = append(args, "-c", d.config)
	}
	if !strings.Contains(strings.Join(args, " "), "--port") {
		args = append(args, "--port", "0")
	}
	d.running = start(t, nil, append([]string{"dev", "--no-open"}, args...)...)
	d.url = strings.TrimPrefix(d.wait("Tidewire dev on "), "Tidewire dev on ")
	code, body := get(t, d.url+"/dev.json")
	if err := json.Unmarshal([]byte(body), &d.Facts); err != nil || code != http.StatusOK {
		t.Fatalf("%d %s: %v", code, body, err)
	}
	return d
}

// write replaces the configuration in one step.
func (d *devServer) write(t *testing.T, yaml string) {
	t.Helper()
	if err := os.WriteFile(d.config+".new", []byte(yaml), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(d.config+".new", d.config); err != nil {
		t.Fatal(err)
	}
}

func TestDevAllowsWhatIsNotDeclared(t *testing.T) {
	t.Parallel()
	d := startDev(t, "channels: [{pattern: closed, guard: 'false'}]")
	c := connect(t, d.url, "")
	if err := publish(t, c, "anything.at.all"); err != nil {
		t.Error(err)
	}
	wantCode(t, publish(t, c, "closed"), wire.CodeTopicForbidden)
	wantCode(t, publish(t, c, server.StateChannel), wire.CodeTopicForbidden)
	if err := publish(t, connect(t, d.url, d.Token), "closed"); err != nil {
		t.Errorf("the start page: %v", err)
	}
	sub, err := c.Subscribe("anything", client.SubscribeOptions{Presence: &client.Presence{Data: 1}})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "in the roster", func() bool { return sub.Roster().Total == 1 })
	if code, body := callAPI(t, "PUT", d.url+"/v1/durable-streams/reply.1", d.Key, "", ""); code != http.StatusCreated {
		t.Errorf("creating a stream = %d %s", code, body)
	}
}

// Shows F02.
func TestDevListensOnTheLoopbackAndTakesTheNextPort(t *testing.T) {
	t.Parallel()
	first := startDev(t, "")
	port := strings.TrimPrefix(first.url, "http://localhost:")
	second := startDev(t, "", "--port", port)
	if second.url == first.url || !strings.Contains(second.stdout.String(), "Port "+port+" is not free") {
		t.Errorf("the second is at %s: %s", second.url, second.stdout)
	}
	// Browsers may try this address of localhost first, and would find the other program there.
	if l, err := net.Listen("tcp", "[::1]:0"); err == nil {
		defer func() { _ = l.Close() }()
		taken := l.Addr().(*net.TCPAddr).Port
		if third := startDev(t, "", "--port", sprint(taken)); strings.HasSuffix(third.url, sprintf(":%d", taken)) {
			t.Errorf("localhost:%d is two servers", taken)
		}
	}
}

// Shows F03.
func TestWhoMayConnectToDev(t *testing.T) {
	t.Parallel()
	d := startDev(t, "")
	port := strings.TrimPrefix(d.url, "http://localhost:")
	for _, c := range []struct {
		name, origin, host string
		open               bool // without the key
	}{
		{"a program", "", "localhost:" + port, true},
		{"the page itself", "http://localhost:" + port, "localhost:" + port, true},
		{"a page of another port", "http://localhost:5173", "localhost:" + port, true},
		{"with TLS", "https://localhost:5173", "127.0.0.1:" + port, true},
		{"by its number", "http://127.0.0.1:3000", "[::1]:" + port, true},
		{"a name below localhost", "http://shop.localhost", "localhost:" + port, true},
		{"another site", "https://example.com", "localhost:" + port, false},
		{"a site that looks near", "http://localhost.example.com", "localhost:" + port, false},
		{"an address that looks near", "http://127.0.0.1.example.com", "localhost:" + port, false},
		{"a page from the disk, or a sandboxed frame", "null", "localhost:" + port, false},
		{"an extension", "chrome-extension://localhost", "localhost:" + port, false},
		{"a name that was given this address", "http://rebound.example.com:" + port, "rebound.example.com:" + port, false},
		{"no origin, and such a name", "", "rebound.example.com", false},
		{"every address", "", "0.0.0.0:" + port, false},
	} {
		for _, key := range []string{"", "of-an-earlier-start-0123", d.Key} {
			want := "welcome"
			if !c.open && key != d.Key {
				want = "refusedSOCKET_UNAUTHENTICATED"
				if c.origin == "" {
					want = "401 Unauthorized"
				}
			}
			if got := answer(t, d.url, c.origin, c.host, key); got != want {
				t.Errorf("%s, key %q: %s, want %s", c.name, key, got, want)
			}
		}
	}
}

// answer connects, says hello, and returns the type of the answer, or the status if there is none.
func answer(t *testing.T, url, origin, host, key string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	o := &websocket.DialOptions{Host: host, HTTPHeader: http.Header{}, Subprotocols: []string{wire.Subprotocol}}
	if origin != "" {
		o.HTTPHeader.Set("Origin", origin)
	}
	if key != "" {
		o.Subprotocols = append(o.Subprotocols, "tidewire.token."+key)
	}
	conn, resp, err := websocket.Dial(ctx, url+"/v1/socket", o)
	if err != nil {
		if resp == nil {
			t.Fatal(err)
		}
		return resp.Status
	}
	defer func() { _ = conn.CloseNow() }()
	_ = conn.Write(ctx, websocket.MessageText, []byte(`{"type":"hello","protocol":1}`)) // who is refused may be closed already
	_, data, err := conn.Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var said struct{ Type, Code string }
	if err := json.Unmarshal(data, &said); err != nil {
		t.Fatal(err)
	}
	return said.Type + said.Code
}

// Whoever gives a name of his own this machine's address has pages that the browser takes for those
// of the server. They must not learn the key.
func TestDevTellsItsKeyToNobodyElse(t *testing.T) {
	t.Parallel()
	d := startDev(t, "")
	for _, foreign := range []struct{ origin, host string }{{"", "rebound.example.com"}, {"https://example.com", ""}, {"null", ""}} {
		for path, want := range map[string]int{"/": 200, "/start.js": 200, "/tidewire.js": 200, "/dev.json": 403, "/metrics": 403, "/v1/stats": 401} {
			r, err := http.NewRequest(http.MethodGet, d.url+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if r.Host = foreign.host; foreign.origin != "" {
				r.Header.Set("Origin", foreign.origin)
			}
			resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testenv.Patience}).Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != want || strings.Contains(string(body), d.Key) || strings.Contains(string(body), d.Token) {
				t.Errorf("%s answers %+v with %d, want %d: %s", path, foreign, resp.StatusCode, want, body)
			}
			if cors := resp.Header.Get("Access-Control-Allow-Origin"); (cors == "*") != (path == "/tidewire.js") {
				t.Errorf("%s may be read by pages of %q", path, cors)
			}
		}
	}
	if code, _ := get(t, d.url+"/dev.json?key="+d.Key); code != http.StatusOK {
		t.Errorf("with the key: %d", code)
	}
}

func TestDevReadsItsConfigurationAgain(t *testing.T) {
	t.Parallel()
	d := startDev(t, "channels: [{pattern: a, guard: public, write: true}]")
	c := connect(t, d.url, "")
	if err := publish(t, c, "a"); err != nil {
		t.Fatal(err)
	}
	forbidden := func() bool { return errors.Is(publish(t, c, "a"), &wire.Error{Code: wire.CodeTopicForbidden}) }
	d.write(t, "channels: [{pattern: a, guard: 'false'}]")
	testenv.Eventually(t, "the new guard", forbidden)
	testenv.Eventually(t, "a word about the change", func() bool { return strings.Contains(d.stderr.String(), "channels[0].guard: public → false") })
	for i, wrong := range []string{"channels: [{pattern: a, gard: public}]", "channels: [{pattern: a, guard: 'actr.id'}]", "channels: [", "database: 'sqlite:nowhere/app.db'"} {
		d.write(t, wrong)
		testenv.Eventually(t, "a word about "+wrong, func() bool { return strings.Count(d.stderr.String(), "invalid configuration; keeping") == i+1 })
		if !forbidden() {
			t.Errorf("after %q the last guard does not hold", wrong)
		}
	}
	_ = os.Remove(d.config)
	testenv.Eventually(t, "a word about the missing file", func() bool { return strings.Count(d.stderr.String(), "invalid configuration; keeping") == 5 })
	d.write(t, "channels: [{pattern: b, guard: public, write: true}]")
	testenv.Eventually(t, "the open channel", func() bool { return !forbidden() })
}

func TestDevWaitsForItsDatabaseUntilItIsStopped(t *testing.T) {
	t.Parallel()
	r := start(t, nil, "dev", "--no-open", "--port", "0", "-c", file(t, "tidewire.yaml", "database: postgres://app@"+nobody(t)+"/app?sslmode=disable"))
	testenv.Eventually(t, "a word about it", func() bool { return strings.Contains(r.stderr.String(), "database unreachable") })
	if err := r.stop(); err != nil {
		t.Error(err)
	}
}

// Everything that lives in memory goes on after a new configuration.
func TestHistoriesOutliveAnotherConfiguration(t *testing.T) {
	t.Parallel()
	const yaml = "backend_keys: [{name: b, key: backend-key-0123456789}]\nchannels: [{pattern: a, guard: %s, history: {size: 10}}]"
	d := startDev(t, sprintf(yaml, "public"))
	keep := func(n int) {
		t.Helper()
		out, _, err := tw(t, nil, "pub", "a", "1", "--url", d.url, "--key", d.Key)
		if want := sprintf(`"offset":%d`, n); err != nil || !strings.Contains(out, want) {
			t.Fatalf("%s, %v; want %s", out, err, want)
		}
	}
	keep(1)
	d.write(t, sprintf(yaml, "readonly"))
	testenv.Eventually(t, "the configuration", func() bool { return strings.Contains(d.stderr.String(), "configuration reloaded") })
	keep(2)
}

func TestDevRefusesAConfigurationThatIsWrongFromTheStart(t *testing.T) {
	t.Parallel()
	_, _, err := tw(t, nil, "dev", "--no-open", "--port", "0", "-c", file(t, "tidewire.yaml", "chanels: []"))
	wantConfigError(t, err, "chanels")
	for _, flag := range []string{"--key=short", "--key=sixteen characters & more", "--key=sixteen-characters'", "--port=-1", "--port=65536"} {
		if _, _, err := tw(t, nil, "dev", "--no-open", flag); exitCode(err) != exitUsage {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

// The whole client is small, and every origin may load it.
// Shows F04.
func TestTheServedClientIsSmall(t *testing.T) {
	t.Parallel()
	s := serve(t, "", nil)
	r, err := http.NewRequest(http.MethodGet, s.url+"/tidewire.js", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept-Encoding", "gzip")
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if h := resp.Header; len(body) > 32<<10 || h.Get("Content-Encoding") != "gzip" || !strings.HasPrefix(h.Get("Content-Type"), "text/javascript") || h.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("%d bytes with %v", len(body), h)
	}
}

// A page that was written for `tidewire dev` has its key in the address of the client. The redirect
// takes it away, since the client looks for it where it comes from.
func TestServeHasTheClientToo(t *testing.T) {
	t.Parallel()
	s := serve(t, "", nil)
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	for path, want := range map[string]string{"/tidewire.js?key=x": "./tidewire.js", "/tidewire.js": ""} {
		resp, err := c.Get(s.url + path)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if got := resp.Header.Get("Location"); got != want || resp.Header.Get("Access-Control-Allow-Origin") != "*" {
			t.Errorf("%s: %d, %v", path, resp.StatusCode, resp.Header)
		}
	}
}
