// Package sse streams a channel or a live query as server-sent events.
//
// A stream is an ordinary session with one subscription, attached to the hub through an in-memory
// pipe. Guards, limits, backpressure, token expiry, disconnects and draining therefore apply as
// they do to a WebSocket.
package sse

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/protocol/native"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/wire"
)

const typeClosed = "closed"

// Framing ends each frame in the pipe with a NUL, which JSON cannot contain.
func Framing() hub.Framing {
	return hub.Framing{
		Message: func(dst, payload []byte) []byte { return append(append(dst, payload...), 0) },
		Ping:    []byte{0},
		Close:   func(r hub.Reason) []byte { return append(wire.Reply{Type: typeClosed, Cause: r.Text}.Encode(), 0) },
	}
}

// Dialect is the native protocol for clients that cannot send.
type Dialect struct{ native.Dialect }

// Traits implements [dialect.Dialect].
func (*Dialect) Traits() dialect.Traits { return dialect.Traits{Resumes: true} }

// Open implements [dialect.Dialect].
func (d *Dialect) Open(*http.Request) dialect.Conversation { return d }

// Say omits reconnect requests, so that a draining node closes the stream instead.
func (d *Dialect) Say(s dialect.Said) [][]byte {
	if r, ok := s.(wire.Reply); ok && r.Type == wire.TypeReconnect {
		return nil
	}
	return d.Dialect.Say(s)
}

// Stream is one subscription. It is not safe for concurrent use.
type Stream struct {
	Session *session.Session
	pipe    net.Conn
	epoch   string
}

// Open begins a session. The caller must call [Stream.Serve].
func Open(sessions *session.Server, form hub.Form, r *http.Request, g *access.Grant) (*Stream, error) {
	ours, theirs := net.Pipe()
	c, err := sessions.Hub.Attach(r.Context(), form, func() (net.Conn, []byte, error) { return theirs, nil, nil })
	if err != nil {
		return nil, err
	}
	return &Stream{Session: sessions.Serve(c, sessions.Dialects[form].Open(r), g, access.Address(r.RemoteAddr)), pipe: ours}, nil
}

// frame is what a stream reads of a native frame.
type frame struct {
	Type, Epoch, Cause, Reason string
	Code                       wire.Code
	RetryAfterMs               int64
	Offset, Version            *uint64
}

// Serve subscribes and writes events until ctx or the subscription ends. If it returns an error, it
// has written nothing.
func (s *Stream) Serve(ctx context.Context, w http.ResponseWriter, subscribe []byte, writeTimeout time.Duration) error {
	stop := func() { _ = s.pipe.Close() }
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	s.Session.Conn().Receive(false, subscribe)

	in := bufio.NewReader(s.pipe)
	f, data := read(in)
	for f.Type == "" {
		f, data = read(in)
	}
	if f.Type != wire.TypeSubscribed {
		if f.Code == "" {
			return wire.Busy(wire.CodeDraining, "the connection was closed: "+f.Cause)
		}
		return &wire.Error{Code: f.Code, Message: f.Cause, Reason: f.Reason, Retry: time.Duration(f.RetryAfterMs) * time.Millisecond}
	}
	events := browser.BeginEvents(w, "no-store", writeTimeout)
	for ; ; f, data = read(in) {
		err := s.send(events, f, data)
		if err == nil && in.Buffered() == 0 {
			err = events.Flush()
		}
		if err != nil || f.Type == typeClosed || f.Type == wire.TypeUnsubscribed {
			return nil
		}
	}
}

// read returns the next frame. A ping has no type.
func read(in *bufio.Reader) (f frame, data []byte) {
	data, err := in.ReadBytes(0)
	if err != nil {
		data = Framing().Close(hub.Reason{Text: "stream ended"})
	}
	data = data[:len(data)-1]
	_ = json.Unmarshal(data, &f) // only a ping is not JSON
	return f, data
}

func (s *Stream) send(events *browser.Events, f frame, data []byte) error {
	if f.Type == "" {
		return events.KeepAlive()
	}
	var line bytes.Buffer
	_ = json.Compact(&line, data) // Clients get each frame in one field.
	event := browser.Event{Type: f.Type, Data: line.Bytes()}
	s.epoch = cmp.Or(f.Epoch, s.epoch)
	if position := cmp.Or(f.Offset, f.Version); position != nil && s.epoch != "" {
		event.ID = fmt.Sprintf("%d@%s", *position, s.epoch)
	}
	return events.Send(event)
}

// parseID parses the id of an event.
func parseID(id string) (offset uint64, epoch string, err error) {
	number, epoch, _ := strings.Cut(id, "@")
	if offset, err = strconv.ParseUint(number, 10, 64); err != nil || epoch == "" {
		return 0, "", errors.New("not OFFSET@EPOCH")
	}
	return offset, epoch, nil
}
