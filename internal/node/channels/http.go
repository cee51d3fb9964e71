package channels

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// maxBatchBytes bounds the body of a batch.
const maxBatchBytes = 8 << 20

// HTTP is what backends do with channels over HTTP.
type HTTP struct {
	Channels *Channels
	Problems *rest.Problems
	// DataBytes bounds the data of a message, Batch the messages of one request.
	DataBytes int
	Batch     int
	// Others answer for the rest of a cluster. Nil means that this node is alone.
	Others Others
}

// Others are the other nodes of a cluster.
type Others interface {
	// Ask asks each of them the same, and returns the answers and how many others there are.
	Ask(r *http.Request) (answers [][]byte, others int)
	// Asked reports whether one of them asks.
	Asked(r *http.Request) bool
}

// Routes returns the operations on channels.
func (h HTTP) Routes() []rest.Route {
	const at = "/v1/channels/{channel}"
	return []rest.Route{
		rest.ForBackends(http.MethodPost, at+"/messages", h.servePublish),
		rest.ForBackends(http.MethodGet, at+"/messages", h.about(h.serveHistory), "params", "actor", "last", "offset", "epoch", "limit"),
		rest.ForBackends(http.MethodDelete, at+"/messages", h.about(h.serveDelete), "params", "through", "epoch"),
		rest.ForBackends(http.MethodDelete, at+"/messages/{id}", h.about(h.serveDeleteOne), "params"),
		rest.ForBackends(http.MethodGet, at+"/acks", h.about(h.serveAcks), "params"),
		rest.ForBackends(http.MethodGet, at+"/presence", h.about(h.servePresence), "params"),
		rest.ForBackends(http.MethodGet, at, h.about(h.serveChannel), "params"),
		rest.ForBackends(http.MethodPost, "/v1/messages", h.serveBatch),
	}
}

// about checks the channel of the path.
func (h HTTP) about(handle func(w http.ResponseWriter, r *http.Request, channel string)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		channel, err := channelOf(r)
		if err != nil {
			h.Problems.Write(w, err)
			return
		}
		handle(w, r, channel)
	}
}

// channelOf returns the channel of the path. That may be a pattern, as user.{id}: then ?params= has
// the parameters as a JSON object.
func channelOf(r *http.Request) (string, error) {
	var params wire.Params
	if q := r.URL.Query(); q.Has("params") {
		if err := json.Unmarshal([]byte(q.Get("params")), &params); err != nil {
			return "", wire.Errorf(wire.CodeQueryInvalid, "params is not a JSON object of strings and numbers: %v", err)
		}
	}
	return wire.ChannelName(r.PathValue("channel"), params)
}

// body is one message to publish.
type body struct {
	Channel string          `json:"channel,omitempty"` // in a batch only
	Params  wire.Params     `json:"params,omitempty"`  // if the channel is a pattern
	Data    json.RawMessage `json:"data"`
	ID      string          `json:"id,omitempty"`
	Key     string          `json:"key,omitempty"`
}

func (b *body) check(h HTTP) (err error) {
	if b.Channel, err = wire.ChannelName(b.Channel, b.Params); err != nil {
		return err
	}
	o, _, ok := h.Channels.rules.Match(b.Channel)
	if !ok {
		return h.Channels.rules.Undeclared()
	}
	if err := h.Channels.rowGuards().CheckKey(o.row, b.Channel); err != nil {
		return err
	}
	limit := h.dataBytes(o)
	switch {
	case len(b.Data) == 0:
		return wire.Errorf(wire.CodeBodyInvalid, "data is missing")
	case len(b.Data) > limit:
		return wire.Errorf(wire.CodeMessageTooLarge, "data has %d bytes, more than %d (limits.frame_bytes)", len(b.Data), limit)
	}
	if err := wire.CheckIDAndKey(b.ID, b.Key); err != nil {
		return wire.Errorf(wire.CodeBodyInvalid, "%v", err)
	}
	if err := wire.CheckShape(b.Data); err != nil {
		return wire.Errorf(wire.CodeDataInvalid, "data %v", err)
	}
	return nil
}

