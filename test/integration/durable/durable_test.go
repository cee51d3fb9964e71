// Package durable_test checks durable streams under faults, with the Go reader and writer. The
// protocol's own suite runs in js/e2e.
package durable_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client/durable"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

const (
	key = "key-of-the-backend-0123456789"

	operatorKey = "key-of-the-operator-0123456789"
)

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type node struct {
	*tidewire.Node
	t      *testing.T
	http   *httptest.Server
	events <-chan tidewire.WebhookEvent
}

// start runs a node whose streams are in a store. A client's token is its name.
func start(t *testing.T, store stream.Store, opts tidewire.DurableStreamOptions) *node {
	events := make(chan tidewire.WebhookEvent, 1024)
	n := app.NewNode(t, tidewire.Options{
		DurableStreams: store,
		Webhook: func(_ context.Context, b tidewire.WebhookBatch) error {
			for _, e := range b.Events {
				events <- e
			}
			return nil
		},
		Backend: auth.NewAPIKeys(map[string]auth.Identity{
			key:         {Subject: "backend"},
			operatorKey: {Subject: "operator", Claims: map[string]any{access.RoleClaim: access.RoleView}},
		}),
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			name, _ := auth.Token(r)
			return &tidewire.Grant{Actor: tidewire.Actor{ID: name}}, nil
		},
	})
	if opts.Guard == nil {
		opts.Guard = tidewire.Authenticated
	}
	opts.Lease = cmp.Or(opts.Lease, time.Hour) // A stalled machine must not end a writer.
	check(t, n.DurableStream("reply.{id}", opts))
	return &node{n, t, app.Serve(t, n, "").HTTP, events}
}

func memory() stream.Store { return stream.NewMemory(stream.MemoryOptions{}) }

func as(url, token string) durable.Options {
	return durable.Options{URL: url, Token: func(context.Context) (string, error) { return token, nil }}
}

// leasing returns the options of a backend whose writers hold a lease.
func leasing(url string) durable.Options {
	opts := as(url, key)
	opts.Lease = true
	return opts
}

// create returns a writer with a lease.
func (n *node) create(name string) *durable.Writer { return n.createWith(leasing(n.http.URL), name) }

func (n *node) createWith(opts durable.Options, name string) *durable.Writer {
	w := must(durable.Create(n.t.Context(), opts, name))
	n.t.Cleanup(w.Fail)
	return w
}

