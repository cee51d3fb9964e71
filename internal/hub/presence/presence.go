// Package presence keeps the roster of a channel: its members in the order of their arrival, with a
// version that observers can follow.
//
// # State and version
//
// A [Roster] has a current state and a published state. [Roster.Join], [Roster.Leave],
// [Roster.Update] and [Roster.SetState] change the current state at once. [Roster.Publish] brings
// the published state up to date, gives it a new version, and returns the difference.
//
// The difference, applied to the old published state, gives exactly the new one; [Apply] is the
// reference for this. So an observer that has the snapshot of version v and every difference up to
// version w has the published state of version w.
//
// # What is listed
//
// The published state lists the [wire.RosterLimit] members that arrived first, and the total
// number. A large roster therefore costs an observer no more than a small one. The list is shorter
// if it would be too large for a message.
//
// # Members and sessions
//
// A member may have several sessions. It arrives with its first session and leaves with its last.
// Each session has an owner, which is the connection that speaks for it. A client may come back on
// a new connection before the server has noticed that the old one is dead. The new connection then
// takes the session over, and the late end of the old one changes nothing.
//
// Other nodes speak for a session as [Elsewhere]. It lasts while its owner here or any other node
// has it, so a client that moves from node to node does not leave in between.
//
// A Roster must not be used concurrently, and it has no timers.
package presence

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/wire"
)

// Owner identifies the connection that speaks for a session. It is only compared.
type Owner any

// Elsewhere is the owner of a session whose connection is on another node: the name of the node.
type Elsewhere string

// Roster is the roster of one channel.
type Roster struct {
	channel     string
	members     map[string]*member
	first, last *member // by arrival

	listBytes  int // bounds the members of the published state, as JSON
	stateBytes int // bounds the states in a snapshot, as JSON

	version   uint64
	published []shown
	total     int

	snapshot []byte // the published state with the newest session states; nil if it has to be made again
}

type member struct {
	id         string
	data       json.RawMessage
	sessions   []session
	arrival    *int // identifies this stay: a member that leaves and comes back begins a new one
	rev        uint64
	prev, next *member
}

type session struct {
	id    string
	owner Owner       // here, or nil
	nodes []Elsewhere // others that have it
	state json.RawMessage
	stay  *int // identifies this stay, like arrival of a member
}

// shown is one published entry.
type shown struct {
	m       *member
	arrival *int
	rev     uint64
	view    wire.Member
	size    int    // of view
	stays   []*int // of the sessions of view
}

// messageBytes is room for the parts of a message around the members.
const messageBytes = 512

// New returns an empty roster at version 1. maxBytes bounds a snapshot; a difference may be half as
// large again, because it may replace the whole list.
func New(channel string, maxBytes int) *Roster {
	return &Roster{channel: channel, members: map[string]*member{}, version: 1, listBytes: maxBytes*3/4 - messageBytes, stateBytes: maxBytes / 4}
}

// Len returns the current number of members.
func (r *Roster) Len() int { return len(r.members) }

// Version returns the published version.
func (r *Roster) Version() uint64 { return r.version }

// Join adds a session of a member, or gives the session a new owner. It reports whether observers
// can see a change. Nil data keeps the member's data.
func (r *Roster) Join(id, sess string, owner Owner, data json.RawMessage) bool {
	m := r.members[id]
	if m == nil {
		m = &member{id: id, data: data, arrival: new(int), prev: r.last}
		if r.last != nil {
			r.last.next = m
		} else {
			r.first = m
		}
		r.last = m
		r.members[id] = m
	}
	changed := false
	if data != nil && !bytes.Equal(data, m.data) {
		m.data = data
		changed = true
	}
	i := m.find(sess)
	if i < 0 {
		i = len(m.sessions)
		m.sessions = append(m.sessions, session{id: sess, stay: new(int)})
		changed = true
	}
	m.sessions[i].add(owner)
	if changed {
		m.rev++
	}
	return changed
}

func (s *session) add(owner Owner) {
	if node, ok := owner.(Elsewhere); !ok {
		s.owner = owner
	} else if !slices.Contains(s.nodes, node) {
		s.nodes = append(s.nodes, node)
	}
}

func (s *session) has(owner Owner) bool {
	node, ok := owner.(Elsewhere)
	return ok && slices.Contains(s.nodes, node) || !ok && s.owner == owner
}

