package browser_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/node/browser"
)

func TestEventsKeepLeadingSpacesAndLineBreaks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		event browser.Event
		want  string
	}{
		{browser.Event{ID: "7@a", Type: "patch", Data: []byte("{}")}, "id: 7@a\nevent: patch\ndata: {}\n\n"},
		{browser.Event{Retry: 1500 * time.Millisecond}, "retry: 1500\n\n"},
		{browser.Event{Data: []byte(" a\nb")}, "data:  a\ndata: b\n\n"},
		{browser.Event{Data: []byte{}, Tight: true}, "data:\n\n"},
		{
			browser.Event{Type: "data", Data: []byte(" a\r\nb\r\revent: c\n"), Tight: true},
			"event: data\ndata:  a\ndata:b\ndata:\ndata:event: c\ndata:\n\n",
		},
	} {
		if got := string(c.event.Append(nil)); got != c.want {
			t.Errorf("%+v is %q, want %q", c.event, got, c.want)
		}
	}
}

// HTTP/2 resets a stream whose write deadline passes, even while nothing is written.
func TestSilentStreamOutlivesTheWriteTimeout(t *testing.T) {
	t.Parallel()
	w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	events := browser.BeginEvents(w, "no-store", time.Second)
	err := events.SendLine(browser.Event{ID: "1"}, func(data io.Writer) error {
		if w.deadline.IsZero() {
			t.Error("a write has no deadline")
		}
		_, err := io.WriteString(data, "text")
		return err
	})
	if err != nil || events.Flush() != nil {
		t.Fatal("writing failed:", err)
	}
	if got, want := w.Body.String(), "id: 1\ndata: text\n\n"; got != want || !w.deadline.IsZero() {
		t.Errorf("wrote %q and left the deadline %v, want %q and none", got, w.deadline, want)
	}
}

type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (r *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	r.deadline = t
	return nil
}

func TestCORSAnswersOnlyAPreflight(t *testing.T) {
	t.Parallel()
	cors := browser.CORS{Headers: "Authorization", Exposed: "ETag"}
	for _, c := range []struct {
		method, origin string
		status         int
		want           http.Header
	}{
		{http.MethodGet, "", http.StatusOK, http.Header{"Vary": {"Origin"}}},
		{http.MethodGet, "https://a.example", http.StatusOK, http.Header{
			"Vary": {"Origin"}, "Access-Control-Allow-Origin": {"https://a.example"}, "Access-Control-Expose-Headers": {"ETag"},
		}},
		{http.MethodOptions, "https://a.example", http.StatusNoContent, http.Header{
			"Vary": {"Origin"}, "Access-Control-Allow-Origin": {"https://a.example"}, "Access-Control-Expose-Headers": {"ETag"},
			"Access-Control-Allow-Headers": {"Authorization"}, "Access-Control-Max-Age": {"7200"},
		}},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, "/", nil)
		r.Header.Set("Origin", c.origin)
		cors.Allow(w, r)
		if diff := cmp.Diff(c.want, w.Header()); diff != "" || w.Code != c.status {
			t.Errorf("%s from %q: status %d, want %d; headers (-want +got):\n%s", c.method, c.origin, w.Code, c.status, diff)
		}
	}
}
