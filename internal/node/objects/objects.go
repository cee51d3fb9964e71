// Package objects is the HTTP face of durable objects (package object): text channels between
// events, and event logs.
//
// A request is an event on its object, and ends with the client. What waits, streams or is held
// takes a place of Config.Waits, and ends when the node drains. A quarter of the places is for
// backends alone, and one client has at most Config.WaitsPerClient.
package objects

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// Options declares objects. The public tidewire.ObjectOptions documents its fields.
type Options struct {
	Guard access.Guard
	Write bool
	Row   *access.RowGuard
}

// declared is a declaration of objects.
type declared struct {
	guard access.Declared
	row   *rowguard.Rule // nil without Row
}

// Config is what [Objects] need. All of it is required, but for Nodes and Barrier.
type Config struct {
	Host       *object.Host
	Door       *access.Door
	Gate       *access.Gate
	Admissions *access.Admissions
	Problems   *rest.Problems
	Logger     *slog.Logger

	// streams, waits, pages and held subscriptions on this node, a quarter for backends alone
	Waits          int
	WaitsPerClient int             // of them, of one client
	Writes         *budget.Clients // requests that change something, by client
	// those of anonymous clients beyond, by address: many clients may share one
	Offices           *budget.Accepts
	WriteTimeout      time.Duration
	HeartbeatInterval time.Duration

	Nodes Nodes // of the cluster; nil if this one is alone
	// Barrier must let messages and log entries pass before a client gets them. It may be nil.
	Barrier *barrier.Barrier
}

// Objects are the durable objects of a node over HTTP. Their methods may be called from any
// goroutine.
type Objects struct {
	Config
	// Rows connects the objects with the node's row guards.
	Rows keyreuse.Link
	// Requests are those of the objects. The node's durable streams use them too.
	Requests *requests.Requests

	rules *access.Rules[*declared]

	mu        sync.Mutex      // guards below
	tenure    context.Context // see here
	endTenure context.CancelFunc
	held      map[string]*held // by handle
}

// New returns objects of which none is declared to clients.
func New(c Config) *Objects {
	o := &Objects{Config: c, rules: access.NewRules[*declared]("object", c.Logger), held: map[string]*held{}}
	o.Requests = requests.New(requests.Config{
		Door: c.Door, Gate: c.Gate, Admissions: c.Admissions, Logger: c.Logger, Barrier: c.Barrier,
		Places: c.Waits, PlacesPerClient: c.WaitsPerClient, Writes: c.Writes, AnonymousWrites: c.Offices,
	})
	o.Rows.RuleOf = func(id string) *rowguard.Rule { return o.subjectOf(id).Row }
	o.initKeeper()
	o.tenure, o.endTenure = context.WithCancel(o.Requests.Running())
	return o
}

// Declare declares the objects whose ids match a pattern: see [access.Rules].
func (o *Objects) Declare(pattern string, opts Options) error {
	row, err := o.rowGuards().DeclareExpiring("object", pattern, opts.Row, o.logLifetime())
	if err != nil {
		return err
	}
	guard := opts.Guard.ForWrites(opts.Write || opts.Row != nil)
	return o.rules.Declare(pattern, &declared{guard: access.Declared{Guard: guard}, row: row})
}

// Routes returns the operations on objects.
func (o *Objects) Routes() []rest.Route {
	const at = "/v1/objects/{object}"
	return []rest.Route{
		rest.ForClients(http.MethodPost, at+"/channels/{channel}/messages", o.about(access.Publish, o.servePublish)),
		rest.ForClients(http.MethodGet, at+"/channels/{channel}/messages", o.about(access.Subscribe, o.serveWait), "wait"),
		rest.ForClients(http.MethodPost, at+"/channels/{channel}/subscriptions", o.about(access.Subscribe, o.serveSubscribe)),
		rest.ForClients(http.MethodGet, at+"/channels/{channel}", o.about(access.Subscribe, o.serveCount)),
		rest.ForClients(http.MethodDelete, at+"/channels/{channel}", o.about(access.Publish, o.serveClose), "reason"),
		rest.ForClients(http.MethodGet, at+"/subscriptions/{subscription}", o.about(access.Subscribe, o.servePoll), "wait", "after"),
		rest.ForClients(http.MethodDelete, at+"/subscriptions/{subscription}", o.about(access.Subscribe, o.serveCancel)),
		rest.ForClients(http.MethodPost, at+"/log", o.about(access.Publish, o.serveAppend)),
		rest.ForClients(http.MethodGet, at+"/log", o.about(access.Subscribe, o.serveLog), "after", "epoch", "limit"),
		rest.ForClients(http.MethodDelete, at+"/log", o.about(access.Publish, o.serveTrim), "keep"),
	}
}

// shareOf is the client whose share of an object the caller uses: a backend is the application.
func shareOf(c *requests.Caller) string {
	if c.Backend {
		return ""
	}
	return c.Client
}

