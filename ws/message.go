package ws

import (
	"fmt"
	"time"

	"github.com/tidewire/tidewire/wire"
)

// MessageType says what a [Message] is.
type MessageType string

// The types of messages.
const (
	TypeProcessOutput MessageType = "process_output" // server to client: a line of a process
	TypeProcessStatus MessageType = "process_status" // server to client: the state of a process
	TypeEvent         MessageType = "event"          // server to client: anything of the application
	TypeError         MessageType = "error"          // server to client: a failure, for people
	TypePing          MessageType = "ping"           // client to server
	TypePong          MessageType = "pong"           // server to client: the answer to a ping
	TypeSubscribe     MessageType = "subscribe"      // client to server: the channel is in data
	TypeUnsubscribe   MessageType = "unsubscribe"    // client to server: the channel is in data
	TypeAuth          MessageType = "auth"           // client to server: the token is in data
)

// Message is one message in either direction. On the wire it is one JSON object.
type Message struct {
	Type      MessageType `json:"type"`
	Channel   string      `json:"channel,omitempty"`
	ProcessID string      `json:"processId,omitempty"`
	// Data is any value. A [ReconnectingClient] receives it as encoding/json decodes it. Numbers
	// are float64 then, as in go-ws, so send an id beyond 2^53 as a text.
	Data any `json:"data,omitempty"`
	// Timestamp is written in RFC 3339. If it is zero, the time of sending takes its place.
	Timestamp time.Time `json:"timestamp"`
}

func (m Message) encode() ([]byte, error) {
	if m.Timestamp.IsZero() {
		m.Timestamp = time.Now().UTC()
	}
	text, err := wire.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("ws: encode a message: %w", err)
	}
	return text, nil
}

// request is a message from a client. Other members are ignored.
type request struct {
	Type    MessageType `json:"type"`
	Channel string      `json:"channel"`
	Data    any         `json:"data"`
}

// text returns data if it is a string, and "" otherwise.
func (r request) text() string {
	s, _ := r.Data.(string)
	return s
}

// channel returns the channel's name. It is in data, or in channel for some older clients.
func (r request) channel() string {
	if r.Data == nil {
		return r.Channel
	}
	return r.text()
}