// request returns the status, the headers and the body of a response.
func (n *node) request(method, path, token, body string, header ...string) (int, http.Header, string) {
	r := must(http.NewRequestWithContext(n.t.Context(), method, n.http.URL+"/v1/durable-streams/"+path, strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response := must(n.http.Client().Do(r))
	defer func() { _ = response.Body.Close() }()
	return response.StatusCode, response.Header, string(must(io.ReadAll(response.Body)))
}

func (n *node) want(status int, method, path, token, body string, header ...string) http.Header {
	n.t.Helper()
	got, headers, text := n.request(method, path, token, body, header...)
	if got != status {
		n.t.Fatalf("%s %s: %d %s, want %d", method, path, got, text, status)
	}
	return headers
}

// reading is a read in the background.
type reading struct {
	count  atomic.Int64
	done   chan struct{}
	values []string
	err    error
}

func read(t *testing.T, opts durable.Options, name string) *reading {
	r := &reading{done: make(chan struct{})}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	go func() {
		defer close(r.done)
		defer cancel()
		for value, err := range durable.Read(ctx, opts, name) {
			if r.err = err; err == nil {
				r.values = append(r.values, string(value))
				r.count.Add(1)
			}
		}
	}()
	return r
}

func (r *reading) await(t *testing.T, count int64) {
	t.Helper()
	testenv.Eventually(t, "the values", func() bool { return r.count.Load() >= count })
}

func (r *reading) wantEnd(t *testing.T, err error, values ...string) {
	t.Helper()
	<-r.done
	if !errors.Is(r.err, err) || !slices.Equal(r.values, values) {
		t.Errorf("read %d values %.200v and %v, want %d values %.200v and %v", len(r.values), r.values, r.err, len(values), values, err)
	}
}

func code(c wire.Code) error { return &wire.Error{Code: c} }

func TestNothingIsLostOrRepeatedBetweenNodesThatFail(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	store, random := memory(), testenv.Rand(t)
	nodes := []*node{start(t, store, tidewire.DurableStreamOptions{}), start(t, store, tidewire.DurableStreamOptions{})}
	var appends atomic.Int64
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		node := nodes[random.IntN(2)]
		if r.Method == http.MethodPost && appends.Add(1)%3 == 0 { // The append is made, and its response lost.
			node.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		if r.URL.Query().Get("live") == "sse" { // A proxy cuts reads.
			ctx, cancel := context.WithTimeout(r.Context(), 150*time.Millisecond)
			defer cancel()
			r = r.WithContext(ctx)
		}
		node.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	for name, opts := range map[string]durable.Options{"reply.plain": as(front.URL, key), "reply.leased": leasing(front.URL)} {
		w := nodes[0].createWith(opts, name)
		early := read(t, as(front.URL, "ann"), name)
		var want []string
		for i := range testenv.Size(500, 1500) {
			want = append(want, fmt.Sprint(i))
			check(t, w.Write(i))
			if i%100 == 0 {
				early.await(t, int64(i+1))
			}
		}
		check(t, w.Close())
		early.wantEnd(t, nil, want...)
		read(t, as(front.URL, "bob"), name).wantEnd(t, nil, want...)
	}
}

func TestAWriterThatDiesEndsTheStreamVisibly(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{Idle: 300 * time.Millisecond})
	n.want(http.StatusCreated, "PUT", "reply.1", key, `["half"]`)
	read(t, as(n.http.URL, "ann"), "reply.1").wantEnd(t, durable.ErrIncomplete, `"half"`)
	if by := n.want(http.StatusConflict, "POST", "reply.1", key, `"late"`).Get("Stream-Closed-By"); by != "idle" {
		t.Errorf("closed by %q, want idle", by)
	}
}

func TestAWriterWhoseContextEndsFailsTheStream(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w := must(durable.Create(ctx, as(n.http.URL, key), "reply.1"))
	r := read(t, as(n.http.URL, "ann"), "reply.1")
	check(t, w.Write(1))
	r.await(t, 1)
	cancel()
	r.wantEnd(t, durable.ErrIncomplete, "1")
	if err := w.Close(); !errors.Is(err, context.Canceled) {
		t.Errorf("Close = %v, want the context's error", err)
	}
}

func TestAClientCanOnlyReadAndStop(t *testing.T) {
	t.Parallel()
	store := memory()
	opts := tidewire.DurableStreamOptions{Write: true, Guard: func(_ context.Context, a tidewire.Access) error {
		if a.Actor.ID == "ann" || a.Actor.ID == "bob" && a.Action == tidewire.ActionSubscribe {
			return nil
		}
		return tidewire.ErrDenied
	}}
	n := start(t, store, opts)
	w := start(t, store, opts).create("reply.1")
	for _, name := range []string{"reply.1", "reply.missing"} {
		n.want(http.StatusForbidden, "GET", name, "eve", "")
		n.want(http.StatusForbidden, "HEAD", name, "eve", "")
	}
	n.want(http.StatusForbidden, "PUT", "reply.2", "ann", "")
	n.want(http.StatusForbidden, "DELETE", "reply.1", "ann", "")
	n.want(http.StatusForbidden, "POST", "reply.1", "ann", "1")
	n.want(http.StatusForbidden, "POST", "reply.1", "ann", "1", "Stream-Closed", "true")
	n.want(http.StatusForbidden, "POST", "reply.1", "bob", "", "Stream-Closed", "true")
	n.want(http.StatusForbidden, "GET", "reply.1", "ann", "", "Origin", "https://example.com")
	n.want(http.StatusNotImplemented, "PUT", "reply.2", key, "", "Stream-Forked-From", "reply.1")

	n.want(http.StatusNoContent, "POST", "reply.1", "ann", "", "Stream-Closed", "true", "Stream-Closed-By", "error")
	<-w.Context().Done()
	if err := w.Write(1); !errors.Is(err, durable.ErrStopped) {
		t.Errorf("Write = %v, want ErrStopped", err)
	}
	read(t, as(n.http.URL, "bob"), "reply.1").wantEnd(t, durable.ErrStopped)
}

func TestARevocationEndsARead(t *testing.T) {
	t.Parallel()
	deny := func(context.Context, tidewire.Access) error { return tidewire.ErrDenied }
	for name, revoke := range map[string]func(*node) error{
		"reauthorize": func(n *node) error { return n.Reauthorize(t.Context(), "ann") },
		"disconnect":  func(n *node) error { _, err := n.Disconnect(t.Context(), "ann"); return err },
		"reload": func(n *node) error {
			next := must(tidewire.New(tidewire.Options{Logger: quiet}))
			return errors.Join(next.DurableStream("reply.{id}", tidewire.DurableStreamOptions{Guard: deny}), n.Redeclare(t.Context(), next, nil))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var revoked atomic.Bool
			n := start(t, memory(), tidewire.DurableStreamOptions{Guard: func(ctx context.Context, a tidewire.Access) error {
				if revoked.Load() {
					return deny(ctx, a)
				}
				return nil
			}})
			n.want(http.StatusCreated, "PUT", "reply.1", key, "1")
			r := read(t, as(n.http.URL, "ann"), "reply.1")
			r.await(t, 1)
			revoked.Store(true)
			check(t, revoke(n))
			n.want(http.StatusNoContent, "POST", "reply.1", key, `"secret"`)
			r.wantEnd(t, code(wire.CodeTopicForbidden), "1")
		})
	}
}

func TestAReaderNeverGetsAStreamWithoutItsStart(t *testing.T) {
	t.Parallel()
	store := memory()
	n := start(t, store, tidewire.DurableStreamOptions{})
	offset := n.want(http.StatusCreated, "PUT", "reply.1", key, "1").Get("Stream-Next-Offset")
	n.want(http.StatusNoContent, "POST", "reply.1", key, "2")
	n.want(http.StatusNoContent, "POST", "reply.1", key, "3")
	check(t, store.Trim(t.Context(), "durable/reply.1", stream.Retention{Count: 1}))
	read(t, as(n.http.URL, "ann"), "reply.1").wantEnd(t, code(wire.CodeHistoryGap))
	n.want(http.StatusGone, "GET", "reply.1?offset="+offset, "ann", "")

	// An offset is void in a later stream of the same name, with the same log or another.
	for _, remove := range []func(){
		func() { n.want(http.StatusNoContent, "DELETE", "reply.1", key, "") },
		func() { check(t, store.Reset(t.Context(), "durable/reply.1")) },
	} {
		offset = n.want(http.StatusOK, "HEAD", "reply.1", key, "").Get("Stream-Next-Offset")
		remove()
		n.want(http.StatusNotFound, "POST", "reply.1", key, "4")
		n.want(http.StatusCreated, "PUT", "reply.1", key, "5")
		n.want(http.StatusGone, "GET", "reply.1?offset="+offset, "ann", "")
	}
	r := read(t, as(n.http.URL, "ann"), "reply.1")
	r.await(t, 1)
	n.want(http.StatusNoContent, "DELETE", "reply.1", key, "")
	r.wantEnd(t, code(wire.CodeStreamUnknown), "5")
}

func TestLimitsAreReported(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{MaxBytes: 100, TTL: time.Hour})
	n.want(http.StatusBadRequest, "PUT", "reply.1", key, "", "Stream-TTL", "3601")
	n.want(http.StatusCreated, "PUT", "reply.1", key, "")
	for i := range 17 {
		want := map[bool]int{true: http.StatusOK, false: http.StatusRequestEntityTooLarge}[i < 16]
		n.want(want, "POST", "reply.1", key, "1", "Producer-Id", fmt.Sprint(i), "Producer-Epoch", "0", "Producer-Seq", "0")
	}
	w := n.create("reply.2")
	check(t, w.Write(strings.Repeat("x", 100)))
	if err := w.Close(); !errors.Is(err, code(wire.CodeBodyTooLarge)) {
		t.Errorf("Close = %v, want BODY_TOO_LARGE", err)
	}
	read(t, as(n.http.URL, "ann"), "reply.2").wantEnd(t, durable.ErrIncomplete)
}

