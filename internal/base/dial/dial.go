// Package dial opens connections that end together, so that a program never waits for a silent
// server.
package dial

import (
	"context"
	"net"
)

// Func opens a connection.
type Func = func(ctx context.Context, network, addr string) (net.Conn, error)

// Until returns dial with connections that are closed when life ends. Then it opens no more.
func Until(life context.Context, dial Func) Func {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(life, cancel)()
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &conn{Conn: c, forget: context.AfterFunc(life, func() { _ = c.Close() })}, nil
	}
}

type conn struct {
	net.Conn
	forget func() bool
}

func (c *conn) Close() error {
	c.forget()
	return c.Conn.Close()
}
