package wire

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"strconv"
	"time"
)

// Types of the messages that only a server sends.
const (
	TypeWelcome         = "welcome"
	TypeAuthenticated   = "authenticated"
	TypeSubscribed      = "subscribed"
	TypeUnsubscribed    = "unsubscribed"
	TypePublished       = "published"
	TypeMessage         = "message"
	TypeSnapshot        = "snapshot" // of a live query, written by package live
	TypePatch           = "patch"
	TypePart            = "part" // of a snapshot or a patch that is too large for one message
	TypeSettled         = "settled"
	TypeStatus          = "status" // of a live query: see [Reply.Stale]
	TypeReached         = "reached"
	TypeFound           = "found" // answers [TypeLookup]
	TypeSkipped         = "skipped"
	TypeRefused         = "refused"
	TypeGranted         = "granted" // see [Command.Standby]
	TypeChanged         = "changed" // ends the subscription of a [Command.Ticket]
	TypeQueued          = "queued"  // says that it waits for its turn: see [Reply.For]
	TypePaused          = "paused"  // says that its page has acted, and must not be fetched again
	TypeReconnect       = "reconnect"
	TypeUpdateAvailable = "update-available"
)

// Close codes of the protocol beyond RFC 6455.
const (
	CloseServerSilent uint16 = 4000 // by a client
	CloseIdle         uint16 = 4001
	CloseNoHello      uint16 = 4002
	CloseFrameRate    uint16 = 4003
	CloseMoving       uint16 = 4004 // by a client, in its slot
)

// Announced are the limits that a client must respect.
type Announced struct {
	FrameBytes      int `json:"frameBytes"`
	FramesPerSecond int `json:"framesPerSecond"`
	FrameBurst      int `json:"frameBurst"`
	Channels        int `json:"channels"`
	PresenceBytes   int `json:"presenceBytes"`
	StateBytes      int `json:"stateBytes"`
}

// FramesOf returns how many frames a frame of n bytes counts as, in the rate that is announced.
func FramesOf(n int) int { return 1 + n/(16<<10) }

// Welcome answers hello.
type Welcome struct {
	Type        string    `json:"type"`
	Protocol    int       `json:"protocol"`
	Connection  string    `json:"connection"`
	Session     string    `json:"session"`
	Actor       string    `json:"actor,omitempty"`
	Node        string    `json:"node"`
	Build       string    `json:"build,omitempty"`
	ExpiresInMs int64     `json:"expiresInMs,omitempty"`
	HeartbeatMs int64     `json:"heartbeatMs"`
	Limits      Announced `json:"limits"`
	// Identity is a fingerprint of the claims that mutations read.
	Identity string `json:"identity,omitempty"`
	// Ordered says that the server honours [Command.Run].
	Ordered bool `json:"ordered,omitempty"`
	// Standby says that the server honours [Command.Standby].
	Standby bool `json:"standby,omitempty"`
	// Spare says that the server honours [Command.Spare].
	Spare bool `json:"spare,omitempty"`
	// Streams says that durable streams can be subscribed to: see [StreamPrefix].
	Streams bool `json:"streams,omitempty"`
	// Lookup says that the server answers [TypeLookup].
	Lookup bool `json:"lookup,omitempty"`
	// Tickets says that the server honours [Command.Ticket].
	Tickets bool `json:"tickets,omitempty"`
	// SpreadMs is the time over which clients with tickets must spread their unsignalled requests.
	SpreadMs int64 `json:"spreadMs,omitempty"`
	// Cookies says that the server identifies clients without a token by their cookies.
	Cookies bool `json:"cookies,omitempty"`
	// Claims is a fingerprint of all claims, if Cookies is set. Tabs share a connection only while
	// theirs are equal.
	Claims string `json:"claims,omitempty"`
	// Data is what the application has for this connection.
	Data *json.RawMessage `json:"data,omitempty"`
	// Conflicts has the mutations that detect conflicts, by name. Only the first welcome has it.
	Conflicts map[string]*ComparedWrite `json:"conflicts,omitempty"`
}

