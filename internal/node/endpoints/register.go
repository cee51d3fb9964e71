package endpoints

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

const maxRequestBytes = 1 << 20

// request has the statements that a backend has run for one of its own requests.
type request struct {
	// AgeMs is at least the time from the start of that request until this one arrives.
	AgeMs      *float64 `json:"age_ms"`
	Statements []struct {
		SQL    string `json:"sql"`
		Params params `json:"params"`
	} `json:"statements"`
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
	Ticket string   `json:"ticket"`
	Whole  []string `json:"whole"`
	Timed  []string `json:"timed"`
}

// Register is POST /v1/tickets.
func (s *Service) Register(w http.ResponseWriter, r *http.Request) {
	received := time.Now()
	var in request
	err := rest.Decode(w, r, maxRequestBytes, &in)
	if err == nil && (in.AgeMs == nil || *in.AgeMs < 0) {
		err = wire.Errorf(wire.CodeBodyInvalid, "age_ms is required, and must not be negative")
	}
	if err != nil {
		s.Problems.Write(w, err)
		return
	}
	s.noteUse()
	s.counts.tickets.Add(1)

	d := newDraft(s.tables)
	for _, statement := range in.Statements {
		d.add(statement.SQL, statement.Params)
	}
	age := time.Duration(min(*in.AgeMs*float64(time.Millisecond), float64(fullLife)))
	head := s.clock.ticket(age + time.Since(received))
	key, _ := auth.Token(r)
	sealed := d.seal(s.sealer, head, key)
	whole := slices.Collect(maps.Values(d.whole))
	if !d.isPending {
		s.notes.add(received, slices.Concat(whole, d.timed)...)
	}
	rest.Answer(w, response{Ticket: sealed, Whole: subjectsOf(whole), Timed: subjectsOf(d.timed)})
}

func subjectsOf(findings []finding.Finding) []string {
	subjects := []string{}
	for _, f := range findings {
		subjects = append(subjects, f.Subject)
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}
