package channels

import (
	"context"
	"math"
	"net/http"

	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// serveDelete is DELETE /v1/channels/{channel}/messages.
func (h HTTP) serveDelete(w http.ResponseWriter, r *http.Request, channel string) {
	q := r.URL.Query()
	through, err := rest.Number(q, "through", 0, math.MaxUint64)
	if err != nil || (q.Has("through") || q.Has("epoch")) && through == 0 { // an empty value must not delete everything
		h.Problems.Write(w, wire.Errorf(wire.CodeQueryInvalid, "through must be the offset of a message"))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), h.Channels.CommandTimeout)
	defer cancel()
	head, err := h.Channels.deleteHistory(ctx, channel, stream.Position{Offset: through, Epoch: q.Get("epoch")})
	if err != nil {
		h.Problems.Write(w, err)
		return
	}
	rest.Answer(w, rest.Position{Offset: head.Offset, Epoch: head.Epoch, First: head.First})
}

// serveDeleteOne is DELETE /v1/channels/{channel}/messages/{id}. Logs and clients rely on
// consecutive offsets, and neither has a tombstone.
func (h HTTP) serveDeleteOne(w http.ResponseWriter, _ *http.Request, _ string) {
	w.Header().Set("Allow", "")
	h.Problems.Write(w, wire.Errorf(wire.CodeMethodNotAllowed,
		"a single message cannot be deleted; DELETE /v1/channels/{channel}/messages?through=OFFSET deletes it and all older ones"))
}

// deleteHistory deletes the messages up to a position. Offset zero deletes all and starts a new
// epoch.
func (cs *Channels) deleteHistory(ctx context.Context, channel string, through stream.Position) (stream.Head, error) {
	if o, _, ok := cs.rules.Match(channel); !ok || o.History == nil {
		return stream.Head{}, errNoHistory()
	}
	log := logName(channel)
	trimmer, canTrim := cs.Streams.(stream.OffsetTrimmer)
	head, err := cs.Streams.Head(ctx, log)
	switch {
	case err != nil:
	case through.Offset == 0:
		err = cs.Streams.Reset(ctx, log)
	case !canTrim:
		return head, wire.Errorf(wire.CodeQueryInvalid, "through needs a store that implements stream.OffsetTrimmer")
	case through.Epoch != "" && through.Epoch != head.Epoch:
		return head, wire.Errorf(wire.CodeQueryInvalid, "epoch is %.64q, but the history has the epoch %q", through.Epoch, head.Epoch)
	case through.Offset > head.Offset:
		return head, wire.Errorf(wire.CodeQueryInvalid, "through is %d, but the newest offset is %d", through.Offset, head.Offset)
	default:
		through.Epoch = head.Epoch // after a concurrent reset the offset names other messages
		err = trimmer.TrimThrough(ctx, log, through)
	}
	if err == nil {
		head, err = cs.Streams.Head(ctx, log)
	}
	if err != nil {
		return head, cs.storeError(channel, err)
	}
	if through.Offset > 0 && head.Epoch != through.Epoch { // a failover may have kept the messages
		return head, wire.Errorf(wire.CodeQueryInvalid, "the epoch changed during the request; read the history again")
	}
	return head, nil
}
