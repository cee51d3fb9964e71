package hub

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
)

// Lines is a framing made up for these tests. A message is a line, a ping an empty one, and a close
// the last one, which begins with a full stop. The peer answers a ping with an empty line.
var Lines = Framing{
	Message: func(dst, payload []byte) []byte { return append(append(dst, payload...), '\n') },
	Ping:    []byte("\n"),
	Close:   func(r Reason) []byte { return fmt.Appendf(nil, ".%d %s\n", r.Code, r.Text) },
	Read: func(c *Conn, data []byte) (taken int, end *Reason) {
		for {
			line, _, whole := bytes.Cut(data[taken:], []byte("\n"))
			if !whole {
				return taken, nil
			}
			taken += len(line) + 1
			switch {
			case len(line) == 0:
			case line[0] == '.':
				end := Reason{Remote: true}
				_, _ = fmt.Sscanf(string(line), ".%d %s", &end.Code, &end.Text)
				return taken, &end
			default:
				c.Receive(false, line)
			}
		}
	},
}

// The forms of these tests.
const (
	inWebSocket Form = iota
	inLines
	writingOnly
)

// peer is the other end of a connection. A peer that does not read is a slow consumer, since a pipe
// holds nothing.
type peer struct {
	*testing.T
	form   Form
	conn   net.Conn
	r      *bufio.Reader
	server *Conn
	closed chan Reason
	got    []string // what the handler got
}

func (p *peer) Message(_ *Conn, _ bool, data []byte) { p.got = append(p.got, string(data)) }
func (p *peer) Closed(_ *Conn, r Reason)             { p.closed <- r }

func attachPipe(t *testing.T, h *Hub, form Form) *peer {
	t.Helper()
	there, here := net.Pipe()
	c, err := h.Attach(t.Context(), form, func() (net.Conn, []byte, error) { return here, nil, nil })
	if err != nil {
		t.Fatal(err)
	}
	c.lastPing = h.now() // as in simForm
	p := &peer{T: t, form: form, conn: there, r: bufio.NewReader(there), server: c, closed: make(chan Reason, 1)}
	c.Start(p)
	return p
}

// heard reads until nothing comes for a while, and returns each message, "ping", "close" with its
// reason, and "end".
func (p *peer) heard() (all []string) {
	defer synctest.Wait() // what the hub does meanwhile comes before what the test does next
	for {
		_ = p.conn.SetReadDeadline(time.Now().Add(time.Millisecond))
		next, err := p.next()
		switch {
		case errors.Is(err, io.EOF):
			return append(all, "end")
		case err != nil:
			return all
		}
		all = append(all, next)
	}
}

func (p *peer) next() (string, error) {
	if p.form != inWebSocket {
		line, err := p.r.ReadString('\n')
		line = strings.TrimSuffix(line, "\n")
		switch {
		case err != nil:
			return "", err
		case line == "":
			return "ping", nil
		case line[0] == '.':
			return "close " + line[1:], nil
		}
		return line, nil
	}
	h, err := ws.ReadHeader(p.r)
	if err != nil {
		return "", err
	}
	payload := make([]byte, h.Length)
	if _, err := io.ReadFull(p.r, payload); err != nil {
		return "", err
	}
	switch h.OpCode {
	case ws.OpPing:
		return "ping", nil
	case ws.OpClose:
		return fmt.Sprintf("close %d %s", binary.BigEndian.Uint16(payload), payload[2:]), nil
	}
	return string(payload), nil
}

func (p *peer) write(op ws.OpCode, payload, line string) {
	data := []byte(line + "\n")
	if p.form == inWebSocket {
		data = mask(op, payload)
	}
	if _, err := p.conn.Write(data); err != nil {
		p.Errorf("write: %v", err)
	}
}

func (p *peer) send(text string) { p.write(ws.OpText, text, text) }
func (p *peer) pong()            { p.write(ws.OpPong, "", "") }
func (p *peer) close()           { p.write(ws.OpClose, "\x03\xe8bye", ".1000 bye") }

