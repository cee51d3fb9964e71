package mutations

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/fault"
	"github.com/tidewire/tidewire/internal/base/nested"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/health"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Bounds of one request.
const (
	maxBody  = 256 << 10 // bytes
	maxBatch = 250       // mutations
	// maxResults is how many bytes of results end a batch: the rest of it is sent again.
	maxResults = 1 << 20
)

// Routes are the operations over HTTP.
func (ms *Mutations) Routes() []rest.Route {
	return []rest.Route{
		rest.ForClients(http.MethodPost, "/v1/mutations/{name}", ms.serve(ms.one), "identity"),
		rest.ForClients(http.MethodPost, "/v1/mutations", ms.serve(ms.batch), "identity"),
		rest.ForBackends(http.MethodPost, "/v1/mutations/{name}/as", ms.serveAs),
		rest.ForBackends(http.MethodPost, "/v1/entities/{name}/can", ms.serveCan),
		rest.ForClients(http.MethodOptions, "/v1/mutations/{name}", ms.preflight, "identity"),
		rest.ForClients(http.MethodOptions, "/v1/mutations", ms.preflight, "identity"),
	}
}

// request is a mutation as clients send it.
type request struct {
	Input  json.RawMessage `json:"input"`
	Before json.RawMessage `json:"before"`
	// SentAgoMs is how long ago it was sent first, if the answer to that never came.
	SentAgoMs int64 `json:"sentAgoMs"`
}

type keyedRequest struct {
	Key  string `json:"key"`
	Name string `json:"name"`
	request
}

// outcome is an entry of the answer to a batch.
type outcome struct {
	*answer
	Error *rest.Problem `json:"error,omitempty"`
}

// answer is that of one mutation. Now is the server's clock in milliseconds, by which a page
// predicts times.
type answer struct {
	mutation.Answer
	Now int64 `json:"now"`
}

// client is who asks.
type client struct {
	actor access.Actor
	name  string // for its limits
}

// handler answers a request. Its context outlives the client, and bounds all mutations of a request
// together.
type handler func(ctx context.Context, w http.ResponseWriter, r *http.Request, c client) error

// serve lets clients in whose page and credential are right.
func (ms *Mutations) serve(handle handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		err := ms.Door.Origin(r)
		if err == nil {
			cors.Allow(w, r)
			if ms.Draining() {
				err = wire.Draining()
			}
		}
		var c client
		if err == nil {
			err = ms.Door.Check(r, func() (err error) {
				c, err = ms.identify(r)
				return err
			})
		}
		if err == nil {
			if ok, retry := ms.Writes.Take(c.name); !ok {
				err = &wire.Error{Code: wire.CodeFrameRateLimit, Message: "mutation rate limit exceeded (limits.frames_per_second)", Retry: retry}
			}
		}
		if err == nil && !claims.Match(r.URL.Query().Get("identity"), c.actor.Claims) {
			err = wire.Errorf(wire.CodeIdentityChanged, "the write was made with other claims than the token has")
		}
		if err == nil {
			ctx, cancel := health.Detach(r.Context(), ms.Timeout)
			defer cancel()
			// The server's own limit counts from the request. A server that cannot do it has none.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(ms.Timeout + ms.WriteTimeout))
			err = handle(nested.Mark(ctx), w, r, c)
		}
		if err != nil {
			ms.problem(err).Write(w)
		}
	}
}

func (ms *Mutations) identify(r *http.Request) (client, error) {
	grant, err := ms.Door.Client(r)
	switch {
	case err != nil && ms.Door.Key(r) == nil:
		return client{}, wire.Errorf(wire.CodeSocketUnauthenticated, "a mutation runs as an actor: send a client's token, not a backend key")
	case err != nil:
		return client{}, err
	case grant.Expired(time.Now()):
		return client{}, wire.Errorf(wire.CodeSocketUnauthenticated, "the credential is missing, wrong or expired")
	}
	var actor access.Actor
	if grant != nil {
		actor = grant.Actor
	}
	return client{actor, clients.Share(actor.ID, access.Address(r.RemoteAddr))}, nil
}

// reasonFault tells clients that a write fails by itself, although its status is that of an outage.
const reasonFault = "WRITE_FAULT"

// problem is what a client is told of an error.
func (ms *Mutations) problem(err error) rest.Problem {
	refusal, ok := errors.AsType[*mutation.Refusal](err)
	if !ok {
		p := ms.Problems.Describe(err)
		if fault.Is(err) || p.Code == wire.CodeGuardFailed && !errors.Is(err, &wire.Error{Code: wire.CodeAppUnavailable}) {
			p.Reason = reasonFault
		}
		return p
	}
	p := ms.Problems.Describe(wire.Errorf(refusal.Code, "%s", refusal.Message))
	p.Reason = refusal.Reason
	p.Step, p.Item = refusal.Step, refusal.Item
	if refusal.Violation != nil {
		p.Columns = &refusal.Violation.Columns
	}
	if refusal.Input != nil {
		p.Fields = &refusal.Input.Fields
	}
	if refusal.Record != nil {
		p.Record = refusal.Record
	}
	return p
}

