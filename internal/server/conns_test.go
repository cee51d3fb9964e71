package server

import (
	"net"
	"net/http"
	"testing"
)

// connFrom is a connection from an address.
type connFrom struct {
	net.Conn
	address string
}

func (c *connFrom) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.ParseIP(c.address), Port: 1}
}

// An address that has most connections loses one of its own, even if all of them are busy and that
// of another address is idle.
func TestBusyConnectionsCloseNoIdleOneOfAnotherAddress(t *testing.T) {
	t.Parallel()
	const most = 20
	p := newPlainConns(most)
	other := &connFrom{address: "198.51.100.1"}
	p.note(other, http.StateNew)
	for i := range 3 * most {
		conn := &connFrom{address: "192.0.2.1"}
		extra := p.note(conn, http.StateNew)
		if extra == net.Conn(other) || (extra != nil) != (i >= most-1) {
			t.Fatalf("connection %d of an address closed %v", i+1, extra)
		}
		p.note(conn, http.StateActive)
	}
}
