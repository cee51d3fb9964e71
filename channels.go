package tidewire

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/node"
)

// ChannelOptions configures the channels that [Node.Channel] declares.
type ChannelOptions struct {
	// Guard decides who may do what. Nil denies everything to clients; the application can still
	// publish.
	Guard Guard
	// Write lets the clients that Guard allows publish. Incoming implies it, and with Row,
	// [RowGuard.Write] decides instead. Presence does not need it.
	Write bool
	// Row also lets a row of the database decide, after Guard. Nil means that Guard alone does.
	Row *RowGuard
	// Incoming sees each client message that Guard allows, in the client's order. It may change the
	// message, reject it with [Refuse], or return [ErrHandled]. After any other error
	// the client retries with the same ID. Nil publishes messages as they are.
	Incoming func(ctx context.Context, m *Incoming) error
	// State returns data for a subscriber that does not resume from a position. It runs after the
	// position is taken, so no later message is missing, but some may already be part of the state.
	// It needs History. Nil sends none.
	State func(ctx context.Context, a Access) (any, error)
	// Presence keeps a roster.
	Presence bool
	// PresenceData returns a member's presence data, which replaces whatever the client sends. It
	// runs each time Guard allows presence, so [Node.Reauthorize] updates the data. It needs
	// Presence. Nil lets clients choose their data.
	PresenceData func(ctx context.Context, a Access) (any, error)
	// Policy is for slow subscribers. Zero means [PolicyCatchUp] with History, and
	// [PolicyDropNewest] without.
	Policy Policy
	// History keeps the last messages, so that a client which comes back in time misses none. Nil
	// keeps none.
	History *History
	// FlushInterval batches the messages to each subscriber for up to this long, at most a second.
	// It saves CPU on busy channels and adds latency. Zero sends at once.
	FlushInterval time.Duration
	// Webhooks are the events that [Options.Webhook] gets about these channels: occupied,
	// vacated and, with Presence, joined and left.
	Webhooks []WebhookType
}

func (o ChannelOptions) toNode() node.ChannelOptions {
	converted := node.ChannelOptions{
		Guard:         o.Guard.toNode(),
		Write:         o.Write,
		Row:           (*node.RowGuard)(o.Row),
		State:         hookToNode(o.State),
		Presence:      o.Presence,
		PresenceData:  hookToNode(o.PresenceData),
		Policy:        o.Policy,
		History:       (*node.History)(o.History),
		FlushInterval: o.FlushInterval,
		Webhooks:      o.Webhooks,
	}
	if o.Incoming != nil {
		converted.Incoming = func(ctx context.Context, m *node.Incoming) error {
			seen := Incoming{Access: accessFromNode(m.Access), Data: m.Data, Key: m.Key, ID: m.ID}
			err := o.Incoming(ctx, &seen)
			m.Data = seen.Data
			m.Key = seen.Key
			return err
		}
	}
	return converted
}

// Incoming is a message that a client wants to publish. Changes to Data and Key are published.
type Incoming struct {
	Access
	Data json.RawMessage
	Key  string
	// ID is the client's ID of the message, the same for each retry. It may be empty.
	ID string
}

// ErrHandled, returned by [ChannelOptions.Incoming], confirms a message without publishing it.
var ErrHandled = node.ErrHandled

// History says which messages a channel keeps for clients that have missed them.
type History struct {
	// Size is the number of messages kept. Zero means 100.
	Size int
	// TTL is how long a message is kept, at most a hundred years. Zero means an hour.
	TTL time.Duration
	// Bytes bounds the messages kept together. Zero means 4 MiB.
	Bytes int64
	// AckWindow is how many messages a client that acknowledges may leave unacknowledged before it
	// counts as slow. Zero means 64.
	AckWindow int
}

// Policy says what happens to a message for a subscriber that is too slow.
type Policy = node.Policy

// These are the policies for slow subscribers.
const (
	// PolicyDropNewest drops what does not fit, and closes the connection with 1013 after
	// [Limits.DroppedFrames].
	PolicyDropNewest Policy = node.PolicyDropNewest
	// PolicyDropOldest drops the oldest waiting message of the channel.
	PolicyDropOldest Policy = node.PolicyDropOldest
	// PolicyDisconnect closes the connection with 1013.
	PolicyDisconnect Policy = node.PolicyDisconnect
	// PolicyCatchUp pauses live delivery, and later replays what was missed from the history.
	PolicyCatchUp Policy = node.PolicyCatchUp
	// PolicyLatest keeps only the newest message of each key.
	PolicyLatest Policy = node.PolicyLatest
)

// ChannelName returns the channel name that a pattern, such as "user.{id}", has with these
// parameters. A parameter may be any text: characters that a name cannot contain are escaped, and
// guards see the original text.
func ChannelName(pattern string, params map[string]string) (string, error) {
	return node.ChannelName(pattern, params)
}

// PublishOptions are the optional arguments of [Node.Publish].
type PublishOptions struct {
	// ID identifies the message to its receivers. Zero makes one. On a channel with history a
	// message whose ID was published by the application in the last minutes is not published again.
	ID string
	// Key says what the message replaces on a channel with [PolicyLatest].
	Key string
}

