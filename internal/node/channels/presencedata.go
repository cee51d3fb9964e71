package channels

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/memberdata"
	"github.com/tidewire/tidewire/wire"
)

// allow asks the channel's guard about the subscription. With the right to presence it also learns
// whether the server fixes the member's data. An error leaves that data as it was.
func (s *subscription) allow(ctx context.Context, actions ...access.Action) (*declared, error) {
	cs, actor := s.channels, s.client.Actor()
	if !slices.Contains(actions, access.Presence) {
		return cs.allow(ctx, actor, s.name, actions...)
	}
	var offered json.RawMessage
	o, err := cs.allow(memberdata.Collect(ctx, &offered), actor, s.name, actions...)
	if err != nil {
		return o, err
	}
	data, err := cs.presenceDataFor(o, actor, s.name, offered)
	if err == nil {
		s.fixPresenceData(data)
	}
	return o, err
}

// presenceDataFor returns the data that the server fixes for a member, or nil if the client chooses
// it. What the guard has offered takes precedence over the declaration.
func (cs *Channels) presenceDataFor(o *declared, actor access.Actor, channel string, offered json.RawMessage) (json.RawMessage, error) {
	var value any
	switch {
	case offered != nil:
		value = offered
	case o.PresenceData == nil || access.Trusted(actor):
		return nil, nil
	default:
		err := cs.callHook(o, channel, wire.CodeTopicForbidden, wire.CodeGuardFailed, func(ctx context.Context) (err error) {
			value, err = o.PresenceData(ctx, cs.accessOf(actor, access.Presence, channel))
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	data, err := encodeData(value)
	if err != nil {
		return nil, err
	}
	if cs.PresenceBytes > 0 && len(data) > cs.PresenceBytes {
		const format = "the presence data that the server sets has %d bytes, more than %d (limits.presence_bytes)"
		return nil, wire.Errorf(wire.CodeMessageTooLarge, format, len(data), cs.PresenceBytes)
	}
	return data, nil
}

// fixPresenceData makes data replace whatever the client sends, and updates a member who has
// joined. Nil lets the client's next update through.
func (s *subscription) fixPresenceData(data json.RawMessage) {
	if bytes.Equal(data, s.fixedData) {
		return
	}
	s.fixedData = data
	r := s.room
	if data == nil || r == nil {
		return
	}
	id, member := s.client.Identity()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, session := range append([]string{id}, s.tabs...) {
		update := func() bool {
			_, changed := r.roster.Update(member, session, s.client, data)
			return changed
		}
		if r.changeLocked(member, session, data, update) {
			r.changedLocked()
		}
	}
}

// presenceData returns the member's data, given what the client has sent. s may be nil.
func (s *subscription) presenceData(sent json.RawMessage) json.RawMessage {
	if s == nil || s.fixedData == nil {
		return sent
	}
	return s.fixedData
}
