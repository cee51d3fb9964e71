package durable

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/stream"
)

// serveEvents sends what follows a position as server-sent events. After any failure the response
// just ends: the client resumes from its last control event, and that request gets the error.
func (x exchange) serveEvents(ctx context.Context, rd *reader, from stream.Position, first batch) {
	media := mediaType(first.end.state.contentType)
	isText := media == jsonType || strings.HasPrefix(media, "text/")
	events := browser.BeginEvents(x.w, "private, no-cache", x.streams.WriteTimeout)
	if !isText {
		x.w.Header().Set(headerEncoding, "base64")
	}
	cursor := nextCursor(x.r)
	text := wholeCharacters{target: x.target, from: from}
	_ = x.follow(ctx, rd, first, func(b batch) (err error) {
		if strings.HasPrefix(media, "text/") {
			b.pieces, err = text.next(ctx, b)
			if err != nil {
				return err
			}
		}
		if err := events.Send(eventsOf(b, isText, cursor)...); err != nil {
			return err
		}
		return events.Flush()
	})
}

// eventsOf returns the data event of a batch, if it has data, and its control event.
func eventsOf(b batch, isText bool, cursor string) []browser.Event {
	events := make([]browser.Event, 0, 2)
	if len(b.pieces) > 0 {
		body := b.body()
		if !isText {
			body = base64.StdEncoding.AppendEncode(nil, body)
		}
		events = append(events, browser.Event{Type: "data", Data: body, Tight: true})
	}
	c := controlOf(b)
	if !c.Closed {
		c.Cursor = cursor
	}
	encoded, _ := json.Marshal(c) // Strings and booleans always encode.
	return append(events, browser.Event{Type: "control", Data: encoded, Tight: true})
}
