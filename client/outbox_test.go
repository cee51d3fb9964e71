package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// ledger is a server's list of what was written, whichever node wrote it.
type ledger struct {
	store *mutation.Memory

	mu     sync.Mutex // guards below
	lines  []string
	faults int // so many calls fail
}

func newLedger() *ledger { return &ledger{store: mutation.NewMemory()} }

func (l *ledger) written() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}

// node serves the mutation "write", which refuses "no".
func (l *ledger) node(t *testing.T, addr string) *node {
	t.Helper()
	n := startNode(t, addr, tidewire.Options{})
	err := n.Mutation(tidewire.Mutation{Name: "write", Guard: tidewire.Public, Run: mutation.Mutation{
		Store: l.store,
		Run: func(_ context.Context, _ mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
			var text string
			if err := json.Unmarshal(c.Input, &text); err != nil {
				return nil, nil, err
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.faults > 0 {
				l.faults--
				return nil, nil, errors.New("broken")
			}
			if text == "no" {
				return nil, nil, mutation.Refuse("NO", "not this")
			}
			l.lines = append(l.lines, text)
			return len(l.lines), nil, nil
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func openOutbox(t *testing.T, path string) *client.Outbox {
	t.Helper()
	o, err := client.OpenOutbox(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = o.Close() })
	return o
}

// begin runs a client until the test ends or stop is called.
func begin(t *testing.T, o client.Options) (c *client.Client, stop func()) {
	t.Helper()
	o.Logger = quiet
	o.MinBackoff, o.MaxBackoff = 1, 1 // nanosecond
	c, err := client.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = c.Run(ctx)
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		<-done
	})
	t.Cleanup(stop)
	return c, stop
}

func TestMutateReturnsTheResultOrTheRefusal(t *testing.T) {
	t.Parallel()
	l := newLedger()
	l.faults = 2
	n := l.node(t, "")
	c, err := client.New(client.Options{URL: "ws://" + n.addr, Logger: quiet, MinBackoff: 1, MaxBackoff: 1})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if result, err := c.Mutate(t.Context(), "write", "a", client.MutateOptions{Key: "1"}); err != nil || string(result) != "1" {
			t.Errorf("%s %v", result, err)
		}
	}
	var refused *client.Refused
	if _, err := c.Mutate(t.Context(), "write", "no", client.MutateOptions{}); !errors.As(err, &refused) || refused.Code != wire.CodeMutationRefused || refused.Reason != "NO" {
		t.Errorf("%v", err)
	}
	if _, err := c.Mutate(t.Context(), "write", "b", client.MutateOptions{Key: "1"}); !errors.As(err, &refused) || refused.Code != wire.CodeKeyReused {
		t.Errorf("%v", err)
	}
	n.stop()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Mutate(ctx, "write", "c", client.MutateOptions{}); errors.Is(err, client.ErrUncertain) || !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
	if got := fmt.Sprint(l.written()); got != "[a]" {
		t.Errorf("written: %s", got)
	}
}

// Whoever gets such an error may do the same in another way.
func TestAWriteThatNobodyHasBegunIsNotUncertain(t *testing.T) {
	t.Parallel()
	url := "ws://" + newLedger().node(t, "").addr

	log, unknown := mutateUntilItWaits(t, "wirte", client.Options{URL: url})
	if !strings.Contains(fmt.Sprint(unknown), "MUTATION_UNKNOWN") {
		t.Errorf("an unknown mutation: %v", unknown)
	}
	if n := strings.Count(log, "level=WARN"); n != 1 || !strings.Contains(log, "no mutation of this name") {
		t.Errorf("the log warns %d times that the write waits, want once and with the cause:\n%s", n, log)
	}

	noConnection := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("connection refused")
	}}
	_, away := mutateUntilItWaits(t, "write", client.Options{URL: url, HTTPClient: &http.Client{Transport: noConnection}})

	noToken := func(context.Context) (string, error) { return "", client.ErrNoToken }
	_, signedOut := mutateUntilItWaits(t, "write", client.Options{URL: url, Token: noToken})
	if !errors.Is(signedOut, client.ErrNoToken) || errors.Is(signedOut, context.Canceled) {
		t.Errorf("without a token: %v", signedOut)
	}
	for _, err := range []error{unknown, away, signedOut} {
		if err == nil || errors.Is(err, client.ErrUncertain) {
			t.Errorf("Mutate = %v, want an error that is not uncertain", err)
		}
	}

	cut := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer cut.Close()
	if _, err := mutateUntilItWaits(t, "write", client.Options{URL: cut.URL}); !errors.Is(err, client.ErrUncertain) {
		t.Errorf("without an answer: %v", err)
	}
}