func TestAnExpiredStreamIsFreedWithoutARead(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	store := must(sqlite.OpenStream(filepath.Join(t.TempDir(), "streams.db"), sqlite.StreamOptions{Logger: quiet, Now: now}))
	t.Cleanup(func() { _ = store.Close() })
	n := start(t, store, tidewire.DurableStreamOptions{TTL: time.Hour})
	entriesAfter := func(d time.Duration) uint64 {
		ahead.Store(int64(d))
		for must(store.Sweep(t.Context())) {
		}
		ahead.Store(0)                                                 // A read would hide expired entries, whether or not they are freed.
		return must(store.Head(t.Context(), "durable/reply.1")).Offset // It is 0 without the log's row.
	}
	n.want(http.StatusCreated, "PUT", "reply.1", key, "1")
	n.want(http.StatusNoContent, "POST", "reply.1", key, "2")
	if before, after := entriesAfter(time.Hour), entriesAfter(time.Hour+5*time.Minute); before != 2 || after != 0 {
		t.Errorf("the store has %d entries at the deadline and %d later, want 2 and 0", before, after)
	}
	n.want(http.StatusNotFound, "GET", "reply.1", "ann", "")
}

// brokenStore fails its appends or its reads.
type brokenStore struct {
	stream.Store
	appends, reads atomic.Bool
}

