package client

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/hub/presence"
	"github.com/tidewire/tidewire/wire"
)

// Roster is the members of a channel.
type Roster struct {
	Version uint64
	// Total is the number of all members. Members are those that the server lists, in the order of
	// their arrival, with the states of their sessions.
	Total   int
	Members []wire.Member
}

// roster follows the server's roster of a channel, which comes as a snapshot and the changes since.
type roster struct {
	synced  bool // a snapshot has come on this connection, and no change was missed since
	version uint64
	total   int
	members []wire.Member
	shared  bool // the application has members: a change needs a copy
}

// restart is called for each new subscription: what is known is shown until its snapshot comes.
func (r *roster) restart() { r.synced = false }

// apply takes a presence message. gap means that changes are missing, and a snapshot is needed.
func (r *roster) apply(m *incoming) (changed, gap bool) {
	switch {
	case m.Snapshot != nil:
		r.members = *m.Snapshot
		r.synced = true
	case !r.synced:
		return false, false // a snapshot will come
	case m.Version <= r.version:
		return false, false
	case m.Version != r.version+1:
		r.synced = false
		return false, true
	default:
		r.diff(m)
	}
	r.version, r.total, r.shared = m.Version, m.Total, false
	return true, false
}

// diff applies the changes to the version before. Members come without states in them, so the
// states of sessions that stay are kept.
func (r *roster) diff(m *incoming) {
	states := map[string]map[string]json.RawMessage{}
	for _, old := range r.members {
		if old.State != nil && !slices.Contains(m.Leaves, old.ID) {
			states[old.ID] = old.State
		}
	}
	r.members = presence.Apply(r.members, wire.Roster{Leaves: m.Leaves, Joins: m.Joins, Updates: m.Updates})
	for _, changed := range [][]wire.Member{m.Joins, m.Updates} {
		for _, c := range changed {
			if i := r.find(c.ID); i >= 0 {
				r.members[i].State = statesOf(r.members[i], states[c.ID])
			}
		}
	}
}

// statesOf returns the part of the states that a member had that is of its present sessions.
func statesOf(m wire.Member, had map[string]json.RawMessage) map[string]json.RawMessage {
	var state map[string]json.RawMessage
	for _, session := range m.Sessions {
		if data, ok := had[session]; ok {
			if state == nil {
				state = map[string]json.RawMessage{}
			}
			state[session] = data
		}
	}
	return state
}

func (r *roster) find(id string) int {
	return slices.IndexFunc(r.members, func(m wire.Member) bool { return m.ID == id })
}

// setState takes the newest state of a session. Null clears it.
func (r *roster) setState(member, session string, data json.RawMessage) {
	cleared := len(data) == 0 || string(data) == "null"
	i := r.find(member)
	if i < 0 || !slices.Contains(r.members[i].Sessions, session) {
		return // not listed
	}
	if r.shared {
		r.members, r.shared = slices.Clone(r.members), false
	}
	if cleared {
		data = nil
	}
	r.members[i].State = with(r.members[i].State, session, data)
}

// with returns a copy of states with the data of a session in it, or without the session if data is
// nil.
func with(states map[string]json.RawMessage, session string, data json.RawMessage) map[string]json.RawMessage {
	states = maps.Clone(states)
	switch {
	case data == nil:
		delete(states, session)
	case states == nil:
		states = map[string]json.RawMessage{session: data}
	default:
		states[session] = data
	}
	if len(states) == 0 {
		return nil
	}
	return states
}

func (r *roster) view() Roster {
	r.shared = true
	return Roster{Version: r.version, Total: r.total, Members: r.members}
}