// mutateUntilItWaits cancels a write after its fifth failed attempt, and returns the client's log.
// The client logs between attempts, so unlike a deadline the cancellation never interrupts a
// request, which would make any write uncertain.
func mutateUntilItWaits(t *testing.T, name string, o client.Options) (log string, err error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	failures := 0
	countFailures := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.MessageKey && a.Value.String() == "writes wait" {
			failures++
		}
		if failures == 5 {
			cancel()
		}
		return a
	}
	var out bytes.Buffer
	o.Logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: countFailures}))
	o.MinBackoff = time.Millisecond
	o.MaxBackoff = time.Millisecond
	c, err := client.New(o)
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Mutate(ctx, name, "a", client.MutateOptions{})
	return out.String(), err
}

// Writes wait while there is no server, and are done in their order, once, over restarts of both.
func TestTheOutboxKeepsWritesUntilTheyAreDone(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "outbox.log")
	l := newLedger()
	n := l.node(t, "")
	addr := n.addr
	n.stop()
	o := openOutbox(t, path)
	c, stop := begin(t, client.Options{URL: "ws://" + addr, Outbox: o})
	var want []string
	for i := range 250 {
		if _, err := c.Enqueue("write", fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
		want = append(want, fmt.Sprint(i))
	}
	stop()
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}

	o = openOutbox(t, path)
	if n := len(o.Waiting()); n != 250 {
		t.Fatalf("%d writes wait, want 250", n)
	}
	n = l.node(t, addr)
	failed := make(chan client.FailedWrite, 1)
	c, stop = begin(t, client.Options{URL: "ws://" + addr, Outbox: o, OnFailed: func(f client.FailedWrite) { failed <- f }})
	for _, text := range []string{"no", "last"} {
		if _, err := c.Enqueue("write", text); err != nil {
			t.Fatal(err)
		}
	}
	if f := <-failed; f.Refused.Reason != "NO" || string(f.Input) != `"no"` || f.Since.IsZero() {
		t.Errorf("%+v", f)
	}
	testenv.Eventually(t, "all writes", func() bool { return len(o.Waiting()) == 0 })
	if got := l.written(); !slices.Equal(got, append(want, "last")) {
		t.Errorf("written: %q", got)
	}
	stop()
	_ = o.Close()

	o = openOutbox(t, path)
	if f := o.Failed(); len(f) != 1 || f[0].Refused.Reason != "NO" {
		t.Fatalf("failed: %+v", f)
	}
	begin(t, client.Options{URL: "ws://" + addr, Outbox: o})
	if err := o.Retry(o.Failed()[0].Key, "yes"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the retried write", func() bool { return slices.Contains(l.written(), "yes") })
	testenv.Eventually(t, "an empty outbox", func() bool { return len(o.Waiting())+len(o.Failed()) == 0 })
	if err := o.Retry("none", nil); err == nil {
		t.Error("a write that has not failed was retried")
	}
	n.stop()
}

