package durable

import (
	"crypto/rand"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// Routes returns the operations on streams. The protocol has them ignore unknown parameters.
func (s *Streams) Routes() (routes []rest.Route) {
	for _, route := range []rest.Route{
		{Method: http.MethodGet, Handle: s.admit(access.Subscribe, serveRead), Parameters: []string{"offset", "live", "cursor"}},
		{Method: http.MethodPut, Handle: s.admit(access.Publish, serveCreate)},
		{Method: http.MethodPost, Handle: s.admit(access.Publish, serveAppend)},
		{Method: http.MethodDelete, Handle: s.admit(access.Publish, serveDelete)},
		{Method: http.MethodOptions, Handle: s.servePreflight},
	} {
		route.Path = "/v1/durable-streams/{name}"
		route.Open = true
		routes = append(routes, route)
	}
	return append(routes, rest.ForBackends(http.MethodPost, "/v1/durable-streams", s.serveBatch))
}

func checkName(name string) error {
	if !wire.ValidChannel(name) {
		return wire.Errorf(wire.CodeChannelInvalid, "a stream's name is segments of A-Z a-z 0-9 _ - : @ ~ = joined by dots, at most %d bytes", wire.MaxChannelBytes)
	}
	return nil
}

func errUndeclared() error {
	return wire.Errorf(wire.CodeTopicForbidden, "no pattern in durable_streams matches this name")
}

// exchange is an admitted request.
type exchange struct {
	target
	caller *requests.Caller
	w      http.ResponseWriter
	r      *http.Request
	// waiter is set for a read.
	waiter *requests.Waiter
}

// admit wraps a handler. If that returns an error, it has written at most headers.
func (s *Streams) admit(action access.Action, serve func(exchange) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		err := s.serve(w, r, action, serve)
		switch {
		case err == nil || r.Context().Err() != nil:
		case wantsSocket(r):
			s.rejectSocket(w, r, err)
		default:
			s.Problems.Write(w, err)
		}
	}
}

func (s *Streams) serve(w http.ResponseWriter, r *http.Request, action access.Action, serve func(exchange) error) error {
	if r.Header.Get("Origin") != "" {
		if err := s.allowOrigin(w, r); err != nil {
			return err
		}
	}
	name := r.PathValue("name")
	if err := checkName(name); err != nil {
		return err
	}
	t := s.find(name)
	caller, err := s.Requests.Admit(r, t.subject, action)
	if err != nil {
		return err
	}
	defer caller.End()
	if t.declared == nil {
		return errUndeclared()
	}
	return serve(exchange{target: t, caller: caller, w: w, r: r})
}

var cors = browser.CORS{
	Headers: "Authorization, Content-Type, If-None-Match, " + headerClosed,
	Exposed: strings.Join([]string{
		headerNextOffset, headerUpToDate, headerClosed, headerClosedBy, headerCursor, headerTTL, headerExpiresAt, headerEncoding, "ETag", "Retry-After",
	}, ", "),
}

// allowOrigin also answers a preflight.
func (s *Streams) allowOrigin(w http.ResponseWriter, r *http.Request) error {
	if err := s.Origin(r); err != nil {
		return err
	}
	cors.Allow(w, r)
	return nil
}

func (s *Streams) servePreflight(w http.ResponseWriter, r *http.Request) {
	if err := s.allowOrigin(w, r); err != nil {
		s.Problems.Write(w, err)
	}
}

// rejectClient answers a client that tries what only backends may do.
func (x exchange) rejectClient() error {
	err := wire.Errorf(wire.CodeTopicForbidden, "only backends create, append to and delete streams; a client can read one and close it")
	x.streams.Requests.Report(x.caller, err)
	return err
}

// describeEnd sets the headers that say where a stream ends, and whether for good.
func describeEnd(h http.Header, end tail) {
	h.Set(headerNextOffset, formatOffset(end.resumeAt()))
	if by := end.state.phase.closedBy(); by != "" {
		h.Set(headerClosed, "true")
		h.Set(headerClosedBy, by)
	}
}

