// Package committed tells the backend of mutations that have committed.
//
// # Delivery
//
// An event is a row of the mutation's own transaction, so it exists exactly if the write does. It
// is delivered at least once, by any node of the database. Numbers rise in the order of delivery,
// which need not be that of the commits. An event that the backend keeps rejecting is set aside,
// and comes again later with a new number.
//
// # Cost
//
// A node that declares no such webhook looks once for the table, and only if it has a receiver.
package committed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// Service stores and delivers the events of one node. It is safe for concurrent use.
type Service struct {
	db       outbox.Database // nil if the node has none, or no receiver
	webhooks *webhooks.Service
	warnings *ratelog.Logger

	declared atomic.Bool
	table    atomic.Pointer[outbox.Table] // nil until it is found, and after an error
	wake     chan struct{}                // has an element if there may be work; never closed

	mu      sync.Mutex // guards below
	backlog outbox.Backlog
	oldest  time.Time
	failure string // of the last request that failed
	problem error  // why the table cannot be used at present
}

// New returns a service without declarations. It starts nothing. db may be nil.
func New(db outbox.Database, receiver *webhooks.Service, log *slog.Logger) *Service {
	return &Service{db: db, webhooks: receiver, warnings: ratelog.New(log), wake: make(chan struct{}, 1)}
}

// Check returns an error if a mutation cannot have these webhooks. It continues a sentence that
// begins with the name of the setting. s may be nil.
func (s *Service) Check(types []webhooks.Type) error {
	for _, t := range types {
		if t != webhooks.Committed {
			return fmt.Errorf("has %q, want committed", t)
		}
	}
	if s == nil || s.db == nil {
		return errors.New("needs Options.Webhook, which receives the events, and a PostgreSQL or SQLite database, which stores them")
	}
	return nil
}

// Declared reports whether any mutation has the webhook.
func (s *Service) Declared() bool { return s.declared.Load() }

// SetDeclared says whether any mutation has the webhook. Stored events are delivered either way.
func (s *Service) SetDeclared(declared bool) {
	if s.declared.Swap(declared) != declared {
		s.notify()
	}
}

func (s *Service) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// find returns the table, or nil if there is none.
func (s *Service) find(ctx context.Context) (*outbox.Table, error) {
	if table := s.table.Load(); table != nil {
		return table, nil
	}
	place, err := s.db.Locate(ctx)
	if err != nil || place.Table == "" {
		return nil, err
	}
	if place.Fix != "" {
		return nil, fmt.Errorf("the role may not use the table of committed events; run %s", place.Fix)
	}
	table := outbox.NewTable(s.db, place.Table)
	s.table.Store(table)
	return table, nil
}

// findOrCreate looks first, because even IF NOT EXISTS needs the privilege to create.
func (s *Service) findOrCreate(ctx context.Context) (*outbox.Table, error) {
	if table, err := s.find(ctx); table != nil || err != nil {
		return table, err
	}
	if err := s.db.Create(ctx); err != nil {
		return nil, fmt.Errorf("the table of committed events cannot be created; tidewire doctor prints the SQL: %w", err)
	}
	table, err := s.find(ctx)
	if table == nil && err == nil {
		err = errors.New("the table of committed events is missing after its creation")
	}
	return table, err
}

// Status is the backlog of the whole database, as this node has last seen it.
type Status struct {
	Backlog int `json:"backlog"`
	// BacklogSeconds is the age of the oldest event.
	BacklogSeconds float64 `json:"backlogSeconds"`
	// SetAside is how many of the events the backend has kept rejecting.
	SetAside int `json:"setAside"`
	// Error says why the table cannot be used at present.
	Error string `json:"error,omitempty"`
	// LastFailure is the error of this node's last failed request, while there is a backlog.
	LastFailure string `json:"lastFailure,omitempty"`
	// Delayed means that the oldest event has waited for more than half a minute.
	Delayed bool `json:"delayed"`
}

// Status returns the numbers of this moment.
func (s *Service) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := Status{Backlog: s.backlog.Events, SetAside: s.backlog.SetAside}
	if status.Backlog > 0 {
		status.BacklogSeconds = time.Since(s.oldest).Seconds()
		status.Delayed = time.Since(s.oldest) > 2*outbox.Lease
		status.LastFailure = s.failure
	}
	if s.problem != nil {
		status.Error = fmt.Sprintf("%.300s", s.problem)
	}
	return status
}

// InUse reports whether the webhook is declared or has a backlog. s may be nil.
func (s *Service) InUse() bool { return s != nil && (s.Declared() || s.Status().Backlog > 0) }

func (s *Service) noteBacklog(b outbox.Backlog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlog = b
	s.oldest = time.Now().Add(-b.Age)
	if b.Events == 0 {
		s.failure = ""
	}
}

func (s *Service) noteFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = fmt.Sprintf("%.300s", err)
}

// noteProblem takes the outcome of using the table. After an error it is looked for again, since it
// may have been moved or dropped.
func (s *Service) noteProblem(err error) {
	if err != nil {
		s.table.Store(nil)
	}
	if err != nil && s.InUse() {
		s.warnings.Warn("committed events cannot be read; retrying", err.Error())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problem = err
}
