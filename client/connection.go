package client

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/wire"
)

// closeMoving says that the client goes to another node, at the time that the server gave it.
const closeMoving websocket.StatusCode = 4004

// connection is one connection to the server. Two goroutines serve it: the reader, which is Run's,
// takes messages and runs callbacks; the writer sends what is queued and does what is due.
type connection struct {
	// Set by newConnection, then read-only.
	c      *Client
	ws     *websocket.Conn
	hard   context.Context // ends reads and writes at once
	cancel context.CancelFunc

	work sync.WaitGroup // all goroutines but the reader
	// calling holds an element while a message is taken and its callbacks run. It comes before
	// Client.mu. A mutex would stop the time of programs that are tested with testing/synctest.
	calling chan struct{}

	// Guarded by Client.mu: what the server has said in its welcome.
	welcomed time.Time // when it came; zero before
	limits   wire.Announced
	session  string
	actor    string
	ordered  bool
	standby  bool // the server can keep a subscription that a row guard has rejected

	// Guarded by Client.mu.
	authorization string           // the credential that was sent last
	lanes         map[string]*lane // by channel
	published     uint64           // counts queued publications

	// Guarded by Client.mu: the parts of a connection.
	queue      queue
	pulse      pulse
	patience   patience
	renewal    renewal
	commits    commits
	unanswered map[string]*publication // those that were sent and wait for their answer, by id
	reach      *reach                  // the next one; nil if none waits to be sent
	reaches    map[string]*reach       // those that were sent, by id

	// Guarded by Client.mu: what is due when. Zero means never.
	retryAt time.Time // the first subscription with a delay is asked for again
	ackAt   time.Time // the next acknowledgement
	leaveAt time.Time // the client goes, because the server has asked for it

	// Guarded by Client.mu: the end.
	why  error // why this side has ended the connection
	mute bool  // the writer has ended
}

func newConnection(c *Client, ws *websocket.Conn) *connection {
	now := time.Now()
	conn := &connection{c: c, ws: ws, queue: newQueue(now), pulse: newPulse(now, c.wall()), unanswered: map[string]*publication{}, reaches: map[string]*reach{}, calling: make(chan struct{}, 1)}
	conn.lanes = map[string]*lane{}
	conn.hard, conn.cancel = context.WithCancel(context.Background())
	conn.queue.push(c.hello())
	return conn
}

// hello is the first frame of a connection, and each beat.
func (c *Client) hello() command {
	return ready(encode(outgoing{Type: wire.TypeHello, Protocol: wire.Version, Client: c.id, Build: c.opts.Build}))
}

// serve runs the connection to its end. When it returns all its goroutines have stopped.
func (conn *connection) serve(ctx context.Context) ending {
	writing, stopWriter := context.WithCancel(ctx)
	conn.work.Go(func() { conn.write(writing) })
	// When ctx has ended, the close has a moment to be answered.
	stopLate := context.AfterFunc(ctx, func() { time.AfterFunc(closeWait, conn.cancel) })
	defer stopLate()
	err := conn.read()

	conn.c.mu.Lock()
	if conn.why == nil {
		conn.why = err // so the writer does not close the connection
	}
	end := ending{err: conn.why, after: -1, welcomed: conn.welcomed}
	if !conn.leaveAt.IsZero() {
		end.after = max(0, time.Until(conn.leaveAt))
	}
	conn.detachLocked()
	conn.c.mu.Unlock()
	stopWriter()
	conn.cancel()
	_ = conn.ws.CloseNow()
	conn.work.Wait()
	return end
}

// detachLocked tells publications and subscriptions that the connection has ended.
func (conn *connection) detachLocked() {
	c := conn.c
	for _, cmd := range conn.queue.commands {
		if p, ok := cmd.(*publication); ok {
			p.finish(outcome{err: ErrNotSent})
		}
	}
	for _, l := range conn.lanes {
		for _, p := range l.held {
			p.finish(outcome{err: ErrNotSent})
		}
	}
	clear(conn.lanes)
	for _, p := range conn.unanswered {
		p.finish(c.lostLocked(p))
	}
	conn.queue.commands, conn.queue.routine, conn.unanswered = nil, nil, nil
	if conn.reach != nil {
		conn.reach.finishLocked(errAskAgain)
	}
	for _, r := range conn.reaches {
		r.finishLocked(errAskAgain)
	}
	if c.conn != conn { // never welcomed
		return
	}
	c.conn = nil
	c.announceLocked()
	for _, s := range c.subs {
		s.disconnectedLocked()
	}
}