// one is POST /v1/mutations/{name}.
func (ms *Mutations) one(ctx context.Context, w http.ResponseWriter, r *http.Request, c client) error {
	var in request
	if err := rest.Decode(w, r, maxBody, &in); err != nil {
		return err
	}
	a, err := ms.run(ctx, c, keyedRequest{idempotencyKey(r), r.PathValue("name"), in})
	if err != nil {
		return err
	}
	a.send(w)
	return nil
}

func idempotencyKey(r *http.Request) string {
	key := r.Header.Get("Idempotency-Key")
	if len(key) > 1 && key[0] == '"' && key[len(key)-1] == '"' {
		return key[1 : len(key)-1]
	}
	return key
}

// batch is POST /v1/mutations: several in their order, each in a transaction of its own. It stops
// when the results are large, and behind the first that cannot be done now, since a later one must
// not pass it.
func (ms *Mutations) batch(ctx context.Context, w http.ResponseWriter, r *http.Request, c client) error {
	var in struct {
		Mutations []batchRequest `json:"mutations"`
	}
	if err := rest.Decode(w, r, maxBody, &in); err != nil {
		return err
	}
	if len(in.Mutations) > maxBatch {
		return wire.Errorf(wire.CodeBodyTooLarge, "a request has at most %d mutations", maxBatch)
	}
	for i, m := range in.Mutations {
		if err := m.Rebase.check(i); err != nil {
			return err
		}
	}
	ms.Writes.Spend(c.name, len(in.Mutations)/8)
	results := make([]outcome, 0, len(in.Mutations))
	size, records := 0, 0
	for _, m := range in.Mutations {
		if size >= maxResults || records >= largeRecords || m.Rebase != nil && !m.rebase(results) {
			break
		}
		a, err := ms.run(ctx, c, m.keyedRequest)
		if err == nil {
			size += len(a.Result) + len(a.Row)
			records += a.recordBytes()
			results = append(results, outcome{answer: a})
			continue
		}
		p := ms.problem(err)
		results = append(results, outcome{Error: &p})
		if notNow(p) {
			break
		}
	}
	author := map[string]string{"actor": c.actor.ID, "identity": ms.Fingerprint(c.actor)}
	response := map[string]any{"author": author}
	if slices.ContainsFunc(in.Mutations, func(m batchRequest) bool { return m.Before != nil }) {
		response["canRebase"] = true
	}
	if records >= largeRecords {
		rest.JSON(w)
		writeWithList(w, response, "results", len(results), func(i int) { results[i].writeInPieces(w) })
		return nil
	}
	response["results"] = results
	rest.Answer(w, response)
	return nil
}

// notNow reports whether the same write may be done later.
func notNow(p rest.Problem) bool {
	return p.RetryAfterMs > 0 || p.Code == wire.CodeInternal || p.Code == wire.CodeMutationUnknown
}

func (ms *Mutations) run(ctx context.Context, c client, in keyedRequest) (_ *answer, err error) {
	if in.Key == "" || len(in.Key) > mutation.MaxKey || strings.ContainsFunc(in.Key, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == ',' }) {
		return nil, wire.Errorf(wire.CodeBodyInvalid, "a mutation needs a key (over HTTP in Idempotency-Key) of 1 to %d visible ASCII characters without quotes and commas", mutation.MaxKey)
	}
	if in.SentAgoMs < 0 {
		return nil, wire.Errorf(wire.CodeBodyInvalid, "sentAgoMs must not be negative")
	}
	ctx, op := ms.track(ctx, in.Name, in.Input, c.actor)
	defer func() { op.End(err) }()
	leaveQueue := op.Enter(activity.Queue)
	leave, err := ms.running.enter(ctx, c.name)
	leaveQueue()
	if err != nil {
		return nil, err
	}
	defer leave()
	a, err := ms.observed(ctx, c.actor, &mutation.Call{
		Name: in.Name, Key: in.Key, Actor: mutation.Actor(c.actor), Input: in.Input, Before: in.Before,
		Sent: time.Duration(min(in.SentAgoMs, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond,
	})
	if err != nil {
		return nil, err
	}
	return &answer{a, time.Now().UnixMilli()}, nil
}

// cors lets a page of an allowed origin write, and read the answer.
var cors = browser.CORS{Methods: http.MethodPost, Headers: "Authorization, Content-Type, Idempotency-Key", Exposed: "Retry-After, retry-after-ms"}

// preflight is OPTIONS: what a browser asks before it lets a page of another origin write.
func (ms *Mutations) preflight(w http.ResponseWriter, r *http.Request) {
	if err := ms.Door.Origin(r); err != nil {
		ms.Problems.Write(w, err)
		return
	}
	cors.Allow(w, r)
}
