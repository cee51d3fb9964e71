package durable_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/tidewire/tidewire/client/durable"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// withoutBatches answers batches of writes as a server does that does not know them.
type withoutBatches struct{ http.RoundTripper }

func (t withoutBatches) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/v1/durable-streams" {
		return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, nil
	}
	return t.RoundTripper.RoundTrip(r)
}

// subscribe opens a connection that subscribes to a stream.
func subscribe(t testing.TB, url, token, name, since string) *websocket.Conn {
	conn, _, err := websocket.Dial(t.Context(), url+"/v1/socket", &websocket.DialOptions{
		Subprotocols: []string{wire.Subprotocol}, HTTPHeader: http.Header{"Authorization": {"Bearer " + token}},
	})
	check(t, err)
	t.Cleanup(func() { _ = conn.CloseNow() })
	conn.SetReadLimit(1 << 20)
	command := fmt.Sprintf(`{"type":"subscribe","sid":"s","channel":"stream/%s","since":%s}`, name, since)
	for _, message := range []string{`{"type":"hello","protocol":1}`, command} {
		check(t, conn.Write(t.Context(), websocket.MessageText, []byte(message)))
	}
	return conn
}

type frame struct {
	Type, Code, Epoch, Bytes, ClosedBy string
	After, Offset                      uint64
}

// nextFrame skips the welcome.
func nextFrame(t *testing.T, conn *websocket.Conn) (f frame) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	for f.Type == "" || f.Type == wire.TypeWelcome {
		check(t, wsjson.Read(ctx, conn, &f))
	}
	return f
}

// batch returns the response to some writes.
func (n *node) batch(token string, writes ...string) string {
	r := httptest.NewRequest(http.MethodPost, "/v1/durable-streams", strings.NewReader(`{"writes":[`+strings.Join(writes, ",")+`]}`))
	r.Header.Set("Authorization", "Bearer "+token)
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	return w.Body.String()
}

func TestASilentWriterOutlastsIdle(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{Idle: time.Nanosecond})
	w := n.create("reply.1")
	r := read(t, as(n.http.URL, "ann"), "reply.1")
	check(t, w.Write(1))
	r.await(t, 1)
	n.wantAt("/v1/durable-streams", `"name":"reply.1"`, `"leased":true`)
	check(t, w.Close())
	r.wantEnd(t, nil, "1")
	n.wantAt("/v1/durable-streams", "!reply.1")
}

func TestASilentWriterWithoutALeaseEndsAfterIdle(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{Idle: time.Millisecond})
	w := n.createWith(as(n.http.URL, key), "reply.1")
	testenv.Eventually(t, "the end of the writer", func() bool { return w.Context().Err() != nil })
	if err := w.Close(); !errors.Is(err, durable.ErrIncomplete) {
		t.Errorf("Close = %v, want ErrIncomplete", err)
	}
}

func TestAWebhookReportsADeadWriterThatNobodyReads(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{Lease: 2 * time.Second, Webhooks: []tidewire.WebhookType{tidewire.WebhookClosed}})
	n.batch(key, `{"stream":"reply.dead","writer":"w","create":true}`)
	n.want(http.StatusCreated, "PUT", "reply.done", key, "1", "Stream-Closed", "true")
	want := map[string]string{"reply.dead": "idle", "reply.done": "writer"}
	for timeout := time.After(testenv.Patience); len(want) > 0; {
		select {
		case e := <-n.events:
			if e.Type == tidewire.WebhookClosed && e.ClosedBy != want[e.Stream] {
				t.Fatalf("got %+v, want one of %v", e, want)
			}
			delete(want, e.Stream)
		case <-timeout:
			t.Fatalf("no event came for %v", want)
		}
	}
}

