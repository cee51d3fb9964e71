package documents

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/workers"
	"github.com/tidewire/tidewire/internal/node/clients"
)

// This file has what a node does to all sockets, or to those of an actor.

func (s *Service) socketsOf(actor string) []*socket {
	return slices.DeleteFunc(s.allSockets(), func(k *socket) bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.actor == nil || *k.actor != actor
	})
}

// Disconnect closes the sockets of an actor, and returns how many there were.
func (s *Service) Disconnect(actor string) (closed int) {
	for _, k := range s.socketsOf(actor) {
		if k.conn.Open() {
			closed++
		}
		k.expel(closeDisconnected, "disconnected")
	}
	return closed
}

// Reconnect makes every client authenticate again. The sockets close at once, because no edit may
// be stored under an access that is in doubt.
func (s *Service) Reconnect(time.Duration) {
	s.Arrivals.NoteAll()
	for _, k := range s.allSockets() {
		k.expel(closeRestart, "service restart")
	}
}

// ReconnectUnexpiring is [Service.Reconnect] for the sockets with a credential without expiry.
func (s *Service) ReconnectUnexpiring() {
	for _, k := range s.allSockets() {
		if slices.ContainsFunc(k.allMembers(), func(m *member) bool { return clients.IsUnexpiring(m.grant()) }) {
			k.expel(closeRestart, "service restart")
		}
	}
}

// DisconnectRevoked closes the sockets that have a withdrawn credential.
func (s *Service) DisconnectRevoked() {
	for _, k := range s.allSockets() {
		if slices.ContainsFunc(k.allMembers(), func(m *member) bool { return clients.IsRevoked(m.grant()) }) {
			k.expel(closeUnauthorized, "credential revoked")
		}
	}
}

// Reauthorize refreshes an actor's sessions and asks its guards again. It closes the sockets that
// have no answer in time.
func (s *Service) Reauthorize(ctx context.Context, actor string) {
	s.Arrivals.Note(actor)
	s.recheck(ctx, s.socketsOf(actor), (*member).reauthorize)
}

// RecheckAll applies new declarations to all sockets.
func (s *Service) RecheckAll(ctx context.Context) {
	s.Arrivals.NoteAll()
	s.recheck(ctx, s.allSockets(), (*member).recheck)
}

func (s *Service) recheck(ctx context.Context, sockets []*socket, check func(*member, context.Context)) {
	const atOnce = 256
	ctx, cancel := context.WithTimeout(ctx, 2*s.cfg.Timeout)
	defer cancel()
	workers.Each(sockets, atOnce, func(k *socket) {
		k.wakeStandbys()
		for _, m := range k.allMembers() {
			check(m, ctx)
		}
		if ctx.Err() != nil {
			k.expel(closeTryAgain, "the guards did not answer in time")
		}
	})
}

// Hold withholds documents from an actor's sockets until release is called. What was withheld from
// a member that has left by then is dropped.
func (s *Service) Hold(actor string) (release func()) {
	s.Arrivals.Note(actor)
	return hold(s.socketsOf(actor))
}

// HoldAll is [Service.Hold] for all sockets.
func (s *Service) HoldAll() (release func()) { return hold(s.allSockets()) }

type withheldMessage struct {
	to      *member
	message []byte
}

func hold(sockets []*socket) (release func()) {
	for _, k := range sockets {
		k.mu.Lock()
		k.holds++
		k.mu.Unlock()
	}
	return func() {
		for _, k := range sockets {
			k.endHold()
		}
	}
}

func (k *socket) endHold() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.holds--
	if k.holds > 0 {
		return
	}
	for _, w := range k.withheld {
		if !w.to.gone.Load() {
			k.send(w.to.address, w.message)
		}
	}
	k.withheld = nil
	k.heldBytes = 0
}

// deliver sends a message with content of the document. It queues under the socket's lock, which
// leave takes too, so nothing follows a revocation.
func (m *member) deliver(message []byte) {
	k := m.socket
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case m.gone.Load():
	case k.holds == 0:
		k.send(m.address, message)
	case k.heldBytes > k.messageLimit():
		k.close(closeTryAgain, "access could not be confirmed in time")
	default:
		k.withheld = append(k.withheld, withheldMessage{m, message})
		k.heldBytes += len(message) + rowOverhead
	}
}

// Drain closes the sockets one by one over a window. It returns when their last edits are stored,
// or shortly after the window.
func (s *Service) Drain(window time.Duration) {
	const poll, patience = 10 * time.Millisecond, 2 * time.Second
	s.stats.draining.Store(true)
	sockets := s.allSockets()
	began := time.Now()
	for i, k := range sockets {
		backoff.Sleep(s.ctx, time.Until(began.Add(window/time.Duration(len(sockets))*time.Duration(i))))
		k.close(closeRestart, "service restart")
	}
	deadline := time.Now().Add(patience)
	for len(s.tables.documents()) > 0 && time.Now().Before(deadline) {
		if !backoff.Sleep(s.ctx, poll) {
			return
		}
	}
}
