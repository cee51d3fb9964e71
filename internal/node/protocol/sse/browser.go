package sse

import (
	"net/http"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

const (
	contentType = browser.EventStream
	// usualRetry is about how long a browser waits before it reconnects, unless it is told.
	usualRetry = 3 * time.Second
	// minRetry keeps a browser from asking in a tight loop, because it has no backoff.
	minRetry = time.Second
	// drainOverrun is how long a node may still listen after its drain window.
	drainOverrun = 4 * time.Second
)

// fromEventSource reports whether a request has all the marks of a browser's EventSource. Libraries
// copy some of them, but name themselves in User-Agent or send a credential in a header, and a
// page's fetch sends no Cache-Control by default. Sec-Fetch headers are absent over plain HTTP.
func fromEventSource(r *http.Request) bool {
	h := r.Header
	mode, destination := h.Get("Sec-Fetch-Mode"), h.Get("Sec-Fetch-Dest")
	return r.Method == http.MethodGet &&
		h.Get("Accept") == contentType &&
		h.Get("Cache-Control") == "no-cache" &&
		h.Get("Authorization") == "" &&
		strings.HasPrefix(h.Get("User-Agent"), "Mozilla/") &&
		(mode == "" && destination == "" || mode == "cors" && destination == "empty")
}

// Reconnects keeps a browser's EventSource reconnecting. It gives up for good at any status but
// 200, so a failure that may pass is answered with a stream that has one closed event and a delay.
// Other clients get the handler's own response.
type Reconnects struct {
	// Draining reports whether the node is shutting down. A browser is then told to stay away
	// until the node has gone, since it would otherwise meet a proxy's 502 before the next starts.
	Draining                  func() bool
	DrainWindow, WriteTimeout time.Duration
}

// wrap returns a handler for a route that streams events.
func (c Reconnects) wrap(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !fromEventSource(r) {
			handle(w, r)
			return
		}
		response := &browserWriter{ResponseWriter: w, lastEventID: r.Header.Get("Last-Event-ID")}
		handle(response, r)
		if response.isStream() && c.Draining() {
			delay := max(c.DrainWindow, 0) + drainOverrun + wire.Spread(minRetry)
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(c.WriteTimeout))
			_, _ = w.Write(browser.Event{Retry: delay}.AppendFields(nil)) // The browser has gone.
		}
	}
}

// browserWriter is the response to an EventSource.
type browserWriter struct {
	http.ResponseWriter
	lastEventID string
	begun       bool
}

func (b *browserWriter) isStream() bool { return b.Header().Get("Content-Type") == contentType }

// Unwrap serves [http.ResponseController].
func (b *browserWriter) Unwrap() http.ResponseWriter { return b.ResponseWriter }

// Write begins a stream with the usual delay, because a browser keeps the last one that it was
// told.
func (b *browserWriter) Write(p []byte) (int, error) {
	if !b.begun && b.isStream() {
		b.begin(wire.Spread(usualRetry))
	}
	return b.ResponseWriter.Write(p)
}

// begin also repeats the browser's position, which an event without an id might otherwise reset.
func (b *browserWriter) begin(retry time.Duration) {
	b.begun = true
	_, _ = b.ResponseWriter.Write(browser.Event{Retry: retry, ID: b.lastEventID}.AppendFields(nil)) // The next write fails too.
}

// WriteProblem answers a retryable problem as a stream, and reports whether it did. It is called by
// [rest.Problem.Write].
func (b *browserWriter) WriteProblem(p rest.Problem) bool {
	if p.RetryAfterMs <= 0 && !p.Code.Info().Retry {
		return false
	}
	browser.SetEventHeaders(b.Header(), "no-store")
	b.begin(max(time.Duration(p.RetryAfterMs)*time.Millisecond, minRetry) + wire.Spread(minRetry))
	closed := wire.Reply{Type: typeClosed, Code: p.Code, Reason: p.Reason, Cause: p.Detail, Fix: p.Fix, RetryAfterMs: p.RetryAfterMs}
	_, _ = b.ResponseWriter.Write(browser.Event{Type: typeClosed, Data: closed.Encode()}.Append(nil)) // The browser has gone.
	return true
}
