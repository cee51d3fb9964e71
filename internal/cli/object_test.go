package cli

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

const objectsYAML = `
auth: {anonymous: true, jwt: {secret: ` + jwtSecret + `}}
backend_keys: [{name: b, key: backend-key-0123456789}]
objects:
  - {pattern: 'job.{id}', guard: 'action == "subscribe" && actor.id == params.id'}
  - {pattern: 'open.**', guard: public, write: true}
`

// Shows O19.
func TestObjectCommands(t *testing.T) {
	t.Parallel()
	s := serve(t, objectsYAML, nil)
	backend := env{"TIDEWIRE_URL": s.url, "TIDEWIRE_KEY": "backend-key-0123456789"}
	run := func(e env, want string, args ...string) {
		t.Helper()
		out, stderr, err := tw(t, e, append([]string{"object"}, args...)...)
		if err != nil || strings.TrimSpace(out) != want && !strings.HasPrefix(out, want) {
			t.Errorf("%v printed %s%s, %v; want %s", args, out, stderr, err, want)
		}
	}
	run(backend, `{"delivered":0}`, "publish", "job.alice", "c", "nobody")
	alice := env{"TIDEWIRE_URL": s.url, "TIDEWIRE_TOKEN": token(t, "alice", nil)}
	wait := start(t, alice, "object", "wait", "job.alice", "c", "-n", "5")
	count := func() string {
		out, _, err := tw(t, backend, "object", "count", "job.alice", "c")
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	testenv.Eventually(t, "a subscription", func() bool { return strings.Contains(count(), `"subscribers":1`) })
	run(backend, `{"delivered":1}`, "publish", "job.alice", "c", "<one> & two")
	run(backend, `{"delivered":1}`, "publish", "job.alice", "c", "")
	wait.wait(`{"status":"message","text":"<one> & two"}`)
	wait.wait(`{"status":"message","text":""}`)
	run(backend, `{"closed":1}`, "close", "job.alice", "c", "--reason", "收摊")
	if err := wait.end(); err != nil || !strings.HasSuffix(wait.stdout.String(), `{"status":"ended","reason":"收摊"}`+"\n") {
		t.Errorf("%v, printed %s", err, wait.stdout)
	}
	run(alice, `{"status":"timeout"}`, "wait", "job.alice", "c", "--timeout", "10ms")
	testenv.Eventually(t, "no subscription", func() bool { return strings.Contains(count(), `"subscribers":0`) })
	run(backend, `{"duplicate":false,"epoch":"`, "append", "job.alice", "t1", "--idempotency-key", "k")
	run(backend, `{"duplicate":true,"epoch":"`, "append", "job.alice", "t1", "--idempotency-key", "k")
	run(backend, `{"duplicate":false,"epoch":"`, "append", "job.alice", "t2")
	defer func() {
		run(backend, `{"epoch":"`, "trim", "job.alice", "--keep", "1")
		if out, _, err := tw(t, backend, "object", "trim", "job.alice", "--keep", "0"); err != nil || !strings.Contains(out, `"first":1,"head":0`) {
			t.Errorf("printed %s, %v", out, err)
		}
	}()
	out, _, err := tw(t, alice, "object", "follow", "job.alice", "-n", "1", "--after", "1")
	if err != nil || strings.Count(out, "\n") != 1 || !strings.Contains(out, `"seq":2,"text":"t2"`) || !strings.Contains(out, `"type":"entry"`) {
		t.Errorf("printed %s, %v", out, err)
	}
}

// Shows O19.
func TestObjectCommandsSayWhatFailed(t *testing.T) {
	t.Parallel()
	s := serve(t, objectsYAML, nil)
	for _, c := range []struct {
		args []string
		want string
		code int
	}{
		{[]string{"follow", "job.alice"}, "TOPIC_FORBIDDEN", 1},
		{[]string{"wait", "job.alice", "c", "--token", "x"}, "SOCKET_UNAUTHENTICATED", 1},
		{[]string{"publish", "a b", "c", "x"}, "QUERY_INVALID", 1},
		{[]string{"publish", "open.a", "a/b", "x"}, "QUERY_INVALID", 1},
		{[]string{"count", "open.a", "c", "--key", "a", "--token", "b"}, "one of them", 2},
		{[]string{"wait", "open.a", "c", "--timeout", "16m"}, "--timeout", 2},
		{[]string{"follow", "open.a", "--url", "ftp://x"}, "--url", 2},
		{[]string{"append", "open.a"}, "<text>", 2},
		{[]string{"trim", "open.a"}, "--keep", 2},
		{[]string{"trim", "open.a", "--keep", "-1"}, "--keep", 2},
		{[]string{"trim", "job.alice", "--keep", "0"}, "TOPIC_FORBIDDEN", 1},
		{[]string{"publish", "open.a", "c", "x", "--url", "http://127.0.0.1:1"}, "refused", 3},
	} {
		args := append([]string{"object"}, c.args...)
		_, _, err := tw(t, env{"TIDEWIRE_URL": s.url}, args...)
		if err == nil || !strings.Contains(err.Error(), c.want) || exitCode(err) != c.code {
			t.Errorf("%v: error %v, exit code %d; want %q and %d", c.args, err, exitCode(err), c.want, c.code)
		}
	}
	for _, wrong := range []string{"{pattern: a}", "{guard: public}", "{pattern: a, guard: '1 +'}", "{pattern: 'a..b', guard: public}", "{pattern: a, guard: public, presence: true}"} {
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", file(t, "tidewire.yaml", "objects: ["+wrong+"]"))
		wantConfigError(t, err, "objects[0]")
	}
}

// In development every object is open.
// Shows O19.
func TestObjectsAreOpenInDevelopment(t *testing.T) {
	t.Parallel()
	s := startDev(t, "")
	if out, _, err := tw(t, env{"TIDEWIRE_URL": s.url}, "object", "append", "any.thing", "x"); err != nil || !strings.Contains(out, `"seq":1`) {
		t.Errorf("%s, %v", out, err)
	}
}

// When their connection is cut, follow and wait go on behind the last entry or text.
// Shows O18.
func TestObjectCommandsGoOnAfterACut(t *testing.T) {
	t.Parallel()
	s := serve(t, objectsYAML, nil)
	direct := env{"TIDEWIRE_URL": s.url}
	between := newCutter(t, strings.TrimPrefix(s.url, "http://"))
	cut := env{"TIDEWIRE_URL": "http://" + between.addr()}
	follow := start(t, cut, "object", "follow", "open.a")
	wait := start(t, cut, "object", "wait", "open.a", "c", "-n", "5")
	testenv.Eventually(t, "a subscription", func() bool {
		out, _, err := tw(t, direct, "object", "count", "open.a", "c")
		return err == nil && strings.Contains(out, `"subscribers":1`)
	})
	for i, text := range []string{"one", "two", "three", "four"} {
		if i > 0 { // the first shows that wait knows of its subscription
			between.cut()
		}
		for _, args := range [][]string{{"append", "open.a", text}, {"publish", "open.a", "c", text}} {
			if _, _, err := tw(t, direct, append([]string{"object"}, args...)...); err != nil {
				t.Fatal(err)
			}
		}
		follow.wait(`"text":"` + text + `"`)
		wait.wait(`"text":"` + text + `"`)
	}
	if err := wait.stop(); err != nil {
		t.Error(err)
	}
	if err := follow.stop(); err != nil {
		t.Error(err)
	}
	if n := strings.Count(follow.stdout.String(), "\n"); n != 4 {
		t.Errorf("follow printed %s", follow.stdout)
	}
	if n := strings.Count(wait.stdout.String(), "\n"); n != 4 {
		t.Errorf("wait printed %s", wait.stdout)
	}
}

// After a restart of the server, wait subscribes again and says so.
// Shows O19.
func TestWaitSubscribesAgainAfterARestart(t *testing.T) {
	t.Parallel()
	s := serve(t, objectsYAML, nil)
	between := newCutter(t, strings.TrimPrefix(s.url, "http://"))
	wait := start(t, env{"TIDEWIRE_URL": "http://" + between.addr()}, "object", "wait", "open.a", "c", "-n", "4")
	publish := func(text string) {
		t.Helper()
		testenv.Eventually(t, "delivered", func() bool {
			out, _, err := tw(t, env{"TIDEWIRE_URL": s.url}, "object", "publish", "open.a", "c", text)
			return err == nil && strings.Contains(out, `"delivered":1`)
		})
	}
	publish("one")
	publish("two")
	wait.wait(`{"status":"message","text":"two"}`)
	if err := s.stop(); err != nil {
		t.Fatal(err)
	}
	s = serve(t, objectsYAML, nil)
	between.point(strings.TrimPrefix(s.url, "http://"))
	wait.wait(`{"status":"resubscribed","reason":"`)
	publish("three")
	publish("four")
	if err := wait.end(); err != nil || strings.Count(wait.stdout.String(), "\n") != 5 || !strings.HasSuffix(wait.stdout.String(), `{"status":"message","text":"four"}`+"\n") {
		t.Errorf("%v, printed %s", err, wait.stdout)
	}
}

// A server that is gone for good must not keep wait beyond its time-out.
// Shows O19.
func TestWaitEndsAfterItsTimeoutWithoutAServer(t *testing.T) {
	t.Parallel()
	var polls atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			_, _ = io.WriteString(w, `{"subscription":"s"}`)
		case r.Method == http.MethodGet && polls.Add(1) < 3:
			panic(http.ErrAbortHandler) // cuts the connection
		default:
			_, _ = io.WriteString(w, `{"status":"ended"}`)
		}
	}))
	defer s.Close()
	out, _, err := tw(t, env{"TIDEWIRE_URL": s.URL}, "object", "wait", "a", "c", "--timeout", "0s")
	if err == nil || polls.Load() != 1 {
		t.Errorf("%d polls, %v, printed %s; want an error after the first", polls.Load(), err, out)
	}
}

