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
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/attach"
	"github.com/tidewire/tidewire/internal/barrier"
	"github.com/tidewire/tidewire/internal/budget"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/visit"
	"github.com/tidewire/tidewire/node/access"
	"github.com/tidewire/tidewire/node/rest"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// Options declares objects.
type Options struct {
	// Guard decides what clients may do: [access.Subscribe] is to wait, to read and to follow the
	// log, [access.Publish] to publish, to append, to trim the log and to close. Access.Channel is
	// the object's id. Nil denies everything to clients; backends with an API key may do
	// everything.
	Guard access.Guard
	// Row also lets a row of the database decide, after Guard. Nil means that Guard alone does.
	Row *access.RowGuard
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
	Writes         *budget.Clients // requests that change something, by caller.client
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
	//lint:ignore U1000 attach.Of reaches it.
	linkPoint
	rules *access.Rules[*declared]
	ctx   context.Context // ends when the node drains
	stop  context.CancelFunc

	places   places
	rechecks atomic.Uint64 // counts the times that access may have changed

	mu        sync.Mutex      // guards below
	tenure    context.Context // see here
	endTenure context.CancelFunc
	held      map[string]*held // by handle
	waiting   map[*waiting]bool
}

// New returns objects of which none is declared to clients.
func New(c Config) *Objects {
	o := &Objects{Config: c, rules: access.NewRules[*declared]("object", c.Logger), held: map[string]*held{}, waiting: map[*waiting]bool{}}
	attach.Of(o).Rows.RuleOf = func(id string) *rowguard.Rule { return o.subjectOf(id).Row }
	attach.Of(o).Door = door{o}
	o.ctx, o.stop = context.WithCancel(context.Background())
	o.tenure, o.endTenure = context.WithCancel(o.ctx)
	return o
}

// Declare declares the objects whose ids match a pattern: see [access.Rules].
func (o *Objects) Declare(pattern string, opts Options) error {
	row, err := o.rowGuards().Declare("object", pattern, opts.Row)
	if err != nil {
		return err
	}
	return o.rules.Declare(pattern, &declared{guard: access.Declared{Guard: opts.Guard}, row: row})
}

// Stop ends what waits, streams or is held, and refuses more.
func (o *Objects) Stop() { o.stop() }

// Waiting returns the number of places that are taken.
func (o *Objects) Waiting() int { return o.places.count() }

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

// caller is who makes a request about an object.
type caller struct {
	backend bool
	actor   string
	client  string         // who it counts as: its API key, its actor, or where it comes from
	expires time.Time      // of the grant; zero: never
	grant   *access.Grant  // nil for a backend
	revoked func() bool    // nil: never
	row     *rowguard.Hold // nil without a row guard; it lasts as long as the request

	subject   visit.Subject
	admission *access.Admission
	rechecks  uint64  // Objects.rechecks before the guard was asked
	pays      spender // for a request that changes something; nil for a backend
}

// spender is a budget from which the request of a client has taken a token.
type spender interface {
	Spend(client string, tokens int)
}

// share is the client whose share of an object the caller uses: a backend is the application.
func (c caller) share() string {
	if c.backend {
		return ""
	}
	return c.client
}

// handler answers a request about an object, or returns the error to answer.
type handler func(w http.ResponseWriter, r *http.Request, id string, c caller) error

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
		c, err := o.admit(r, o.subjectOf(id), action)
		if err == nil {
			defer c.end()
		}
		done := false
		if err == nil && !strings.HasSuffix(r.URL.Path, "/log") { // logs are on all nodes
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

// charge takes a token for a request that changes something.
func (o *Objects) charge(c caller) (spender, error) {
	ok, retry := o.Writes.Take(c.client)
	if ok {
		return o.Writes, nil
	}
	if c.actor == "" {
		if ok, retry = o.Offices.Take(c.client); ok {
			return o.Offices, nil
		}
	}
	return nil, &wire.Error{Code: wire.CodeFrameRateLimit, Message: "object rate limit exceeded (limits.frames_per_second)", Retry: retry}
}

// answering gives an answer WriteTimeout from now on: the server's own limit counts from the
// request, and may be over. A server that cannot do it has no limit.
func (o *Objects) answering(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(o.WriteTimeout))
}