func serveCreate(x exchange) error {
	if !x.caller.Backend {
		return x.rejectClient()
	}
	if x.r.Header[headerForkedFrom] != nil {
		x.streams.Problems.WriteStatus(x.w, http.StatusNotImplemented, invalid("forks are not supported"), nil)
		return nil
	}
	body := x.streams.bodyOf(x.w, x.r)
	defer body.release()
	c, err := parseCreation(body)
	if err != nil {
		return err
	}
	end, created, err := x.change(x.r.Context(), "", func(end tail) (*step, error) { return x.declared.decideCreation(end, c) })
	if err != nil {
		return err
	}
	h := x.w.Header()
	describeEnd(h, end)
	h.Set("Content-Type", end.state.contentType)
	if created {
		x.streams.stats.bytes.Add(uint64(len(c.data)))
		h.Set("Location", locationOf(x.r))
		x.w.WriteHeader(http.StatusCreated)
	}
	return nil
}

// locationOf returns the absolute URL that the protocol asks for.
func locationOf(r *http.Request) string {
	scheme := "http://"
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		scheme = "https://"
	}
	return scheme + r.Host + r.URL.EscapedPath()
}

func serveAppend(x exchange) error {
	if !x.caller.Backend && x.r.ContentLength > 0 {
		return x.rejectClient()
	}
	limit := int64(maxEntryData)
	if x.caller.Backend { // The room beyond max_bytes is for brackets and white space.
		limit += min(x.declared.MaxBytes, maxNumber)
	}
	body := x.streams.bodyOf(x.w, x.r)
	defer body.release()
	a, err := parseAddition(body, limit)
	if err != nil {
		return err
	}
	if !x.caller.Backend {
		if len(a.data) > 0 {
			return x.rejectClient()
		}
		a = addition{closes: closedByClient}
	}
	key := ""
	if a.producer == nil && len(a.data) > 0 {
		key = rand.Text()
	}
	end, appended, err := x.change(x.r.Context(), key, func(end tail) (*step, error) { return x.declared.decideAddition(end, a) })
	if err != nil {
		return x.describeRejection(a, end, err)
	}
	h := x.w.Header()
	describeEnd(h, end)
	if a.producer != nil {
		accepted, _ := end.state.producer(a.producer.id)
		h.Set(headerProducerEpoch, strconv.FormatUint(accepted.epoch, 10))
		h.Set(headerProducerSeq, strconv.FormatUint(accepted.seq, 10))
	}
	if appended {
		x.streams.stats.appended.Add(1)
		x.streams.stats.bytes.Add(uint64(len(a.data)))
	}
	// A producer tells its new data from a duplicate by the status 200.
	if !appended || a.producer == nil || len(a.data) == 0 {
		x.w.WriteHeader(http.StatusNoContent)
	}
	return nil
}

// describeRejection adds what a producer needs to recover. It returns the error to answer, if any.
func (x exchange) describeRejection(a addition, end tail, err error) error {
	h := x.w.Header()
	rejected, ofProducer := errors.AsType[*producerError](err)
	switch {
	case ofProducer && rejected.stale:
		h.Set(headerProducerEpoch, strconv.FormatUint(rejected.known.epoch, 10))
		x.streams.Problems.WriteStatus(x.w, http.StatusForbidden, err, nil)
		return nil
	case ofProducer:
		h.Set(headerExpectedSeq, strconv.FormatUint(rejected.expected, 10))
		h.Set(headerReceivedSeq, strconv.FormatUint(a.producer.seq, 10))
	case wire.AsError(err).Code == wire.CodeStreamClosed:
		describeEnd(h, end)
	}
	return err
}

func serveDelete(x exchange) error {
	if !x.caller.Backend {
		return x.rejectClient()
	}
	if _, _, err := x.change(x.r.Context(), "", decideDeletion); err != nil {
		return err
	}
	x.w.WriteHeader(http.StatusNoContent)
	return nil
}

// describeStream answers a HEAD.
func (x exchange) describeStream(end tail) {
	h, s := x.w.Header(), &end.state
	describeEnd(h, end)
	h.Set("Content-Type", s.contentType)
	h.Set("Cache-Control", "no-store")
	if s.sliding > 0 {
		h.Set(headerTTL, strconv.Itoa(int(s.sliding/time.Second)))
	} else {
		h.Set(headerExpiresAt, s.deadline.UTC().Format(time.RFC3339Nano))
	}
}
