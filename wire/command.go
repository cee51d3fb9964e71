package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/base/exact"
)

// Types of the messages that a client sends.
const (
	TypeHello       = "hello"
	TypeSubscribe   = "subscribe"
	TypeUnsubscribe = "unsubscribe"
	TypePublish     = "publish"
	TypePresence    = "presence"
	TypeState       = "state"
	TypeAuth        = "auth"
	TypeAck         = "ack"
	TypeReach       = "reach"
	TypeSpare       = "spare"  // see [Command.Spare]
	TypeLookup      = "lookup" // asks which of the client's own writes have been applied
)

// Command is one message from a client. Which members are set depends on Type.
type Command struct {
	Type     string          `json:"type"`
	Protocol int             `json:"protocol"`
	Client   string          `json:"client"`
	Build    string          `json:"build"`
	SID      string          `json:"sid"`
	Channel  string          `json:"channel"`
	Presence *PresenceWish   `json:"presence"`
	ID       string          `json:"id"`
	Data     json.RawMessage `json:"data"`
	Key      string          `json:"key"`
	Echo     *bool           `json:"echo"`
	Token    string          `json:"token"`
	Query    string          `json:"query"`
	Input    json.RawMessage `json:"input"`
	Since    *Since          `json:"since"`
	// Shape asks for what a client must know of a live query to predict its rows.
	Shape  bool   `json:"shape"`
	Ack    bool   `json:"ack"`
	Offset uint64 `json:"offset"`
	// Tab names one of several pages that share the connection. It has a session of its own in
	// rosters, until Gone.
	Tab  string `json:"tab"`
	Gone bool   `json:"gone"`
	// Shared says that several pages use the connection, and come back when it ends.
	Shared bool `json:"shared"`
	// Run groups publishes that must stay in order: after one is rejected temporarily, so are the
	// later ones of its tab and channel, until one has a higher Run. Zero opts out.
	Run uint64 `json:"run"`
	// Parts says that a subscriber of a live query accepts a large frame in parts.
	Parts bool `json:"parts"`
	// Edits says that it accepts frames that refer to rows which it has.
	Edits bool `json:"edits"`
	// Have lists rows that a subscriber with Edits has from another result: for each, the last 8
	// hex digits of its checksum.
	Have string `json:"have"`
	// OrderSum asks that a snapshot which refers to such rows has a checksum of its order.
	OrderSum bool `json:"orderSum"`
	// Standby keeps a subscription that a row guard rejects or ends, until the client unsubscribes.
	// The client gets [TypeGranted] when it may subscribe again.
	Standby bool `json:"standby"`
	// Together asks, beside Edits, that a commit is settled only when those of the client's live
	// queries have it too that need a read for it.
	Together bool `json:"together"`
	// Spare says that the client keeps a live query without showing it. The server ends such a
	// subscription before it refuses another.
	Spare bool `json:"spare"`
	// Ticket subscribes to the next change of what an endpoint has read: see [TypeChanged]. After
	// is the last [Reply.ChangedAt] that the client had received when it called the endpoint.
	Ticket string `json:"ticket"`
	After  string `json:"after"`
	// HeldMs is for how long the client has delayed that call after its signal.
	HeldMs uint32 `json:"heldMs"`
	// Hidden says that the ticket's page is out of sight, so that a signal causes no request now.
	Hidden bool `json:"hidden"`
}

// Since says which messages a subscriber of a channel with history wants first: the newest ones if
// Last is set, and otherwise those behind a position.
type Since struct {
	Offset uint64 `json:"offset"`
	Epoch  string `json:"epoch"`
	Last   int    `json:"last"`
	// Sum is the checksum of the rows that a client has from a live query.
	Sum string `json:"sum"`
}

// PresenceWish says how a subscriber takes part in a channel's roster.
type PresenceWish struct {
	// Data is shown to others with the member's id.
	Data json.RawMessage `json:"data"`
	// Observe asks for the roster without joining it.
	Observe bool `json:"observe"`
	// Resync asks for another snapshot.
	Resync bool `json:"resync"`
}

// Limits bound what Decode accepts of one command beyond the fixed bounds.
type Limits struct {
	PresenceBytes int
	StateBytes    int
}

// Decode reads one command. The error is an [*Error]. With an error, Decode returns the part of the
// command that it could read, so that the refusal can name it. The command shares no memory with
// data.
func Decode(data []byte, limits Limits) (Command, error) {
	var c Command
	var wrong *json.UnmarshalTypeError
	if err := exact.Unmarshal(data, &c); errors.As(err, &wrong) && c.Type != "" {
		return c.Named(), Errorf(CodeDataInvalid, "%s must be %s", wrong.Field, exact.Expected(wrong.Type))
	} else if err != nil {
		return Command{}, Errorf(CodeProtocolVersion, "the message is not a JSON object of the protocol")
	}
	if err := c.check(limits); err != nil {
		return c.Named(), err
	}
	return c, nil
}