// ComparedWrite tells a client which values a mutation compares with "before".
type ComparedWrite struct {
	// Of is the entity.
	Of string `json:"of"`
	// Update has the input of each compared column, as "$name".
	Update map[string]string `json:"update"`
}

// Reply is a short answer about a subscription, a publication, a channel or the connection. Which
// members are set depends on Type.
type Reply struct {
	Type         string `json:"type"`
	Re           string `json:"re,omitempty"`
	SID          string `json:"sid,omitempty"`
	ID           string `json:"id,omitempty"`
	Tab          string `json:"tab,omitempty"` // that of the command, if it had one
	QID          string `json:"qid,omitempty"`
	Channel      string `json:"channel,omitempty"`
	Code         Code   `json:"code,omitempty"`
	Cause        string `json:"cause,omitempty"`
	Fix          string `json:"fix,omitempty"`
	RetryAfterMs int64  `json:"retryAfterMs,omitempty"`
	AfterMs      *int64 `json:"afterMs,omitempty"`
	Build        string `json:"build,omitempty"`
	ExpiresInMs  int64  `json:"expiresInMs,omitempty"`
	Count        uint64 `json:"count,omitempty"`
	// Offset and Epoch are a position in a channel's log: see [Reply.At].
	Offset    *uint64 `json:"offset,omitempty"`
	Epoch     string  `json:"epoch,omitempty"`
	Recovered *bool   `json:"recovered,omitempty"`
	// Shape is that of a live query, for a client that asked for it.
	Shape json.RawMessage `json:"shape,omitempty"`
	// Fingerprint comes with Shape, and changes with the query's definition.
	Fingerprint string `json:"fingerprint,omitempty"`
	// Origin takes the place of Shape if the rows are no records of an entity.
	Origin json.RawMessage `json:"origin,omitempty"`
	// Stale says that the node cannot follow the database, so a live query may lack changes.
	Stale *bool `json:"stale,omitempty"`
	// Reason is the application's own code for a rejection.
	Reason string `json:"reason,omitempty"`
	// Data is the state of a channel for a new subscriber, or what a lookup has found.
	Data json.RawMessage `json:"data,omitempty"`
	// Identity replaces [Welcome.Identity] when a token was accepted.
	Identity string `json:"identity,omitempty"`
	// Claims replaces [Welcome.Claims] likewise.
	Claims string `json:"claims,omitempty"`
	// Standby says that a subscription which was rejected or has ended is kept: see
	// [Command.Standby].
	Standby bool `json:"standby,omitempty"`
	// Spare says that a subscription has given way to another: see [Command.Spare].
	Spare bool `json:"spare,omitempty"`
	// Harmless tells a client that resumes a live query with [Command.Together] between which
	// versions no access was revoked.
	Harmless *Versions `json:"harmless,omitempty"`
	// ChangedAt identifies the moment of a [TypeChanged]. Only its node can read it. A development
	// server also sets Cause, to a table or to "timer".
	ChangedAt string `json:"at,omitempty"`
	// IsNews is set in the [TypeChanged] of a page that has acted, if another request has certainly
	// changed its rows.
	IsNews bool `json:"news,omitempty"`
	// For is the sid of a [TypeQueued] or a [TypePaused]. Any message with the SID of a ticket ends
	// its subscription.
	For string `json:"for,omitempty"`
}

// Versions is a range of the versions of a live query. Without an epoch, it covers them all.
type Versions struct {
	Epoch string `json:"epoch,omitempty"`
	From  uint64 `json:"from"`
	To    uint64 `json:"to"`
}

// At returns the reply with a position.
func (r Reply) At(offset uint64, epoch string) Reply {
	r.Offset, r.Epoch = &offset, epoch
	return r
}

// Encode returns the message as JSON.
func (r Reply) Encode() []byte { return mustJSON(r) }

