package faults

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// printed returns the code block of a language on a page of docs/operations.
func printed(t *testing.T, page, language string) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/operations/" + page)
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(text)
	if block == nil {
		t.Fatalf("%s has no block of %s", page, language)
	}
	return string(block[1])
}

// replaced returns a text in which one part is replaced. The part must be there.
func replaced(t *testing.T, text, part, with string) string {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Fatalf("%q is not in:\n%s", part, text)
	}
	return strings.Replace(text, part, with, 1)
}

// printedBalancer returns a block of cluster.md with other addresses for its three nodes.
func printedBalancer(t *testing.T, language string, nodes [3]string) string {
	t.Helper()
	text := printed(t, "cluster.md", language)
	for i, addr := range nodes {
		text = replaced(t, text, fmt.Sprintf("10.0.0.%d:8080", i+1), addr)
	}
	if strings.Contains(text, ":8080") {
		t.Fatalf("the block has more nodes than the test:\n%s", text)
	}
	return text
}

// printedHAProxy runs the manual's HAProxy on loopback and without TLS, and returns its address.
func printedHAProxy(t *testing.T, nodes [3]string) string {
	t.Helper()
	return testenv.HAProxy(t, func(addr string) string {
		return replaced(t, printedBalancer(t, "haproxy", nodes), ":443 ssl crt /etc/haproxy/site.pem", addr)
	}).Addr
}

// lostMachine returns a loopback address that never answers a SYN, because the queue of its
// listener is full.
func lostMachine(t *testing.T) string {
	t.Helper()
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	raw, err := listener.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var shortened error
	if err := raw.Control(func(fd uintptr) { shortened = syscall.Listen(int(fd), 0) }); err != nil || shortened != nil {
		t.Fatal(err, shortened)
	}
	queued, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = queued.Close() })
	return listener.Addr().String()
}

// nginx counts a machine as failed only if it gives up before the client does. With its default of
// a minute, it would send every third request to the lost machine for ever.
func TestNginxGivesUpOnALostMachine(t *testing.T) {
	t.Parallel()
	s := newServer(t, "")
	s.start()
	defer s.signal(syscall.SIGKILL)
	upstream := printedBalancer(t, "nginx", [3]string{lostMachine(t), s.addr, s.addr})
	location := replaced(t, printed(t, "deploy.md", "nginx"), "http://127.0.0.1:8080", "http://tidewire")
	front := testenv.Nginx(t, upstream, location).Addr

	// The patience of the tests is shorter than nginx's default.
	patient := http.Client{Timeout: min(testenv.Patience, 50*time.Second), Transport: &http.Transport{DisableKeepAlives: true}}
	var got []int
	for range 3 {
		resp, err := patient.Get("http://" + front + "/v1/stats")
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		got = append(got, resp.StatusCode)
	}
	// The node answers 401, since the requests have no key.
	if want := []int{504, 401, 401}; !slices.Equal(got, want) {
		t.Errorf("three requests got %v, want %v", got, want)
	}
}

func TestHAProxyPassesClientsAndHidesMonitoring(t *testing.T) {
	t.Parallel()
	s := newServer(t, "")
	s.start()
	defer s.signal(syscall.SIGKILL)
	front := printedHAProxy(t, [3]string{s.addr, s.addr, s.addr})

	for path, want := range map[string]int{
		"/metrics":   404,
		"/%6Detrics": 404,
		"/healthz":   404,
		"/readyz":    404,
		"/v1/stats":  200,
	} {
		if got := statusOf(t, "GET", "http://"+front+path); got != want {
			t.Errorf("GET %s = %d, want %d", path, got, want)
		}
	}
	large := http.Header{"Cookie": {"a=" + strings.Repeat("b", 30<<10)}}
	c := app.Connect(t, client.Options{URL: "ws://" + front, Header: large})
	if _, err := c.Publish(t.Context(), "room", 1, client.PublishOptions{}); err != nil {
		t.Errorf("Publish with headers of 30 KiB = %v", err)
	}
}

// HAProxy marks a node as down only after three checks. Until then, it has to pass that node's
// requests to another.
func TestHAProxyRetriesOnAnotherNode(t *testing.T) {
	t.Parallel()
	s, stopped := newServer(t, ""), newServer(t, "")
	s.start()
	defer s.signal(syscall.SIGKILL)
	stopped.start()
	front := printedHAProxy(t, [3]string{s.addr, s.addr, stopped.addr})
	stopped.signal(syscall.SIGKILL)

	for i := range 6 {
		if got := statusOf(t, "GET", "http://"+front+"/v1/stats"); got != 200 {
			t.Errorf("request %d = %d, want 200", i+1, got)
		}
	}
}

// busyUser has one page, on which it keeps writing a note and publishing a message. It waits until
// each has come back, in its live query and its subscription.
type busyUser struct {
	page   int
	client *client.Client
	notes  *client.LiveQuery
	editor editor

	heard  atomic.Int64 // messages
	rounds atomic.Int64 // notes and messages that have both come back
}

func newBusyUser(t *testing.T, front string, page int) *busyUser {
	t.Helper()
	u := &busyUser{page: page}
	u.client = app.Connect(t, client.Options{URL: "ws://" + front, Logger: slog.New(slog.DiscardHandler)})
	var err error
	if u.notes, err = u.client.Query("total", map[string]int{"page": page}, client.QueryOptions{}); err != nil {
		t.Fatal(err)
	}
	var subscribed atomic.Bool
	_, err = u.client.Subscribe(fmt.Sprint("room.", page), client.SubscribeOptions{
		OnSubscribed: func(client.Subscribed) { subscribed.Store(true) },
		OnMessage:    func(client.Message) { u.heard.Add(1) },
	})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the user's page is open", func() bool { return subscribed.Load() && u.notes.Live() })
	return u
}