// dataBytes is how many bytes of data a request may publish to a channel: those of a client's
// frame, and on a channel with history those of an entry of its log.
func (h HTTP) dataBytes(o *declared) int {
	if o.History != nil {
		return min(h.DataBytes, stream.MaxEntryBytes-wire.AroundData)
	}
	return h.DataBytes
}

// servePublish is POST /v1/channels/{channel}/messages.
func (h HTTP) servePublish(w http.ResponseWriter, r *http.Request) {
	var b body
	err := rest.Decode(w, r, int64(h.DataBytes)+wire.AroundData, &b)
	if err == nil && b.Channel != "" {
		err = wire.Errorf(wire.CodeBodyInvalid, "the channel belongs in the path")
	}
	if err == nil {
		b.Channel = r.PathValue("channel")
		err = b.check(h)
	}
	var p Published
	if err == nil {
		p, err = h.publish(r, b)
	}
	if err != nil {
		h.Problems.Write(w, err)
		return
	}
	rest.Answer(w, p)
}

func (h HTTP) publish(r *http.Request, b body) (Published, error) {
	return h.Channels.Publish(r.Context(), b.Channel, b.Data, PublishOptions{ID: b.ID, Key: b.Key})
}

// serveBatch is POST /v1/messages: all messages are checked before the first is published.
func (h HTTP) serveBatch(w http.ResponseWriter, r *http.Request) {
	var batch struct {
		Messages []body `json:"messages"`
	}
	err := rest.Decode(w, r, maxBatchBytes, &batch)
	switch {
	case err != nil:
	case batch.Messages == nil:
		err = wire.Errorf(wire.CodeBodyInvalid, "messages is missing")
	case len(batch.Messages) > h.Batch:
		err = wire.Errorf(wire.CodeBodyTooLarge, "%d messages, more than %d (limits.publish_batch)", len(batch.Messages), h.Batch)
	}
	for i := range batch.Messages {
		if err != nil {
			break
		}
		if wrong := batch.Messages[i].check(h); wrong != nil {
			e := wire.AsError(wrong)
			err = wire.Errorf(e.Code, "messages[%d]: %s", i, e.Message)
		}
	}
	results := make([]Published, 0, len(batch.Messages))
	for i, b := range batch.Messages {
		if err != nil {
			break
		}
		p, failed := h.publish(r, b)
		if failed != nil {
			e := *wire.AsError(failed)
			e.Message = fmt.Sprintf("messages[%d]: %s; those before it are published", i, e.Message)
			err = &e
		}
		results = append(results, p)
	}
	if err != nil {
		h.Problems.Write(w, err)
		return
	}
	rest.Answer(w, map[string]any{"results": results})
}

// serveHistory is GET /v1/channels/{channel}/messages: what follows ?offset= and ?epoch=, or the
// ?last= messages, at most ?limit=.
func (h HTTP) serveHistory(w http.ResponseWriter, r *http.Request, channel string) {
	page, err := h.readHistory(r, channel)
	if errors.Is(err, &wire.Error{Code: wire.CodeHistoryGap}) {
		h.Problems.WriteStatus(w, http.StatusGone, err, &rest.Position{Offset: page.Offset, Epoch: page.Epoch, First: page.First})
		return
	} else if err != nil {
		h.Problems.Write(w, err)
		return
	}
	type message struct {
		Offset uint64          `json:"offset"`
		Time   time.Time       `json:"time"`
		ID     string          `json:"id"`
		Key    string          `json:"key,omitempty"`
		From   *wire.From      `json:"from,omitempty"`
		Data   json.RawMessage `json:"data"`
	}
	list := make([]message, 0, len(page.Messages))
	for _, m := range page.Messages {
		list = append(list, message{m.Offset, m.Time.UTC(), m.ID, m.Key, m.From, m.Data})
	}
	rest.Answer(w, map[string]any{"channel": channel, "offset": page.Offset, "epoch": page.Epoch, "first": page.First, "messages": list})
}

