package fallback

import (
	"net/http"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/hub/gather"
)

// writePiece is how many bytes a client must take within the write timeout.
const writePiece = 64 << 10

// smallPiece is the size up to which net/http needs one system call for a piece.
const smallPiece = 4000

// response writes the body of a response that may stay open for long. After a failure it writes
// nothing more. It is not safe for concurrent use.
type response struct {
	w        http.ResponseWriter
	conn     *gather.Conn // nil unless the HTTP server provides it
	control  *http.ResponseController
	timeout  time.Duration
	deadline time.Time
	written  int
	err      error
}

// newResponse replaces the HTTP server's own deadlines, which count from the request. The response
// may wait for data for the given time.
func newResponse(w http.ResponseWriter, request *http.Request, wait, writeTimeout time.Duration) *response {
	r := &response{w: w, conn: gather.Of(request), control: http.NewResponseController(w), timeout: writeTimeout}
	// A server without deadlines has none to replace.
	_ = r.control.SetReadDeadline(time.Time{})
	r.extend(wait + writeTimeout)
	return r
}

// extend moves the deadline only if it is too near, which spares most writes the timer's cost.
func (r *response) extend(d time.Duration) {
	if deadline := time.Now().Add(d); deadline.After(r.deadline) {
		r.deadline = deadline
		_ = r.control.SetWriteDeadline(deadline)
	}
}

func (r *response) write(p []byte) {
	for piece := range slices.Chunk(p, writePiece) {
		if r.err != nil {
			return
		}
		r.extend(r.timeout)
		_, r.err = r.w.Write(piece)
		r.written += len(piece)
	}
}

// send writes and flushes. Behind a middleware that cannot flush, the client finds the stream
// buffered and polls.
func (r *response) send(p []byte) {
	if len(p) <= smallPiece {
		r.flush(p)
		return
	}
	for piece := range slices.Chunk(p, writePiece) {
		if err := r.conn.Join(func() { r.flush(piece) }); err != nil {
			r.err = err
		}
	}
}

func (r *response) flush(p []byte) {
	r.write(p)
	_ = r.control.Flush() // If the client has gone, the next write fails or the request ends.
}
