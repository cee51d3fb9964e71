package session

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/workers"
	"github.com/tidewire/tidewire/internal/node/clients"
)

// recheckUnexpiring asks the guards about the sessions that get no new grants, until ctx ends. Each
// is due by its own age, so the questions are spread as the connections were.
func (sv *Server) recheckUnexpiring(ctx context.Context) {
	for last := time.Now(); backoff.Sleep(ctx, sv.ReauthorizeInterval); {
		now := time.Now()
		var due []*Session
		sv.Each(func(s *Session) {
			if s.guardLifetimesAt(now) <= s.guardLifetimesAt(last) {
				return
			}
			if g := s.grant(); g == nil || g.ExpiresAt.IsZero() {
				due = append(due, s)
			}
		})
		last = now
		workers.Each(due, renewals, func(s *Session) { s.awaitRechecks(ctx) })
	}
}

// guardLifetimesAt returns how many have ended since the session began.
func (s *Session) guardLifetimesAt(t time.Time) int {
	return max(0, int(t.Sub(s.Since())/clients.GuardLifetime))
}

// awaitRechecks waits only to bound the questions in progress. A late answer still applies.
func (s *Session) awaitRechecks(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.server.CommandTimeout)
	defer cancel()
	for _, answered := range s.recheckAll() {
		select {
		case <-answered:
		case <-ctx.Done():
		}
	}
}
