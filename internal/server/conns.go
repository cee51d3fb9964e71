package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/forwarded"
	"github.com/tidewire/tidewire/internal/hub/gather"
	"github.com/tidewire/tidewire/internal/node/access"
)

// plainConns bounds the connections of HTTP that are no WebSockets. Beyond the bound, the address
// that has most loses one, an idle one if it has any.
type plainConns struct {
	most int

	mu    sync.Mutex // guards below
	conns map[net.Conn]*plainConn
	of    map[string]int // by address
}

type plainConn struct {
	address string
	busy    bool // a request runs, or its first is yet to come
	since   time.Time
}

// compared is how many connections are compared to choose the one to close.
const compared = 64

func newPlainConns(most int) *plainConns {
	return &plainConns{most: most, conns: map[net.Conn]*plainConn{}, of: map[string]int{}}
}

// changed is an [http.Server.ConnState].
func (p *plainConns) changed(conn net.Conn, state http.ConnState) {
	if extra := p.note(conn, state); extra != nil {
		if t, ok := extra.(*tls.Conn); ok {
			extra = t.NetConn() // closing TLS may wait for the client
		}
		_ = extra.Close()
	}
}

// note returns the connection to close, if there is one too many.
func (p *plainConns) note(conn net.Conn, state http.ConnState) (extra net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[conn]
	switch state {
	case http.StateNew:
		c = &plainConn{address: access.Address(conn.RemoteAddr().String()), busy: true, since: time.Now()}
		p.of[c.address]++
		if len(p.conns) >= p.most {
			extra = p.chooseLocked(conn, c.address)
		}
		p.conns[conn] = c
		p.removeLocked(extra)
	case http.StateActive, http.StateIdle:
		if c != nil {
			c.busy, c.since = state == http.StateActive, time.Now()
		}
	case http.StateHijacked, http.StateClosed:
		p.removeLocked(conn)
	}
	return extra
}

func (p *plainConns) removeLocked(conn net.Conn) {
	c := p.conns[conn]
	if c == nil {
		return
	}
	delete(p.conns, conn)
	if p.of[c.address]--; p.of[c.address] == 0 {
		delete(p.of, c.address)
	}
}

// chooseLocked compares some connections, among which an address has as many as its share. It
// returns one of the address that has most, an idle one if there is any. That may be the new
// connection, which counts as busy.
func (p *plainConns) chooseLocked(conn net.Conn, address string) net.Conn {
	chosen, best := conn, plainConn{address: address, busy: true}
	seen := 0
	for other, c := range p.conns { // in random order
		a, b := p.of[c.address], p.of[best.address]
		if a > b || a == b && !c.busy && (best.busy || c.since.Before(best.since)) {
			chosen, best = other, *c
		}
		if seen++; seen == compared {
			break
		}
	}
	return chosen
}

type connKey struct{}

// behind makes a trusted proxy's connection count for the client of its latest request.
func (p *plainConns) behind(proxies []netip.Prefix, srv *http.Server) {
	next := srv.Handler
	srv.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(gather.Context(ctx, conn), connKey{}, conn)
	}
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _ := r.Context().Value(connKey{}).(net.Conn)
		p.assign(conn, access.Address(forwarded.Client(r, proxies)))
		next.ServeHTTP(w, r)
	})
}

func (p *plainConns) assign(conn net.Conn, address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.conns[conn]; c != nil {
		p.removeLocked(conn)
		c.address, p.conns[conn] = address, c
		p.of[address]++
	}
}