func (s *brokenStore) Append(ctx context.Context, log string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	if s.appends.Load() {
		return stream.Appended{}, errors.New("the disk is full")
	}
	return s.Store.Append(ctx, log, data, o)
}

func (s *brokenStore) Read(ctx context.Context, log string, after stream.Position, limit int) (stream.Page, error) {
	if s.reads.Load() {
		return stream.Page{}, errors.New("the disk is gone")
	}
	return s.Store.Read(ctx, log, after, limit)
}

// wantAt checks what an operator gets at a path. A part that begins with ! must be absent.
func (n *node) wantAt(path string, parts ...string) {
	n.t.Helper()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set("Authorization", "Bearer "+operatorKey)
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	for _, part := range parts {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(w.Body.String(), text) == absent {
			n.t.Errorf("%s = %.1000s, want %s", path, w.Body, part)
		}
	}
}

func TestFailuresOfTheStoreAreReportedUntilItWorks(t *testing.T) {
	t.Parallel()
	store := &brokenStore{Store: memory()}
	n := start(t, store, tidewire.DurableStreamOptions{})
	n.want(201, "PUT", "reply.1", key, "")
	store.appends.Store(true)
	n.want(503, "POST", "reply.1", key, "1")
	n.want(200, "GET", "reply.1", "ann", "")
	n.wantAt("/v1/findings", "STREAM_WRITE_FAILING", "reply.{id}", "the disk is full", "!STREAM_READ_FAILING")
	store.reads.Store(true)
	n.want(503, "GET", "reply.1", "ann", "")
	n.wantAt("/v1/findings", "STREAM_READ_FAILING", "the disk is gone")
	n.wantAt("/metrics", "tidewire_durable_stream_write_failures_total 1\n", "tidewire_durable_stream_read_failures_total 1\n")

	store.appends.Store(false)
	store.reads.Store(false)
	n.want(201, "PUT", "reply.2", key, "")
	n.wantAt("/v1/findings", `"items":[]`)
}

func TestEach413HasAdviceForItsCause(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{MaxBytes: 100})
	n.want(201, "PUT", "reply.1", key, "")
	producer := func(id int) []string {
		return []string{"Producer-Id", fmt.Sprint(id), "Producer-Epoch", "0", "Producer-Seq", "0"}
	}
	for id := range 16 {
		n.want(200, "POST", "reply.1", key, "1", producer(id)...)
	}
	for _, c := range []struct {
		body   string
		header []string
		fix    string
	}{
		{strings.Repeat("1", 1<<20), nil, "Close the stream and continue"},
		{strings.Repeat("1", 100), nil, "Close the stream and continue"},
		{"1", producer(16), "Use one of the stream's Producer-Ids"},
	} {
		if status, _, body := n.request("POST", "reply.1", key, c.body, c.header...); status != 413 || !strings.Contains(body, `"fix":"`+c.fix) {
			t.Errorf("%d %s, want 413 with the fix %q", status, body, c.fix)
		}
	}
}
