// Package webhooks tells an application when actors connect, members join and channels become
// occupied, and when that ends. docs/internals/webhooks.md has the algorithm and the log format.
//
// All six events follow one rule: nodes hold a [Subject], and the first hold and the last release
// count. Each node reports its own holds to the log of the subject's partition. The partition's
// owner folds that log into numbered events, and delivers them. Other events, such as the end of a
// durable stream, are notices, which pass through the same logs: see [Service.Notify].
//
// # Delivery
//
// Events of a partition are delivered in order and at least once. A repeated event has the same
// number. Nothing here makes a client wait: [Service.Track] only changes a count in memory.
//
// # Bounds
//
// A partition's backlog is kept for 24 hours and up to 16 MiB. Beyond that, and when the store has
// lost the partition, the application gets a reset event and then all that is there.
//
// Until a webhook is declared, nothing is written, read or tracked.
package webhooks

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/stream"
)

const (
	// stopTimeout bounds each of the last steps of a service that stops.
	stopTimeout = time.Second
	// The largest actor id and presence data that events carry. They keep a change within an entry.
	maxActorBytes = 4 << 10
	maxDataBytes  = 32 << 10
)

// Config is what a [Service] needs.
type Config struct {
	// Deliver hands a batch to the application, within Timeout. Nil rejects all declarations.
	Deliver func(context.Context, Batch) error
	Timeout time.Duration
	Store   stream.Store
	// Clustered says that other nodes use Store at the same time.
	Clustered bool
	// Grace is how long a subject is held after its last reference. Negative means not at all.
	Grace  time.Duration
	Logger *slog.Logger
}

// Service is the webhooks of one node. It is safe for concurrent use.
type Service struct {
	Config
	warnings *ratelog.Logger
	trackers [partitions]tracker
	stats    stats

	connection atomic.Uint32 // a Want
	enabled    atomic.Bool
	toggled    chan struct{} // has an element if enabled may have changed; never closed
}

// New returns a service without declarations. It starts nothing: see [Service.Run].
func New(c Config) *Service {
	s := &Service{Config: c, warnings: ratelog.New(c.Logger), toggled: make(chan struct{}, 1)}
	if c.Deliver != nil {
		for i := range s.trackers {
			s.trackers[i].grace = c.Grace
			s.trackers[i].wake = make(chan struct{}, 1)
		}
	}
	return s
}

// ParseChannel checks the webhooks of a channel. s may be nil. An error continues a sentence that
// begins with the name of the setting.
func (s *Service) ParseChannel(types []Type, presence bool) (Wants, error) {
	wants, err := parseWants(types, true)
	switch {
	case err != nil || len(types) == 0:
		return wants, err
	case wants.Member != 0 && !presence:
		return wants, errors.New("has joined or left, which need presence on the channel")
	}
	return wants, s.usable()
}

// DeclareConnection declares the webhooks of connections. Its errors are as those of
// [Service.ParseChannel].
func (s *Service) DeclareConnection(types []Type) error {
	wants, err := parseWants(types, false)
	if err != nil || len(types) == 0 {
		return err
	}
	if err := s.usable(); err != nil {
		return err
	}
	s.connection.Store(uint32(wants.Connection))
	s.Enable()
	return nil
}

func (s *Service) usable() error {
	if s == nil || s.Deliver == nil {
		return errors.New("needs Options.Webhook, which receives the events")
	}
	if _, ok := s.Store.(stream.OffsetTrimmer); !ok {
		return errors.New("needs a store that implements stream.OffsetTrimmer")
	}
	return nil
}

// Connection returns the declared events of connections. s may be nil.
func (s *Service) Connection() Want {
	if s == nil {
		return 0
	}
	return Want(s.connection.Load())
}

// Enable says that a webhook is declared.
func (s *Service) Enable() { s.setEnabled(true) }

// Enabled reports whether a webhook is declared.
func (s *Service) Enabled() bool { return s.enabled.Load() }

