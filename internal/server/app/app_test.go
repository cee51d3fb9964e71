package app_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/base/fault"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const secret = "0123456789abcdef0123456789abcdef"

// annsKey is the key of Ann's write: another actor with the same key has another one here.
const annsKey = "49915e0d7d4b402e/k/1"

func backend(t *testing.T, handle http.HandlerFunc, o app.Options) app.Mutation {
	t.Helper()
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	o.URL = server.URL + "/tidewire"
	if o.Secret == "" {
		o.Secret = secret
	}
	caller, err := app.New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(caller.Close)
	return app.Mutation{Caller: caller, Path: "/checkout"}
}

func call() *mutation.Call {
	return &mutation.Call{
		Name: "checkout", Key: "k/1", Input: json.RawMessage(`{"basket":7}`),
		Actor: mutation.Actor{ID: "ann", Claims: map[string]any{"org": "acme"}},
	}
}

// The signature is checked as the specification of Standard Webhooks says.
func TestTheBackendGetsTheWriteWithItsKeyAndASignature(t *testing.T) {
	t.Parallel()
	for text, key := range map[string][]byte{secret: []byte(secret), "whsec_" + base64.StdEncoding.EncodeToString([]byte(secret)): []byte(secret)} {
		m := backend(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			mac := hmac.New(sha256.New, key)
			_, _ = io.WriteString(mac, r.Header.Get("webhook-id")+"."+r.Header.Get("webhook-timestamp")+"."+string(body))
			if want := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)); r.Header.Get("webhook-signature") != want {
				t.Errorf("the signature is %s, want %s", r.Header.Get("webhook-signature"), want)
			}
			if r.URL.Path != "/tidewire/checkout" || r.Header.Get("Idempotency-Key") != `"`+annsKey+`"` || r.Header.Get("Accept") != "application/json" {
				t.Errorf("%s %v", r.URL, r.Header)
			}
			if want := `{"key":"` + annsKey + `","name":"checkout","input":{"basket":7},"actor":{"id":"ann","claims":{"org":"acme"}}}`; string(body) != want {
				t.Errorf("the body is %s", body)
			}
			_, _ = io.WriteString(w, `{"order":12}`)
		}, app.Options{Secret: text})
		if a, err := m.Do(t.Context(), call(), time.Hour); err != nil || string(a.Result) != `{"order":12}` {
			t.Errorf("%s %v", a.Result, err)
		}
	}
}

func TestWhatABackendAnswersDecides(t *testing.T) {
	t.Parallel()
	const later = wire.CodeAppUnavailable
	for _, c := range []struct {
		status       int
		body         string
		code         wire.Code // empty: done
		reason, text string
	}{
		{200, ``, "", "", "null"},
		{204, ``, "", "", "null"},
		{201, ` {"id":1} `, "", "", `{"id":1}`},
		{200, `thanks`, "", "", "null"},
		{200, `<html>`, later, "", ""},
		{200, `<html>` + strings.Repeat("x", 300<<10), later, "", ""},
		{302, ``, later, "", ""},
		{400, `{"reason":"EMPTY","detail":"the basket is empty"}`, wire.CodeMutationRefused, "EMPTY", "the basket is empty"},
		{422, `{"message":"The title is required."}`, wire.CodeMutationRefused, "", "The title is required."},
		{409, `<html>`, wire.CodeMutationRefused, "", "the application does not do this"},
		{403, ``, wire.CodeMutationRefused, "", "the application does not do this"},
		{401, ``, later, "", ""},
		{404, `<html>`, wire.CodeMutationUnknown, "", ""},
		{404, `{"message":"Route not found","error":"Not Found"}`, wire.CodeMutationUnknown, "", ""},
		{404, `{"reason":"GONE","detail":"no such order"}`, wire.CodeMutationRefused, "GONE", "no such order"},
		{408, ``, later, "", ""},
		{429, ``, later, "", ""},
		{500, `{"reason":"X"}`, later, "", ""},
		{200, `"` + strings.Repeat("x", 300<<10) + `"`, "", "", "null"},
	} {
		m := backend(t, func(w http.ResponseWriter, _ *http.Request) {
			if c.status == 302 {
				w.Header().Set("Location", "/elsewhere")
			}
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}, app.Options{})
		a, err := m.Do(t.Context(), call(), time.Hour)
		refusal, refused := errors.AsType[*mutation.Refusal](err)
		switch {
		case c.code == "":
			if err != nil || string(a.Result) != c.text {
				t.Errorf("%d %.20s: %s %v", c.status, c.body, a.Result, err)
			}
		case refused:
			if refusal.Code != c.code || refusal.Reason != c.reason || refusal.Message != c.text {
				t.Errorf("%d %.20s: %+v", c.status, c.body, refusal)
			}
		default:
			if e := wire.AsError(err); e.Code != c.code || (e.Retry == 0) != (c.code == wire.CodeMutationUnknown) {
				t.Errorf("%d %.20s: %v", c.status, c.body, err)
			}
		}
	}
}

func TestABackendThatHangsIsGivenUp(t *testing.T) {
	t.Parallel()
	m := backend(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // then the server notices that the caller is gone
		<-r.Context().Done()
	}, app.Options{Timeout: 20 * time.Millisecond})
	if _, err := m.Do(t.Context(), call(), time.Hour); wire.AsError(err).Code != wire.CodeAppUnavailable {
		t.Errorf("%v", err)
	}
}

func TestWrongOptionsAreNamed(t *testing.T) {
	t.Parallel()
	for want, o := range map[string]app.Options{
		"app.url":         {URL: "app.internal", Secret: secret},
		"fewer than 16":   {URL: "https://app", Secret: "short"},
		"not base64":      {URL: "https://app", Secret: "whsec_???"},
		"want https://…":  {URL: "ftp://app", Secret: secret},
		"has fewer than ": {URL: "https://app", Secret: "whsec_" + base64.StdEncoding.EncodeToString([]byte("x"))},
	} {
		if _, err := app.New(o); err == nil || !strings.Contains(err.Error(), want) || wire.AsError(err).Code != wire.CodeConfigInvalid {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

func TestOutagesAreNoFaultsAndRetriesKeepTheirID(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]bool{302: true, 401: true, 500: true, 429: false, 502: false, 503: false, 504: false} {
		ids := make(chan string, 3)
		m := backend(t, func(w http.ResponseWriter, r *http.Request) {
			ids <- r.Header.Get("Webhook-Id")
			w.WriteHeader(status)
		}, app.Options{Secret: secret})
		for _, key := range []string{"a", "a", "b"} {
			if _, err := m.Do(t.Context(), &mutation.Call{Key: key}, 0); fault.Is(err) != want {
				t.Errorf("status %d: fault.Is(%v) = %v", status, err, !want)
			}
		}
		if first, retry, other := <-ids, <-ids, <-ids; first != retry || first == other {
			t.Errorf("ids = %s, %s, %s; want only the first two equal", first, retry, other)
		}
	}
}