func TestASecondWriterIsRefused(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{})
	first, second := n.create("reply.1"), n.create("reply.1")
	r := read(t, as(n.http.URL, "ann"), "reply.1")
	check(t, first.Write(1))
	r.await(t, 1)
	_ = second.Write(2) // Close reports the failure.
	older := leasing(n.http.URL)
	older.HTTPClient = &http.Client{Transport: withoutBatches{n.http.Client().Transport}}
	_, lateErr := durable.Create(t.Context(), leasing(n.http.URL), "reply.1")
	_, olderErr := durable.Create(t.Context(), older, "reply.1")
	for i, err := range []error{second.Close(), lateErr, olderErr} {
		if !errors.Is(err, code(wire.CodeStreamConflict)) {
			t.Errorf("writer %d: %v, want STREAM_CONFLICT", i, err)
		}
	}
	n.want(http.StatusConflict, "POST", "reply.1", key, "3", "Producer-Id", "other", "Producer-Epoch", "0", "Producer-Seq", "0")
	check(t, first.Close())
	r.wantEnd(t, nil, "1")

	w := must(durable.Create(t.Context(), older, "reply.2"))
	check(t, errors.Join(w.Write(4), w.Close()))
	read(t, older, "reply.2").wantEnd(t, nil, "4")
}

func TestASecondWriterWithoutALeaseIsRefused(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{})
	plain := leasing(n.http.URL)
	plain.Lease = false
	first := must(durable.Create(t.Context(), plain, "reply.1"))
	early := must(durable.Create(t.Context(), plain, "reply.1"))
	r := read(t, as(n.http.URL, "ann"), "reply.1")
	check(t, first.Write(1))
	r.await(t, 1)
	_, lateErr := durable.Create(t.Context(), plain, "reply.1")
	_ = early.Write(2) // Close reports the failure.
	for i, err := range []error{early.Close(), lateErr} {
		if !errors.Is(err, code(wire.CodeStreamConflict)) {
			t.Errorf("writer %d: %v, want STREAM_CONFLICT", i, err)
		}
	}
	check(t, errors.Join(first.Write(3), first.Close()))
	r.wantEnd(t, nil, "1", "3")
}

func TestEachWriteOfABatchFailsAlone(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{})
	create := `{"stream":"reply.a","writer":"w","create":true}`
	if got := n.batch("ann", create); !strings.Contains(got, "API_KEY_REQUIRED") {
		t.Errorf("a client's batch: %s", got)
	}
	n.batch(key, create, `{"stream":"reply.b","writer":"w","create":true}`)
	for range 2 { // The second request is a retry.
		var got struct {
			Results []struct {
				ClosedBy string
				Error    struct{ Code string }
			}
		}
		check(t, json.Unmarshal([]byte(n.batch(key,
			`{"stream":"reply.a","writer":"w","data":[1,2],"close":"writer"}`, `{"stream":"reply.c","writer":"w","data":[1]}`,
			`{"stream":"other","writer":"w"}`, `{"stream":"reply.b","writer":"w","data":[ ]}`, `{"stream":"reply.b","writer":"w","data":[3]}`,
		)), &got))
		if want := "[{writer {}} { {STREAM_UNKNOWN}} { {TOPIC_FORBIDDEN}} { {DATA_INVALID}} { {}}]"; fmt.Sprint(got.Results) != want {
			t.Errorf("results = %v, want %s", got.Results, want)
		}
	}
	read(t, as(n.http.URL, "ann"), "reply.a").wantEnd(t, nil, "1", "2")
}

// failingOverStore changes its epoch without losing anything, and can fail one append.
type failingOverStore struct {
	stream.Store
	failedOver atomic.Bool
	// failIn counts down to the append that fails.
	failIn atomic.Int64
}

func (s *failingOverStore) epoch() string { return fmt.Sprint("after-", s.failedOver.Load()) }

func (s *failingOverStore) Head(ctx context.Context, log string) (stream.Head, error) {
	head, err := s.Store.Head(ctx, log)
	head.Epoch = s.epoch()
	return head, err
}

func (s *failingOverStore) Read(ctx context.Context, log string, after stream.Position, limit int) (stream.Page, error) {
	page, err := s.Store.Read(ctx, log, stream.Position{Offset: after.Offset}, limit)
	page.Head.Epoch = s.epoch()
	if after.Epoch != page.Head.Epoch {
		return stream.Page{Head: page.Head}, stream.ErrGap
	}
	return page, err
}

func (s *failingOverStore) Append(ctx context.Context, log string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	if s.failIn.Add(-1) == 0 {
		return stream.Appended{}, errors.New("the connection is lost")
	}
	o.Expect = &stream.Position{Offset: o.Expect.Offset}
	done, err := s.Store.Append(ctx, log, data, o)
	done.Epoch = s.epoch()
	return done, err
}

