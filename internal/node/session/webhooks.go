package session

import (
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// trackWebhooks tells the webhooks whether the session's actor is connected. Anonymous clients and
// backends that listen do not count.
func (s *Session) trackWebhooks() {
	service := s.server.Webhooks
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.granted == nil || s.granted.Actor.ID == "" || s.granted.IsBackend() {
		return
	}
	service.Track(&s.connected, webhooks.Subject{Actor: s.granted.Actor.ID}, !s.is(closed), service.Connection(), nil)
}