// read takes messages until the connection ends.
func (conn *connection) read() error {
	for {
		typ, r, err := conn.ws.Reader(conn.hard)
		if err != nil {
			return err
		}
		data, whole, err := conn.receive(listener{r, conn})
		if err != nil {
			return err
		}
		conn.c.mu.Lock()
		conn.pulse.busy = true
		conn.c.mu.Unlock()
		if typ == websocket.MessageText { // binary frames are of a later version
			if m, err := decode(data, whole); err != nil {
				conn.c.log.Warn("invalid frame from the server", "error", err)
			} else {
				conn.take(m)
			}
		}
		conn.c.mu.Lock()
		now := time.Now()
		conn.pulse.heard, conn.pulse.busy, conn.patience.since = now, false, now
		conn.c.mu.Unlock()
		conn.queue.poke()
	}
}

// listener reads a message. Each part of it is a sign of life: on a slow line a large message takes
// long.
type listener struct {
	io.Reader
	conn *connection
}

func (l listener) Read(p []byte) (int, error) {
	n, err := l.Reader.Read(p)
	l.conn.c.mu.Lock()
	defer l.conn.c.mu.Unlock()
	now := time.Now()
	l.conn.pulse.heard, l.conn.pulse.probed = now, time.Time{}
	l.conn.patience.stop(now)
	return n, err
}

// write sends what is queued and does what is due, until the connection ends or has to be closed.
func (conn *connection) write(ctx context.Context) {
	defer conn.fallSilent()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		if ctx.Err() != nil {
			conn.close(websocket.StatusNormalClosure, "", ctx.Err())
			return
		}
		frame, wait, end := conn.next()
		switch {
		case end != nil:
			conn.close(end.code, end.reason, errors.New(end.reason))
			return
		case frame != nil:
			if err := conn.send(frame); err != nil {
				conn.cancel() // ends the reader too
				return
			}
			continue
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
		case <-conn.queue.wake:
		case <-timer.C:
		}
	}
}

// fallSilent lets go of publications that wait for no answer: a callback may wait for them, and the
// reader for the callback.
func (conn *connection) fallSilent() {
	conn.c.mu.Lock()
	defer conn.c.mu.Unlock()
	conn.mute = true
	for _, cmd := range conn.queue.commands {
		if p, ok := cmd.(*publication); ok && p.noWait {
			p.finish(outcome{err: ErrNotSent})
		}
	}
}

// closing is a close by the writer.
type closing struct {
	code   websocket.StatusCode
	reason string
}

// next returns what the writer has to do: send a frame, close the connection, or wait.
func (conn *connection) next() (frame []byte, wait time.Duration, end *closing) {
	conn.c.mu.Lock()
	defer conn.c.mu.Unlock()
	now := time.Now()
	if end = conn.closingLocked(now); end != nil {
		return nil, 0, end
	}
	if conn.leavingLocked(now) { // nothing more is sent, and the last answers are under way
		return nil, conn.leaveAt.Add(answerWait).Sub(now), nil
	}
	wait = conn.pulse.wait(now)
	if !conn.welcomed.IsZero() {
		wait = conn.dueLocked(now)
	}
	conn.resumeLocked(now)
	frame, paced := conn.queue.next(now)
	return frame, min(wait, paced, conn.untilResumeLocked(now)), nil
}

// leavingLocked reports whether the time has come at which the server wants the client to go.
func (conn *connection) leavingLocked(now time.Time) bool {
	return !conn.leaveAt.IsZero() && !now.Before(conn.leaveAt)
}

