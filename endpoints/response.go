package endpoints

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
)

const (
	// maxHeldBytes bounds a response that waits for its ticket. A larger one passes without.
	maxHeldBytes = 16 << 20
	// sniffedBytes is how much of a body decides its type if the handler names none.
	sniffedBytes = 512
)

// phase says what happens to a handler's output.
//
//	undecided → holding  the response may get a ticket
//	undecided → passing  it cannot
//	holding   → passing  it has ended, or has turned out to be a stream, a file or no page
type phase uint8

const (
	undecided phase = iota
	holding
	passing
)

// response holds a handler's output back until the ticket has arrived.
type response struct {
	http.ResponseWriter
	handler   *handler
	request   *http.Request
	recording *recording
	path      string // the request's, before any handler could change it
	live      string // the request's liveHeader

	phase  phase
	status int
	body   bytes.Buffer
}

// Unwrap is for [http.ResponseController].
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *response) WriteHeader(status int) {
	switch {
	case w.phase == passing, status < http.StatusOK:
		w.ResponseWriter.WriteHeader(status)
	case w.phase == undecided:
		w.status = status
		w.phase = holding
		if !w.mayGetTicket() {
			w.pass()
		}
	}
}

func (w *response) Write(p []byte) (int, error) {
	if w.phase == undecided {
		w.WriteHeader(http.StatusOK)
	}
	if w.phase == holding && w.body.Len()+len(p) > maxHeldBytes {
		w.pass()
	}
	switch {
	case w.phase == holding:
		w.body.Write(p)
		if !w.mayGetTicket() {
			w.pass()
		}
		return len(p), nil
	case w.status == http.StatusNoContent: // It may have been a redirect, which has a body.
		return len(p), nil
	}
	return w.ResponseWriter.Write(p)
}

// Flush makes the response a stream, unless the page has asked for all of it at once.
func (w *response) Flush() {
	if w.phase == undecided {
		w.WriteHeader(http.StatusOK)
	}
	if w.phase == holding && (w.live == "" || w.live == liveStream) {
		w.pass()
	}
	if w.phase == passing {
		_ = http.NewResponseController(w.ResponseWriter).Flush() // The next write reports a failure.
	}
}

// CloseNotify is for frameworks that assume this deprecated method, such as Gin before 1.13.
func (w *response) CloseNotify() <-chan bool {
	closed := make(chan bool, 1)
	context.AfterFunc(w.request.Context(), func() { closed <- true })
	return closed
}

// isAccepted is false for a rejected request, whose ticket would show when a forbidden row changes.
// A batch with status 207 has a rejected part.
func (w *response) isAccepted() bool {
	return w.status/100 == 2 && w.status != http.StatusMultiStatus || w.status == http.StatusNotModified
}

func (w *response) mayGetTicket() bool {
	named := w.Header().Get("Content-Type")
	isAttachment := strings.HasPrefix(strings.ToLower(w.Header().Get("Content-Disposition")), "attachment")
	switch {
	case !w.isAccepted(), isAttachment, strings.HasPrefix(named, "text/event-stream"):
		return false
	case w.live != "":
		return true
	}
	return named == "" && w.body.Len() < sniffedBytes || w.mayBePage()
}

func (w *response) mayBePage() bool {
	contentType := w.Header().Get("Content-Type")
	if contentType == "" {
		contentType = http.DetectContentType(w.body.Bytes())
	}
	return w.status == http.StatusOK && strings.HasPrefix(strings.ToLower(contentType), "text/html")
}

// pass sends what is held without a ticket, and holds nothing further.
func (w *response) pass() {
	header := w.Header()
	switch isRedirect := w.status/100 == 3 && !w.isAccepted(); {
	case isRedirect && w.live == liveRefresh:
		// The login may be on another origin, to which the script could not follow.
		w.status = http.StatusNoContent
		header.Set("Tidewire-Redirect", "1")
		header.Del("Location")
		header.Del("Content-Length")
		forbidCaching(header)
	case w.live == liveStream && w.mayGetTicket():
		header.Set(ticketHeader, liveStream)
	}
	w.send()
}

// finish adds the ticket when the handler has returned.
func (w *response) finish() {
	if w.phase == undecided {
		w.WriteHeader(http.StatusOK)
	}
	if w.phase == passing {
		return
	}
	var p *page
	if w.recording.hasSeen() && w.mayBePage() {
		p = readPage(w.body.Bytes(), w.Header())
	}
	route, isTemplate := routeOf(w.request)
	if p != nil && w.live == "" && w.handler.leavesToCaches(w.Header(), w.path, route) {
		w.sendUnmarked()
		return
	}
	if w.recording.hasSeen() && (p != nil || w.live != "") {
		from := origin{route: route, isTemplate: isTemplate, isPage: p != nil}
		got := w.handler.client.ticket(w.recording, from, w.live == liveRefresh)
		// No script can read the header of a navigation, and it could overflow a proxy's buffer.
		if p == nil || w.request.Header.Get("Sec-Fetch-Mode") != "navigate" {
			w.Header().Set(ticketHeader, got.Ticket)
			if got.Watch != "" {
				w.Header().Set("Tidewire-Watch", got.Watch)
			}
		}
		if p != nil {
			root := cmp.Or(w.handler.opts.Root, strippedPrefix(w.request.RequestURI, w.path))
			w.replaceBody(p.withTicket(got, root, w.handler.opts.PublicURL))
		}
	}
	w.send()
}

func (w *response) replaceBody(body []byte) {
	// The script's tag could change what the first bytes look like.
	w.Header().Set("Content-Type", cmp.Or(w.Header().Get("Content-Type"), http.DetectContentType(w.body.Bytes())))
	if w.Header().Get("Content-Length") != "" {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	w.body = *bytes.NewBuffer(body)
}

// send marks the response for caches, and writes what is held.
func (w *response) send() {
	if w.live != "" {
		dropRenewedCookies(w.Header(), w.request)
	}
	switch {
	case !w.isAccepted():
	case w.live != "":
		forbidCaching(w.Header())
	case w.recording.hasSeen():
		w.Header().Add("Vary", liveHeader)
	}
	w.sendUnmarked()
}

func (w *response) sendUnmarked() {
	w.recording.close()
	w.phase = passing
	w.ResponseWriter.WriteHeader(w.status)
	if w.body.Len() > 0 {
		_, _ = w.body.WriteTo(w.ResponseWriter) // The handler's next write reports a failure.
	}
}

// isShared reports whether a shared cache may repeat a response without asking the application.
func isShared(header http.Header) bool {
	isPublic, age, sharedAge := false, "", ""
	for directive := range strings.SplitSeq(strings.ToLower(strings.Join(header.Values("Cache-Control"), ",")), ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(directive), "="); name {
		case "private", "no-cache", "no-store":
			return false
		case "public":
			isPublic = true
		case "max-age":
			age = value
		case "s-maxage":
			sharedAge = value
		}
	}
	if sharedAge == "" && !isPublic {
		return false
	}
	seconds, _ := strconv.Atoi(strings.Trim(cmp.Or(sharedAge, age), `"`)) // What is no number counts as 0.
	return seconds > 0
}

// forbidCaching keeps caches from answering a refetch with old rows. A CDN prefers its own headers.
func forbidCaching(header http.Header) {
	header.Set("Cache-Control", "no-store")
	for name := range header {
		if lower := strings.ToLower(name); strings.HasSuffix(lower, "cdn-cache-control") || lower == "surrogate-control" {
			delete(header, name)
		}
	}
}