func (s *failingOverStore) Watch(log string, f func(string, stream.Entry)) (func(), error) {
	return s.Store.Watch(log, func(_ string, e stream.Entry) { f(s.epoch(), e) })
}

func TestAReaderWaitsForItsStreamAndContinuesThroughAFailover(t *testing.T) {
	t.Parallel()
	store := &failingOverStore{Store: memory()}
	n := start(t, store, tidewire.DurableStreamOptions{})
	var missed atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !missed.Swap(true) {
			r.URL.Path += "-later"
		}
		n.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	w := n.create("reply.1")
	r := read(t, as(front.URL, "ann"), "reply.1")
	check(t, w.Write(1))
	r.await(t, 1)
	store.failedOver.Store(true)
	check(t, errors.Join(w.Write(2), w.Close()))
	r.wantEnd(t, nil, "1", "2")
}

func TestALargeValueIsWholeAlthoughItsAppendIsInterrupted(t *testing.T) {
	t.Parallel()
	store := &failingOverStore{Store: memory()}
	n := start(t, store, tidewire.DurableStreamOptions{})
	n.want(http.StatusCreated, "PUT", "reply.1", key, "1")
	r := read(t, as(n.http.URL, "ann"), "reply.1")
	large := `"` + strings.Repeat("x", testenv.Size(1_100_000, 9_000_000)) + `"`
	store.failIn.Store(2)
	n.want(http.StatusServiceUnavailable, "POST", "reply.1", key, large)
	offset := n.want(http.StatusOK, "HEAD", "reply.1", key, "").Get("Stream-Next-Offset")
	n.want(http.StatusNoContent, "POST", "reply.1", key, large, "Stream-Closed", "true")
	r.wantEnd(t, nil, "1", large)
	if _, _, body := n.request("GET", "reply.1?offset="+offset, "ann", ""); body != "["+large+"]" {
		t.Errorf("a read behind the first value has %d bytes, want %d", len(body), len(large)+2)
	}

	// A subscriber resumes inside the value, whose second attempt begins in entry 3.
	conn := subscribe(t, n.http.URL, "ann", "reply.1", `{"offset":129,"epoch":"after-false"}`)
	var got []byte
	for at := nextFrame(t, conn); at.ClosedBy == ""; {
		next := nextFrame(t, conn)
		if next.After != at.Offset {
			t.Fatalf("the message after %d follows %d (%s)", at.Offset, next.After, next.Code)
		}
		got = must(base64.StdEncoding.AppendDecode(got, []byte(next.Bytes)))
		at = next
	}
	if string(got) != large[32<<10:] {
		t.Errorf("the subscriber got %d bytes, want %d", len(got), len(large)-32<<10)
	}
	if f := nextFrame(t, subscribe(t, n.http.URL, "ann", "reply.1", `{"offset":64,"epoch":"other"}`)); f.Code != "HISTORY_GAP" {
		t.Errorf("a position of another epoch gets %+v", f)
	}
}

func TestEventsHaveWholeCharacters(t *testing.T) {
	t.Parallel()
	n := start(t, memory(), tidewire.DurableStreamOptions{})
	const text = "a本b"
	offset := n.want(http.StatusCreated, "PUT", "reply.1", key, text[:2], "Content-Type", "text/plain").Get("Stream-Next-Offset")
	r := must(http.NewRequestWithContext(t.Context(), "GET", n.http.URL+"/v1/durable-streams/reply.1?offset=-1&live=sse", nil))
	r.Header.Set("Authorization", "Bearer ann")
	response := must(n.http.Client().Do(r))
	defer func() { _ = response.Body.Close() }()
	n.want(http.StatusNoContent, "POST", "reply.1", key, text[2:], "Content-Type", "text/plain", "Stream-Closed", "true")
	live := string(must(io.ReadAll(response.Body)))
	_, _, resumed := n.request("GET", "reply.1?live=sse&offset="+offset, "ann", "")
	if !strings.Contains(live, "data:a\n") || !strings.Contains(live, "data:本b\n") || !strings.Contains(resumed, "data:本b\n") {
		t.Errorf("the live reader got %q, and the one that resumed %q", live, resumed)
	}
}
