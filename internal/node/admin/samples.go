package admin

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

const (
	sampleInterval = 5 * time.Second
	maxSamples     = 180
	periodValue    = "period"
)

// Sample holds the number of connections, the share and the period of live endpoints, and rates per
// second since the previous sample.
type Sample struct {
	Time   time.Time          `json:"time"`
	Values map[string]float64 `json:"values"`
}

type samples struct {
	mu   sync.Mutex
	list []Sample // their maps are read-only
}

func (a *API) totals() map[string]uint64 {
	h := a.Sessions.Hub.Stats()
	totals := map[string]uint64{
		"deliveries": h.Queued, "dropped": h.Dropped, "mutations": a.Mutations.Stats().Done,
		"rejections": a.rejections.count() + a.failedWrites.count() + a.rejectedTokens.count(), "reads": 0,
	}
	if a.Queries != nil {
		totals["reads"] = a.Queries.Stats().Selects
	}
	if s, isUsed := a.endpointStats(); isUsed {
		totals["signals"] = uint64(s.Signals)
		totals["lookups"] = uint64(s.Lookups)
	}
	return totals
}

// gauges returns the values of a sample that are not rates.
func (a *API) gauges() map[string]float64 {
	gauges := map[string]float64{"connections": float64(a.Sessions.Hub.Stats().Conns)}
	if s, isUsed := a.endpointStats(); isUsed {
		gauges["share"] = s.Share
		gauges[periodValue] = s.Period.Seconds()
	}
	return gauges
}

// Run takes samples, and expires traces and slow consumers, until ctx ends. Samples fall on
// multiples of the interval, so that those of all nodes line up.
func (a *API) Run(ctx context.Context) {
	before, since := a.totals(), time.Now()
	for {
		due := time.Now().Add(sampleInterval / 10).Truncate(sampleInterval).Add(sampleInterval)
		if !backoff.Sleep(ctx, time.Until(due)) {
			return
		}
		totals, values := a.totals(), a.gauges()
		for name, total := range totals {
			values[name] = float64(total-min(total, before[name])) / time.Since(since).Seconds()
		}
		before, since = totals, time.Now()
		s := &a.samples
		s.mu.Lock()
		s.list = append(s.list[max(0, len(s.list)+1-maxSamples):], Sample{due.UTC(), values})
		s.mu.Unlock()
		a.slow.expire()
		_ = a.traces.update(nil) // only starting a trace can fail
	}
}

func (a *API) listSamples(r *http.Request) (any, error) {
	a.samples.mu.Lock()
	local := slices.Clone(a.samples.list)
	a.samples.mu.Unlock()
	l := gather(a, r, local)
	l.Items = merge(l.Items, func(s Sample) int64 { return s.Time.Unix() }, (*Sample).add)
	return l, nil
}

// add adds another node's values, including those that only one of the nodes has. Of two periods,
// it keeps the longer.
func (s *Sample) add(other Sample) {
	sum := map[string]float64{}
	maps.Copy(sum, s.Values)
	for name, value := range other.Values {
		if name == periodValue {
			sum[name] = max(sum[name], value)
		} else {
			sum[name] += value
		}
	}
	s.Values = sum
}