// A write that is sent behind one which had no answer counts as sent too: when the server has
// forgotten its key, it must not be done again.
func TestEachWriteOfARequestCountsAsSent(t *testing.T) {
	t.Parallel()
	var most atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Mutations []json.RawMessage }
		if json.NewDecoder(r.Body).Decode(&in) == nil && in.Mutations != nil && len(in.Mutations) == 0 {
			_, _ = io.WriteString(w, `{"results":[]}`) // there is a server
			return
		}
		most.Store(max(most.Load(), int64(len(in.Mutations))))
		w.WriteHeader(http.StatusBadGateway) // it may have done them
	}))
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "outbox.log")
	o := openOutbox(t, path)
	c, stop := begin(t, client.Options{URL: server.URL, Outbox: o})
	for n := range int64(3) {
		if _, err := c.Enqueue("write", n); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "a request with all writes", func() bool { return most.Load() == n+1 })
	}
	stop()
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}
	for i, w := range openOutbox(t, path).Waiting() {
		if w.Sent.IsZero() {
			t.Errorf("write %d does not count as sent", i)
		}
	}
}

func TestTheOutboxHasBounds(t *testing.T) {
	t.Parallel()
	c, err := client.New(client.Options{URL: "ws://localhost"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Enqueue("write", "a"); !errors.Is(err, client.ErrNoOutbox) {
		t.Errorf("%v", err)
	}
	o := openOutbox(t, filepath.Join(t.TempDir(), "outbox.log"))
	o.Limit(1000)
	if c, err = client.New(client.Options{URL: "ws://localhost", Outbox: o}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Enqueue("write", strings.Repeat("a", 256<<10)); err == nil || errors.Is(err, client.ErrOutboxFull) {
		t.Errorf("an input that no request can have: %v", err)
	}
	var all sync.WaitGroup // together they share syncs
	full := make(chan error, 20)
	for range cap(full) {
		all.Go(func() {
			_, err := c.Enqueue("write", strings.Repeat("a", 98))
			full <- err
		})
	}
	all.Wait()
	close(full)
	refused := 0
	for err := range full {
		if errors.Is(err, client.ErrOutboxFull) {
			refused++
		} else if err != nil {
			t.Error(err)
		}
	}
	if refused != 10 {
		t.Errorf("%d of 20 writes were refused, want 10", refused)
	}

	// One that is retried has the same bounds, and takes the place of the first.
	if err := o.Refuse(); err != nil {
		t.Fatal(err)
	}
	key := o.Failed()[0].Key
	if err := o.Retry(key, strings.Repeat("a", 256<<10)); err == nil || errors.Is(err, client.ErrOutboxFull) {
		t.Errorf("an input that no request can have: %v", err)
	}
	if err := o.Retry(key, strings.Repeat("a", 99)); !errors.Is(err, client.ErrOutboxFull) {
		t.Errorf("a longer input in a full outbox: %v", err)
	}
	if err := o.Retry(key, strings.Repeat("b", 98)); err != nil {
		t.Errorf("another input of the same size: %v", err)
	}
	if waiting, failed := len(o.Waiting()), len(o.Failed()); waiting != 1 || failed != 9 {
		t.Errorf("%d wait and %d have failed, want 1 and 9", waiting, failed)
	}
}

// Answers are mostly about the first writes: the others are not looked at.
func TestAnAnswerCostsTheSameHoweverManyWritesWait(t *testing.T) {
	t.Parallel()
	if looks := client.Looks(1000, 3); looks > 10 {
		t.Errorf("%d writes were looked at to find the first three", looks)
	}
}

func TestManyRefusedWritesAreReadAgain(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "outbox.log")
	const n = 5000
	var lines bytes.Buffer
	for i := range n {
		text := fmt.Appendf(nil, `{"add":{"key":"0123456789abcdef0123456789abcdef/%d","name":"write","input":%d,"at":"2026-12-23T00:00:00Z"}}`, i, i)
		fmt.Fprintf(&lines, "%08x %s\n", crc32.ChecksumIEEE(text), text)
	}
	if err := os.WriteFile(path, lines.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	o := openOutbox(t, path)
	if err := errors.Join(o.Refuse(), o.Compact(), o.Close()); err != nil {
		t.Fatal(err)
	}
	o = openOutbox(t, path)
	failed := o.Failed()
	if len(failed) != n || string(failed[n-1].Input) != fmt.Sprint(n-1) || len(o.Waiting()) != 0 {
		t.Errorf("%d have failed, and %d wait", len(failed), len(o.Waiting()))
	}
}

// What never reached a server may wait for longer than answers are kept.
func TestAWriteThatNobodyGotIsNotTooOld(t *testing.T) {
	t.Parallel()
	l := newLedger()
	n := l.node(t, "")
	n.stop()
	o := openOutbox(t, filepath.Join(t.TempDir(), "outbox.log"))
	var ahead atomic.Int64
	tries := make(chan bool, 1)
	c, err := client.New(client.Options{URL: "ws://" + n.addr, Outbox: o, Logger: quiet, MinBackoff: 1, MaxBackoff: 1, HTTPClient: &http.Client{Transport: trying(tries)}})
	if err != nil {
		t.Fatal(err)
	}
	c.SetWall(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) })
	ctx, cancel := context.WithCancel(t.Context())
	var run sync.WaitGroup
	run.Go(func() { _ = c.Run(ctx) })
	defer run.Wait()
	defer cancel()
	if _, err := c.Enqueue("write", "a"); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		<-tries
	}
	ahead.Store(int64(8 * 24 * time.Hour))
	l.node(t, n.addr)
	testenv.Eventually(t, "the write", func() bool { return len(l.written()) == 1 })
}