// handler answers a request about an object, or returns the error to answer.
type handler func(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error

// about lets those through that may do something with an object.
func (o *Objects) about(action access.Action, handle handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id := r.PathValue("object")
		if !wire.ValidChannel(id) {
			o.Problems.Write(w, wire.Errorf(wire.CodeQueryInvalid, "an object's id is segments of A-Z a-z 0-9 _ - : @ ~ = joined by dots, at most %d bytes", wire.MaxChannelBytes))
			return
		}
		passedOn := false
		if o.Nodes != nil {
			var client string
			if client, passedOn = o.Nodes.Signed(r); passedOn {
				r = r.Clone(r.Context())
				r.RemoteAddr = client
			}
		}
		subject := o.subjectOf(id)
		isLog := strings.HasSuffix(r.URL.Path, "/log")
		if isLog {
			subject.Ledger = o.Rows.Ledger
		}
		c, err := o.Requests.Admit(r, subject, action)
		if err == nil {
			defer c.End()
		}
		done := false
		if err == nil && !isLog { // logs are on all nodes
			done, err = o.elsewhere(w, r, id, passedOn)
		}
		if err == nil && !done {
			err = handle(w, r, id, c)
		}
		if err != nil && r.Context().Err() == nil { // otherwise there is nobody to tell
			o.Problems.Write(w, o.told(err))
		}
	}
}

// answering gives an answer WriteTimeout from now on: the server's own limit counts from the
// request, and may be over. A server that cannot do it has no limit.
func (o *Objects) answering(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(o.WriteTimeout))
}

// told is what a client may see of an error of package object or of the store.
func (o *Objects) told(err error) error {
	var known *wire.Error
	switch {
	case errors.As(err, &known):
		return err
	case errors.Is(err, object.ErrText):
		return wire.Errorf(wire.CodeDataInvalid, "%v", err)
	case errors.Is(err, object.ErrChannels), errors.Is(err, object.ErrSubscriptions), errors.Is(err, object.ErrShare):
		return &wire.Error{Code: wire.CodeSubscriptionLimit, Message: err.Error(), Retry: wire.Spread(5 * time.Second)}
	case errors.Is(err, object.ErrEnded), errors.Is(err, context.DeadlineExceeded):
		return &wire.Error{Code: wire.CodeTimeout, Message: "the request took longer than an event may", Retry: wire.Spread(wire.RetryLater), Err: err}
	case errors.Is(err, object.ErrViolation), errors.Is(err, stream.ErrInvalid):
		return wire.Errorf(wire.CodeQueryInvalid, "%v", err)
	}
	o.Logger.Error("an object's log failed", "error", err)
	return &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "the log could not be read or written", Retry: wire.Spread(wire.RetryLater), Err: err}
}

// text reads the text that a client sends, and counts its bytes.
func (o *Objects) text(w http.ResponseWriter, r *http.Request, c *requests.Caller) (string, error) {
	text, err := textBody(w, r)
	c.Spend(len(text))
	return text, err
}

// textBody reads {"text": …}. Escapes may make six bytes of one.
func textBody(w http.ResponseWriter, r *http.Request) (string, error) {
	var body struct {
		Text json.RawMessage `json:"text"`
	}
	if err := rest.Decode(w, r, 6*object.MaxTextBytes+wire.AroundData, &body); err != nil {
		return "", err
	}
	var text *string
	switch err := json.Unmarshal(body.Text, &text); {
	case err != nil || text == nil:
		return "", wire.Errorf(wire.CodeBodyInvalid, "text is missing, or not a string")
	case !utf8.Valid(body.Text), halfPair(body.Text): // decoding would replace it
		return "", wire.Errorf(wire.CodeDataInvalid, "text is not UTF-8, or has one half of a surrogate pair")
	}
	return *text, nil
}

// halfPair reports whether a JSON string, which is well-formed, escapes a surrogate that is not one
// of a pair.
func halfPair(raw []byte) bool {
	surrogate := func(i int) rune { // at i, or zero
		if len(raw) < i+6 || raw[i] != '\\' || raw[i+1] != 'u' {
			return 0
		}
		v, _ := strconv.ParseUint(string(raw[i+2:i+6]), 16, 16)
		if r := rune(v); utf16.IsSurrogate(r) {
			return r
		}
		return 0
	}
	for i := 0; i < len(raw); i++ {
		if raw[i] != '\\' {
			continue
		}
		if first := surrogate(i); first != 0 {
			if utf16.DecodeRune(first, surrogate(i+6)) == utf8.RuneError {
				return true
			}
			i += 10
		}
		i++ // what is escaped
	}
	return false
}

// servePublish is POST …/channels/{channel}/messages.
func (o *Objects) servePublish(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	text, err := o.text(w, r, c)
	if err != nil {
		return err
	}
	return o.Host.Do(r.Context(), id, func(_ context.Context, e *object.Event) error {
		delivered, err := e.Publish(r.PathValue("channel"), text)
		if err == nil {
			rest.Answer(w, map[string]int{"delivered": delivered})
		}
		return err
	})
}

// serveCount is GET …/channels/{channel}.
func (o *Objects) serveCount(w http.ResponseWriter, r *http.Request, id string, _ *requests.Caller) error {
	return o.Host.Do(r.Context(), id, func(_ context.Context, e *object.Event) error {
		count, err := e.SubscriberCount(r.PathValue("channel"))
		if err == nil {
			rest.Answer(w, map[string]any{"channel": r.PathValue("channel"), "subscribers": count})
		}
		return err
	})
}

// serveClose is DELETE …/channels/{channel}.
func (o *Objects) serveClose(w http.ResponseWriter, r *http.Request, id string, _ *requests.Caller) error {
	return o.Host.Do(r.Context(), id, func(_ context.Context, e *object.Event) error {
		closed, err := e.CloseChannel(r.PathValue("channel"), r.URL.Query().Get("reason"))
		if err == nil {
			rest.Answer(w, map[string]int{"closed": closed})
		}
		return err
	})
}