// These types are the arguments and results of [Node.Publish], [Node.History] and [Node.Acks].
type (
	// Published has the ID of a message and, with history, its Offset and Epoch. Duplicate means
	// that it had been published before.
	Published = node.Published
	// HistorySince selects the Last so many messages, or else those after Offset and Epoch.
	HistorySince = node.HistorySince
	// A HistoryPage has consecutive Messages, the Offset and Epoch of the channel's newest message,
	// and the offset of the First that is kept.
	HistoryPage = node.HistoryPage
	// A Message of a history has an Offset, a Time and the fields of a wire.Publication.
	Message = node.Message
	// Acks has the Offset of a channel's newest message, the Subscribers on this node that
	// acknowledge, and the Lowest offset that all of them have acknowledged.
	Acks = node.Acks
	// AckState has a subscriber's Session and Actor, the offset that it has Acked, how many
	// messages are Pending, and whether it is Slow or Behind.
	AckState = node.AckState
)

// MaxHistoryPage is the largest number of messages in a [HistoryPage].
const MaxHistoryPage = node.MaxHistoryPage

// DurableStreamOptions configures the streams that [Node.DurableStream] declares.
type DurableStreamOptions struct {
	// Guard decides what clients may do: [ActionSubscribe] is to read a stream, and [ActionPublish]
	// to close it. Access.Channel is the stream's name. Nil denies both. Only backends create,
	// append and delete.
	Guard Guard
	// Write lets the clients that Guard allows close a stream. With Row, [RowGuard.Write] decides
	// instead.
	Write bool
	// Row also lets a row of the database decide, after Guard. Nil means that Guard alone does.
	Row *RowGuard
	// TTL is how long a stream can be read after its creation. Zero means 24 hours.
	TTL time.Duration
	// Idle is the silence after which a reader's node closes a stream, because its writer has
	// probably died. It applies to writers without a lease. Zero means 5 minutes.
	Idle time.Duration
	// MaxBytes bounds the data of one stream. Zero means 16 MiB.
	MaxBytes int64
	// Lease is how long after its last sign of life a writer with a lease counts as dead. It sends
	// one every second, also while it has nothing to write. Zero means 20 seconds.
	Lease time.Duration
	// Webhooks may have [WebhookClosed], which needs Options.Webhook.
	Webhooks []WebhookType
}

func (o DurableStreamOptions) toNode() node.DurableStreamOptions {
	return node.DurableStreamOptions{
		Guard:    o.Guard.toNode(),
		Write:    o.Write,
		Row:      (*node.RowGuard)(o.Row),
		TTL:      o.TTL,
		Idle:     o.Idle,
		MaxBytes: o.MaxBytes,
		Lease:    o.Lease,
		Webhooks: o.Webhooks,
	}
}

// DocumentOptions configures the collaborative documents that [Node.Document] declares.
type DocumentOptions struct {
	// Guard is asked first: [ActionSubscribe] is to open a document, and [ActionPublish] to edit
	// it. Access.Channel is the document's name. Nil denies both.
	Guard Guard
	// Row names the row that a document belongs to. Those who see it may read the document, and
	// those who also meet its Write may edit it. It is required.
	Row *RowGuard
	// Updates names the table that stores the edits. It needs a generated primary key, one foreign
	// key to the primary key of Row's entity, and a binary column named data. It is required.
	Updates string
	// Touch names a timestamp column of Row's entity, which is set within 10 s of an edit. Empty
	// means none.
	Touch string
	// MaxBytes bounds a document after compaction, and is at most 64 MiB. Zero means 8 MiB.
	MaxBytes int
	// Columns maps columns of Updates to placeholders of the pattern, so that a row has a document
	// for each of their values. Such a column is NOT NULL, and text, an integer, a uuid or an enum.
	Columns map[string]string
	// Seed returns the first content of a document that has no rows, as a Yjs update, or nil for
	// none. Access has the name and the Params, but no actor. Several nodes may ask at once, and
	// one answer is stored. After an error the document stays closed. Nil means that documents
	// start empty.
	Seed func(context.Context, Access) ([]byte, error)
	// Webhooks may have [WebhookChanged], which needs Options.Webhook and two more columns in
	// Updates: actor text, and notified boolean NOT NULL DEFAULT false.
	Webhooks []WebhookType
	// MinEditorVersion keeps the documents from clients that name a lower version of their editor,
	// which would delete the content that it does not know. Zero admits all.
	MinEditorVersion int
}

func (o DocumentOptions) toNode() node.DocumentOptions {
	return node.DocumentOptions{
		Guard:            o.Guard.toNode(),
		Row:              (*node.RowGuard)(o.Row),
		Updates:          o.Updates,
		Touch:            o.Touch,
		MaxBytes:         o.MaxBytes,
		Columns:          o.Columns,
		Seed:             hookToNode(o.Seed),
		Webhooks:         o.Webhooks,
		MinEditorVersion: o.MinEditorVersion,
	}
}

// ObjectOptions configures the durable objects that [Node.Object] declares.
type ObjectOptions struct {
	// Guard decides what clients may do: [ActionSubscribe] is to wait, to read and to follow the
	// log, [ActionPublish] to publish, to append, to trim the log and to close. Access.Channel is
	// the object's id. Nil denies everything to clients; backends with an API key may do
	// everything.
	Guard Guard
	// Write lets the clients that Guard allows publish, append, trim and close. With Row,
	// [RowGuard.Write] decides instead.
	Write bool
	// Row also lets a row of the database decide, after Guard. Nil means that Guard alone does.
	Row *RowGuard
}

func (o ObjectOptions) toNode() node.ObjectOptions {
	return node.ObjectOptions{Guard: o.Guard.toNode(), Write: o.Write, Row: (*node.RowGuard)(o.Row)}
}
