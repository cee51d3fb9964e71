package client_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func enqueue(t *testing.T, c *client.Client, input string) string {
	t.Helper()
	key, err := c.Enqueue("write", input)
	check(t, err)
	return key
}

// flakyServer applies all writes, except that it rejects the input "bad" while problem is set. A
// problem that is a number is the status of a proxy's page.
type flakyServer struct {
	problem atomic.Value
	ledger
}

func (s *flakyServer) RoundTrip(r *http.Request) (*http.Response, error) {
	var in struct{ Mutations []struct{ Key, Input string } }
	if r.Body == nil || json.NewDecoder(r.Body).Decode(&in) != nil {
		return nil, errors.New("no socket")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	status, results := 200, []string{}
	for _, m := range in.Mutations {
		if problem := s.problem.Load().(string); m.Input == "bad" && problem != "" {
			_, _ = fmt.Sscan(problem, &status)
			results = append(results, `{"error":`+problem+`}`)
			break
		}
		s.lines, results = append(s.lines, m.Key), append(results, `{}`)
	}
	body := `{"results":[` + strings.Join(results, ",") + `]}`
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func runFlaky(t *testing.T, problem string, o *client.Outbox) (*flakyServer, *client.Client) {
	s := &flakyServer{}
	s.problem.Store(problem)
	c, err := client.New(client.Options{URL: "ws://fake", Outbox: o, Logger: quiet, HTTPClient: &http.Client{Transport: s}})
	check(t, err)
	var run sync.WaitGroup
	run.Go(func() { _ = c.Run(t.Context()) })
	t.Cleanup(run.Wait)
	return s, c
}

func (s *flakyServer) wantKeys(t *testing.T, keys ...string) {
	t.Helper()
	if got := s.written(); fmt.Sprint(got) != fmt.Sprint(keys) {
		t.Fatalf("applied %v, want %v", got, keys)
	}
}

// Shows L23.
func TestFailingWritesStallAndKeepTheirKeys(t *testing.T) {
	for _, problem := range []string{
		`{"status":500,"code":"INTERNAL"}`, `{"status":504,"code":"TIMEOUT","retryAfterMs":1000}`,
		`{"status":502,"code":"APP_UNAVAILABLE","reason":"WRITE_FAULT","retryAfterMs":2000}`, "413",
	} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "outbox")
			o := openOutbox(t, path)
			s, c := runFlaky(t, problem, o)
			first, _, good := enqueue(t, c, "bad"), enqueue(t, c, "bad"), enqueue(t, c, "good")
			pass(110 * time.Second)
			if w := o.Waiting()[0]; w.Key != first || w.Attempts != 8 || w.LastError == nil {
				t.Fatalf("%s: the first write is %+v", problem, w)
			}
			pass(time.Minute) // the second write inherits the clock
			s.wantKeys(t, good)
			if _, err := c.Mutate(t.Context(), "write", "bad", client.MutateOptions{}); !errors.Is(err, client.ErrUncertain) {
				t.Errorf("%s: Mutate = %v, want an uncertain outcome", problem, err)
			}
			s.problem.Store("")
			check(t, o.Retry(first, nil))
			pass(time.Minute)
			s.wantKeys(t, good, first)
			check(t, o.Close())
			if f := openOutbox(t, path).Failed(); len(f) != 1 || f[0].Refused.Code != client.CodeMutationStalled {
				t.Errorf("%s: failed after a restart: %+v", problem, f)
			}
		})
	}
}

func TestWritesOutlastOutagesUntilCanceled(t *testing.T) {
	for _, problem := range []string{`{"status":503,"code":"DATABASE_UNAVAILABLE"}`, "429", "504"} {
		synctest.Test(t, func(t *testing.T) {
			o := openOutbox(t, filepath.Join(t.TempDir(), "outbox"))
			s, c := runFlaky(t, problem, o)
			bad, good := enqueue(t, c, "bad"), enqueue(t, c, "good")
			pass(20 * time.Minute)
			s.wantKeys(t)
			for _, key := range []string{enqueue(t, c, "unsent"), bad} {
				if neverSent, err := o.Cancel(key); err != nil || neverSent == (key == bad) {
					t.Errorf("Cancel(%s) = %v, %v", key, neverSent, err)
				}
			}
			synctest.Wait()
			s.wantKeys(t, good)
			if f := o.Failed(); len(f) != 1 || f[0].Key != bad || !errors.Is(f[0].Refused, client.ErrUncertain) {
				t.Errorf("failed: %+v", f)
			}
		})
	}
}

func TestConcurrentMutationsKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := runFlaky(t, "503", nil)
		for i, input := range []string{"bad", "good", "bad", "good", "unordered"} {
			go func() {
				_, _ = c.Mutate(t.Context(), "write", input, client.MutateOptions{Key: fmt.Sprint(i), Unordered: i == 4})
			}()
			pass(time.Second)
		}
		s.problem.Store("")
		pass(time.Minute)
		s.wantKeys(t, "4", "0", "1", "2", "3")
	})
}

// tenantNode accepts any token of tokenOf. Its mutation conflicts unless the client saw v = 2.
func tenantNode(t *testing.T) *node {
	n := startNode(t, "", tidewire.Options{Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
		text, _ := base64.RawURLEncoding.DecodeString(strings.Split(bearer(r), ".")[1])
		var claims map[string]any
		err := json.Unmarshal(text, &claims)
		return &tidewire.Grant{Actor: tidewire.Actor{ID: fmt.Sprint(claims["sub"]), Claims: claims}}, err
	}})
	check(t, n.Mutation(tidewire.Mutation{Name: "write", Guard: tidewire.Public, Claims: []string{"org"}, Run: mutation.Mutation{
		Store: mutation.NewMemory(),
		Run: func(_ context.Context, _ mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
			record := mutation.Record{Of: "thing", ID: []byte("7"), Row: []byte(`{"id":7,"v":2}`), Created: true}
			if c.Before != nil && string(c.Before) != `{"v":2}` {
				return nil, nil, &mutation.Refusal{Code: wire.CodeConflict, Record: &record}
			}
			return nil, []mutation.Record{record}, nil
		},
	}}))
	return n
}

func tokenOf(claims, suffix string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		return "x." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + suffix, nil
	}
}

func TestQueuedWritesRunOnlyAsTheirAuthor(t *testing.T) {
	t.Parallel()
	for later, failures := range map[string]int{
		`{"sub":"ann","org":1,"unused":2}`: 0, `{"sub":"ann","org":2}`: 1, `{"sub":"ann"}`: 1, `{"sub":"bob","org":1}`: 1,
	} {
		// An opaque token that the server has confirmed, and a JWT that it has never seen.
		for _, signature := range []string{"", ".signature"} {
			n, path := tenantNode(t), filepath.Join(t.TempDir(), "outbox")
			opts := client.Options{URL: "ws://" + n.addr, Outbox: openOutbox(t, path), Token: tokenOf(`{"sub":"ann","org":1}`, signature)}
			var tried atomic.Bool
			if signature != "" {
				opts.HTTPClient = &http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
					tried.Store(true)
					return nil, errors.New("offline")
				})}
			}
			c, stop := begin(t, opts)
			testenv.Eventually(t, "a token", func() bool { return tried.Load() || c.State().Status == client.Connected })
			stop()
			enqueue(t, c, "old")
			check(t, opts.Outbox.Close())

			o := openOutbox(t, path)
			c, stop = begin(t, client.Options{URL: opts.URL, Outbox: o, Token: tokenOf(later, signature)})
			enqueue(t, c, "new")
			testenv.Eventually(t, "an empty outbox", func() bool { return len(o.Waiting()) == 0 })
			if f := o.Failed(); len(f) != failures || failures > 0 && (f[0].Refused.Code != wire.CodeIdentityChanged || string(f[0].Input) != `"old"`) {
				t.Errorf("%s%s: failed: %+v, want %d", later, signature, f, failures)
			}
			stop()
		}
	}
}

