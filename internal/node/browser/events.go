package browser

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"time"
)

// EventStream is the media type of server-sent events.
const EventStream = "text/event-stream"

// Event is a server-sent event. Empty fields are left out, and a nil Data too.
type Event struct {
	// Retry tells the browser how long to wait before it reconnects.
	Retry    time.Duration
	ID, Type string
	// Data may have line breaks, which the browser turns into line feeds.
	Data []byte
	// Tight leaves out the optional space after "data:", as the Durable Streams protocol does.
	Tight bool
}

// AppendFields appends the fields of the event, without the empty line that ends it.
func (e Event) AppendFields(b []byte) []byte {
	if e.Retry > 0 {
		b = appendField(b, "retry", strconv.FormatInt(e.Retry.Milliseconds(), 10))
	}
	b = appendField(b, "id", e.ID)
	b = appendField(b, "event", e.Type)
	for rest, more := e.Data, e.Data != nil; more; {
		var line []byte
		line, rest, more = cutLine(rest)
		b = append(b, "data:"...)
		// A parser removes one leading space, and most tokens of a model begin with one.
		if !e.Tight || bytes.HasPrefix(line, []byte(" ")) {
			b = append(b, ' ')
		}
		b = append(append(b, line...), '\n')
	}
	return b
}

// Append appends the whole event.
func (e Event) Append(b []byte) []byte { return append(e.AppendFields(b), '\n') }

func appendField(b []byte, name, value string) []byte {
	if value == "" {
		return b
	}
	b = append(append(b, name...), ": "...)
	return append(append(b, value...), '\n')
}

// cutLine cuts at the first line break of any kind.
func cutLine(data []byte) (line, rest []byte, found bool) {
	end := bytes.IndexAny(data, "\r\n")
	if end < 0 {
		return data, nil, false
	}
	if bytes.HasPrefix(data[end:], []byte("\r\n")) {
		return data[:end], data[end+2:], true
	}
	return data[:end], data[end+1:], true
}

// SetEventHeaders marks a response as a stream of events that no proxy may hold back.
func SetEventHeaders(h http.Header, cacheControl string) {
	h.Set("Content-Type", EventStream)
	h.Set("Cache-Control", cacheControl)
	h.Set("X-Accel-Buffering", "no") // This is for nginx.
	h.Set("X-Content-Type-Options", "nosniff")
}

// Events writes a stream of events. It is not safe for concurrent use.
type Events struct {
	w       http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
}

// BeginEvents sets the headers of a stream. The server's own timeouts count from the request and
// would end it, so writeTimeout bounds each write instead.
func BeginEvents(w http.ResponseWriter, cacheControl string, writeTimeout time.Duration) *Events {
	SetEventHeaders(w.Header(), cacheControl)
	s := &Events{w: w, control: http.NewResponseController(w), timeout: writeTimeout}
	_ = s.control.SetReadDeadline(time.Time{}) // A server without deadlines has none to lift.
	return s
}

func (s *Events) write(p []byte) error {
	_ = s.control.SetWriteDeadline(time.Now().Add(s.timeout))
	_, err := s.w.Write(p)
	return err
}

// Send writes events. They may stay in a buffer until [Events.Flush].
func (s *Events) Send(events ...Event) error {
	const fieldBytes = 64 // about what an event takes beside its data
	size := 0
	for _, e := range events {
		size += fieldBytes + len(e.Data)
	}
	b := make([]byte, 0, size)
	for _, e := range events {
		b = e.Append(b)
	}
	return s.write(b)
}

// SendLine writes an event whose data is one line that is too long to encode at once.
func (s *Events) SendLine(e Event, writeData func(io.Writer) error) error {
	if err := s.write(append(e.AppendFields(nil), "data: "...)); err != nil {
		return err
	}
	if err := writeData(s.w); err != nil {
		return err
	}
	return s.write([]byte("\n\n"))
}

// KeepAlive writes a comment, which pages do not see.
func (s *Events) KeepAlive() error { return s.write([]byte(":\n\n")) }

// Flush sends what was written.
func (s *Events) Flush() error {
	_ = s.control.SetWriteDeadline(time.Now().Add(s.timeout))
	err := s.control.Flush()
	_ = s.control.SetWriteDeadline(time.Time{}) // HTTP/2 would reset a silent stream.
	return err
}
