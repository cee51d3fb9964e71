package app

import (
	"cmp"
	"context"
	"net/http"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// NewClient returns a Go client that does not run yet. Without a logger it logs nothing.
func NewClient(t testing.TB, opts client.Options) *client.Client {
	t.Helper()
	opts.Logger = cmp.Or(opts.Logger, quiet)
	c, err := client.New(opts)
	check(t, err)
	return c
}

// Connect returns a Go client that runs until the end of the test.
func Connect(t testing.TB, opts client.Options) *client.Client {
	t.Helper()
	c := NewClient(t, opts)
	Run(t, c.Run)
	return c
}

// Dial opens the socket of the node at a URL, for a test that writes its own frames. Nil
// subprotocols mean the native protocol.
func Dial(t testing.TB, url string, opts websocket.DialOptions) (*websocket.Conn, *http.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	if opts.Subprotocols == nil {
		opts.Subprotocols = []string{"tidewire.1"}
	}
	conn, response, err := websocket.Dial(ctx, url+"/v1/socket", &opts)
	if err != nil {
		return nil, response, err
	}
	conn.SetReadLimit(1 << 24)
	t.Cleanup(func() { _ = conn.CloseNow() })
	return conn, response, nil
}