func TestWritesReportConflictsAndCreatedRows(t *testing.T) {
	t.Parallel()
	o := openOutbox(t, filepath.Join(t.TempDir(), "outbox"))
	c, _ := begin(t, client.Options{URL: "ws://" + tenantNode(t).addr, Outbox: o, Token: tokenOf(`{"sub":"ann"}`, "")})
	const row = `{"id":7,"v":2}`
	for range 2 {
		if a, err := c.Apply(t.Context(), "write", nil, client.MutateOptions{Key: "1"}); err != nil || string(a.Row) != row {
			t.Errorf("Apply = %s, %v", a.Row, err)
		}
	}
	stale := map[string]int{"v": 1}
	_, err := c.Mutate(t.Context(), "write", nil, client.MutateOptions{Before: stale})
	if r, ok := errors.AsType[*client.Refused](err); !ok || r.Code != wire.CodeConflict || string(r.Details.Row) != row {
		t.Errorf("Mutate = %v, want a conflict with the row", err)
	}
	key, err := c.EnqueueWith("write", nil, client.EnqueueOptions{Before: stale})
	check(t, err)
	testenv.Eventually(t, "the conflict", func() bool { return len(o.Failed()) == 1 })
	check(t, o.Retry(key, nil))
	testenv.Eventually(t, "the retry", func() bool { return len(o.Waiting())+len(o.Failed()) == 0 })
}

func TestInvalidFieldsAreReportedAndKeptInTheOutbox(t *testing.T) {
	t.Parallel()
	n := tenantNode(t)
	run := func(context.Context, mutation.Tx, *mutation.Call) (any, []mutation.Record, error) {
		return nil, nil, nil
	}
	check(t, n.Mutation(tidewire.Mutation{
		Name: "form", Guard: tidewire.Public, Run: mutation.Mutation{Store: mutation.NewMemory(), Run: run},
		Input: []tidewire.Input{{Name: "title", Max: 2}, {Name: "kind"}},
	}))
	path := filepath.Join(t.TempDir(), "outbox")
	o := openOutbox(t, path)
	c, stop := begin(t, client.Options{URL: "ws://" + n.addr, Outbox: o, Token: tokenOf(`{"sub":"ann"}`, "")})
	input := map[string]string{"title": "long"}
	const want = "[{title max must have at most 2 bytes} {kind required is required}]"
	_, err := c.Mutate(t.Context(), "form", input, client.MutateOptions{})
	if r, ok := errors.AsType[*client.Refused](err); !ok || r.Details == nil || fmt.Sprint(r.Details.Fields) != want {
		t.Errorf("Mutate = %v, want the fields %s", err, want)
	}
	_, err = c.Enqueue("form", input)
	check(t, err)
	testenv.Eventually(t, "the rejection", func() bool { return len(o.Failed()) == 1 })
	stop()
	check(t, o.Close())
	if got := fmt.Sprint(openOutbox(t, path).Failed()[0].Refused.Details.Fields); got != want {
		t.Errorf("the outbox has the fields %s, want %s", got, want)
	}
}

func TestRejectedPublicationsKeepTheirOrder(t *testing.T) {
	for code, want := range map[wire.Code]string{wire.CodeFrameRateLimit: "[0 1 2 3 4 5]", wire.CodeHistoryUnavailable: "[0 4 5]"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.welcome = func(_ *fakeConn, w *wire.Welcome) { w.Ordered = true }
			var accepted []string
			f.answer = func(c *fakeConn, m command) bool {
				if m.Type != wire.TypePublish {
					return false
				}
				if m.ID == "0" || m.Run > 1 {
					accepted = append(accepted, m.ID)
					return false
				}
				rejection := wire.Refused(m.Command, &wire.Error{Code: code, Retry: time.Millisecond})
				time.AfterFunc(2500*time.Millisecond, func() { c.say(string(rejection.Encode())) })
				return true
			}
			r := f.run(f.options())
			for i := range 6 {
				go func() { _, _ = r.Publish(t.Context(), "a", i, client.PublishOptions{ID: fmt.Sprint(i)}) }()
				pass(time.Second)
			}
			pass(5 * time.Second)
			if fmt.Sprint(accepted) != want {
				t.Errorf("%s: accepted %v, want %s", code, accepted, want)
			}
			f.end(r)
		})
	}
}
