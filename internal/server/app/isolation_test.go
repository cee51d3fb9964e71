package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
)

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// respondTo makes the backend respond with a status to every request that mentions a word.
func respondTo(z *Authorizer, b *fakeBackend, word string, status int) {
	z.others.caller.client.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), word) {
			return &http.Response{StatusCode: status, Body: http.NoBody}, nil
		}
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		return b.RoundTrip(r)
	})
}

func subscribeAs(z *Authorizer, actor, channel string) error {
	return z.Guard("subscribe")(context.Background(), access.Access{Actor: access.Actor{ID: actor}, Action: access.Subscribe, Channel: channel})
}

func TestOneClientsFailuresAreNotChargedToOthers(t *testing.T) {
	for name, status := range map[string]int{"error": 500, "crash": 502, "timeout": 0} {
		t.Run(name, func(t *testing.T) {
			withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
				b.answer = func(r *http.Request, q question) string {
					if q.Channel == "poison" {
						<-r.Context().Done()
					}
					return allowed + `,"actor":{"id":"u"}`
				}
				if status != 0 {
					respondTo(z, b, "poison", status)
				}
				for i := range 5 {
					for range 3 * maxFailures {
						if subscribeAs(z, "mallory", "poison") == nil {
							t.Fatal("a failed question was allowed")
						}
					}
					synctest.Wait()
					if _, err := z.Authenticate(t.Context(), http.Header{"Cookie": {fmt.Sprint("s=", i)}}); err != nil {
						t.Errorf("connect: %v", err)
					}
					if err := subscribeAs(z, "ann", "a"); err != nil {
						t.Errorf("subscribe: %v", err)
					}
				}
			})
		})
	}
}

func TestQuestionThatFailsItsBatchFailsAlone(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		release := make(chan struct{})
		b.answer = func(*http.Request, question) string {
			<-release
			return allowed
		}
		respondTo(z, b, "poison", http.StatusInternalServerError)
		var all sync.WaitGroup
		for i := range maxRequests + maxBatch {
			channel := map[bool]string{true: "poison", false: "a"}[i == maxRequests+9]
			all.Go(func() {
				if err := subscribeAs(z, fmt.Sprint(i), channel); (err == nil) != (channel == "a") {
					t.Errorf("question %d about %s: %v", i, channel, err)
				}
			})
			synctest.Wait()
		}
		close(release)
		all.Wait()
		if err := z.Outage(); err != nil {
			t.Errorf("Outage = %v, want nil", err)
		}
	})
}

func TestBackendThatIsDownForAllIsProbedAndReported(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		b.answer = func(*http.Request, question) string { return allowed }
		requests := 0
		z.others.caller.client.Transport = roundTripper(func(*http.Request) (*http.Response, error) {
			requests++
			return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
		})
		for i := range 300 {
			_ = subscribeAs(z, fmt.Sprint(i), "a")
			time.Sleep(10 * time.Millisecond)
		}
		if requests != maxFailures+2 || z.Outage() == nil {
			t.Errorf("%d requests in 3 s and the outage %v, want %d and one", requests, z.Outage(), maxFailures+2)
		}
		z.others.caller.client.Transport = b
		time.Sleep(probeInterval)
		if err := subscribeAs(z, "ann", "a"); err != nil || z.Outage() != nil {
			t.Errorf("after recovery: %v, and the outage %v", err, z.Outage())
		}
	})
}

func TestNewLoginReplacesTheCachedSession(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		var session string
		b.answer = func(*http.Request, question) string { return session }
		in := func(org string) string { return `"for":"1h","actor":{"id":"ann","claims":{"org":"` + org + `"}}` }
		for i, step := range []struct {
			session, login, want string
			requests             int64
		}{
			{in("a"), "page 1", "a", 1},
			{in("b"), "page 1", "a", 0}, // a reconnect
			{in("b"), "page 2", "b", 1},
			{in("c"), "page 1", "b", 0},
			{in("c"), "", "b", 0},
			{`"x":1`, "page 3", "", 1}, // a failure keeps the answer for others
			{`"x":1`, "page 2", "b", 0},
			{`"refuse":"SIGNED_OUT"`, "page 4", "", 1},
			{`"refuse":"SIGNED_OUT"`, "page 1", "", 1},
		} {
			session = step.session
			got := ""
			if grant, err := z.AuthenticateLogin(t.Context(), http.Header{"Cookie": {"s=1"}}, step.login); err == nil {
				got = grant.Actor.Claims["org"].(string)
			}
			if requests := b.requests.Swap(0); got != step.want || requests != step.requests {
				t.Errorf("step %d: %q after %d requests, want %q after %d", i, got, requests, step.want, step.requests)
			}
		}
	})
}

func TestLateAnswerDoesNotReplaceThatOfANewerLogin(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, b *fakeBackend) {
		b.answer = func(*http.Request, question) string {
			if b.requests.Load() == 1 {
				time.Sleep(time.Second)
				return `"for":"1h","actor":{"id":"old"}`
			}
			return `"for":"1h","actor":{"id":"new"}`
		}
		cookie := http.Header{"Cookie": {"s=1"}}
		go func() { _, _ = z.Authenticate(t.Context(), cookie) }()
		synctest.Wait()
		_, _ = z.AuthenticateLogin(t.Context(), cookie, "page")
		time.Sleep(2 * time.Second)
		if grant, err := z.Authenticate(t.Context(), cookie); err != nil || grant.Actor.ID != "new" {
			t.Errorf("Authenticate = %v, %v, want the newer answer", grant, err)
		}
	})
}

func TestAddressWithATrailingSlashReachesEitherRoute(t *testing.T) {
	t.Parallel()
	for route, want := range map[string]string{"/ask/": "/ask/ /ask/", "/ask": "/ask/ /ask /ask"} {
		z, err := NewAuthorizer(Options{URL: "http://127.0.0.1/ask/", Secret: "secret-0123456789", Timeout: time.Hour}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		b := &fakeBackend{answer: func(*http.Request, question) string { return allowed }}
		var paths []string
		z.others.caller.client.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
			paths = append(paths, r.URL.Path)
			if r.URL.Path != route {
				return &http.Response{StatusCode: http.StatusPermanentRedirect, Header: http.Header{"Location": {route}}, Body: http.NoBody}, nil
			}
			return b.RoundTrip(r)
		})
		if err := errors.Join(subscribe(z, "a"), subscribe(z, "b")); err != nil || strings.Join(paths, " ") != want {
			t.Errorf("route %s: %v after requests to %s, want them to %s", route, err, paths, want)
		}
		z.Close()
	}
}
