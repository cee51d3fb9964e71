// Package rest is what all operations over HTTP share: how errors are answered (RFC 9457), how
// answers are written, and how bodies and parameters are read. An error is answered with the status
// of its code; what lies behind it is logged and never sent.
package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/base/exact"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Problem is the body of an error, media type application/problem+json.
type Problem struct {
	Type         string    `json:"type"`
	Title        string    `json:"title"`
	Status       int       `json:"status"`
	Detail       string    `json:"detail"`
	Code         wire.Code `json:"code"`
	Fix          string    `json:"fix"`
	RetryAfterMs int64     `json:"retryAfterMs,omitempty"`
	// Position is where a log is, if the code is HISTORY_GAP.
	Position *Position `json:"position,omitempty"`
	// Reason is the application's own word, if the code is MUTATION_REFUSED.
	Reason string `json:"reason,omitempty"`
	// Record is the record as it is, if the code is CONFLICT.
	Record any `json:"record,omitempty"`
	// Columns are those of a violated constraint. The pointer keeps Problem comparable.
	Columns *[]string `json:"columns,omitempty"`
	// Fields are the invalid fields of a mutation's declared input.
	Fields *[]mutation.FieldError `json:"fields,omitempty"`
	// Step and Item are the place of a rejected write in a mutation with steps, counted from 0.
	Step *int `json:"step,omitempty"`
	Item *int `json:"item,omitempty"`
}

// Position is where a log is.
type Position struct {
	Offset uint64 `json:"offset"`
	Epoch  string `json:"epoch"`
	First  uint64 `json:"first"` // the oldest entry that is kept
}

// Route is one operation.
type Route struct {
	Method, Path string
	Handle       http.HandlerFunc
	Backend      bool     // needs an API key
	Open         bool     // takes any parameters of the address, and ignores them
	Parameters   []string // of the address
}

// ForClients is an operation that finds out itself who may do it.
func ForClients(method, path string, handle http.HandlerFunc, parameters ...string) Route {
	return Route{Method: method, Path: path, Handle: handle, Parameters: parameters}
}

// ForBackends is an operation that needs an API key.
func ForBackends(method, path string, handle http.HandlerFunc, parameters ...string) Route {
	return Route{Method: method, Path: path, Handle: handle, Backend: true, Parameters: parameters}
}

// ForAll is an operation for sockets, probes and collectors of metrics, some of which add
// parameters of their own.
func ForAll(path string, handle http.HandlerFunc) Route {
	return Route{Method: http.MethodGet, Path: path, Handle: handle, Open: true}
}

// Check refuses parameters of the address that the operation does not have, and those that cannot
// be read. After it, URL.Query has all of them.
func (rt Route) Check(r *http.Request) error {
	if rt.Open {
		return nil
	}
	q, err := url.ParseQuery(r.URL.RawQuery) // URL.Query leaves out what it cannot read
	if err != nil {
		return wire.Errorf(wire.CodeQueryInvalid, "the parameters cannot be read: %v", err)
	}
	for name := range q {
		if !slices.Contains(rt.Parameters, name) {
			return wire.Errorf(wire.CodeQueryInvalid, "unknown parameter %q", name)
		}
	}
	return nil
}

// Problems answers errors. Its methods may be called from any goroutine.
type Problems struct {
	// Refused counts an answer by its code.
	Refused func(wire.Code)
	// Logger gets what lies behind an internal error.
	Logger *slog.Logger
}

// Write answers an error with the status of its code.
func (p *Problems) Write(w http.ResponseWriter, err error) { p.Describe(err).Write(w) }

// WriteStatus answers an error with a status, and where a log is, if at is not nil.
func (p *Problems) WriteStatus(w http.ResponseWriter, status int, err error, at *Position) {
	d := p.Describe(err)
	d.Status, d.Position = status, at
	d.Write(w)
}

// Describe returns what a client is told of an error, and counts it.
func (p *Problems) Describe(err error) Problem {
	e := wire.AsError(err)
	info := e.Code.Info()
	if advised, ok := errors.AsType[*rejection.Advised](err); ok {
		info.Fix = advised.Fix
	}
	p.Refused(e.Code)
	if e.Code == wire.CodeInternal && !errors.Is(e.Err, context.Canceled) { // A caller may give up.
		p.Logger.Error("request failed", "error", e.Err)
	}
	return Problem{
		Type: "urn:tidewire:error:" + string(e.Code), Title: info.Cause, Status: cmp.Or(info.HTTP, http.StatusInternalServerError),
		Detail: e.Message, Code: e.Code, Reason: e.Reason, Fix: info.Fix, RetryAfterMs: e.Retry.Milliseconds(),
	}
}

// Write answers with the problem.
func (d Problem) Write(w http.ResponseWriter) {
	// The response to a browser's EventSource has its own form for some problems.
	if stream, ok := w.(interface{ WriteProblem(Problem) bool }); ok && stream.WriteProblem(d) {
		return
	}
	if d.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="tidewire"`)
	}
	if d.RetryAfterMs > 0 {
		w.Header().Set("Retry-After", strconv.FormatInt((d.RetryAfterMs+999)/1000, 10))
		w.Header().Set("retry-after-ms", strconv.FormatInt(d.RetryAfterMs, 10))
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(d.Status)
	_ = json.NewEncoder(w).Encode(d)
}

// JSON sets the headers of an answer in JSON.
func JSON(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
}

// Answer writes an answer in JSON.
func Answer(w http.ResponseWriter, v any) {
	JSON(w)
	Encode(w, v)
}

// Encode writes a value as one line of JSON. It ignores errors, as when the client has gone.
func Encode(w io.Writer, v any) {
	if text, err := wire.Marshal(v); err == nil {
		_, _ = w.Write(append(text, '\n'))
	}
}

// Decode reads a body: exactly one JSON value of known members, in UTF-8 of at most limit bytes.
func Decode(w http.ResponseWriter, r *http.Request, limit int64, v any) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return wire.Errorf(wire.CodeBodyTooLarge, "the body has more than %d bytes", tooLarge.Limit)
	}
	if err != nil {
		return wire.Errorf(wire.CodeBodyInvalid, "%v", err)
	}
	if !utf8.Valid(body) { // Decoding would replace such bytes.
		return wire.Errorf(wire.CodeDataInvalid, "the body is not UTF-8")
	}
	if err := exact.UnmarshalStrict(body, v, "the body"); err != nil {
		return wire.Errorf(wire.CodeBodyInvalid, "%v", err)
	}
	return nil
}

// Number reads a parameter that is a whole number.
func Number(q url.Values, name string, fallback, most uint64) (uint64, error) {
	text := q.Get(name)
	if text == "" {
		return fallback, nil
	}
	v, err := strconv.ParseUint(text, 10, 64)
	if err != nil || v > most {
		return 0, wire.Errorf(wire.CodeQueryInvalid, "%s is a whole number from 0 to %d", name, most)
	}
	return v, nil
}
