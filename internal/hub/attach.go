package hub

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/tidewire/tidewire/internal/hub/gather"
)

// Attach makes a connection of a socket that is open already, such as one from an [http.Hijacker].
// The connection does nothing until [Conn.Start].
//
// take is called when the hub has a place. It returns the socket, which is the hub's from then on,
// and what was already read from it. Without a place the error is [ErrConnLimit] or
// [ErrNotRunning], and take is not called: the caller can still answer a request. An error of take
// is returned as it is.
func (h *Hub) Attach(ctx context.Context, f Form, take func() (conn net.Conn, early []byte, err error)) (c *Conn, err error) {
	if f >= MaxForms {
		panic("hub: no such form")
	}
	if err := h.reserve(ctx); err != nil {
		return nil, err
	}
	defer func() {
		if c == nil { // also if take panics
			h.unreserve()
		}
	}()
	conn, early, err := take()
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Time{})
	made := h.newConn(f)
	if err := made.attach(gather.Plain(conn), early); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("hub: attach: %w", err)
	}
	return made, nil
}

// attach gives the connection its socket.
func (c *Conn) attach(conn net.Conn, early []byte) error {
	if !c.hub.opts.Portable {
		if ok, err := attachPoll(c, conn, early); ok || err != nil {
			return err
		}
	}
	c.link = &portableLink{c: c, conn: conn, early: early}
	return nil
}
