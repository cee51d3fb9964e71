package testenv

import (
	"bytes"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// Direction is one way through a [Proxy], or both.
type Direction uint8

// The directions of a connection.
const (
	ToServer Direction = 1 << iota
	ToClient
	BothWays = ToServer | ToClient
)

// ProxyOptions configures a [Proxy]. The zero value passes everything on at once.
type ProxyOptions struct {
	// Delay is how much later data arrives, in each direction.
	Delay time.Duration
	// Watch returns the hooks of each new connection.
	Watch func() Hooks
}

// Hooks see the data of one connection before its receiver does. They must not keep the slice. Any
// of them may be nil.
type Hooks struct {
	ToServer func(data []byte)
	ToClient func(data []byte)
	// Closed is called after the last call of the other two.
	Closed func()
}

// Proxy stands between clients and a server, like a network. It ends with the test, and is safe for
// concurrent use.
type Proxy struct {
	// Addr is where clients connect.
	Addr string
	// URL is the server's URL with Addr as its host, if the server was given as a URL.
	URL string

	opts  ProxyOptions
	ended chan struct{} // closed at the end of the test

	mu    sync.Mutex // guards below
	pick  func() string
	links map[link]bool
	holds map[chan struct{}]Direction // each is closed by its release
	cuts  int
}

// link is a connection through the proxy.
type link struct{ client, server *net.TCPConn }

func (l link) close() {
	_ = l.client.Close()
	_ = l.server.Close()
}

func (l link) reset() {
	_ = l.client.SetLinger(0)
	_ = l.server.SetLinger(0)
	l.close()
}

// NewProxy starts a proxy for a server, which is a host with a port, or a URL.
func NewProxy(t testing.TB, server string, opts ProxyOptions) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal("testenv: ", err)
	}
	p := &Proxy{
		Addr: listener.Addr().String(), opts: opts, ended: make(chan struct{}),
		links: map[link]bool{}, holds: map[chan struct{}]Direction{},
	}
	if strings.Contains(server, "://") {
		u, err := url.Parse(server)
		if err != nil {
			t.Fatal("testenv: ", err)
		}
		server = u.Host
		u.Host = p.Addr
		p.URL = u.String()
	}
	p.Redirect(server)

	var accepting, serving sync.WaitGroup
	accepting.Go(func() { p.accept(listener, &serving) })
	t.Cleanup(func() {
		_ = listener.Close()
		accepting.Wait()
		p.Cut()
		close(p.ended)
		serving.Wait()
	})
	return p
}

func (p *Proxy) accept(listener net.Listener, serving *sync.WaitGroup) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		pick := p.pick
		p.mu.Unlock()
		server, err := net.Dial("tcp", pick())
		if err != nil {
			_ = client.Close()
			continue
		}
		l := link{client.(*net.TCPConn), server.(*net.TCPConn)}
		p.mu.Lock()
		p.links[l] = true
		p.mu.Unlock()
		serving.Go(func() { p.serve(l) })
	}
}

// serve copies both directions. The end of either closes its receiver, and so ends the other.
func (p *Proxy) serve(l link) {
	var hooks Hooks
	if p.opts.Watch != nil {
		hooks = p.opts.Watch()
	}
	var both sync.WaitGroup
	both.Go(func() { p.carry(l.server, l.client, ToServer, hooks.ToServer) })
	both.Go(func() { p.carry(l.client, l.server, ToClient, hooks.ToClient) })
	both.Wait()
	if hooks.Closed != nil {
		hooks.Closed()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
}

type packet struct {
	data []byte
	due  time.Time
}

func (p *Proxy) carry(to, from net.Conn, way Direction, hook func([]byte)) {
	// Only a delay needs packets on their way. Without one, a slow receiver slows the sender.
	inFlight := 0
	if p.opts.Delay > 0 {
		inFlight = 1024
	}
	packets := make(chan packet, inFlight)
	go p.receive(from, packets)
	for next := range packets {
		time.Sleep(time.Until(next.due))
		p.awaitRelease(way)
		if hook != nil {
			hook(next.data)
		}
		if _, err := to.Write(next.data); err != nil {
			_ = to.Close() // The other direction then ends, and closes the sender.
		}
	}
	p.awaitRelease(way) // A network that loses all packets also loses the one that says goodbye.
	_ = to.Close()
}

// receive reads a connection to its end, and then closes packets.
func (p *Proxy) receive(from net.Conn, packets chan<- packet) {
	defer close(packets)
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(p.opts.Delay)}
	}
}

func (p *Proxy) awaitRelease(way Direction) {
	for released := p.holdOn(way); released != nil; released = p.holdOn(way) {
		select {
		case <-released:
		case <-p.ended:
			return
		}
	}
}

// holdOn returns one of the holds that stop a direction, or nil.
func (p *Proxy) holdOn(way Direction) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	for released, held := range p.holds {
		if held&way != 0 {
			return released
		}
	}
	return nil
}

// Hold keeps back the data of all connections, also of new ones, until release is first called.
// The connections stay open, and neither side notices.
func (p *Proxy) Hold(way Direction) (release func()) {
	released := make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds[released] = way
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.holds, released)
		close(released)
	})
}

// Redirect sends new connections to another host and port. Open connections stay.
func (p *Proxy) Redirect(server string) { p.Balance(func() string { return server }) }

// Balance sends each new connection to the host and port that pick returns.
func (p *Proxy) Balance(pick func() string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pick = pick
}

// Cut closes all connections.
func (p *Proxy) Cut() { p.endLinks(link.close) }

// Reset ends all connections with a TCP reset, which loses what was on its way.
func (p *Proxy) Reset() { p.endLinks(link.reset) }

func (p *Proxy) endLinks(end func(link)) {
	p.mu.Lock()
	links := p.links
	p.links = map[link]bool{}
	p.cuts += len(links)
	p.mu.Unlock()
	for l := range links {
		end(l)
	}
}

// Cuts returns how many connections [Proxy.Cut] and [Proxy.Reset] have ended.
func (p *Proxy) Cuts() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cuts
}
