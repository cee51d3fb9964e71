package webhooks

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// failingAfter is how many requests of a partition fail in a row before [Status] says so.
const failingAfter = 3

// Status is one node's part in the delivery of webhooks.
type Status struct {
	// Partitions is how many the node owns, and Backlog how many events wait in them.
	Partitions int `json:"partitions"`
	Backlog    int `json:"backlog"`
	// BacklogSeconds is the age of the oldest of these events.
	BacklogSeconds float64 `json:"backlogSeconds"`
	// Failing says that the latest requests of a partition have failed.
	Failing bool `json:"failing"`
	// Delivered and Dropped count events, Failures requests.
	Delivered uint64 `json:"delivered"`
	Dropped   uint64 `json:"dropped"`
	Failures  uint64 `json:"failures"`
	// LastError is the last error of the backend or the store. It stays after they have recovered.
	LastError   string    `json:"lastError,omitempty"`
	LastErrorAt time.Time `json:"lastErrorAt,omitzero"`
}

// stats is safe for concurrent use.
type stats struct {
	delivered, dropped, failures atomic.Uint64

	mu          sync.Mutex // guards below
	owned       map[int]ownedStats
	direct      map[int]ownedStats // see [Service.ReportBacklog]
	lastError   string
	lastErrorAt time.Time
}

type ownedStats struct {
	backlog, failures int
	oldest            time.Time
}

func (s *stats) own(partition int, backlog []Event, failures int) {
	o := ownedStats{backlog: len(backlog), failures: failures}
	if len(backlog) > 0 {
		o.oldest = backlog[0].Time
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owned == nil {
		s.owned = map[int]ownedStats{}
	}
	s.owned[partition] = o
}

func (s *stats) disown(partition int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.owned, partition)
}

func (s *stats) noteError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastError = fmt.Sprintf("%.300s", err)
	s.lastErrorAt = time.Now().UTC()
}

// Status returns the numbers of this moment.
func (s *Service) Status() Status {
	s.stats.mu.Lock()
	defer s.stats.mu.Unlock()
	status := Status{
		Partitions: len(s.stats.owned), LastError: s.stats.lastError, LastErrorAt: s.stats.lastErrorAt,
		Delivered: s.stats.delivered.Load(), Dropped: s.stats.dropped.Load(), Failures: s.stats.failures.Load(),
	}
	for _, o := range slices.AppendSeq(slices.Collect(maps.Values(s.stats.owned)), maps.Values(s.stats.direct)) {
		if o.backlog > 0 {
			status.Backlog += o.backlog
			status.BacklogSeconds = max(status.BacklogSeconds, time.Since(o.oldest).Seconds())
			status.Failing = status.Failing || o.failures >= failingAfter
		}
	}
	return status
}
