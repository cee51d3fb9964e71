package durable

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/wire"
)

// longPollTime is how long a long poll waits.
const longPollTime = 20 * time.Second

// The values of the parameter live. liveClosed is an extension: a long poll that waits only for the
// end of the stream, for a writer that does not want its own data back.
const (
	liveLongPoll = "long-poll"
	liveEvents   = "sse"
	liveClosed   = "closed"
)

func parseRead(q url.Values, socket bool) (offset, live string, err error) {
	offset, live = q.Get("offset"), q.Get("live")
	switch {
	case len(q["offset"]) > 1 || q.Has("offset") && offset == "":
		err = wire.Errorf(wire.CodeQueryInvalid, "give one offset that is not empty")
	case live != "" && (socket || live != liveLongPoll && live != liveEvents && live != liveClosed):
		err = wire.Errorf(wire.CodeQueryInvalid, "live is %.32q, want long-poll, sse or closed, and none on a WebSocket", live)
	case live != "" && offset == "":
		err = wire.Errorf(wire.CodeQueryInvalid, "a live read needs an offset, such as -1 or now")
	}
	return cmp.Or(offset, "-1"), live, err
}

// serveRead serves GET and HEAD.
func serveRead(x exchange) error {
	socket := wantsSocket(x.r)
	offset, live, err := parseRead(x.r.URL.Query(), socket)
	if err != nil {
		return err
	}
	free, err := x.streams.Requests.TakePlace(x.caller)
	if err != nil {
		return err
	}
	defer free()
	x.waiter = x.streams.Requests.Wait(x.r.Context(), x.caller, requests.WaitOptions{})
	defer x.waiter.Close()
	ctx := x.waiter.Context()
	defer context.AfterFunc(x.inForce, x.waiter.Close)()

	end, err := x.current(ctx)
	if err != nil {
		return err
	}
	if x.r.Method == http.MethodHead {
		x.describeStream(end)
		return nil
	}
	rd := &reader{target: x.target}
	if err := cmp.Or(rd.seek(end, offset), x.noteRead(ctx, end.state)); err != nil {
		return err
	}
	if live == "" && !socket {
		return x.servePage(ctx, rd, offset)
	}
	stop, err := rd.watch()
	if err != nil {
		return err
	}
	defer stop()
	x.streams.stats.readers.Add(1)
	defer x.streams.stats.readers.Add(-1)
	// The server's limit for reading a request would otherwise end the wait.
	_ = http.NewResponseController(x.w).SetReadDeadline(time.Time{})
	from := rd.end.at
	first, err := x.confirmed(rd.read(ctx))
	switch {
	case err != nil:
		return err
	case socket:
		x.serveSocket(ctx, rd, first)
	case live == liveEvents:
		x.serveEvents(ctx, rd, from, first)
	default:
		return x.servePoll(ctx, rd, first, live)
	}
	return nil
}

// confirmed passes on a batch once the client may be sent it.
func (x exchange) confirmed(b batch, err error) (batch, error) {
	if err == nil && len(b.pieces) > 0 {
		err = x.waiter.Confirm()
	}
	// The end of the declarations closes the waiter only a moment later, and a hold that waited
	// for new declarations may have been released by then.
	if err == nil && len(b.pieces) > 0 && !x.caller.Backend && x.inForce.Err() != nil {
		err = wire.Busy(wire.CodeTimeout, "access changed during the request")
	}
	return b, err
}

// next returns the batch after another, or an empty one after a silence.
func (x exchange) next(ctx context.Context, rd *reader, previous batch, until time.Time) (batch, error) {
	if previous.upToDate {
		return x.confirmed(rd.await(ctx, until))
	}
	return x.confirmed(rd.read(ctx))
}

