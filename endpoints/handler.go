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
// says so. A write without one counts for a route once it has overlapped three of the route's
// requests in a row, unless it has ever run outside a request. Give background jobs a context from
// [Untraced].
//
// # Late writes
//
// A write with a request's context counts for 30 s after the response, also after
// [context.WithoutCancel]. It is then part of each request of that route for 5 minutes.
//
// # Failures
//
// Tidewire's failure never fails a request. Pages poll until it is back.
//
// # Tests
//
// Under go test, and without a key, [Handler] changes nothing. TIDEWIRE_ENABLED=1 turns it on in
// tests, and TIDEWIRE_ENABLED=0 turns it off anywhere.
package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	liveHeader   = "Tidewire-Live"
	ticketHeader = "Tidewire-Ticket"
	// These values of the liveHeader come from a page's script, and from a fetch that may stream.
	liveRefresh, liveStream = "page", "stream"
	maxLoggedRoutes         = 100
)

// Options configures a [Handler]. The zero value is ready to use.
type Options struct {
	// URL is the address of Tidewire. Empty means TIDEWIRE_URL, or http://127.0.0.1:8080.
	URL string
	// Key is one of the server's backend_keys. Empty means TIDEWIRE_KEY.
	Key string
	// PublicURL is where browsers reach Tidewire. Empty means TIDEWIRE_PUBLIC_URL, or URL.
	PublicURL string
	// Root is the path at which browsers reach the application, such as "/app". Empty means the
	// prefix that an enclosing [http.StripPrefix] has removed, if any.
	Root string
	// CachedPages has prefixes of the paths whose pages are live even if shared caches keep them.
	CachedPages []string
	// Skip has prefixes of the paths whose requests are left alone.
	Skip []string
	// Timeout is how long a response waits for its ticket. Zero means 250 ms.
	Timeout time.Duration
	// Logger is told why pages poll. Nil means [slog.Default].
	Logger *slog.Logger
}

func (o Options) warn(message string, attributes ...any) {
	cmp.Or(o.Logger, slog.Default()).Warn("tidewire: "+message, attributes...)
}

type handler struct {
	next   http.Handler
	opts   Options
	client *client

	mu           sync.Mutex      // guards below
	sharedRoutes map[string]bool // that have been logged
}

// Handler returns a handler that makes the responses of another live. It should enclose the whole
// application, so that the session's statements count. It panics if TIDEWIRE_ENABLED is not valid.
func Handler(next http.Handler, opts Options) http.Handler {
	if !isEnabled() {
		return next
	}
	opts.URL = strings.TrimSuffix(cmp.Or(opts.URL, os.Getenv("TIDEWIRE_URL"), "http://127.0.0.1:8080"), "/")
	opts.Key = cmp.Or(opts.Key, os.Getenv("TIDEWIRE_KEY"))
	opts.PublicURL = cmp.Or(opts.PublicURL, os.Getenv("TIDEWIRE_PUBLIC_URL"), opts.URL)
	opts.Timeout = cmp.Or(opts.Timeout, 250*time.Millisecond)
	if opts.Key == "" {
		opts.warn("nothing is live without a key; set TIDEWIRE_KEY to one of the server's backend_keys")
		return next
	}
	return &handler{next: next, opts: opts, client: newClient(opts), sharedRoutes: map[string]bool{}}
}

func isEnabled() bool {
	switch value := os.Getenv("TIDEWIRE_ENABLED"); value {
	case "":
		return !testing.Testing()
	case "1", "true":
		return true
	case "0", "false":
		return false
	default:
		panic(fmt.Sprintf("tidewire: TIDEWIRE_ENABLED is %q; use 1, true, 0 or false", value))
	}
}

// IsRefresh reports whether a page makes a request to stay current. Such a request should neither
// renew a session nor consume a flash message. [Handler] drops the cookies that would, but cannot
// keep the application from saving a session in a store.
func IsRefresh(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get(liveHeader) != ""
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Beside a connection that stays open, no job would ever seem to run outside a request.
	if r.Header.Get("Upgrade") == "" && r.Header.Get("Accept") != "text/event-stream" {
		strays.requests.Add(1)
		defer strays.requests.Add(-1)
	}
	switch {
	case r.Method == http.MethodGet && isScript(r.URL.Path, h.opts.Root):
		serveScript(w)
	case r.Method != http.MethodGet, hasAnyPrefix(r.URL.Path, h.opts.Skip), r.Header.Get("Upgrade") != "":
		h.next.ServeHTTP(w, r.WithContext(Untraced(r.Context())))
	default:
		rec := newRecording()
		r = r.WithContext(context.WithValue(r.Context(), recordingKey{}, rec))
		prepareForPage(r)
		held := &response{
			ResponseWriter: w, handler: h, request: r, recording: rec,
			path: r.URL.Path, live: r.Header.Get(liveHeader),
		}
		defer rec.close()
		h.next.ServeHTTP(held, r)
		held.finish()
	}
}

func hasAnyPrefix(path string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

// leavesToCaches reports whether a page is left to shared caches, and logs its route once.
func (h *handler) leavesToCaches(header http.Header, path, route string) bool {
	if !isShared(header) || hasAnyPrefix(path, h.opts.CachedPages) {
		return false
	}
	h.mu.Lock()
	isNew := !h.sharedRoutes[route] && len(h.sharedRoutes) < maxLoggedRoutes
	if isNew {
		h.sharedRoutes[route] = true
	}
	h.mu.Unlock()
	if isNew {
		h.opts.warn("a page is not live, because shared caches may keep it; "+
			"to make it live, list its path in Options.CachedPages", "route", route)
	}
	return true
}

// prepareForPage makes a request ask for an encoding that can be read here, and gives a refresh the
// Referer of its page's first request.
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
	if r.Header.Get(liveHeader) != liveRefresh {
		return
	}
	if referer := r.Header.Get("Tidewire-Referer"); referer == "none" {
		r.Header.Del("Referer")
	} else if referer != "" {
		r.Header.Set("Referer", referer)
	}
}

// routeOf returns the pattern that a router has matched, or else the path. Behind a subtree such as
// /api/, /api/{rest...} or /api/*, another router decides, so the path says more. A middleware that
// copies the request hides the pattern.
func routeOf(r *http.Request) (route string, isTemplate bool) {
	start := strings.Index(r.Pattern, "/")
	isSubtree := strings.HasSuffix(r.Pattern, "/") || strings.HasSuffix(r.Pattern, "...}") || strings.HasSuffix(r.Pattern, "*")
	if start < 0 || isSubtree {
		return r.URL.Path, false
	}
	return strings.TrimSuffix(r.Pattern[start:], "{$}"), true
}