// drop reports whether anybody is left who speaks for the session.
func (s *session) drop(owner Owner) bool {
	if node, ok := owner.(Elsewhere); ok {
		s.nodes = slices.DeleteFunc(s.nodes, func(n Elsewhere) bool { return n == node })
	} else {
		s.owner = nil
	}
	return s.owner != nil || len(s.nodes) > 0
}

// Leave ends a session if owner speaks for it, and nobody else does. It reports whether it has
// ended the session.
func (r *Roster) Leave(id, sess string, owner Owner) bool {
	m := r.members[id]
	if m == nil {
		return false
	}
	i := m.find(sess)
	if i < 0 || !m.sessions[i].has(owner) || m.sessions[i].drop(owner) {
		return false
	}
	m.sessions = slices.Delete(m.sessions, i, i+1)
	m.rev++
	if len(m.sessions) > 0 {
		return true
	}
	delete(r.members, id)
	if m.prev != nil {
		m.prev.next = m.next
	} else {
		r.first = m.next
	}
	if m.next != nil {
		m.next.prev = m.prev
	} else {
		r.last = m.prev
	}
	return true
}

// Update replaces the data of a member. there is false if owner does not speak for the session.
// changed is false if the data are the same.
func (r *Roster) Update(id, sess string, owner Owner, data json.RawMessage) (there, changed bool) {
	m := r.owned(id, sess, owner)
	if m == nil {
		return false, false
	}
	if bytes.Equal(m.data, data) {
		return true, false
	}
	m.data = data
	m.rev++
	return true, true
}

// SetState replaces the state of a session. Nil clears it. there is false if owner does not speak
// for the session. known is false if observers do not know the session yet: [Roster.Publish] will
// give them its state.
func (r *Roster) SetState(id, sess string, owner Owner, state json.RawMessage) (there, known bool) {
	m := r.owned(id, sess, owner)
	if m == nil {
		return false, false
	}
	s := &m.sessions[m.find(sess)]
	s.state = state
	r.snapshot = nil
	i := slices.IndexFunc(r.published, func(p shown) bool { return p.m == m })
	return true, i >= 0 && slices.Contains(r.published[i].stays, s.stay)
}

func (r *Roster) owned(id, sess string, owner Owner) *member {
	m := r.members[id]
	if m == nil {
		return nil
	}
	if i := m.find(sess); i < 0 || !m.sessions[i].has(owner) {
		return nil
	}
	return m
}

func (m *member) find(sess string) int {
	return slices.IndexFunc(m.sessions, func(s session) bool { return s.id == sess })
}

// Session is one session, as its node tells the others.
type Session struct {
	Member string
	ID     string
	Data   json.RawMessage // of the member
	State  json.RawMessage
}

// SetData replaces the data of a member, whoever speaks for it. It reports whether they are others.
func (r *Roster) SetData(id string, data json.RawMessage) (changed bool) {
	m := r.members[id]
	if m == nil || bytes.Equal(m.data, data) {
		return false
	}
	m.data = data
	m.rev++
	return true
}

// AnyHere returns a session of a member for which a connection on this node speaks.
func (r *Roster) AnyHere(id string) (Session, bool) {
	if m := r.members[id]; m != nil {
		for _, s := range m.sessions {
			if s.owner != nil {
				return Session{m.id, s.id, m.data, s.state}, true
			}
		}
	}
	return Session{}, false
}

// State returns the state of a session.
func (r *Roster) State(id, sess string) json.RawMessage {
	if m := r.members[id]; m != nil {
		if i := m.find(sess); i >= 0 {
			return m.sessions[i].state
		}
	}
	return nil
}

// Here returns a session if a connection on this node speaks for it.
func (r *Roster) Here(id, sess string) (Session, bool) {
	if m := r.members[id]; m != nil {
		if i := m.find(sess); i >= 0 && m.sessions[i].owner != nil {
			return Session{id, sess, m.data, m.sessions[i].state}, true
		}
	}
	return Session{}, false
}

// AllHere returns all sessions for which a connection on this node speaks.
func (r *Roster) AllHere() (all []Session) {
	for m := r.first; m != nil; m = m.next {
		for _, s := range m.sessions {
			if s.owner != nil {
				all = append(all, Session{m.id, s.id, m.data, s.state})
			}
		}
	}
	return all
}