// work makes rounds until stop is set.
func (u *busyUser) work(ctx context.Context, stop *atomic.Bool) error {
	for n := int64(1); !stop.Load(); n++ {
		if _, err := u.client.Mutate(ctx, "write", map[string]any{"page": u.page, "text": ""}, client.MutateOptions{}); err != nil {
			return err
		}
		// A publish can time out while the node is frozen, and its id makes a repetition harmless.
		for ctx.Err() == nil {
			if _, err := u.client.Publish(ctx, fmt.Sprint("room.", u.page), n, client.PublishOptions{ID: fmt.Sprint(n)}); err == nil {
				break
			}
		}
		for u.heard.Load() < n || !strings.Contains(fmt.Sprintf("%s", u.notes.Rows()), fmt.Sprintf(`"notes":%d`, n)) {
			if !backoff.Sleep(ctx, time.Millisecond) {
				return fmt.Errorf("round %d: %d messages, and the rows %s", n, u.heard.Load(), u.notes.Rows())
			}
		}
		u.rounds.Store(n)
	}
	return nil
}

// freezeDuringAWrite stops a node at a moment at which it holds the locks of a write.
func freezeDuringAWrite(t *testing.T, s *server, db *app.Database) (frozenAt time.Time) {
	t.Helper()
	const abandoned = `SELECT 1 FROM pg_stat_activity WHERE state = 'idle in transaction'
		AND backend_xid IS NOT NULL AND state_change < now() - interval '0.2 s'`
	testenv.Eventually(t, "the node is frozen during a write", func() bool {
		frozenAt = time.Now()
		_ = s.cmd.Process.Signal(syscall.SIGSTOP)
		backoff.Sleep(t.Context(), 250*time.Millisecond)
		if len(db.Rows(abandoned)) > 0 {
			return true
		}
		_ = s.cmd.Process.Signal(syscall.SIGCONT)
		backoff.Sleep(t.Context(), 20*time.Millisecond)
		return false
	})
	return frozenAt
}

// The oldest of three nodes freezes in the middle of a write. Behind the manual's HAProxy, each
// user's writes, live query, channel and document go on through the other nodes while it stays
// frozen. When it wakes up, no write is applied twice.
func TestUsersLeaveAFrozenNode(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, cluster := range map[string]func(*testing.T) string{
		"postgres":    func(*testing.T) string { return "engine: database" },
		"shared feed": func(*testing.T) string { return "engine: database, slots: 1" },
		"redis":       func(t *testing.T) string { return fmt.Sprintf("engine: %q", redisEngine(t).url) },
		"nats":        func(t *testing.T) string { return fmt.Sprintf("engine: %q", natsEngine(t).url) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leaveFrozenNode(t, cluster(t))
		})
	}
}

func leaveFrozenNode(t *testing.T, cluster string) {
	pg, db := notesDatabase(t)
	var nodes [3]*server
	for i := range nodes {
		nodes[i] = notesNode(t, pg.URL, "backend", "cluster: {"+cluster+"}")
		nodes[i].start()
		defer nodes[i].signal(syscall.SIGKILL)
	}
	frozen, front := nodes[0], printedHAProxy(t, [3]string{nodes[0].addr, nodes[1].addr, nodes[2].addr})

	ctx, cancel := context.WithCancel(t.Context())
	var editing, working sync.WaitGroup
	defer editing.Wait()
	defer working.Wait()
	defer cancel()
	// Users connect one after another, so that each node gets its share.
	var users [6]*busyUser
	for page := range users {
		users[page] = newBusyUser(t, front, page)
	}
	var stop atomic.Bool
	for _, u := range users {
		editing.Go(func() { u.editor.run(ctx, front, u.page) })
		testenv.Eventually(t, "the document is open", u.editor.isOpen)
	}
	for _, u := range users {
		working.Go(func() {
			if err := u.work(ctx, &stop); err != nil {
				t.Errorf("user %d: %v", u.page, err)
			}
		})
	}

	frozenAt := freezeDuringAWrite(t, frozen, db)
	var before [len(users)]int64
	for i, u := range users {
		before[i] = u.rounds.Load()
		u.editor.write(ctx)
	}
	for i, u := range users {
		testenv.EventuallyWithin(t, 2*time.Minute, "each user has made new rounds, and their edit is stored", func() bool {
			return u.rounds.Load() >= before[i]+2 && len(db.Rows(fmt.Sprint("SELECT 1 FROM edits WHERE page_id = ", u.page))) > 0
		})
	}
	took := time.Since(frozenAt)
	t.Logf("all users were working again after %.1f s", took.Seconds())
	if took > 30*time.Second {
		testenv.TooSlow(t, "the last user was working again after %s, want at most 30 s", took)
	}

	_ = frozen.cmd.Process.Signal(syscall.SIGCONT)
	testenv.EventuallyWithin(t, 2*time.Minute, "the node is back", func() bool {
		return statusOf(t, "GET", "http://"+frozen.addr+"/readyz") == 200
	})
	stop.Store(true)
	working.Wait()
	for _, u := range users {
		want := u.rounds.Load()
		notes := len(db.Rows(fmt.Sprint("SELECT 1 FROM notes WHERE page_id = ", u.page)))
		if int64(notes) != want || u.heard.Load() != want {
			t.Errorf("user %d has %d notes and has heard %d messages, want %d of each", u.page, notes, u.heard.Load(), want)
		}
	}
}
