package durable

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"time"
)

// serveEvents sends a stream as server-sent events. After any failure the response just ends: the
// client resumes from its last control event, and that request gets the error.
func (x exchange) serveEvents(ctx context.Context, rd *reader, first batch) {
	media := mediaType(first.end.state.contentType)
	isText := media == jsonType || strings.HasPrefix(media, "text/")
	h := x.w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "private, no-cache")
	h.Set("X-Accel-Buffering", "no") // nginx
	if !isText {
		h.Set(headerEncoding, "base64")
	}
	cursor, flusher := nextCursor(x.r), http.NewResponseController(x.w)
	_ = x.follow(ctx, rd, first, func(b batch) error {
		x.extendDeadline()
		if _, err := x.w.Write(eventsOf(b, isText, cursor)); err != nil {
			return err
		}
		err := flusher.Flush()
		_ = flusher.SetWriteDeadline(time.Time{}) // HTTP/2 would reset a silent stream.
		return err
	})
}

// eventsOf returns the data event of a batch, if it has data, and its control event.
func eventsOf(b batch, isText bool, cursor string) []byte {
	const framingBytes = 256 // about what the control event and the field names take
	body := b.body()
	events := make([]byte, 0, len(body)+framingBytes)
	if len(b.pieces) > 0 {
		if !isText {
			body = base64.StdEncoding.AppendEncode(nil, body)
		}
		events = appendEvent(events, "data", body)
	}
	c := controlOf(b)
	if !c.Closed {
		c.Cursor = cursor
	}
	encoded, _ := json.Marshal(c) // Strings and booleans always encode.
	return appendEvent(events, "control", encoded)
}

// appendEvent writes a field for each line of the data, whichever line break ends it.
func appendEvent(b []byte, name string, data []byte) []byte {
	b = append(b, "event: "+name+"\n"...)
	for more := true; more; {
		line := data
		end := bytes.IndexAny(data, "\r\n")
		more = end >= 0
		if more {
			line = data[:end]
			if bytes.HasPrefix(data[end:], []byte("\r\n")) {
				end++
			}
			data = data[end+1:]
		}
		b = append(b, "data:"...)
		// A parser removes one leading space, and most tokens of a model begin with one.
		if bytes.HasPrefix(line, []byte(" ")) {
			b = append(b, ' ')
		}
		b = append(append(b, line...), '\n')
	}
	return append(b, '\n')
}