func (x exchange) servePage(ctx context.Context, rd *reader, offset string) error {
	from := rd.end.at
	if offset == "now" {
		x.writeBatch(batch{end: rd.end, upToDate: true}, "no-store", "")
		return nil
	}
	b, err := x.confirmed(rd.read(ctx))
	if err != nil {
		return err
	}
	// The tag changes when the stream is closed, because that appends an entry.
	tag := fmt.Sprintf(`"%d:%s:%t"`, from.Offset, formatOffset(b.end.resumeAt()), b.upToDate)
	x.writeBatch(b, "private, no-cache", tag)
	return nil
}

func (x exchange) servePoll(ctx context.Context, rd *reader, b batch, live string) error {
	until := time.Now().Add(longPollTime)
	answers := func(b batch) bool { return b.end.state.phase != open || live == liveLongPoll && b.isNews() }
	for !answers(b) && time.Now().Before(until) {
		next, err := x.next(ctx, rd, b, until)
		if ctx.Err() != nil { // The client asks again, and then learns why.
			break
		}
		if err != nil {
			return err
		}
		b = next
	}
	h := x.w.Header()
	if b.end.state.phase == open {
		h.Set(headerCursor, nextCursor(x.r))
	}
	if live == liveLongPoll && len(b.pieces) > 0 {
		x.writeBatch(b, "no-store", "")
		return nil
	}
	x.describeBatch(b, "no-store")
	x.w.WriteHeader(http.StatusNoContent)
	return nil
}

func (x exchange) describeBatch(b batch, cacheControl string) {
	h := x.w.Header()
	describeEnd(h, b.end)
	if b.upToDate {
		h.Set(headerUpToDate, "true")
	}
	h.Set("Cache-Control", cacheControl)
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	x.extendDeadline()
}

// writeBatch answers with a batch. tag is its ETag, or empty.
func (x exchange) writeBatch(b batch, cacheControl, tag string) {
	x.describeBatch(b, cacheControl)
	h := x.w.Header()
	if tag != "" {
		h.Set("ETag", tag)
		if x.r.Header.Get("If-None-Match") == tag {
			x.w.WriteHeader(http.StatusNotModified)
			return
		}
	}
	h.Set("Content-Type", b.end.state.contentType)
	// A stream of HTML must not run as a page of this origin.
	h.Set("Content-Security-Policy", "sandbox")
	_, _ = x.w.Write(b.body()) // The client has gone.
}

// extendDeadline gives the next write its time. The server's own limit counts from the request.
func (x exchange) extendDeadline() {
	_ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(x.streams.WriteTimeout))
}

// nextCursor returns the number that clients add to their next URL, so that a cache which ignores
// Cache-Control cannot keep them in a loop. It is always larger than the one in the request.
func nextCursor(r *http.Request) string {
	cursor := uint64(time.Now().Unix()) / uint64(longPollTime/time.Second)
	if given, err := strconv.ParseUint(r.URL.Query().Get("cursor"), 10, 53); err == nil && given >= cursor {
		cursor = given + 1 + rand.Uint64N(180)
	}
	return strconv.FormatUint(cursor, 10)
}

// control is what follows the data of a batch in an event stream, and precedes it on a WebSocket.
type control struct {
	NextOffset  string `json:"streamNextOffset"`
	Cursor      string `json:"streamCursor,omitempty"`
	UpToDate    bool   `json:"upToDate,omitempty"`
	Closed      bool   `json:"streamClosed,omitempty"`
	ClosedBy    string `json:"closedBy,omitempty"`
	ContentType string `json:"contentType,omitempty"`
}

func controlOf(b batch) control {
	by := b.end.state.phase.closedBy()
	return control{NextOffset: formatOffset(b.end.resumeAt()), UpToDate: b.upToDate, Closed: by != "", ClosedBy: by}
}

// follow sends a batch and all later ones, until the stream or the request ends. A silence is sent
// as an empty batch. It returns the error of a read.
func (x exchange) follow(ctx context.Context, rd *reader, b batch, send func(batch) error) (err error) {
	for send(b) == nil && b.end.state.phase == open {
		b, err = x.next(ctx, rd, b, time.Now().Add(x.streams.Heartbeat))
		if err != nil || ctx.Err() != nil {
			return err
		}
	}
	return nil
}