// Named returns the members that a refusal may repeat.
func (c Command) Named() Command {
	id := func(s string) string {
		if validID(s) {
			return s
		}
		return ""
	}
	n := Command{Type: id(c.Type), SID: id(c.SID), ID: id(c.ID), Run: c.Run}
	if ValidChannel(c.Channel) || c.namesStream() {
		n.Channel = c.Channel
	}
	if c.checkTab() == nil {
		n.Tab = c.Tab
	}
	return n
}

// Size is how many bytes the texts and the data of the command take.
func (c *Command) Size() int {
	n := len(c.Type) + len(c.Client) + len(c.Build) + len(c.SID) + len(c.Channel) + len(c.ID) +
		len(c.Data) + len(c.Key) + len(c.Token) + len(c.Query) + len(c.Input) + len(c.Tab) + len(c.Have)
	n += len(c.Ticket) + len(c.After)
	if c.Presence != nil {
		n += len(c.Presence.Data)
	}
	if c.Since != nil {
		n += len(c.Since.Epoch) + len(c.Since.Sum)
	}
	return n
}

func validID(s string) bool { return len(s) >= 1 && len(s) <= MaxIDBytes && utf8.ValidString(s) }

func (c *Command) check(limits Limits) error {
	switch c.Type {
	case TypeHello:
		return c.checkHello()
	case TypeSubscribe:
		if c.Ticket != "" {
			return first(c.needSID(), c.checkTicket())
		}
		if c.Query != "" {
			return first(c.needSID(), c.checkQuery(), c.checkSince())
		}
		if c.namesStream() {
			return first(c.needSID(), c.checkStream(), c.checkSince())
		}
		return first(c.needSID(), c.needChannel(), c.checkWish(limits), c.checkSince())
	case TypeUnsubscribe, TypeSpare:
		return c.needSID()
	case TypePublish:
		return first(c.checkTab(), c.needChannel(), c.needData("data", c.Data, 0), c.checkPublish())
	case TypePresence:
		if c.Gone || c.Tab != "" && c.Data == nil {
			return first(c.needChannel(), c.checkTab())
		}
		return first(c.checkTab(), c.needChannel(), c.needData("data", c.Data, limits.PresenceBytes))
	case TypeState:
		return first(c.checkTab(), c.needChannel(), c.needData("data", c.Data, limits.StateBytes))
	case TypeAck:
		return c.needChannel()
	case TypeReach:
		return c.needID()
	case TypeLookup:
		return first(c.needID(), c.needData("data", c.Data, 0))
	case TypeAuth:
		if c.Token == "" || len(c.Token) > MaxTokenBytes {
			return Errorf(CodeDataInvalid, "token must have 1 to %d bytes", MaxTokenBytes)
		}
		return nil
	case "":
		return Errorf(CodeProtocolVersion, "the message has no type")
	}
	return Errorf(CodeProtocolVersion, "unknown message type")
}

func (c *Command) checkHello() error {
	if c.Protocol != Version {
		return Errorf(CodeProtocolVersion, "this server speaks protocol %d, the client %d", Version, c.Protocol)
	}
	if n := len(c.Client); n != 0 && (n < MinClientBytes || n > MaxClientBytes) {
		return Errorf(CodeDataInvalid, "client must have %d to %d bytes", MinClientBytes, MaxClientBytes)
	}
	if len(c.Build) > MaxBuildBytes {
		return Errorf(CodeDataInvalid, "build must have at most %d bytes", MaxBuildBytes)
	}
	return nil
}

func (c *Command) checkWish(limits Limits) error {
	if c.Presence == nil || c.Presence.Data == nil {
		return nil
	}
	return c.needData("presence.data", c.Presence.Data, limits.PresenceBytes)
}

func (c *Command) checkQuery() error {
	switch {
	case !validID(c.Query):
		return Errorf(CodeDataInvalid, "query must have 1 to %d bytes", MaxIDBytes)
	case c.Channel != "" || c.Presence != nil || c.Ack || c.Since != nil && c.Since.Last > 0:
		return Errorf(CodeDataInvalid, "a live query has no channel, presence, ack or last")
	case len(c.Have)%8 != 0 || strings.Trim(c.Have, "0123456789abcdef") != "":
		return Errorf(CodeDataInvalid, "have must be 8 lower-case hex digits for each row")
	}
	if len(c.Input) == 0 {
		return nil
	}
	return c.needData("input", c.Input, 0)
}

func (c *Command) checkTicket() error {
	if c.Channel != "" || c.Query != "" {
		return Errorf(CodeDataInvalid, "a ticket has no channel or query")
	}
	return nil
}

