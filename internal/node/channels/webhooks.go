package channels

import (
	"encoding/json"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// trackWebhooks tells the webhooks whether the subscription occupies its channel, and whether it is
// a member there. It runs in the lane, without the room's lock, after anything that may have
// changed either. A backend that listens counts as neither, or its channel would never be vacated.
func (s *subscription) trackWebhooks() {
	var wants webhooks.Wants
	if s.declared != nil {
		wants = s.declared.webhooks
	}
	if wants == (webhooks.Wants{}) && !s.occupant.Held() && !s.member.Held() || access.Trusted(s.client.Actor()) {
		return
	}
	_, id := s.client.Identity()
	channel := webhooks.Subject{Channel: s.name}
	member := webhooks.Subject{Channel: s.name, Actor: id}
	service := s.channels.Webhooks
	if !s.live { // The member leaves before the channel is vacated.
		service.Track(&s.member, member, false, 0, nil)
		service.Track(&s.occupant, channel, false, 0, nil)
		return
	}
	service.Track(&s.occupant, channel, true, wants.Channel, nil)
	present := s.room != nil && s.present()
	var data json.RawMessage
	if present && !s.member.Held() {
		data = s.room.dataOf(id)
	}
	service.Track(&s.member, member, present, wants.Member, data)
}

// dataOf returns a member's presence data.
func (r *room) dataOf(member string) json.RawMessage {
	r.mu.Lock()
	defer r.mu.Unlock()
	session, _ := r.roster.AnyHere(member)
	return session.Data
}
