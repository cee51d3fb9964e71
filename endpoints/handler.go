// Package endpoints makes the pages and JSON responses of a net/http application live. It records
// the statements of each GET request, and exchanges them for a ticket at Tidewire. The page then
// refreshes when those rows change. The module imports only the standard library.
//
//	db, err := endpoints.Open("pgx", os.Getenv("DATABASE_URL"))
//	http.ListenAndServe(":8000", endpoints.Handler(mux, endpoints.Options{}))
//
// # Contexts
//
// A statement belongs to the request whose context it gets, as in db.QueryContext(r.Context(), …).
// If a read without such a context overlaps a request, that request's page is polled, and the log
// says so. Give background jobs a context from [Untraced].
//
// # Failures
//
// Tidewire's failure never fails a request. Pages poll until it is back.
package endpoints

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	liveHeader   = "Tidewire-Live"
	ticketHeader = "Tidewire-Ticket"
	// These values of the liveHeader come from a page's script, and from a fetch that may stream.
	liveRefresh, liveStream = "page", "stream"
)

// Options configures a [Handler]. The zero value is ready to use.
type Options struct {
	// URL is the address of Tidewire. Empty means TIDEWIRE_URL, or http://127.0.0.1:8080.
	URL string
	// Key is one of the server's backend_keys. Empty means TIDEWIRE_KEY.
	Key string
	// PublicURL is where browsers reach Tidewire. Empty means TIDEWIRE_PUBLIC_URL, or URL.
	PublicURL string
	// Skip has prefixes of the paths whose requests are left alone.
	Skip []string
	// Timeout is how long a response waits for its ticket. Zero means 250 ms.
	Timeout time.Duration
	// Logger is told why pages poll. Nil means [slog.Default].
	Logger *slog.Logger
}

type handler struct {
	next   http.Handler
	opts   Options
	client *client
}

// Handler returns a handler that makes the responses of another live. It should enclose the whole
// application, so that the session's statements count.
func Handler(next http.Handler, opts Options) http.Handler {
	opts.URL = strings.TrimSuffix(cmp.Or(opts.URL, os.Getenv("TIDEWIRE_URL"), "http://127.0.0.1:8080"), "/")
	opts.Key = cmp.Or(opts.Key, os.Getenv("TIDEWIRE_KEY"))
	opts.PublicURL = cmp.Or(opts.PublicURL, os.Getenv("TIDEWIRE_PUBLIC_URL"), opts.URL)
	opts.Timeout = cmp.Or(opts.Timeout, 250*time.Millisecond)
	return &handler{next: next, opts: opts, client: newClient(opts)}
}

// IsRefresh reports whether a page makes a request to stay current. Such a request should neither
// renew a session nor consume a flash message. [Handler] drops the cookies that would, but cannot
// keep the application from saving a session in a store.
func IsRefresh(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get(liveHeader) != ""
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isSkipped := slices.ContainsFunc(h.opts.Skip, func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) })
	switch {
	case r.Method != http.MethodGet, isSkipped, r.Header.Get("Upgrade") != "":
		h.next.ServeHTTP(w, r.WithContext(Untraced(r.Context())))
	case r.URL.Path == scriptPath:
		h.client.serveScript(w)
	default:
		rec := newRecording()
		r = r.WithContext(context.WithValue(r.Context(), recordingKey{}, rec))
		prepareForPage(r)
		held := &response{ResponseWriter: w, handler: h, request: r, recording: rec, live: r.Header.Get(liveHeader)}
		defer rec.close()
		h.next.ServeHTTP(held, r)
		held.finish()
	}
}

// prepareForPage makes a request ask for a whole page, in an encoding that can be read here.
func prepareForPage(r *http.Request) {
	if !strings.Contains(r.Header.Get("Accept"), "text/html") && r.Header.Get(liveHeader) != liveRefresh {
		return
	}
	r.Header = r.Header.Clone()
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		r.Header.Set("Accept-Encoding", "gzip")
	} else {
		r.Header.Del("Accept-Encoding")
	}
	if r.Header.Get(liveHeader) == liveRefresh {
		r.Header.Del("If-None-Match")
		r.Header.Del("If-Modified-Since")
	}
}

// routeOf returns the pattern that a ServeMux has matched, or else the path.
func routeOf(r *http.Request) string {
	if start := strings.Index(r.Pattern, "/"); start >= 0 && strings.Contains(r.Pattern, "{") {
		return r.Pattern[start:]
	}
	return r.URL.Path
}
