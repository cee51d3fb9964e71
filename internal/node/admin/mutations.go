package admin

import (
	"net/http"
	"sync"
	"time"

	"github.com/tidewire/tidewire/wire"
)

const typeMutate = "mutate"

// Mutation holds the totals of a declared mutation.
type Mutation struct {
	Name     string  `json:"name"`
	Calls    uint64  `json:"calls"`
	Rejected uint64  `json:"rejected"`
	Failed   uint64  `json:"failed"`
	TimeMs   float64 `json:"timeMs"`
}

func (m *Mutation) add(o Mutation) {
	m.Calls += o.Calls
	m.Rejected += o.Rejected
	m.Failed += o.Failed
	m.TimeMs += o.TimeMs
}

type writeCounts struct {
	mu     sync.Mutex
	byName map[string]Mutation
}

func serverFault(code wire.Code) bool {
	status := code.Info().HTTP
	return status == 0 || status >= http.StatusInternalServerError
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func (a *API) mutated(actor, name string, declared bool, took time.Duration, err error) {
	e, call := Event{Type: typeMutate, Actor: actor, Name: name, DurationMs: milliseconds(took)}, Mutation{Calls: 1, TimeMs: milliseconds(took)}
	if err != nil {
		e = e.failed(err)
		a.failedWrites.add(e)
		if serverFault(e.Code) {
			call.Failed = 1
		} else {
			call.Rejected = 1
		}
	} else if a.traces.remaining(subject{actor: actor}) > 0 {
		a.traces.log.add(e)
	}
	if !declared { // clients choose these names
		return
	}
	a.writes.mu.Lock()
	defer a.writes.mu.Unlock()
	if a.writes.byName == nil {
		a.writes.byName = map[string]Mutation{}
	}
	call.add(a.writes.byName[name])
	a.writes.byName[name] = call
}

func (a *API) listMutations(r *http.Request) (any, error) {
	var local []Mutation
	names := a.Mutations.Names()
	a.writes.mu.Lock()
	for _, name := range names {
		m := a.writes.byName[name]
		m.Name = name
		local = append(local, m)
	}
	a.writes.mu.Unlock()
	l := gather(a, r, local)
	l.Items = merge(l.Items, func(m Mutation) string { return m.Name }, (*Mutation).add)
	return l, nil
}
