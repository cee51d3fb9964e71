package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

// fakeBackend answers each question with the members that answer returns.
type fakeBackend struct {
	answer   func(r *http.Request, q question) string
	requests atomic.Int64
}

func (b *fakeBackend) RoundTrip(r *http.Request) (*http.Response, error) {
	b.requests.Add(1)
	var body struct{ Ask []question }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return nil, err
	}
	var answers []string
	for _, q := range body.Ask {
		answers = append(answers, fmt.Sprintf(`{"id":%q,%s}`, q.ID, b.answer(r, q)))
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"answers":[` + strings.Join(answers, ",") + `]}`))}, nil
}

func withBackend(t *testing.T, test func(t *testing.T, z *Authorizer, b *fakeBackend)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		z, err := NewAuthorizer(Options{URL: "http://127.0.0.1", Secret: "secret-0123456789"}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer z.Close()
		b := &fakeBackend{}
		z.others.caller.client.Transport = b
		test(t, z, b)
	})
}

func subscribe(z *Authorizer, channel string) error {
	return z.Guard("subscribe")(context.Background(), access.Access{Actor: access.Actor{ID: "7"}, Action: access.Subscribe, Channel: channel})
}

const allowed = `"allow":["subscribe"]`

func TestAnswersAreCachedUntilExpiryOrInvalidation(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		b.answer = func(*http.Request, question) string { return allowed + `,"actor":{"id":7},"for":"10m"` }
		reconnect := func(times int, want int64) {
			t.Helper()
			for range times {
				if _, err := z.Authenticate(t.Context(), http.Header{"Cookie": {"s=1"}}); err != nil || subscribe(z, "a") != nil {
					t.Fatalf("rejected: %v", err)
				}
			}
			if got := b.requests.Swap(0); got != want {
				t.Errorf("%d requests, want %d", got, want)
			}
		}
		reconnect(10_000, 2)
		z.Invalidate("8")
		reconnect(1, 0)
		z.Invalidate("7")
		reconnect(1, 2)
		time.Sleep(10 * time.Minute)
		reconnect(1, 2)
	})
}

func TestOnlyAnEmptyArrayCountsAsClaims(t *testing.T) {
	t.Parallel()
	for claims, valid := range map[string]bool{`[]`: true, `{}`: true, `null`: true, `["admin"]`: false, `1`: false} {
		who, err := parseActor([]byte(`{"id":3,"claims":` + claims + `}`))
		if (err == nil) != valid || valid && who.Claims["sub"] != "3" {
			t.Errorf("claims %s: got %v, %v", claims, who, err)
		}
	}
}

func TestInvalidationVoidsAnAnswerInFlight(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		b.answer = func(*http.Request, question) string {
			if b.requests.Load() > 1 {
				return `"refuse":"REMOVED"`
			}
			z.Invalidate("7")
			return allowed + `,"for":"1h"`
		}
		if err := subscribe(z, "a"); !errors.Is(err, access.ErrDenied) {
			t.Errorf("got %v, want ErrDenied", err)
		}
	})
}

func TestWaitingQuestionsAreBatchedAndFailAlone(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		release := make(chan struct{})
		b.answer = func(_ *http.Request, q question) string {
			<-release
			return q.Channel
		}
		answers := []string{allowed, `"allow":true`, `"allow":[]`, `"x":1`, allowed + `,"refuse":""`, allowed + `,"id":"other"`}
		var all sync.WaitGroup
		for i := range maxRequests + maxWaiting {
			all.Go(func() {
				if answer := answers[i%len(answers)]; (subscribe(z, answer) == nil) != (answer == allowed) {
					t.Errorf("wrong verdict for %s", answer)
				}
			})
			synctest.Wait()
		}
		if err := subscribe(z, allowed); !errors.Is(err, errQueueFull) {
			t.Errorf("got %v, want a full queue", err)
		}
		close(release)
		all.Wait()
		if got, want := b.requests.Load(), int64(maxRequests+maxWaiting/maxBatch); got != want {
			t.Errorf("%d requests, want %d", got, want)
		}
	})
}

func TestFailingBackendIsProbedOnceASecond(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		b.answer = func(r *http.Request, q question) string {
			if q.Channel == "hang" {
				<-r.Context().Done()
			}
			return q.Channel
		}
		for range maxFailures {
			if e := wire.AsError(subscribe(z, "hang")); e.Code != wire.CodeAppUnavailable || e.Retry < time.Second {
				t.Fatalf("got %v", e)
			}
			synctest.Wait()
		}
		probes := 0
		z.others.caller.client.Transport = roundTripper(func(*http.Request) (*http.Response, error) {
			probes++
			return nil, errors.New("connection refused")
		})
		for range 300 {
			_ = subscribe(z, allowed)
			time.Sleep(10 * time.Millisecond)
		}
		if probes != 3 {
			t.Errorf("%d probes in 3 s, want 3", probes)
		}
		z.others.caller.client.Transport = b
		if err := errors.Join(subscribe(z, allowed), subscribe(z, allowed)); err != nil {
			t.Errorf("after recovery: %v", err)
		}
	})
}

func FuzzAnswer(f *testing.F) {
	for _, seed := range []string{`{"actor":{"id":7},"for":"1d"}`, `{"actor":null}`, `{"actor":{"id":""}}`, `{"refuse":"NO"}`, `null`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		if a, err := parseAnswer(question{Type: typeConnect}, raw); err == nil && a.Refuse == nil && a.actor.ID == "" {
			t.Errorf("%s admits nobody in particular", raw)
		}
	})
}

func TestADoubledSlashInTheURLReachesTheRoute(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /tidewire", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"answers":[]}`)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	z, err := NewAuthorizer(Options{URL: server.URL + "//tidewire", Secret: "secret-0123456789"}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	if _, err := z.Check(t.Context(), false); err != nil {
		t.Errorf("Check = %v, want nil", err)
	}
}

func TestAFailedQuestionNamesTheSettingToCheck(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]string{401: "app.secret", 404: "app.url", 405: "app.url", 301: "app.url", 500: "status 500"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(server.Close)
		var log strings.Builder
		z, err := NewAuthorizer(Options{URL: server.URL, Secret: "secret-0123456789"}, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		err = subscribe(z, "a")
		z.Close()
		if err == nil || !strings.Contains(log.String(), want) {
			t.Errorf("status %d: got %v and the log %q, want an error and %q", status, err, log.String(), want)
		}
	}
}
