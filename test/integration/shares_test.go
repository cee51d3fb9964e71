package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/object"
)

// from makes a request as an anonymous client at an address.
func (s *server) from(addr, method, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(s.t.Context(), method, path, strings.NewReader(body))
	r.RemoteAddr = addr + ":1"
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

// Whoever has much to read and does not read it loses that, and nobody else loses anything.
// Shows O08.
func TestClientThatReadsNothingCutsOffNobodyElse(t *testing.T) {
	t.Parallel()
	s, _ := objectServer(t, tidewire.Options{}, object.Options{MaxBacklogBytes: 2 << 20})
	worker := s.subscribeTo("job.7")
	task := func(n int) { s.ask("POST", "job.7/channels/c/messages", fmt.Sprintf(`{"text":"%d"}`, n), 200, nil) }
	task(1)
	text := fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", object.MaxTextBytes))
	for i := range 40 {
		channel := fmt.Sprintf("/v1/objects/open.%d/channels/c/", i)
		if w := s.from("192.0.2.1", "POST", channel+"subscriptions", ""); w.Code != 200 {
			t.Fatal(w.Body)
		}
		s.from("192.0.2.1", "POST", channel+"messages", text)
	}
	task(2)
	task(3)
	var p polled
	s.ask("GET", worker, "", 200, &p)
	if p.texts() != "1=1 2=2 3=3" {
		t.Errorf("the worker got %+v, want its three tasks", p)
	}
	if st := s.Objects().Stats(); st.Cut == 0 || st.BacklogBytes > 2<<20 {
		t.Errorf("%+v, want that some are cut off and 2 MiB at most are held", st)
	}
}

// Shows O02.
func TestOneClientCannotTakeAllOfAnObject(t *testing.T) {
	t.Parallel()
	s, _ := objectServer(t, tidewire.Options{Limits: tidewire.Limits{ObjectWaitsPerClient: 1000}}, object.Options{})
	for name, channel := range map[string]func(i int) string{
		"channels":      func(i int) string { return fmt.Sprint("c", i) },
		"subscriptions": func(int) string { return "c" },
	} {
		subscribe := func(addr string, i int) *httptest.ResponseRecorder {
			return s.from(addr, "POST", "/v1/objects/open."+name+"/channels/"+channel(i)+"/subscriptions", "")
		}
		for mallory := range 3 {
			taken := 0
			for ; taken < 300; taken++ {
				w := subscribe(fmt.Sprintf("192.0.2.%d", mallory), taken+mallory*300)
				if w.Code == 200 {
					continue
				}
				var problem struct{ Code string }
				_ = json.Unmarshal(w.Body.Bytes(), &problem)
				if w.Code != 429 || problem.Code != "SUBSCRIPTION_LIMIT" || w.Header().Get("Retry-After") == "" {
					t.Errorf("%s: refused with %d %s %v", name, w.Code, w.Body, w.Header())
				}
				break
			}
			if taken == 0 {
				t.Errorf("%s: client %d got none", name, mallory)
			}
		}
		if w := subscribe("198.51.100.1", 1000); w.Code != 200 {
			t.Errorf("%s: another client got %d %s", name, w.Code, w.Body)
		}
	}
}

// dialsIn opens connections one after the other and returns how many were accepted.
func (s *server) dialsIn(n int, o dialOptions) (in int) {
	for range n {
		if _, _, err := s.dialRaw(o); err == nil {
			in++
		}
	}
	return in
}

// knock asks for a connection at an address, without a real socket.
func (s *server) knock(addr, token string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(s.t.Context(), "GET", "/v1/socket", nil)
	r.RemoteAddr = addr + ":1"
	for k, v := range map[string]string{
		"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Protocol": "tidewire.1",
		"Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==", "Authorization": "Bearer " + token,
	} {
		r.Header.Set(k, v)
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

// Strangers take no place of those who may connect, wherever both come from.
// Shows S31.
func TestRefusedStrangersTakeNoPlaces(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Authenticate: bearer, Limits: tidewire.Limits{AcceptsPerSecond: 1, AcceptBurst: 40}})
	for range 250 {
		for credential, want := range map[string]int{"wrong": 401, "down": 503} {
			if w := s.knock("127.0.0.1", credential); w.Code != want || strings.Contains(w.Body.String(), "ACCEPT_BUDGET") {
				t.Fatalf("a stranger got %d %s, want %d", w.Code, w.Body, want)
			}
		}
	}
	if in := s.dialsIn(20, withToken("ok-ann")); in != 20 {
		t.Errorf("%d of 20 clients came in, want all", in)
	}
}

// Shows S31.
func TestExpensiveAuthenticatorIsProtectedFromStrangers(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	var asked atomic.Int32
	s := start(t, tidewire.Options{
		Limits: tidewire.Limits{AcceptsPerSecond: 1, AcceptBurst: 20},
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			if g, err := bearer(r); g != nil {
				return g, err
			}
			asked.Add(1)
			<-time.After(500 * time.Millisecond)
			return nil, nil
		},
	})
	began := time.Now()
	var wg sync.WaitGroup
	for range 200 {
		wg.Go(func() { s.knock("192.0.2.1", "wrong") })
	}
	wg.Wait()
	for range 200 {
		wg.Go(func() { s.knock("192.0.2.1", "wrong") })
	}
	wg.Wait()
	if most := 20 + int(time.Since(began).Seconds()*9) + 10; int(asked.Load()) > most {
		t.Errorf("the authenticator was asked %d times, want at most %d", asked.Load(), most)
	}
	if in := s.dialsIn(1, withToken("ok-ann")); in != 1 {
		t.Error("a client at another address did not come in")
	}
}

