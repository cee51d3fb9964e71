package hub_test

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
)

// The peer of a portable link reads 4 KB in a second. That is slow, and no silence.
//
// Shows H07.
func TestSlowPeerOfAPortableLinkIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hub.New(hub.Options{Portable: true, HeartbeatInterval: time.Hour, PongTimeout: time.Hour})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- h.Run(ctx) }()
		there, here := net.Pipe()
		why := make(chan hub.Reason, 1)
		c, err := h.Attach(t.Context(), 0, func() (net.Conn, []byte, error) { return there, nil, nil })
		if err != nil {
			t.Fatal(err)
		}
		c.Start(funcs{closed: func(_ *hub.Conn, r hub.Reason) { why <- r }})
		const messages, size = 40, 5000
		for range messages {
			_ = c.Send(make([]byte, size))
		}
		for read := 0; read < messages*size; {
			n, err := io.ReadFull(here, make([]byte, 400))
			if read += n; err != nil {
				t.Fatalf("after %d bytes: %v, %+v", read, err, <-why)
			}
			time.Sleep(100 * time.Millisecond)
		}
		_ = here.Close()
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
