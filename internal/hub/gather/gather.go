// Package gather joins the writes of an HTTP response into one system call.
//
// net/http passes a chunk through a buffer of 4 KiB, so a larger one takes up to three writes: its
// start, its rest and its line break. Each of them becomes a packet, and costs about as much as the
// whole chunk would.
package gather

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// Conn is a TCP connection whose writes can be joined. It is safe for concurrent use.
type Conn struct {
	*net.TCPConn

	mu       sync.Mutex // orders the writes, and guards gathered
	gathered *[]byte    // nil outside [Conn.Join]
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Write sends p, or keeps it until the end of [Conn.Join].
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gathered == nil {
		return c.TCPConn.Write(p)
	}
	*c.gathered = append(*c.gathered, p...)
	return len(p), nil
}

// Join sends what is written during a function as one piece. That is held in memory, so the caller
// bounds it. After an error the connection is closed, because its writers take the bytes for sent.
// Calls must not overlap. A nil Conn only calls the function.
func (c *Conn) Join(write func()) error {
	if c == nil {
		write()
		return nil
	}
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	*buffer = (*buffer)[:0]
	c.mu.Lock()
	c.gathered = buffer
	c.mu.Unlock()

	write()

	c.mu.Lock()
	defer c.mu.Unlock()
	c.gathered = nil
	_, err := c.TCPConn.Write(*buffer)
	if err != nil {
		_ = c.Close()
	}
	return err
}

// Listener gives its TCP connections as a [Conn]. It goes below a listener of TLS.
type Listener struct{ net.Listener }

// Accept implements [net.Listener].
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		return &Conn{TCPConn: tcp}, err
	}
	return conn, err
}

// Plain returns the socket of a [Conn], and any other connection as it is.
func Plain(conn net.Conn) net.Conn {
	if c, ok := conn.(*Conn); ok {
		return c.TCPConn
	}
	return conn
}

type connKey struct{}

// Context is an [http.Server.ConnContext] that lets [Of] find the connection.
func Context(ctx context.Context, conn net.Conn) context.Context {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return context.WithValue(ctx, connKey{}, conn)
}

// Of returns the connection of a request, or nil if it is no [Conn] or carries other requests too.
func Of(r *http.Request) *Conn {
	if r.ProtoMajor != 1 {
		return nil
	}
	c, _ := r.Context().Value(connKey{}).(*Conn)
	return c
}