// inBoth runs a test with two members of the channel "c" whose framings differ. What it shows for
// one must hold for the other.
func inBoth(t *testing.T, opts Options, test func(t *testing.T, h *Hub, both []*peer)) {
	t.Helper()
	opts.Framings = map[Form]Framing{inLines: Lines}
	opts.Skipped = tellSkipped
	sim(t, opts, func(t *testing.T, h *Hub) {
		h.serveNow()
		both := []*peer{attachPipe(t, h, inWebSocket), attachPipe(t, h, inLines)}
		for _, p := range both {
			if err := p.server.JoinLog("c", Everyone, []byte("joined"), LogOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		for _, p := range both {
			wantHeard(t, p, "joined")
		}
		test(t, h, both)
		for _, p := range both {
			_ = p.conn.Close()
		}
	})
}

// serveNow lets connections in without Run.
func (h *Hub) serveNow() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running = true
	close(h.ready)
}

func wantHeard(t *testing.T, p *peer, want ...string) {
	t.Helper()
	if got := p.heard(); !slices.Equal(got, want) {
		t.Errorf("form %d heard %q, want %q", p.form, got, want)
	}
}

func TestEveryPolicyInEveryFraming(t *testing.T) {
	// The first message is with the socket already, and three find room behind it.
	for _, tt := range []struct {
		policy Policy
		want   []string
	}{
		{Disconnect, []string{"1", "close 1013 backpressure", "end"}},
		{DropNewest, []string{"1", "2", "3", "4", "skip c 4"}},
		{DropOldest, []string{"1", "skip c 4", "6", "7", "8"}},
		{Latest, []string{"1", "8"}},
		{CatchUp, []string{"1", "2", "3", "4", "5", "6", "7", "8"}},
	} {
		t.Run(tt.policy.String(), func(t *testing.T) {
			log := make([]Replayed, 0, 8)
			opts := Options{QueueMessages: 4}
			if tt.policy == CatchUp {
				opts.ReadLog = func(_ *Conn, _ string, after Position, limit int) ([]Replayed, bool, error) {
					next := log[after.Offset:]
					return next[:min(len(next), limit)], len(next) <= limit, nil
				}
			}
			inBoth(t, opts, func(t *testing.T, h *Hub, both []*peer) {
				for i := range 8 {
					payload := fmt.Append(nil, i+1)
					m := Message{Encode: text(i + 1), Policy: tt.policy}
					if tt.policy == CatchUp {
						m.Offset = uint64(i + 1)
						log = append(log, Replayed{Offset: m.Offset, Payload: payload})
					}
					_, _ = h.Publish("c", m)
					synctest.Wait()
				}
				for _, p := range both {
					got := p.heard()
					if tt.policy == Disconnect { // the socket ends a second after the close
						time.Sleep(2 * time.Second)
						got = append(got, p.heard()...)
					}
					if !slices.Equal(got, tt.want) {
						t.Errorf("form %d heard %q, want %q", p.form, got, tt.want)
					}
				}
			})
		})
	}
}

func TestMessagesAndClosesFromPeersInEveryFraming(t *testing.T) {
	inBoth(t, Options{MaxMessageBytes: 100}, func(t *testing.T, h *Hub, both []*peer) {
		for _, p := range both {
			largest := strings.Repeat("x", 100)
			p.send("hello")
			p.send(largest)
			p.close()
			wantHeard(t, p, "close 1000 bye", "end")
			if want := []string{"hello", largest}; !slices.Equal(p.got, want) {
				t.Errorf("form %d: the handler got %q, want %q", p.form, p.got, want)
			}
			if r, want := <-p.closed, (Reason{Code: 1000, Text: "bye", Remote: true}); r != want {
				t.Errorf("form %d: closed with %+v, want %+v", p.form, r, want)
			}
		}
	})
}

func TestMessageTooBigInEveryFraming(t *testing.T) {
	for _, size := range []int{101, 3000} { // in one read, and in several
		inBoth(t, Options{MaxMessageBytes: 100}, func(t *testing.T, h *Hub, both []*peer) {
			for _, p := range both {
				go p.send(strings.Repeat("x", size))
				wantHeard(t, p, "close 1009 message too big")
				if len(p.got) > 0 {
					t.Errorf("form %d: the handler got %q", p.form, p.got)
				}
			}
		})
	}
}

func TestHeartbeatAndTimeoutsInEveryFraming(t *testing.T) {
	opts := Options{HeartbeatInterval: 10 * time.Second, PongTimeout: 25 * time.Second, WriteTimeout: 5 * time.Second}
	t.Run("a peer that answers stays", func(t *testing.T) {
		inBoth(t, opts, func(t *testing.T, h *Hub, both []*peer) {
			pings := map[Form]int{}
			for range 60 {
				time.Sleep(time.Second)
				for _, p := range both {
					for _, what := range p.heard() {
						if what != "ping" {
							t.Fatalf("form %d heard %q", p.form, what)
						}
						pings[p.form]++
						p.pong()
					}
				}
			}
			for form, n := range pings {
				if n < 5 || n > 7 {
					t.Errorf("form %d: %d pings in a minute", form, n)
				}
			}
			if len(pings) != 2 {
				t.Errorf("pings by form: %v", pings)
			}
		})
	})
	t.Run("a silent peer is dead", func(t *testing.T) {
		inBoth(t, opts, func(t *testing.T, h *Hub, both []*peer) {
			for range 30 {
				time.Sleep(time.Second)
				for _, p := range both {
					p.heard()
				}
			}
			if n := h.Stats().PongTimeouts; n != 2 {
				t.Errorf("PongTimeouts = %d, want 2", n)
			}
		})
	})
	t.Run("a socket that takes nothing is closed", func(t *testing.T) {
		inBoth(t, opts, func(t *testing.T, h *Hub, both []*peer) {
			_, _ = h.Publish("c", Message{Encode: text("x")})
			time.Sleep(7 * time.Second)
			for _, p := range both {
				wantHeard(t, p, "end")
			}
			if n := h.Stats().WriteTimeouts; n != 2 {
				t.Errorf("WriteTimeouts = %d, want 2", n)
			}
		})
	})
	t.Run("an idle peer is sent away", func(t *testing.T) {
		inBoth(t, opts, func(t *testing.T, h *Hub, both []*peer) {
			for _, p := range both {
				p.server.SetIdle(time.Second, 4000, "say something")
			}
			time.Sleep(3 * time.Second)
			for _, p := range both {
				if got := p.heard(); !slices.Contains(got, "close 4000 say something") {
					t.Errorf("form %d heard %q", p.form, got)
				}
			}
		})
	})
}

func TestAttachTakesAPlaceFirst(t *testing.T) {
	inBoth(t, Options{MaxConns: 2}, func(t *testing.T, h *Hub, both []*peer) {
		take := func() (net.Conn, []byte, error) {
			t.Error("the socket was taken though there is no place")
			return nil, nil, io.EOF
		}
		if _, err := h.Attach(t.Context(), inLines, take); !errors.Is(err, ErrConnLimit) {
			t.Errorf("Attach = %v, want %v", err, ErrConnLimit)
		}
		both[1].close()
		both[1].heard()
		synctest.Wait()
		if _, err := h.Attach(t.Context(), inLines, func() (net.Conn, []byte, error) { return nil, nil, io.EOF }); !errors.Is(err, io.EOF) {
			t.Errorf("Attach = %v, want the error of take", err)
		}
		_ = attachPipe(t, h, inLines).conn.Close() // the place is free again
	})
}

func TestPingMayBeAMessage(t *testing.T) {
	own := WebSocket()
	own.Ping = own.Message(nil, []byte("{}"))
	opts := Options{HeartbeatInterval: time.Second, Framings: map[Form]Framing{inWebSocket: own}}
	sim(t, opts, func(t *testing.T, h *Hub) {
		_, l := simConn(h, -1, nil)
		time.Sleep(2 * time.Second)
		if got := l.frames(t); len(got) == 0 || got[0] != "{}" {
			t.Errorf("the peer got %q, want {}", got)
		}
	})
}

// A form without Read, Ping and Close is enough for a stream of events over HTTP.
func TestConnectionThatOnlyWrites(t *testing.T) {
	opts := Options{PongTimeout: 10 * time.Second, Framings: map[Form]Framing{writingOnly: {Message: Lines.Message}}}
	sim(t, opts, func(t *testing.T, h *Hub) {
		h.serveNow()
		p := attachPipe(t, h, writingOnly)
		p.send("nobody reads this")
		time.Sleep(time.Minute)
		_, _ = h.Broadcast(Message{Encode: text("still here")})
		wantHeard(t, p, "still here")
		p.server.Close(1000, "")
		time.Sleep(2 * time.Second)
		wantHeard(t, p, "end")
		if len(p.got) > 0 {
			t.Errorf("the handler got %q", p.got)
		}
	})
}
