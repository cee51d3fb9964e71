package fallback

import (
	"bytes"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gobwas/ws"

	"github.com/tidewire/tidewire/wire"
)

// window is the size of the unacknowledged frames at which a link takes no more. One frame may
// exceed it.
const window = 256 << 10

// linkState only moves down this list, and may skip a state.
type linkState uint8

const (
	linkOpen    linkState = iota
	linkRevoked           // The client may get no more frames, and the close code is yet to come.
	linkFlushed           // The hub has written everything, including the close code.
	linkClosed            // The hub has let go of the link.
)

// link stands for a socket between the hub and the requests of one client. The hub uses it as a
// [net.Conn]: it reads what the client has sent from a pipe, and writes to the backlog. Its methods
// may be called from any goroutine.
type link struct {
	// Set before the hub starts the connection, then read-only.
	net.Conn               // the hub's end of the pipe
	toHub    net.Conn      // the other end
	patience time.Duration // of a full backlog

	polls atomic.Bool // The latest receive request was not for a stream.

	sending  sync.Mutex // serializes send requests, and guards received
	received uint64     // frames from the client

	mu         sync.Mutex // guards below
	changed    sync.Cond
	state      linkState
	backlog    backlog
	receiver   *receiver // the latest receive request
	closeEvent []byte    // complete in the state linkFlushed
	// onClose is called once, while the hub holds the connection's lock.
	onClose func(hasCloseCode bool)
}

func newLink(patience time.Duration) *link {
	l := &link{patience: patience}
	l.Conn, l.toHub = net.Pipe()
	l.changed.L = &l.mu
	return l
}

// Write adds frames to the backlog, and waits while that is full.
func (l *link) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closeEvent != nil {
		l.closeEvent = append(l.closeEvent, p...)
		return len(p), nil
	}
	frames, event, closes := bytes.Cut(p, []byte{closeMark})
	if len(frames) > 0 && !l.awaitRoomLocked() {
		return 0, os.ErrDeadlineExceeded
	}
	switch l.state {
	case linkClosed:
		return 0, net.ErrClosed
	case linkOpen:
		l.backlog.add(frames)
		l.changed.Broadcast()
	}
	if closes {
		l.closeEvent = append([]byte{}, event...)
	}
	return len(p), nil
}

// awaitRoomLocked reports false if the backlog stays full for too long.
func (l *link) awaitRoomLocked() bool {
	if l.backlog.whole < window {
		return true
	}
	late := false
	timer := time.AfterFunc(l.patience, func() { l.change(func() { late = true }) })
	defer timer.Stop()
	for l.backlog.whole >= window && !late {
		l.changed.Wait()
	}
	return l.backlog.whole < window
}

// SetWriteDeadline does nothing. A socket shows progress with each packet, but a client
// acknowledges only once it has a whole response, so a link has its own, longer patience.
func (l *link) SetWriteDeadline(time.Time) error { return nil }

// CloseWrite is the hub's signal that it has written the close code.
func (l *link) CloseWrite() error {
	l.change(func() { l.state = max(l.state, linkFlushed) })
	return nil
}

// Close drops the frames that the client has not fetched, as a socket that is closed does.
func (l *link) Close() error {
	var onClose func(bool)
	var hasCloseCode bool
	l.change(func() {
		if l.state < linkFlushed {
			l.closeEvent = nil
		}
		l.state = linkClosed
		l.backlog.discard()
		hasCloseCode = l.closeEvent != nil
		onClose = l.onClose
		l.onClose = nil // It refers to the session, which is not kept with the close code.
	})
	if onClose != nil {
		onClose(hasCloseCode)
	}
	return l.Conn.Close()
}

// revoke drops the frames that the client has not fetched, and all that the hub still writes.
func (l *link) revoke() {
	l.change(func() {
		l.state = max(l.state, linkRevoked)
		l.backlog.discard()
	})
}

// change edits the link under its lock, and wakes those who wait.
func (l *link) change(edit func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	edit()
	l.changed.Broadcast()
}

// send gives the hub those frames of a request that it has not had, and then the close code, if
// there is one. seq is the number of frames that the client sent before these.
func (l *link) send(seq uint64, frames []string, end *closing) error {
	l.sending.Lock()
	defer l.sending.Unlock()
	if seq > l.received {
		return wire.Errorf(wire.CodeBodyInvalid, "seq is %d, but only %d frames have arrived; send the missing ones first", seq, l.received)
	}
	repeated := min(l.received-seq, uint64(len(frames)))
	var b bytes.Buffer
	for _, frame := range frames[repeated:] {
		writeClientFrame(&b, ws.OpText, frame)
		l.received++
	}
	if end != nil {
		writeClientFrame(&b, ws.OpClose, end.payload())
	}
	// The pipe fails only once the connection is closed. The client learns why by receiving.
	_, _ = b.WriteTo(l.toHub)
	return nil
}

// pong tells the hub that the client is there.
func (l *link) pong() {
	var b bytes.Buffer
	writeClientFrame(&b, ws.OpPong, "")
	_, _ = b.WriteTo(l.toHub) // The pipe fails only once the connection is closed.
}