// trying tells of each request for mutations.
type trying chan bool

func (tr trying) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/mutations") {
		select {
		case tr <- true:
		default:
		}
	}
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

// Keys are not counted from what can still be read.
func TestADamagedLineCostsNoOtherWrite(t *testing.T) {
	t.Parallel()
	l := newLedger()
	path := filepath.Join(t.TempDir(), "outbox.log")
	o := openOutbox(t, path)
	fill := func(o *client.Outbox, texts ...string) {
		t.Helper()
		c, err := client.New(client.Options{URL: "ws://localhost", Outbox: o})
		for _, text := range texts {
			if err == nil {
				_, err = c.Enqueue("write", text)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	fill(o, "a", "b", "c")
	_ = o.Close()
	data, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.Replace(data, []byte(`"input":"a"`), []byte(`"input":"x"`), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	o = openOutbox(t, path)
	fill(o, "d")
	n := l.node(t, "")
	begin(t, client.Options{URL: "ws://" + n.addr, Outbox: o})
	testenv.Eventually(t, "the others", func() bool { return slices.Equal(l.written(), []string{"b", "c", "d"}) })
}

func TestAFailedWriteIsRetriedOnce(t *testing.T) {
	t.Parallel()
	l := newLedger()
	n := l.node(t, "")
	o := openOutbox(t, filepath.Join(t.TempDir(), "outbox.log"))
	failed := make(chan client.FailedWrite, 1)
	c, _ := begin(t, client.Options{URL: "ws://" + n.addr, Outbox: o, OnFailed: func(f client.FailedWrite) { failed <- f }})
	if _, err := c.Enqueue("write", "no"); err != nil {
		t.Fatal(err)
	}
	f := <-failed
	results := make(chan error, 2)
	for range cap(results) {
		go func() { results <- o.Retry(f.Key, "yes") }()
	}
	if a, b := <-results, <-results; (a == nil) == (b == nil) {
		t.Errorf("%v, %v", a, b)
	}
	testenv.Eventually(t, "an empty outbox", func() bool { return len(o.Waiting())+len(o.Failed()) == 0 })
	if got := fmt.Sprint(l.written()); got != "[yes]" {
		t.Errorf("written: %s", got)
	}
}

// What refuses every request, like a proxy that is set up wrongly, refuses no write.
func TestWritesWaitWhileEveryRequestIsRefused(t *testing.T) {
	t.Parallel()
	asked := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"code":"ORIGIN_FORBIDDEN","status":403}`)
		if r.Method == http.MethodPost {
			select {
			case asked <- struct{}{}:
			case <-r.Context().Done():
			}
		}
	}))
	defer server.Close()
	o := openOutbox(t, filepath.Join(t.TempDir(), "outbox.log"))
	c, stop := begin(t, client.Options{URL: "ws" + strings.TrimPrefix(server.URL, "http"), Outbox: o})
	defer stop()
	key, err := c.Enqueue("write", "a")
	if err != nil {
		t.Fatal(err)
	}
	for range 5 {
		select {
		case <-asked:
		case <-time.After(testenv.Patience):
			t.Fatal("the write does not wait")
		}
	}
	if err := o.Discard(key); err == nil || len(o.Waiting()) != 1 || len(o.Failed()) != 0 {
		t.Errorf("%v: %d wait, %d failed", err, len(o.Waiting()), len(o.Failed()))
	}
}

// The refusal may begin when some writes of a batch were sent already.
func TestWritesWaitWhenRequestsBeginToBeRefused(t *testing.T) {
	t.Parallel()
	l := newLedger()
	n := l.node(t, "")
	o := openOutbox(t, filepath.Join(t.TempDir(), "outbox.log"))
	var refuse atomic.Int32 // so many requests
	refuse.Store(-1)
	transport := roundTrip(func(r *http.Request) (*http.Response, error) {
		if !strings.HasSuffix(r.URL.Path, "/mutations") {
			return http.DefaultTransport.RoundTrip(r)
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		// It begins behind the request that asks whether there is a server.
		if bytes.Contains(body, []byte(`"key"`)) {
			refuse.CompareAndSwap(-1, 20)
		}
		if refuse.Load() <= 0 {
			return http.DefaultTransport.RoundTrip(r)
		}
		refuse.Add(-1)
		header := http.Header{"Content-Type": {"application/problem+json"}}
		return &http.Response{StatusCode: http.StatusForbidden, Header: header, Body: io.NopCloser(strings.NewReader(`{"code":"ORIGIN_FORBIDDEN","status":403}`)), Request: r}, nil
	})
	opts := client.Options{URL: "ws://" + n.addr, Outbox: o, HTTPClient: &http.Client{Transport: transport}}
	c, err := client.New(opts)
	var want []string
	for i := range 10 {
		if err == nil {
			_, err = c.Enqueue("write", fmt.Sprint(i))
		}
		want = append(want, fmt.Sprint(i))
	}
	if err != nil {
		t.Fatal(err)
	}
	begin(t, opts)
	testenv.Eventually(t, "all writes", func() bool { return len(o.Waiting()) == 0 })
	if got := l.written(); !slices.Equal(got, want) || len(o.Failed()) != 0 {
		t.Errorf("written: %q, %d failed", got, len(o.Failed()))
	}
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// The answers to all that waits may be larger than the client takes.
func TestLargeAnswersComeInSmallerBatches(t *testing.T) {
	t.Parallel()
	l := newLedger()
	n := startNode(t, "", tidewire.Options{})
	err := n.Mutation(tidewire.Mutation{Name: "write", Guard: tidewire.Public, Run: mutation.Mutation{
		Store: l.store,
		Run: func(context.Context, mutation.Tx, *mutation.Call) (any, []mutation.Record, error) {
			return strings.Repeat("a", 200<<10), nil, nil
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	o := openOutbox(t, filepath.Join(t.TempDir(), "outbox.log"))
	c, err := client.New(client.Options{URL: "ws://localhost", Outbox: o})
	for range 20 {
		if err == nil {
			_, err = c.Enqueue("write", "a")
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	begin(t, client.Options{URL: "ws://" + n.addr, Outbox: o, MaxMessageBytes: 1000})
	testenv.Eventually(t, "an empty outbox", func() bool { return len(o.Waiting()) == 0 })
}