// A client that writes to objects over HTTP is bounded as one with a connection is, in requests and
// in bytes. Others, and backends, are not held up.
// Shows S06.
func TestClientsWriteToObjectsAtABoundedRate(t *testing.T) {
	t.Parallel()
	s, _ := objectServer(t, tidewire.Options{Limits: tidewire.Limits{FramesPerSecond: 1, FrameBurst: 50, AcceptsPerSecond: 1, AcceptBurst: 1}}, object.Options{})
	for addr, tc := range map[string]struct{ size, most int }{"192.0.2.1": {1, 50}, "192.0.2.2": {object.MaxTextBytes, 10}} {
		body := fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", tc.size))
		began, written := time.Now(), 0
		for range 100 {
			w := s.from(addr, "POST", "/v1/objects/open.a/log", body)
			if w.Code == 200 {
				written++
			} else if w.Code != 429 || w.Header().Get("Retry-After") == "" || !strings.Contains(w.Body.String(), `"FRAME_RATE_LIMIT"`) {
				t.Fatalf("refused with %d %s", w.Code, w.Body)
			}
		}
		if most := tc.most + 2 + int(2*time.Since(began).Seconds()); written < tc.most || written > most {
			t.Errorf("%d texts of %d bytes were written, want %d to %d", written, tc.size, tc.most, most)
		}
	}
	for range 60 {
		s.ask("POST", "open.a/log", `{"text":"x"}`, 200, nil)
	}
}

// Many anonymous clients behind one address write to objects at the same time, while another
// address writes as fast as it can.
// Shows S06.
func TestOfficeWritesToObjectsBesideAFlood(t *testing.T) {
	t.Parallel()
	s, _ := objectServer(t, tidewire.Options{}, object.Options{})
	write := func(addr string, n int) (written int) {
		for range n {
			if s.from(addr, "POST", "/v1/objects/open.a/log", `{"text":"x"}`).Code == 200 {
				written++
			}
		}
		return written
	}
	began := time.Now()
	flood := write("192.0.2.1", 5000)
	if most := 256 + 1000 + int(time.Since(began).Seconds()*1300); flood > most {
		t.Errorf("an address wrote %d times, want at most %d", flood, most)
	}
	if n := write("192.0.2.2", 500); n != 500 {
		t.Errorf("%d of 500 clients behind another address wrote", n)
	}
}