// Encode returns the message as JSON.
func (w Welcome) Encode() []byte {
	w.Type, w.Protocol = TypeWelcome, Version
	return mustJSON(w)
}

// Reached answers a reach: the live queries of a client, by qid, at versions that have everything
// that was committed before the question.
type Reached struct {
	ID    string
	Lists map[string]ListVersion
}

// ListVersion is a version of a live query, which can be compared within one epoch only.
type ListVersion struct {
	Offset uint64 `json:"offset"`
	Epoch  string `json:"epoch"`
}

// Encode returns the message as JSON.
func (r Reached) Encode() []byte {
	if r.Lists == nil {
		r.Lists = map[string]ListVersion{}
	}
	return mustJSON(struct {
		Type  string                 `json:"type"`
		ID    string                 `json:"id"`
		Lists map[string]ListVersion `json:"lists"`
	}{TypeReached, r.ID, r.Lists})
}

// Refused is the answer to a command that failed.
func Refused(c Command, e *Error) Reply {
	return Reply{
		Type: TypeRefused, Re: c.Type, SID: c.SID, ID: c.ID, Tab: c.Tab, Channel: c.Channel,
		Code: e.Code, Reason: e.Reason, Cause: e.Message, Fix: e.Code.Info().Fix, RetryAfterMs: e.Retry.Milliseconds(),
	}
}

// Reconnect tells a client its slot.
func Reconnect(after time.Duration) Reply {
	ms := after.Milliseconds()
	return Reply{Type: TypeReconnect, AfterMs: &ms}
}

// From names the publisher of a message.
type From struct {
	Actor   string `json:"actor,omitempty"`
	Session string `json:"session"`
}

// Publication is a message on a channel.
type Publication struct {
	Channel string
	ID      string
	Key     string
	From    *From // nil for a backend
	Data    json.RawMessage
}

// Encode returns the message as JSON. It is on the hot path and does not use reflection. The
// channel needs no escaping.
func (p Publication) Encode() []byte {
	b := make([]byte, 0, len(p.Data)+len(p.Channel)+len(p.ID)+len(p.Key)+160)
	b = append(b, `{"type":"message","channel":"`...)
	b = append(b, p.Channel...)
	b = append(b, `",`...)
	return p.appendRest(b)
}

// appendRest appends what follows the channel.
func (p Publication) appendRest(b []byte) []byte {
	b = append(b, `"id":`...)
	b = appendString(b, p.ID)
	if p.Key != "" {
		b = append(b, `,"key":`...)
		b = appendString(b, p.Key)
	}
	if p.From != nil {
		b = append(b, `,"from":{`...)
		if p.From.Actor != "" {
			b = append(b, `"actor":`...)
			b = appendString(b, p.From.Actor)
			b = append(b, ',')
		}
		b = append(b, `"session":"`...)
		b = append(b, p.From.Session...)
		b = append(b, `"}`...)
	}
	b = append(b, `,"data":`...)
	b = append(b, p.Data...)
	return append(b, '}')
}

// Record is a publication as it is stored in a channel's log: the parts of the message that do not
// depend on its place there.
type Record []byte

// quiet begins the record of a publication that its own session does not receive. Other records
// begin with the brace of a JSON object.
const quiet = '-'

// Record returns the publication's record. If quietly is true, the session in From does not receive
// it.
func (p Publication) Record(quietly bool) Record {
	b := make([]byte, 0, len(p.Data)+len(p.ID)+len(p.Key)+128)
	if quietly && p.From != nil {
		b = append(b, quiet)
	}
	return p.appendRest(append(b, '{'))
}

// Message returns the message of a record at an offset of a channel's log.
func (r Record) Message(channel string, offset uint64) []byte {
	r = r.object()
	b := make([]byte, 0, len(r)+len(channel)+64)
	b = append(b, `{"type":"message","channel":"`...)
	b = append(b, channel...)
	b = append(b, `","offset":`...)
	b = strconv.AppendUint(b, offset, 10)
	b = append(b, ',')
	return append(b, r[min(1, len(r)):]...)
}

