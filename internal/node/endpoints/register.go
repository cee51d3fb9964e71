package endpoints

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// TicketsPath is where backends post their statements.
const TicketsPath = "/v1/tickets"

const (
	maxRequestBytes = 1 << 20
	maxPending      = 16
	// tookHeader has the milliseconds that the backend's request has taken. It is optional.
	tookHeader = "Tidewire-Took-Ms"
)

// request has the statements that a backend has run for one of its own requests.
type request struct {
	// AgeMs is at least the time from the start of that request until this one arrives.
	AgeMs      *float64 `json:"age_ms"`
	Statements []struct {
		SQL    string `json:"sql"`
		Params params `json:"params"`
	} `json:"statements"`

	received   time.Time
	route      string
	databases  string // its [databaseHeader]
	isPage     bool   // It has the [pageHeader].
	acted      string // its [actedHeader]
	lateTicket string // its [lateHeader]
	// form is a hash of the databases, the statements and the number of their values. Requests with
	// the same form have the same findings until the schema changes.
	form uint32
}

// identify sets the route, the databases and the form of a request.
func (in *request) identify(header http.Header) {
	in.databases = header.Get(databaseHeader)
	in.isPage = header.Get(pageHeader) != ""
	in.acted = header.Get(actedHeader)
	in.lateTicket = header.Get(lateHeader)
	values, form := map[string]bool{}, crc32.NewIEEE()
	_, _ = fmt.Fprint(form, in.databases, in.isPage, in.acted)
	for _, statement := range in.Statements {
		count := collectTexts(statement.Params, values)
		_, _ = fmt.Fprint(form, statement.SQL, count)
	}
	in.form = form.Sum32()
	if route := header.Get(routeHeader); route != "" && header.Get(templateHeader) != "" {
		in.route = templateName(route)
	} else {
		in.route = routeName(route, values)
	}
}

// collectTexts adds the texts among some values to a set, in lower case, and counts all values.
func collectTexts(values []any, texts map[string]bool) (count int) {
	for _, value := range values {
		switch value := value.(type) {
		case []any:
			count += collectTexts(value, texts)
		case string:
			texts[strings.ToLower(value)] = true
		}
	}
	return count + len(values)
}

// params keeps all digits of its numbers.
type params []any

// UnmarshalJSON takes anything but an array, such as named parameters, for unknown values.
func (p *params) UnmarshalJSON(data []byte) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	var decoded any
	err := d.Decode(&decoded)
	*p, _ = decoded.([]any)
	return err
}

type response struct {
	Ticket string `json:"ticket"`
	// Watch is for a page whose Ticket is paused. It only tells the page that it is out of date.
	Watch string   `json:"watch,omitempty"`
	Whole []string `json:"whole"`
	Timed []string `json:"timed"`
	// Pending means that a table is not described yet, so that Whole and Timed may lack some.
	Pending bool `json:"pending,omitempty"`
}

// Register is POST /v1/tickets.
func (s *Service) Register(w http.ResponseWriter, r *http.Request) {
	in := &request{received: time.Now()}
	err := rest.Decode(w, r, maxRequestBytes, in)
	if err == nil && (in.AgeMs == nil || *in.AgeMs < 0) {
		err = wire.Errorf(wire.CodeBodyInvalid, "age_ms is required, and must not be negative")
	}
	took, tookErr := tookOf(r.Header)
	if err := cmp.Or(err, tookErr); err != nil {
		s.Problems.Write(w, err)
		return
	}
	s.noteUse()
	in.identify(r.Header)
	if in.lateTicket != "" {
		rest.Answer(w, s.judgeLate(in))
		return
	}
	s.counts.tickets.Add(1)
	age := time.Duration(min(*in.AgeMs*float64(time.Millisecond), float64(fullLife)))
	head := s.clock.ticket(age + time.Since(in.received))
	head.route = routeID(in.route)
	head.took = took
	s.Record.update(head.route, func(route *Route) {
		route.Name = in.route
		route.Tickets++
		route.CostMs = follow(route.CostMs, head.cost().Seconds()*1000)
	})

	d := s.draftOf(in)
	key, _ := auth.Token(r)
	if why, hasActed := s.whyPaused(in, d); hasActed {
		s.notePause(in, why)
		answer := withoutTicket(pausedTicket)
		if in.acted == "" { // Otherwise the notice's button would repeat the effect.
			answer.Watch = s.describedDraft(r.Context(), in, d).sealWatch(s.sealer, head, key)
		}
		rest.Answer(w, answer)
		return
	}
	sealed := d.seal(s.sealer, head, key)
	s.explain(in, d)
	whole := subjectsOf(slices.Collect(maps.Values(d.whole)))
	rest.Answer(w, response{Ticket: sealed, Whole: whole, Timed: subjectsOf(d.timed), Pending: d.isPending})
}

// withoutTicket returns a response that has a word in place of a ticket.
func withoutTicket(word string) response {
	return response{Ticket: word, Whole: []string{}, Timed: []string{}}
}

// tookOf returns the time in the [tookHeader], or zero without one.
func tookOf(header http.Header) (time.Duration, error) {
	text := header.Get(tookHeader)
	if text == "" {
		return 0, nil
	}
	tookMs, err := strconv.ParseFloat(text, 64)
	if err != nil || tookMs < 0 || math.IsNaN(tookMs) {
		return 0, wire.Errorf(wire.CodeDataInvalid, "%s must be a number that is not negative", tookHeader)
	}
	return max(leastCost, time.Duration(min(tookMs*float64(time.Millisecond), float64(mostCost)))), nil
}

func (s *Service) draftOf(in *request) *draft {
	d := newDraft(s.tables)
	d.addDatabases(in.databases)
	for _, statement := range in.Statements {
		d.add(statement.SQL, statement.Params)
	}
	return d
}

// explain records how a request is followed. If a table is not described yet, it leaves the request
// to [Service.explainPending], unless too many wait for that.
func (s *Service) explain(in *request, d *draft) {
	if d.isPending {
		select {
		case s.pending <- in:
		default:
		}
		return
	}
	findings := slices.AppendSeq(slices.Clone(d.timed), maps.Values(d.whole))
	s.notes.replace(sighting{in.received, in.route, in.form}, findings)
	reads := readsOf(d)
	s.Record.update(routeID(in.route), func(route *Route) {
		if !in.received.Before(route.ReadAt) {
			route.Reads, route.ReadAt = reads, in.received.UTC()
		}
	})
}

// explainPending tries each pending request again for [timedLife], until ctx ends.
func (s *Service) explainPending(ctx context.Context) {
	for {
		select {
		case in := <-s.pending:
			if time.Since(in.received) < timedLife && backoff.Sleep(ctx, pendingLife/5) {
				s.explain(in, s.draftOf(in))
			}
		case <-ctx.Done():
			return
		}
	}
}

func subjectsOf(findings []finding.Finding) []string {
	subjects := []string{}
	for _, f := range findings {
		subjects = append(subjects, f.Subject)
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}
