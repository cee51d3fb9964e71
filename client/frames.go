package client

import (
	"encoding/json"
	"math"
	"time"

	"github.com/tidewire/tidewire/internal/base/rowedit"
	"github.com/tidewire/tidewire/wire"
)

// incoming is any message from the server.
type incoming struct {
	oversize bool // it is larger than the client takes, and only members that begin it are here

	Type         string          `json:"type"`
	SID          string          `json:"sid"`
	ID           string          `json:"id"`
	Re           string          `json:"re"`
	Channel      string          `json:"channel"`
	Code         wire.Code       `json:"code"`
	Cause        string          `json:"cause"`
	Reason       string          `json:"reason"`
	RetryAfterMs int64           `json:"retryAfterMs"`
	AfterMs      int64           `json:"afterMs"`
	ExpiresInMs  int64           `json:"expiresInMs"`
	HeartbeatMs  int64           `json:"heartbeatMs"`
	Connection   string          `json:"connection"`
	Session      string          `json:"session"`
	Actor        string          `json:"actor"`
	Identity     string          `json:"identity"`
	Ordered      bool            `json:"ordered"`
	Standby      bool            `json:"standby"`
	Node         string          `json:"node"`
	Build        string          `json:"build"`
	Limits       wire.Announced  `json:"limits"`
	Data         json.RawMessage `json:"data"`
	Key          keyMember       `json:"key"`
	From         *wire.From      `json:"from"`
	Member       string          `json:"member"`
	Count        uint64          `json:"count"`
	Version      uint64          `json:"version"`
	Total        int             `json:"total"`
	Snapshot     *[]wire.Member  `json:"snapshot"`
	Leaves       []string        `json:"leaves"`
	Joins        []wire.Member   `json:"joins"`
	Updates      []wire.Member   `json:"updates"`
	Offset       *uint64         `json:"offset"`
	Epoch        string          `json:"epoch"`
	Recovered    *bool           `json:"recovered"`

	// Of live queries.
	QID    string                      `json:"qid"`
	Shape  json.RawMessage             `json:"shape"`
	Stale  bool                        `json:"stale"`
	Denied bool                        `json:"denied"`
	Commit uint64                      `json:"commit"`
	Rows   []json.RawMessage           `json:"rows"`
	Sum    string                      `json:"sum"`
	Lists  map[string]wire.ListVersion `json:"lists"`
	Items  []rowedit.Item              `json:"items"`
	Ops    []incomingOp                `json:"ops"`

	// Of a snapshot with items.
	OrderSum string `json:"orderSum"`

	// Of a part.
	Text  string `json:"text"`
	First bool   `json:"first"`
	Last  bool   `json:"last"`
}

// incomingOp is one step of a patch: a del, a put, or an edit with its change.
type incomingOp struct {
	Del  json.RawMessage `json:"del"`
	Put  json.RawMessage `json:"put"`
	Edit json.RawMessage `json:"edit"`
	At   int             `json:"at"`
	rowedit.Change
}

// keyMember is the key of a message, or the columns of the primary key in a snapshot.
type keyMember struct {
	text    string
	columns []string
}

func (k *keyMember) UnmarshalJSON(b []byte) error {
	if b[0] == '[' {
		return json.Unmarshal(b, &k.columns)
	}
	return json.Unmarshal(b, &k.text)
}

// err is the refusal in a message.
func (m *incoming) err() *wire.Error {
	return &wire.Error{Code: m.Code, Message: m.Cause, Reason: m.Reason, Retry: millis(m.RetryAfterMs)}
}

func millis(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// outgoing is any message to the server.
type outgoing struct {
	Type     string            `json:"type"`
	Protocol int               `json:"protocol,omitempty"`
	Client   string            `json:"client,omitempty"`
	Build    string            `json:"build,omitempty"`
	SID      string            `json:"sid,omitempty"`
	Channel  string            `json:"channel,omitempty"`
	Presence *outgoingPresence `json:"presence,omitempty"`
	Data     json.RawMessage   `json:"data,omitempty"`
	ID       string            `json:"id,omitempty"`
	Key      string            `json:"key,omitempty"`
	Echo     *bool             `json:"echo,omitempty"`
	Token    string            `json:"token,omitempty"`
	Since    *outgoingSince    `json:"since,omitempty"`
	Ack      bool              `json:"ack,omitempty"`
	Offset   uint64            `json:"offset,omitempty"`
	Query    string            `json:"query,omitempty"`
	Input    json.RawMessage   `json:"input,omitempty"`
	Shape    bool              `json:"shape,omitempty"`
	Parts    bool              `json:"parts,omitempty"`
	Edits    bool              `json:"edits,omitempty"`
	Have     string            `json:"have,omitempty"`
	OrderSum bool              `json:"orderSum,omitempty"`
	Together bool              `json:"together,omitempty"`
	Standby  bool              `json:"standby,omitempty"`
}

// outgoingPresence is what a subscription wants of the channel's roster.
type outgoingPresence struct {
	Data    json.RawMessage `json:"data,omitempty"`
	Observe bool            `json:"observe,omitempty"`
	Resync  bool            `json:"resync,omitempty"`
}

// outgoingSince is where a subscription begins.
type outgoingSince struct {
	Offset *uint64 `json:"offset,omitempty"`
	Epoch  string  `json:"epoch,omitempty"`
	Last   int     `json:"last,omitempty"`
	Sum    string  `json:"sum,omitempty"` // of a live query's rows
}

// encode cannot fail: raw JSON was checked when the application gave it.
func encode(m outgoing) []byte {
	b, err := wire.Marshal(m)
	if err != nil {
		panic("client: " + err.Error())
	}
	return b
}

// encodeData encodes the application's data. Its error is a [*wire.Error].
func encodeData(data any) (json.RawMessage, error) {
	b, err := wire.Marshal(data)
	if err != nil {
		return nil, &wire.Error{Code: wire.CodeDataInvalid, Message: "data cannot be encoded as JSON", Err: err}
	}
	if err := wire.CheckShape(b); err != nil {
		return nil, wire.Errorf(wire.CodeDataInvalid, "data %v", err)
	}
	return b, nil
}