func (r Record) object() Record {
	if len(r) > 0 && r[0] == quiet {
		return r[1:]
	}
	return r
}

// Quiet reports whether the publication's own session does not receive it.
func (r Record) Quiet() bool { return len(r) > 0 && r[0] == quiet }

// Publication decodes a record.
func (r Record) Publication(channel string) (Publication, error) {
	var p struct {
		ID   string          `json:"id"`
		Key  string          `json:"key"`
		From *From           `json:"from"`
		Data json.RawMessage `json:"data"`
	}
	err := json.Unmarshal(r.object(), &p)
	return Publication{Channel: channel, ID: p.ID, Key: p.Key, From: p.From, Data: p.Data}, err
}

// Skipped tells a connection how many messages of a channel it missed.
func Skipped(channel string, count uint64) []byte {
	b := append(make([]byte, 0, 64+len(channel)), `{"type":"skipped","channel":"`...)
	b = append(b, channel...)
	b = append(b, `","count":`...)
	b = strconv.AppendUint(b, count, 10)
	return append(b, '}')
}

// Settled tells a connection that it has received all frames that a commit made in its live
// queries.
func Settled(commit uint64) []byte {
	b := append(make([]byte, 0, 64), `{"type":"settled","commit":`...)
	b = strconv.AppendUint(b, commit, 10)
	return append(b, '}')
}

// Member is one member of a channel's roster.
type Member struct {
	ID           string                     `json:"id"`
	Data         json.RawMessage            `json:"data,omitempty"`
	Sessions     []string                   `json:"sessions"`
	SessionCount int                        `json:"sessionCount,omitempty"`
	State        map[string]json.RawMessage `json:"state,omitempty"`
}

// Size is the largest size of the member in a roster, as JSON without its states.
func (m Member) Size() int {
	n := len(`{"id":,"data":,"sessions":[],"sessionCount":1000000000},`) + StringSize(m.ID) + len(m.Data)
	for _, s := range m.Sessions {
		n += StringSize(s) + 1
	}
	return n
}

// Roster is a snapshot of a channel's roster or the difference to the version before.
type Roster struct {
	Type     string    `json:"type"`
	Channel  string    `json:"channel"`
	Version  uint64    `json:"version"`
	Total    int       `json:"total"`
	Snapshot *[]Member `json:"snapshot,omitempty"`
	Leaves   []string  `json:"leaves,omitempty"`
	Joins    []Member  `json:"joins,omitempty"`
	Updates  []Member  `json:"updates,omitempty"`
}

// Encode returns the message as JSON.
func (r Roster) Encode() []byte {
	r.Type = TypePresence
	return mustJSON(r)
}

// State is the newest state of one session, or null.
type State struct {
	Type    string          `json:"type"`
	Channel string          `json:"channel"`
	Member  string          `json:"member"`
	Session string          `json:"session"`
	Data    json.RawMessage `json:"data"`
}

// Encode returns the message as JSON.
func (s State) Encode() []byte {
	s.Type = TypeState
	return mustJSON(s)
}

// Marshal is [json.Marshal] without the escapes for HTML and JavaScript, which make a text up to
// six times as long. So raw JSON never grows.
func Marshal(v any) ([]byte, error) { return jsonv2.Marshal(v, unescaped) }

var unescaped = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))

// mustJSON encodes values whose encoding cannot fail, because their raw members were decoded from
// JSON.
func mustJSON(v any) []byte {
	b, err := Marshal(v)
	if err != nil {
		panic("wire: " + err.Error())
	}
	return b
}

// plain reports whether s needs no escapes in JSON, like most strings.
func plain(s string) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

// StringSize returns the largest size of s as a JSON string: each byte may become six.
func StringSize(s string) int {
	if plain(s) {
		return len(s) + 2
	}
	return 6*len(s) + 2
}

// appendString appends s as a JSON string.
func appendString(b []byte, s string) []byte {
	if !plain(s) {
		return append(b, mustJSON(s)...)
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}