func (m *member) show() shown {
	v := wire.Member{ID: m.id, Data: m.data, Sessions: make([]string, 0, min(len(m.sessions), wire.SessionsListed))}
	stays := make([]*int, 0, cap(v.Sessions))
	for i := range min(len(m.sessions), wire.SessionsListed) {
		v.Sessions = append(v.Sessions, m.sessions[i].id)
		stays = append(stays, m.sessions[i].stay)
	}
	if len(m.sessions) > wire.SessionsListed {
		v.SessionCount = len(m.sessions)
	}
	return shown{m, m.arrival, m.rev, v, v.Size(), stays}
}

// Publish brings the published state up to date and returns the difference. After it, observers
// need states: those of the sessions that are listed for the first time, and null for a session
// that left and came back without its state. ok is false if there is no difference; the version
// then stays the same.
func (r *Roster) Publish() (diff wire.Roster, states []wire.State, ok bool) {
	next := make([]shown, 0, min(len(r.members), wire.RosterLimit))
	was := make(map[*int]*shown, len(r.published))
	for i := range r.published {
		was[r.published[i].arrival] = &r.published[i]
	}
	left := r.listBytes
	for m := r.first; m != nil && len(next) < wire.RosterLimit; m = m.next {
		old := was[m.arrival]
		changed := old == nil || old.rev != m.rev
		var s shown
		if changed {
			s = m.show()
		} else {
			s = *old
		}
		if left -= s.size; left < 0 {
			break // members behind are not listed either, so the list keeps the order of arrival
		}
		next = append(next, s)
		delete(was, m.arrival)
		if !changed {
			continue
		}
		if old == nil {
			diff.Joins = append(diff.Joins, s.view)
		} else {
			diff.Updates = append(diff.Updates, s.view)
		}
		states = r.fresh(states, s, old)
	}
	for _, s := range r.published {
		if _, gone := was[s.arrival]; gone {
			diff.Leaves = append(diff.Leaves, s.view.ID)
		}
	}
	if len(diff.Joins)+len(diff.Updates)+len(diff.Leaves) == 0 && r.total == len(r.members) {
		return wire.Roster{}, nil, false
	}
	r.published, r.total, r.snapshot = next, len(r.members), nil
	r.version++
	diff.Channel, diff.Version, diff.Total = r.channel, r.version, r.total
	return diff, states, true
}

// fresh appends the states of sessions that now lists and was did not.
func (r *Roster) fresh(states []wire.State, now shown, was *shown) []wire.State {
	for i, stay := range now.stays {
		if was != nil && slices.Contains(was.stays, stay) {
			continue
		}
		s := now.m.sessions[i]
		if s.state == nil && (was == nil || !slices.Contains(was.view.Sessions, s.id)) {
			continue
		}
		states = append(states, wire.State{Channel: r.channel, Member: now.m.id, Session: s.id, Data: s.state})
	}
	return states
}

// Snapshot returns the published state with the newest states of the sessions, encoded. It is
// encoded once for each change. States for which there is no room are left out: an observer learns
// them when they change.
func (r *Roster) Snapshot() []byte {
	if r.snapshot == nil {
		r.snapshot = r.View().Encode()
	}
	return r.snapshot
}

// View returns what Snapshot encodes.
func (r *Roster) View() wire.Roster {
	left := r.stateBytes
	members := make([]wire.Member, len(r.published))
	for i, s := range r.published {
		members[i] = s.view
		for _, sess := range s.m.sessions {
			if sess.state == nil || !slices.Contains(s.view.Sessions, sess.id) {
				continue
			}
			size := len(`"state":{},:,`) + wire.StringSize(sess.id) + len(sess.state)
			if size > left {
				continue
			}
			left -= size
			if members[i].State == nil {
				members[i].State = map[string]json.RawMessage{}
			}
			members[i].State[sess.id] = sess.state
		}
	}
	return wire.Roster{Type: wire.TypePresence, Channel: r.channel, Version: r.version, Total: r.total, Snapshot: &members}
}

// Apply applies a difference as an observer does: it removes members that left, appends those that
// joined, and then updates members in place.
func Apply(members []wire.Member, diff wire.Roster) []wire.Member {
	members = slices.DeleteFunc(slices.Clone(members), func(m wire.Member) bool { return slices.Contains(diff.Leaves, m.ID) })
	members = append(members, diff.Joins...)
	for _, u := range diff.Updates {
		if i := slices.IndexFunc(members, func(m wire.Member) bool { return m.ID == u.ID }); i >= 0 {
			members[i] = u
		}
	}
	return members
}