// namesStream also accepts malformed names, so that their refusal can repeat the channel.
func (c *Command) namesStream() bool {
	return strings.HasPrefix(c.Channel, StreamPrefix) && len(c.Channel) <= 4*MaxChannelBytes
}

func (c *Command) checkStream() error {
	if c.Presence != nil || c.Ack || c.Since != nil && c.Since.Last > 0 {
		return Errorf(CodeDataInvalid, "a stream has no presence, ack or last")
	}
	return nil
}

func (c *Command) checkSince() error {
	switch s := c.Since; {
	case s == nil:
	case s.Last < 0:
		return Errorf(CodeDataInvalid, "since.last must not be negative")
	case s.Last > 0 && (s.Offset > 0 || s.Epoch != ""):
		return Errorf(CodeDataInvalid, "since has either last or a position")
	case len(s.Epoch) > MaxIDBytes:
		return Errorf(CodeDataInvalid, "since.epoch has at most %d bytes", MaxIDBytes)
	}
	return nil
}

func (c *Command) checkPublish() error {
	if err := CheckIDAndKey(c.ID, c.Key); err != nil {
		return Errorf(CodeDataInvalid, "%v", err)
	}
	return nil
}

// CheckIDAndKey checks the id and the key of a message to publish. Either may be empty. It rejects
// U+FFFD, because JSON decoders put that in place of any malformed character, so that different ids
// would count as one.
func CheckIDAndKey(id, key string) error {
	switch {
	case len(id) > MaxIDBytes || len(key) > MaxIDBytes:
		return fmt.Errorf("id and key have at most %d bytes", MaxIDBytes)
	case strings.ContainsRune(id, utf8.RuneError) || strings.ContainsRune(key, utf8.RuneError):
		return errors.New("id and key cannot contain invalid UTF-8, half of a surrogate pair or U+FFFD")
	}
	return nil
}

func (c *Command) checkTab() error {
	if len(c.Tab) > MaxTabBytes || c.Tab != "" && (!ValidChannel(c.Tab) || strings.Contains(c.Tab, ".")) || c.Gone && c.Tab == "" {
		return Errorf(CodeDataInvalid, "tab has 1 to %d letters, digits and _-", MaxTabBytes)
	}
	return nil
}

func (c *Command) needSID() error {
	if !validID(c.SID) {
		return Errorf(CodeDataInvalid, "sid must have 1 to %d bytes", MaxIDBytes)
	}
	return nil
}

func (c *Command) needID() error {
	if !validID(c.ID) {
		return Errorf(CodeDataInvalid, "id must have 1 to %d bytes", MaxIDBytes)
	}
	return nil
}

func (c *Command) needChannel() error {
	if !ValidChannel(c.Channel) {
		return Errorf(CodeChannelInvalid, "a channel name is segments of A-Z a-z 0-9 _ - : @ ~ = joined by dots, at most %d bytes", MaxChannelBytes)
	}
	return nil
}

func (c *Command) needData(name string, data json.RawMessage, limit int) error {
	if len(data) == 0 {
		return Errorf(CodeDataInvalid, "%s is missing", name)
	}
	if limit > 0 && len(data) > limit {
		setting := "limits.presence_bytes"
		if c.Type == TypeState {
			setting = "limits.state_bytes"
		}
		return Errorf(CodeDataInvalid, "%s has %d bytes, more than %d (%s)", name, len(data), limit, setting)
	}
	if err := CheckShape(data); err != nil {
		return Errorf(CodeDataInvalid, "%s %v", name, err)
	}
	return nil
}

// CheckShape checks valid JSON against MaxDepth and MaxNodes, without recursion. It also checks
// that the text is UTF-8, which encoding/json does not do for raw values.
func CheckShape(data []byte) error {
	if !utf8.Valid(data) {
		return errors.New("is not UTF-8")
	}
	depth, nodes, inString := 0, 0, false
	value := true // a value may begin here
	for i := 0; i < len(data); i++ {
		b := data[i]
		if inString {
			switch b {
			case '\\':
				i++
			case '"':
				inString = false
			}
			continue
		}
		switch b {
		case ' ', '\t', '\n', '\r':
			continue
		case ',', ':':
			value = true
			continue
		case ']', '}':
			depth--
			value = false
			continue
		}
		if value {
			nodes++
			if nodes > MaxNodes {
				return fmt.Errorf("has more than %d values", MaxNodes)
			}
		}
		value = false
		switch b {
		case '"':
			inString = true
		case '[', '{':
			depth++
			if depth > MaxDepth {
				return fmt.Errorf("is deeper than %d levels", MaxDepth)
			}
			value = true
		}
	}
	return nil
}

func first(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