// readHistory reads for the user in ?actor=, who may be anonymous, or else for the backend itself.
func (h HTTP) readHistory(r *http.Request, channel string) (HistoryPage, error) {
	since, limit, err := historyQuery(r)
	if err != nil {
		return HistoryPage{}, err
	}
	if !r.URL.Query().Has("actor") {
		return h.Channels.History(r.Context(), channel, since, limit)
	}
	user, err := actorjson.Parse([]byte(r.URL.Query().Get("actor")))
	if err != nil {
		return HistoryPage{}, err
	}
	return h.Channels.historyFor(r.Context(), user, channel, since, limit)
}

func historyQuery(r *http.Request) (since HistorySince, limit int, err error) {
	q := r.URL.Query()
	if q.Has("offset") && q.Has("last") {
		return since, 0, wire.Errorf(wire.CodeQueryInvalid, "either last or offset")
	}
	number := func(name string, most uint64) uint64 {
		v, wrong := rest.Number(q, name, 0, most)
		err = errors.Join(err, wrong)
		return v
	}
	since = HistorySince{Last: int(number("last", MaxHistoryPage)), Offset: number("offset", math.MaxUint64), Epoch: q.Get("epoch")}
	if since.Last == 0 && !q.Has("offset") {
		since.Last = 100
	}
	return since, int(number("limit", MaxHistoryPage)), err
}

// serveAcks is GET /v1/channels/{channel}/acks.
func (h HTTP) serveAcks(w http.ResponseWriter, r *http.Request, channel string) {
	acks, err := h.Channels.Acks(r.Context(), channel)
	if err != nil {
		h.Problems.Write(w, err)
		return
	}
	all := struct {
		Acks
		Nodes *answered `json:"nodes,omitempty"`
	}{Acks: acks}
	all.Nodes = everywhere(h, r, func(of Acks) {
		all.Lowest = min(all.Lowest, of.Lowest)
		all.Subscribers = append(all.Subscribers, of.Subscribers...)
	})
	rest.Answer(w, all)
}

// answered says how much of a cluster an answer is about.
type answered struct {
	Asked    int `json:"asked"`
	Answered int `json:"answered"`
}

// everywhere asks the other nodes of a cluster the same as this one, and calls add for the answer
// of each. It returns nil if this node is alone, or is asked by another.
func everywhere[T any](h HTTP, r *http.Request, add func(T)) *answered {
	if h.Others == nil || h.Others.Asked(r) {
		return nil
	}
	answers, others := h.Others.Ask(r)
	out := &answered{Asked: others + 1, Answered: 1}
	for _, data := range answers {
		var of T
		if json.Unmarshal(data, &of) == nil {
			out.Answered++
			add(of)
		}
	}
	return out
}

// servePresence is GET /v1/channels/{channel}/presence.
func (h HTTP) servePresence(w http.ResponseWriter, _ *http.Request, channel string) {
	roster := h.Channels.Roster(channel)
	rest.Answer(w, map[string]any{"channel": channel, "version": roster.Version, "total": roster.Total, "members": roster.Snapshot})
}

// serveChannel is GET /v1/channels/{channel}.
func (h HTTP) serveChannel(w http.ResponseWriter, r *http.Request, channel string) {
	type numbers struct {
		Channel     string    `json:"channel"`
		Subscribers int       `json:"subscribers"`
		Members     int       `json:"members"` // of all nodes
		Nodes       *answered `json:"nodes,omitempty"`
		RowGuard    string    `json:"rowGuard,omitempty"` // its entity
	}
	all := numbers{Channel: channel, Subscribers: h.Channels.Hub.Subscribers(channel), Members: h.Channels.Roster(channel).Total}
	if rule := h.Channels.rowRuleOf(channel); rule != nil {
		all.RowGuard = rule.Entity
	}
	all.Nodes = everywhere(h, r, func(of numbers) { all.Subscribers += of.Subscribers })
	rest.Answer(w, all)
}