// allow asks the guard of what a request is about.
func (o *Objects) allow(ctx context.Context, g *access.Grant, s visit.Subject, action access.Action) error {
	if s.Guard == nil {
		return wire.Errorf(wire.CodeTopicForbidden, "no declaration allows this %s", s.Kind)
	}
	return o.Gate.Ask(ctx, s.Guard, s.Kind, access.Access{Actor: g.Actor, Channel: s.Name, Params: s.Params}, action)
}

func (o *Objects) identify(r *http.Request) (caller, error) {
	if key, presented := auth.Token(r); presented && o.Door.Backend != nil {
		err := o.Door.Key(r)
		if err == nil {
			return caller{backend: true, client: "key " + key, revoked: func() bool { return o.Door.KeyRevoked(r, access.RoleBackend) }}, nil
		}
		if o.Door.Authenticate == nil || !errors.Is(err, &wire.Error{Code: wire.CodeAPIKeyRequired}) {
			return caller{}, err
		}
	}
	if err := o.Door.Origin(r); err != nil {
		return caller{}, err
	}
	grant, err := o.Door.Client(r)
	if err != nil {
		return caller{}, err
	}
	if grant.Expired(time.Now()) {
		return caller{}, wire.Errorf(wire.CodeSocketUnauthenticated, "the credential is missing, wrong or expired")
	}
	if grant == nil {
		grant = &access.Grant{}
	}
	c := caller{actor: grant.Actor.ID, client: "actor " + grant.Actor.ID, expires: grant.ExpiresAt, grant: grant, revoked: grant.Revoked}
	if c.actor == "" {
		c.client = access.Address(r.RemoteAddr)
	}
	return c, nil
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

// places counts what waits, streams or is held.
type places struct {
	mu      sync.Mutex // guards below
	all     int
	clients int            // those of clients
	of      map[string]int // those of each client that has one, by caller.client
}

func (p *places) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all
}

// take takes a place for a caller, or says why not.
func (p *places) take(c caller, limits *Config) (refused string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.all >= limits.Waits, !c.backend && p.clients >= limits.Waits-limits.Waits/4:
		return "the node has reached its limit of object streams, waits and held subscriptions (limits.object_waits)"
	case !c.backend && p.of[c.client] >= limits.WaitsPerClient:
		return fmt.Sprintf("this client has %d streams, waits and held subscriptions of objects, which is the limit (limits.object_waits_per_client)", p.of[c.client])
	}
	p.all++
	if c.backend {
		return ""
	}
	if p.of == nil {
		p.of = map[string]int{}
	}
	p.clients++
	p.of[c.client]++
	return ""
}

func (p *places) free(c caller) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all--
	if c.backend {
		return
	}
	p.clients--
	if p.of[c.client]--; p.of[c.client] == 0 {
		delete(p.of, c.client)
	}
}

// place takes a place among what waits, streams or is held; free gives it back.
func (o *Objects) place(c caller) (free func(), err error) {
	if o.ctx.Err() != nil {
		return nil, wire.Draining()
	}
	if refused := o.places.take(c, &o.Config); refused != "" {
		return nil, &wire.Error{Code: wire.CodeSubscriptionLimit, Message: refused, Retry: wire.Spread(5 * time.Second)}
	}
	return func() { o.places.free(c) }, nil
}

// text reads the text that a client sends, and counts its bytes.
func (o *Objects) text(w http.ResponseWriter, r *http.Request, c caller) (string, error) {
	text, err := textBody(w, r)
	if c.pays != nil {
		c.pays.Spend(c.client, wire.FramesOf(len(text))-1)
	}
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
func (o *Objects) servePublish(w http.ResponseWriter, r *http.Request, id string, c caller) error {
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
func (o *Objects) serveCount(w http.ResponseWriter, r *http.Request, id string, _ caller) error {
	return o.Host.Do(r.Context(), id, func(_ context.Context, e *object.Event) error {
		count, err := e.SubscriberCount(r.PathValue("channel"))
		if err == nil {
			rest.Answer(w, map[string]any{"channel": r.PathValue("channel"), "subscribers": count})
		}
		return err
	})
}

// serveClose is DELETE …/channels/{channel}.
func (o *Objects) serveClose(w http.ResponseWriter, r *http.Request, id string, _ caller) error {
	return o.Host.Do(r.Context(), id, func(_ context.Context, e *object.Event) error {
		closed, err := e.CloseChannel(r.PathValue("channel"), r.URL.Query().Get("reason"))
		if err == nil {
			rest.Answer(w, map[string]int{"closed": closed})
		}
		return err
	})
}