// measured is the connection of a client: it keeps what the server writes, and the most at once,
// which is what waits in memory while the client does not read.
type measured struct {
	httptest.ResponseRecorder
	most int
	end  string // cancels when it was written
	stop context.CancelFunc
}

func (m *measured) Write(p []byte) (int, error) {
	m.most = max(m.most, len(p))
	n, err := m.ResponseRecorder.Write(p)
	if m.end != "" && strings.HasSuffix(m.Body.String(), m.end) {
		m.stop()
	}
	return n, err
}

// What a client makes the server encode is not held in memory until the client has read it: long
// texts are written in pieces, in polls, pages and streams.
// Shows O20.
func TestLongTextsAreWrittenInPieces(t *testing.T) {
	t.Parallel()
	s, _ := objectServer(t, tidewire.Options{}, object.Options{})
	sub := s.subscribeTo("o")
	text := strings.Repeat("\x01線", object.MaxTextBytes/4)
	body, _ := json.Marshal(map[string]string{"text": text})
	for range 3 {
		s.ask("POST", "o/channels/c/messages", string(body), 200, nil)
		s.ask("POST", "o/log", string(body), 200, nil)
	}
	for _, tc := range []struct{ path, accept, end string }{{sub, "", ""}, {"o/log", "", ""}, {"o/log?after=2", "text/event-stream", "\"}\n\n"}} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := httptest.NewRequestWithContext(ctx, "GET", "/v1/objects/"+tc.path, nil)
		r.Header.Set("Authorization", "Bearer key-1")
		r.Header.Set("Accept", tc.accept)
		m := &measured{ResponseRecorder: *httptest.NewRecorder(), end: tc.end, stop: cancel}
		s.ServeHTTP(m, r)
		got := m.Body.String()
		if i := strings.Index(got, "data: "); i >= 0 {
			got = got[i+6:]
		}
		var a struct {
			Text              string
			Messages, Entries []struct{ Text string }
		}
		if err := json.Unmarshal([]byte(got), &a); err != nil {
			t.Fatalf("%s: %v in %.100s", tc.path, err, got)
		}
		for _, m := range append(append(a.Messages, a.Entries...), struct{ Text string }{a.Text}) {
			if m.Text != text && m.Text != "" {
				t.Errorf("%s: a text of %d bytes has become another of %d", tc.path, len(text), len(m.Text))
			}
		}
		if len(a.Messages)+len(a.Entries)+len(a.Text) == 0 {
			t.Errorf("%s: nothing came", tc.path)
		}
		if m.most > 32<<10 {
			t.Errorf("%s: %d bytes were written at once, want at most 32 KiB", tc.path, m.most)
		}
	}
}

// Wrong credentials over HTTP are bounded as those of clients that connect. Others, and backends,
// are served.
// Shows S31.
func TestExpensiveAuthenticatorIsProtectedFromRequests(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	var asked atomic.Int32
	s, _ := objectServer(t, tidewire.Options{
		Limits: tidewire.Limits{AcceptsPerSecond: 1, AcceptBurst: 20},
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			if g, err := bearer(r); g != nil {
				return g, err
			}
			asked.Add(1)
			<-time.After(500 * time.Millisecond)
			return nil, nil
		},
	}, object.Options{})
	began := time.Now()
	for range 2 {
		var wg sync.WaitGroup
		for range 200 {
			wg.Go(func() {
				w := s.from("192.0.2.1", "GET", "/v1/objects/open.a/log", "")
				if w.Code != 401 && (w.Code != 503 || w.Header().Get("Retry-After") == "" || !strings.Contains(w.Body.String(), `"ACCEPT_BUDGET"`)) {
					t.Errorf("a stranger got %d %s, want 401 or a delay", w.Code, w.Body)
				}
			})
		}
		wg.Wait()
	}
	if most := 20 + int(time.Since(began).Seconds()*9) + 10; int(asked.Load()) > most {
		t.Errorf("the authenticator was asked %d times, want at most %d", asked.Load(), most)
	}
	s.ask("GET", "open.a/log", "", 200, nil)
}
