package admin

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

const (
	maxEvents = 1000 // in each log
	// An event that repeats one of the last few within a minute only raises its count.
	repeatDepth  = 8
	repeatWindow = time.Minute
)

// Event is a rejection, a step of a trace, or an audit record.
type Event struct {
	Time       time.Time        `json:"time"`
	Count      int              `json:"count"`
	Node       string           `json:"node"`
	Type       string           `json:"type"`
	Connection string           `json:"connection,omitempty"`
	Actor      string           `json:"actor,omitempty"`
	Unverified bool             `json:"unverified,omitempty"` // Actor and Operands come from a rejected token
	Address    string           `json:"address,omitempty"`
	Name       string           `json:"name,omitempty"` // of the channel, query or mutation
	Bytes      int              `json:"bytes,omitempty"`
	DurationMs float64          `json:"durationMs,omitempty"` // of a mutation; the longest, if it was repeated
	Code       wire.Code        `json:"code,omitempty"`
	Message    string           `json:"message,omitempty"`
	Detail     string           `json:"detail,omitempty"` // may contain application data
	Rule       string           `json:"rule,omitempty"`
	Operands   []access.Operand `json:"operands,omitempty"`

	first  time.Time
	blamed []string // the paths of the claims that the failed condition reads
}

// failed returns the event with an error.
func (e Event) failed(err error) Event {
	known := wire.AsError(err)
	e.Code, e.Detail = known.Code, err.Error()
	if refusal, ok := errors.AsType[*mutation.Refusal](err); ok {
		e.Code = refusal.Code
	}
	e.Message = e.Code.Info().Cause
	if d, ok := errors.AsType[*access.Decision](err); ok {
		e.Rule, e.Operands, e.Message = d.Rule, d.Operands, known.Message
		e.blamed = claimPaths(d.Operands)
		if access.Denied(err) {
			e.Detail = ""
		}
	}
	if w, ok := errors.AsType[*rejection.Write](err); ok {
		e.Rule, e.Message, e.Detail = w.Rule, w.Cause, ""
		e.Operands = append(e.Operands, w.Operands...)
		e.blamed = append(e.blamed, w.Blamed...)
	}
	e.Detail = strings.TrimPrefix(e.Detail, string(e.Code)+": ")
	return e
}

// redacted returns the event without application data, and whether it had any.
func (e Event) redacted() (Event, bool) {
	had := e.Detail != ""
	e.Detail, e.Operands = "", slices.Clone(e.Operands)
	for i, o := range e.Operands {
		if strings.HasPrefix(o.Name, "input") || strings.HasPrefix(o.Name, "row.") {
			e.Operands[i].Value, had = "", true
		}
	}
	return e, had
}

func (e *Event) repeats(o *Event) bool {
	return e.Connection == o.Connection && e.Actor == o.Actor && e.Address == o.Address && e.Type == o.Type &&
		e.Name == o.Name && e.Code == o.Code && e.Message == o.Message && e.Detail == o.Detail && e.Rule == o.Rule &&
		slices.Equal(e.Operands, o.Operands) && e.Time.Sub(o.first) < repeatWindow
}

// eventLog keeps the newest events. It is safe for concurrent use.
type eventLog struct {
	mu     sync.Mutex
	events []*Event
	total  uint64
}

func (l *eventLog) add(e Event) (repeated bool) {
	e.Type, e.Actor, e.Name, e.Detail = activity.Clip(e.Type), activity.Clip(e.Actor), activity.Clip(e.Name), activity.Clip(e.Detail)
	e.Time, e.Count = time.Now().UTC(), 1
	e.first = e.Time
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total++
	for _, o := range l.events[max(0, len(l.events)-repeatDepth):] {
		if e.repeats(o) {
			o.Time, o.Count, o.Bytes = e.Time, o.Count+1, o.Bytes+e.Bytes
			o.DurationMs = max(o.DurationMs, e.DurationMs)
			return true
		}
	}
	l.events = append(l.events[max(0, len(l.events)+1-maxEvents):], new(e))
	return false
}

func (l *eventLog) count() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// find returns the events that match, last added first. Nil matches all.
func (l *eventLog) find(match func(*Event) bool) (found []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range slices.Backward(l.events) {
		if match == nil || match(e) {
			found = append(found, *e)
		}
	}
	return found
}

// events returns the newest events of the cluster, as the request's key may see them.
func (a *API) events(r *http.Request, local []Event, limit int) List[Event] {
	k, node, disclosed := keyOf(r), a.node(), false
	for i := range local {
		local[i].Node = node
		if redacted, had := local[i].redacted(); !mayRead(r) {
			local[i] = redacted
		} else if had {
			disclosed = true
		}
	}
	if disclosed {
		a.record(r, k)
	}
	l := gather(a, r, local)
	slices.SortStableFunc(l.Items, func(a, b Event) int { return b.Time.Compare(a.Time) })
	l.Items = l.Items[:min(limit, len(l.Items))]
	return l
}

func (a *API) findRejections(match func(*Event) bool) []Event {
	return slices.Concat(a.rejections.find(match), a.failedWrites.find(match), a.rejectedTokens.find(match))
}

func (a *API) listRejections(r *http.Request) (any, error) {
	limit, err := limitOf(r)
	if err != nil {
		return nil, err
	}
	only := r.URL.Query().Get("type")
	return a.events(r, a.findRejections(func(e *Event) bool { return only == "" || e.Type == only }), limit), nil
}
