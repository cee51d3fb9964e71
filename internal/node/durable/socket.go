package durable

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/coder/websocket"
)

// A browser has six HTTP/1.1 connections to a host, so six event streams would block the page's
// mutations. WebSockets do not count toward that, so the same URL also accepts one. The server
// sends a binary message for each batch: the control object as JSON, a line feed, and the body. An
// error is a text message with a problem document, because a page cannot read a failed handshake.

const subprotocol = "tidewire.1"

func wantsSocket(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
}

// accept returns nil if it has answered a malformed handshake.
func accept(w http.ResponseWriter, r *http.Request) *websocket.Conn {
	// The origin has been checked against the node's own list.
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{subprotocol}, InsecureSkipVerify: true})
	if err != nil {
		return nil
	}
	return conn
}

func (s *Streams) send(conn *websocket.Conn, kind websocket.MessageType, message []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), s.WriteTimeout)
	defer cancel()
	return conn.Write(ctx, kind, message)
}

// finish tells the client an error, if there is one, and closes the connection.
func (s *Streams) finish(conn *websocket.Conn, failure error) {
	if failure != nil {
		problem, _ := json.Marshal(s.Problems.Describe(failure)) // A problem without a record always encodes.
		_ = s.send(conn, websocket.MessageText, problem)         // The client has gone.
	}
	_ = conn.Close(websocket.StatusNormalClosure, "")
}

func (s *Streams) rejectSocket(w http.ResponseWriter, r *http.Request, failure error) {
	if conn := accept(w, r); conn != nil {
		s.finish(conn, failure)
	}
}

func (x exchange) serveSocket(ctx context.Context, rd *reader, first batch) {
	conn := accept(x.w, x.r)
	if conn == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(conn.CloseRead(context.Background()), cancel)()
	contentType := first.end.state.contentType
	err := x.follow(ctx, rd, first, func(b batch) error {
		c := controlOf(b)
		c.ContentType = contentType
		contentType = ""              // Only the first message has it.
		message, _ := json.Marshal(c) // Strings and booleans always encode.
		message = append(message, '\n')
		if len(b.pieces) > 0 {
			message = append(message, b.body()...)
		}
		return x.streams.send(conn, websocket.MessageBinary, message)
	})
	if ctx.Err() != nil { // The client resumes, and the guards decide again.
		err = nil
	}
	x.streams.finish(conn, err)
}
