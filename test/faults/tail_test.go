package faults

import (
	"context"
	"net"
	"strings"
	"sync"
	"unicode"
)

// tail keeps the end of what is written to it, for the report of a failure. It may be used
// concurrently.
type tail struct {
	size int // in bytes

	mu   sync.Mutex // guards below
	kept []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kept = append(t.kept, p...)
	t.kept = t.kept[max(0, len(t.kept)-t.size):]
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.kept)
}

// recordedConn copies what it reads to a tail.
type recordedConn struct {
	net.Conn
	received *tail
}

func (c recordedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	_, _ = c.received.Write(p[:n])
	return n, err
}

// recordingDialer returns a dial function whose connections copy what they read to received.
func recordingDialer(received *tail) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return recordedConn{conn, received}, nil
	}
}

// textFrames makes a server's WebSocket frames readable, one on each line. A frame may end with a
// stray character from the header of the next one.
func textFrames(received string) string {
	printable := strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, received)
	return strings.ReplaceAll(printable, `{"type":`, "\n"+`{"type":`)
}