func (s *Service) setEnabled(enabled bool) {
	s.enabled.Store(enabled)
	select {
	case s.toggled <- struct{}{}:
	default:
	}
}

// Redeclare takes the declarations of another service. It calls apply, which must track all
// connections and subscriptions again. After an error, nothing has changed.
func (s *Service) Redeclare(from *Service, apply func()) error {
	if from.Enabled() {
		if err := s.usable(); err != nil {
			return err
		}
		s.Enable()
	}
	s.connection.Store(from.connection.Load())
	apply()
	// A service that stops has now released its subjects without events, and reports that last.
	s.setEnabled(from.Enabled())
	return nil
}

// Reference is what a connection or subscription holds of one subject. The zero value holds
// nothing. Its user serializes the calls that it is passed to.
type Reference struct{ want Want }

// Held reports whether the reference holds its subject.
func (r Reference) Held() bool { return r.want != 0 }

// Track brings a reference up to date: whether its user is present, and which events are declared.
// A subject whose events are no longer declared ends without one. Data counts when the subject
// begins. s may be nil if nothing was ever declared.
func (s *Service) Track(ref *Reference, subject Subject, present bool, want Want, data json.RawMessage) {
	was := ref.want
	if !present {
		want = 0
	}
	if want == was {
		return
	}
	if len(subject.Actor) > maxActorBytes {
		s.warnings.Warn("no webhooks for an actor", "its id is longer than 4 KiB")
		return
	}
	if len(data) > maxDataBytes {
		data = nil
	}
	// Ids that JSON would make equal must be one subject here too.
	subject.Actor = strings.ToValidUTF8(subject.Actor, "\uFFFD")
	ref.want = want
	k := &s.trackers[subject.partition()]
	if was == 0 {
		k.acquire(subject, want, data)
		return
	}
	if present {
		k.redeclare(subject, want)
	}
	if want == 0 {
		k.release(subject)
	}
}

// Run reports and delivers whenever a webhook is declared, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var active *task
	defer func() { active.stop() }()
	for {
		switch enabled := s.Enabled(); {
		case enabled && active == nil:
			active = start(ctx, s.participate)
		case !enabled:
			active.stop()
			active = nil
		}
		select {
		case <-s.toggled:
		case <-ctx.Done():
			return
		}
	}
}

// participate takes part under a new name until ctx ends. What the node still holds then is
// released by its eviction, after the grace, because its clients may be moving to other nodes.
func (s *Service) participate(ctx context.Context) {
	m := newMembers(s, strings.ToLower(rand.Text()[:12]))
	defer m.stopWatching()
	var tasks sync.WaitGroup
	for partition := range partitions {
		r := &reporter{Service: s, node: m.self, partition: partition, tracker: &s.trackers[partition]}
		tasks.Go(func() { r.run(ctx) })
	}
	var owners [partitions]*task
	for ctx.Err() == nil {
		if err := m.exchange(ctx); err != nil {
			s.storeFailed(ctx, err)
		}
		for partition, current := range owners {
			switch owns := m.owns(partition); {
			case owns && current == nil:
				o := &owner{Service: s, members: m, partition: partition}
				owners[partition] = start(ctx, o.run)
			case !owns && current != nil:
				tasks.Go(current.stop) // Heartbeats must not wait for the application.
				owners[partition] = nil
			}
		}
		m.awaitExchange(ctx)
	}
	for _, current := range owners {
		current.stop()
	}
	tasks.Wait()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	m.leave(last)
}

// task is a goroutine that can be stopped.
type task struct {
	cancel context.CancelFunc
	done   sync.WaitGroup
}

func start(ctx context.Context, run func(context.Context)) *task {
	t := &task{}
	ctx, t.cancel = context.WithCancel(ctx)
	t.done.Go(func() { run(ctx) })
	return t
}

// stop returns when the goroutine has ended. t may be nil.
func (t *task) stop() {
	if t != nil {
		t.cancel()
		t.done.Wait()
	}
}
