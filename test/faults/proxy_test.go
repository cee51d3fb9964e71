package faults

import (
	"io"
	"net"
	"sync"
	"testing"
)

// proxy stands between two ends of TCP connections, and can reset all that go through it.
type proxy struct {
	addr string

	mu     sync.Mutex // guards below
	target string
	pick   func() string // where each connection goes; nil means target
	conns  map[net.Conn]bool
	cuts   int
	// held is closed when bytes go through again, in the direction to the target and back. Nil
	// means that they do.
	held [2]chan struct{}
}

// hold stops the bytes of one direction, or of both, until the returned function is called. The
// connections stay, as if the network lost every packet.
func (p *proxy) hold(there, back bool) (release func()) {
	gone := make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, stop := range []bool{there, back} {
		if stop {
			p.held[i] = gone
		}
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held = [2]chan struct{}{}
		close(gone)
	}
}

// gate lets bytes through unless their direction is held.
type gate struct {
	net.Conn
	p   *proxy
	way int
}

func (g gate) Write(b []byte) (int, error) {
	g.p.mu.Lock()
	held := g.p.held[g.way]
	g.p.mu.Unlock()
	if held != nil {
		<-held
	}
	return g.Conn.Write(b)
}

func newProxy(t *testing.T, target string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{addr: l.Addr().String(), target: target, conns: map[net.Conn]bool{}}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			a, err := l.Accept()
			if err != nil {
				return
			}
			p.mu.Lock()
			target, pick := p.target, p.pick
			p.mu.Unlock()
			if pick != nil {
				target = pick()
			}
			b, err := net.Dial("tcp", target)
			if err != nil {
				reset(a)
				continue
			}
			p.mu.Lock()
			p.conns[a], p.conns[b] = true, true
			p.mu.Unlock()
			wg.Go(func() { p.pipe(a, b, 1) })
			wg.Go(func() { p.pipe(b, a, 0) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		p.cut()
		wg.Wait()
	})
	return p
}

// pipe copies one direction. Its end is that of both.
func (p *proxy) pipe(dst, src net.Conn, way int) {
	_, _ = io.Copy(gate{dst, p, way}, src)
	_ = dst.Close()
	_ = src.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, dst)
	delete(p.conns, src)
}

// lead makes new connections go elsewhere.
func (p *proxy) lead(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// cut resets all connections: what was on its way is lost.
func (p *proxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cuts += len(p.conns) / 2
	for c := range p.conns {
		reset(c)
	}
	clear(p.conns)
}

func reset(c net.Conn) {
	_ = c.(*net.TCPConn).SetLinger(0)
	_ = c.Close()
}