// closingLocked returns how the connection must be closed now, or nil.
func (conn *connection) closingLocked(now time.Time) *closing {
	switch {
	case conn.leavingLocked(now) && (len(conn.unanswered) == 0 || now.Sub(conn.leaveAt) >= answerWait):
		return &closing{closeMoving, "moving"}
	case !conn.pulse.silent(now):
		return nil
	case conn.welcomed.IsZero():
		return &closing{websocket.StatusCode(wire.CloseServerSilent), "no welcome"}
	}
	return &closing{websocket.StatusCode(wire.CloseServerSilent), "server silent"}
}

// dueLocked does what the time has come for, and returns how long nothing else is due.
func (conn *connection) dueLocked(now time.Time) time.Duration {
	conn.beatLocked(now)
	conn.retryLocked(now)
	conn.ackLocked(now)
	conn.renewLocked(now)
	wait := conn.pulse.wait(now)
	for _, t := range []time.Time{conn.leaveAt, conn.retryAt, conn.ackAt, conn.renewal.at, conn.showLateLocked(now), conn.giveUpLocked(now)} {
		if !t.IsZero() {
			wait = min(wait, t.Sub(now))
		}
	}
	return max(wait, 0)
}

// beatLocked sends a beat when it is due, and asks again for the subscriptions that need it.
func (conn *connection) beatLocked(now time.Time) {
	due, slept := conn.pulse.beat(now, conn.c.wall())
	if !due {
		return
	}
	conn.queue.insert(0, conn.c.hello())
	for _, s := range conn.c.orderedLocked() {
		again := s.phase == live && s.source.beatLocked(slept)
		if again || s.lateLocked(now, conn.pulse.interval) {
			s.askInTurnLocked()
		}
	}
}

// retryLocked asks again for the subscriptions whose delay is over.
func (conn *connection) retryLocked(now time.Time) {
	if conn.retryAt.IsZero() || now.Before(conn.retryAt) {
		return
	}
	conn.retryAt = time.Time{}
	for _, s := range conn.c.orderedLocked() {
		switch {
		case s.retryAt.IsZero():
		case now.Before(s.retryAt):
			conn.retryAt = earliest(conn.retryAt, s.retryAt)
		default:
			s.askInTurnLocked()
		}
	}
}

// ackLocked queues the acknowledgements that are due.
func (conn *connection) ackLocked(now time.Time) {
	if conn.ackAt.IsZero() || now.Before(conn.ackAt) {
		return
	}
	conn.ackAt = time.Time{}
	for _, s := range conn.c.channels {
		s.ackLocked()
	}
}

// earliest returns the earlier of two times, of which a may be zero: none.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

// send writes a frame. On a slow line a large one takes long, so writeTimeout is for each part of
// it. Answers to the server's pings go between the parts.
func (conn *connection) send(frame []byte) error {
	ctx, cancel := context.WithCancel(conn.hard)
	defer cancel()
	timer := time.AfterFunc(writeTimeout, cancel)
	defer timer.Stop()
	if len(frame) <= partBytes {
		return conn.ws.Write(ctx, websocket.MessageText, frame)
	}
	began := time.Now()
	w, err := conn.ws.Writer(ctx, websocket.MessageText)
	if err != nil {
		return err
	}
	for part := range slices.Chunk(frame, partBytes) {
		if _, err := w.Write(part); err != nil {
			return err
		}
		timer.Reset(writeTimeout)
	}
	err = w.Close()
	conn.c.mu.Lock()
	defer conn.c.mu.Unlock()
	took := time.Since(began)
	conn.pulse.spoke(took)
	conn.patience.spent -= took
	return err
}

// close ends the connection, unless it has ended, and gives the server a moment to answer.
func (conn *connection) close(code websocket.StatusCode, reason string, why error) {
	conn.c.mu.Lock()
	ended := conn.why != nil
	if !ended {
		conn.why = why
	}
	conn.c.mu.Unlock()
	if ended {
		return
	}
	timer := time.AfterFunc(closeWait, conn.cancel)
	defer timer.Stop()
	_ = conn.ws.Close(code, reason)
}