// cutter forwards connections until they are cut.
type cutter struct {
	listener net.Listener
	wg       sync.WaitGroup

	mu    sync.Mutex // guards below
	to    string
	conns []net.Conn
}

func newCutter(t *testing.T, to string) *cutter {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &cutter{listener: l, to: to}
	c.wg.Go(func() {
		for {
			a, err := l.Accept()
			if err != nil {
				return
			}
			c.mu.Lock()
			to := c.to
			c.mu.Unlock()
			b, err := net.DialTimeout("tcp", to, time.Second)
			if err != nil {
				_ = a.Close()
				continue
			}
			c.mu.Lock()
			c.conns = append(c.conns, a, b)
			c.mu.Unlock()
			for _, pair := range [][2]net.Conn{{a, b}, {b, a}} {
				c.wg.Go(func() {
					_, _ = io.Copy(pair[0], pair[1])
					_ = pair[0].Close()
				})
			}
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		c.cut()
		c.wg.Wait()
	})
	return c
}

func (c *cutter) addr() string { return c.listener.Addr().String() }

// point cuts all connections, and forwards new ones to another address.
func (c *cutter) point(to string) {
	c.mu.Lock()
	c.to = to
	c.mu.Unlock()
	c.cut()
}

func (c *cutter) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}

// Clients without a token are told apart by their address alone, which all behind a proxy share.
func TestIdempotencyKeysBelongToAnActorOrAnAddress(t *testing.T) {
	t.Parallel()
	s := serve(t, objectsYAML, nil)
	for _, c := range []struct{ credential, duplicate string }{
		{"", "false"}, {"", "true"}, {token(t, "alice", nil), "false"}, {token(t, "bob", nil), "false"}, {token(t, "bob", nil), "true"},
	} {
		out, _, err := tw(t, env{"TIDEWIRE_URL": s.url, "TIDEWIRE_TOKEN": c.credential}, "object", "append", "open.a", "x", "--idempotency-key", "k")
		if err != nil || !strings.Contains(out, `"duplicate":`+c.duplicate) {
			t.Errorf("%.20q: %s, %v, want duplicate: %s", c.credential, out, err, c.duplicate)
		}
	}
}
