// Package app gives a test what an application has: a database of either kind, a node and clients.
// Everything ends with the test, in the reverse order of its creation.
//
//	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
//		db.Exec("CREATE TABLE cards (id integer PRIMARY KEY)")
//		node := app.Start(t, tidewire.Options{Database: db.Open(app.OpenOptions{})}, declare)
//		ann := app.Connect(t, client.Options{URL: node.URL})
//	})
package app

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

var quiet = slog.New(slog.DiscardHandler)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// NewNode returns a node with declarations, which does not run yet. Unless the options say
// otherwise, it logs nothing and stops without draining.
func NewNode(t testing.TB, opts tidewire.Options, declarations ...func(*tidewire.Node) error) *tidewire.Node {
	t.Helper()
	opts.Logger = cmp.Or(opts.Logger, quiet)
	opts.DrainWindow = cmp.Or(opts.DrainWindow, -1)
	node, err := tidewire.New(opts)
	check(t, err)
	for _, declare := range declarations {
		check(t, declare(node))
	}
	return node
}

// Run calls the Run method of a node, client or engine in the background. The end of the test, or
// an earlier call of stop, cancels it and waits for it. An error fails the test.
func Run(t testing.TB, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// Server is a node that runs and serves HTTP on loopback.
type Server struct {
	*tidewire.Node
	URL  string
	HTTP *httptest.Server
	// Stop ends the node, which still answers over HTTP afterwards.
	Stop func()
}

// Start serves a new node on a free port.
func Start(t testing.TB, opts tidewire.Options, declarations ...func(*tidewire.Node) error) *Server {
	t.Helper()
	return Serve(t, NewNode(t, opts, declarations...), "")
}

// Serve runs a node at an address, which may be that of a node that has just ended. An empty
// address means a free port.
func Serve(t testing.TB, node *tidewire.Node, addr string) *Server {
	t.Helper()
	web := &httptest.Server{Config: &http.Server{Handler: node}}
	testenv.Eventually(t, "listening on "+addr, func() bool {
		var err error
		web.Listener, err = net.Listen("tcp", cmp.Or(addr, "127.0.0.1:0"))
		return err == nil
	})
	s := &Server{Node: node, HTTP: web, Stop: Run(t, node.Run)}
	web.Start()
	s.URL = web.URL
	t.Cleanup(s.Close)
	return s
}

// Close ends the node and its listener.
func (s *Server) Close() {
	s.Stop()
	s.HTTP.CloseClientConnections()
	s.HTTP.Close()
}
