package main

import (
	"sync"
	"time"

	"github.com/gorilla/websocket"
)

// socket is a client's connection, to which several goroutines may write.
type socket struct {
	conn    *websocket.Conn
	sending sync.Mutex // allows one writer of conn at a time
}

func (s *socket) send(frame string) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.conn.WriteMessage(websocket.TextMessage, []byte(frame))
}

func (s *socket) sendAll(frames []string) error {
	for _, frame := range frames {
		if err := s.send(frame); err != nil {
			return err
		}
	}
	return nil
}

// sendHeartbeats keeps the connection open. They are rarer than those of real clients, so that a
// short measurement has only the cost of its writes.
func (s *socket) sendHeartbeats(frame string, ended <-chan struct{}) {
	for {
		select {
		case <-ended:
			return
		case <-time.After(90 * time.Second):
			_ = s.send(frame) // the reader reports a broken connection
		}
	}
}
