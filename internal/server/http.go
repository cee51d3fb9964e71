package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/hub/gather"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/server/adminui"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/console"
	"github.com/tidewire/tidewire/wire"
)

const (
	// MaxHeaderBytes bounds a request's headers: a token has at most 16 KiB.
	MaxHeaderBytes = 32 << 10
	// bodyTimeout bounds reading a request and writing its answer. It does not apply to WebSocket
	// connections.
	bodyTimeout = time.Minute
	// keepAlive is how long an HTTP connection may be idle.
	keepAlive = 2 * time.Minute
	// shutdownWait is the time for requests in progress after the node has drained. The whole stop
	// takes less than the 10 s that Docker gives, with the default drain window.
	shutdownWait = time.Second / 2
)

// Run serves until ctx ends, then drains, and returns when everything has stopped.
func (s *Server) Run(ctx context.Context, stdout io.Writer) error {
	listener, err := net.Listen("tcp", s.cfg.Addr)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	listener = gather.Listener{Listener: listener}
	scheme := "http"
	if s.pair != nil {
		scheme = "https"
		listener = tls.NewListener(listener, &tls.Config{GetCertificate: s.pair.get, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}})
	}
	srv := NewHTTPServer(s.cfg, http.HandlerFunc(s.serveHTTP), s.Log)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var work sync.WaitGroup
	work.Go(func() { s.RunAuth(ctx) })
	work.Go(func() {
		if err := srv.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			cancel(fmt.Errorf("serve: %w", err))
		}
	})
	work.Go(func() { s.streams.sweep(ctx, s.Log) })
	work.Go(func() { s.streams.forward(ctx, s.Node, s.Log) })
	work.Go(func() { s.watchConnections(ctx) })
	work.Go(func() { s.sayReady(ctx, stdout, scheme+"://"+listener.Addr().String()) })

	runErr := s.Node.Run(ctx) // HTTP goes on while the node drains, so that probes see its state
	cancel(nil)
	stop, done := context.WithTimeout(context.Background(), shutdownWait)
	defer done()
	if err := srv.Shutdown(stop); err != nil {
		_ = srv.Close()
	}
	work.Wait()
	if s.app != nil {
		s.app.Close()
	}
	s.Log.Info("stopped")
	if cause := context.Cause(ctx); runErr == nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return runErr
}

// NewHTTPServer returns a server with the limits of a configuration.
func NewHTTPServer(cfg config.Config, handler http.Handler, logger *slog.Logger) *http.Server {
	conns := newPlainConns(cfg.HTTPConnections)
	srv := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: cfg.Timing.HeaderTimeout,
		ReadTimeout:       bodyTimeout,
		WriteTimeout:      bodyTimeout,
		IdleTimeout:       keepAlive,
		MaxHeaderBytes:    MaxHeaderBytes,
		ConnContext:       gather.Context,
		ConnState:         conns.changed,
		ErrorLog:          log.New(httpErrors{logger}, "", 0),
	}
	if proxies := cfg.Proxies(); len(proxies) > 0 {
		conns.behind(proxies, srv)
	}
	return srv
}

// serveHTTP serves the node, and its client beside it.
func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/readyz" && !s.keysLoaded(): // a rolling deploy must not count on this node
		s.serveWithoutKeys(w, r)
	case adminui.Handles(r) && s.backendKeys.opensConsole():
		adminui.Serve(w, r)
	case r.URL.Path != console.ClientPath:
		s.Node.ServeHTTP(w, r)
	case r.URL.RawQuery == "part=fallback":
		console.ServeClient(w, r)
	case r.URL.RawQuery != "": // the key of `tidewire dev`, which the client would take for a token
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("Location", "."+console.ClientPath) // also behind a proxy that adds to the path
		w.WriteHeader(http.StatusFound)
	default:
		console.ServeClient(w, r)
	}
}

// serveWithoutKeys answers /readyz before the keys are there. The node's own failure comes first,
// because `tidewire health` ignores missing keys, but must still see a node that does not deliver.
func (s *Server) serveWithoutKeys(w http.ResponseWriter, r *http.Request) {
	own := &recording{Status: Status{Headers: http.Header{}}}
	s.Node.ServeHTTP(own, r)
	if own.Code == http.StatusOK {
		problems := rest.Problems{Refused: func(wire.Code) {}, Logger: s.Log}
		problems.Write(w, wire.Busy(wire.CodeSocketAuthUnavailable, "a JWKS has not been fetched yet"))
		return
	}
	maps.Copy(w.Header(), own.Header())
	w.WriteHeader(own.Code)
	_, _ = own.body.WriteTo(w) // The client may have gone.
}

// recording is a response writer that keeps the whole response.
type recording struct {
	Status
	body bytes.Buffer
}

func (r *recording) Write(p []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	return r.body.Write(p)
}

// httpErrors logs the errors of net/http, most of which clients cause.
type httpErrors struct{ log *slog.Logger }

func (h httpErrors) Write(p []byte) (int, error) {
	level := slog.LevelDebug
	switch {
	case bytes.Contains(p, []byte("panic")):
		level = slog.LevelError
	case bytes.Contains(p, []byte("Accept error")): // no descriptors are left; net/http tries again after a delay
		level = slog.LevelWarn
	}
	h.log.Log(context.Background(), level, "http: "+string(bytes.TrimSpace(p)))
	return len(p), nil
}

// sayReady prints the address once the node is ready.
func (s *Server) sayReady(ctx context.Context, stdout io.Writer, url string) {
	if AwaitReady(ctx, s.Ready) != nil {
		return
	}
	_, _ = fmt.Fprintln(stdout, "listening on "+url)
	s.Log.Info("listening", "url", url)
}

// AwaitReady waits until a node is ready. That takes long if its database has a long transaction.
func AwaitReady(ctx context.Context, ready func(context.Context) bool) error {
	wait := backoff.Backoff{Initial: 5 * time.Millisecond, Max: 250 * time.Millisecond}
	for attempt := 1; !ready(ctx); attempt++ {
		if !backoff.Sleep(ctx, wait.Delay(attempt)) {
			return ctx.Err()
		}
	}
	return nil
}

// Ready calls the node's readiness handler.
func (s *Server) Ready(ctx context.Context) bool {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "/readyz", nil)
	if err != nil {
		return false
	}
	w := &Status{Headers: http.Header{}}
	s.Node.ServeHTTP(w, r)
	return w.Code == http.StatusOK
}

// Status is a response writer that keeps only the status.
type Status struct {
	Headers http.Header
	Code    int
}

func (s *Status) Header() http.Header { return s.Headers }

func (s *Status) WriteHeader(code int) {
	if s.Code == 0 {
		s.Code = code
	}
}

func (s *Status) Write(p []byte) (int, error) {
	s.WriteHeader(http.StatusOK)
	return len(p), nil
}
