package channels

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/hub/presence"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// Nodes are the nodes of a cluster.
type Nodes interface {
	// Name is that of this node. It changes when the others have taken it for dead.
	Name() string
	// Alive reports whether the clients of a node count as there.
	Alive(name string) bool
	// Parting reports whether a node has stopped, and its clients are on their way to others.
	Parting(name string) bool
}

// between is what the nodes of a cluster tell each other about a room, in the log "room/NAME". Each
// node speaks only of the sessions whose connections it has, and all read the same log. So all
// rosters are equal once they have read it.
//
// A node tells everything that it has when it begins, when it was taken for dead, and before its
// last such list falls out of the log. So whoever reads the log from its beginning knows
// everything, and a lost or repeated entry is corrected.
type between struct {
	opening atomic.Bool   // somebody has begun to follow the log
	opened  chan struct{} // closed when that was tried; not a lock, as tests simulate the time of stores
	stop    func()        // of the watch; nil if there is none. Owned by who catches up

	// Guarded by room.mu.
	begun   bool
	follows bool // every entry up to now was read
	late    bool // an entry came while the log was read
	at      stream.Position
	gaps    int // how often entries were missed for good
	nodes   map[string]*claims
	mine    map[string]memberData // what this node says of members that have a session here

	queued bool                // in rooms.untold
	all    bool                // everything is to be told
	dirty  map[sessionKey]bool // sessions about which something is to be told
	spoken bool                // the others have been told something
	full   uint64              // where the last full list is
	fullAt time.Time
}

type sessionKey struct{ member, id string }

// memberData are the data of a member as one node says them. The newest of all that the present
// nodes say are shown, so all nodes show the same.
type memberData struct {
	version uint64
	by      string // the node that made the version, for equal ones
	data    json.RawMessage
}

func (d memberData) before(o memberData) bool {
	return d.version < o.version || d.version == o.version && d.by < o.by
}

// claims are the sessions that another node has.
type claims struct {
	shown    bool // in the roster, because the node is there
	round    int  // counts the full lists
	sessions map[sessionKey]*claim
	members  map[string]*claimedMember
}

type claim struct {
	state json.RawMessage
	round int
	gaps  int // when it was last said
}

type claimedMember struct {
	memberData
	sessions int
}

// take takes a session that the node says it has, after so many gaps.
func (c *claims) take(s said, gaps int) {
	m := c.members[s.Member]
	if m == nil {
		m = &claimedMember{}
		c.members[s.Member] = m
	}
	if c.sessions[s.key()] == nil {
		m.sessions++
	}
	if s.Version > 0 {
		m.memberData = memberData{s.Version, s.By, s.Data}
	}
	c.sessions[s.key()] = &claim{s.State, c.round, gaps}
}

func (c *claims) drop(k sessionKey) {
	if c.sessions[k] == nil {
		return
	}
	delete(c.sessions, k)
	if m := c.members[k.member]; m.sessions > 1 {
		m.sessions--
	} else {
		delete(c.members, k.member)
	}
}

// roomEntry is an entry of the log.
type roomEntry struct {
	Node string `json:"node"`
	// Begin and End frame the list of all sessions of the node, which may take several entries.
	Begin    bool   `json:"begin,omitempty"`
	End      bool   `json:"end,omitempty"`
	Sessions []said `json:"sessions,omitempty"`
}

// said is what a node says about one of its sessions. Without a version the member's data are as
// before.
type said struct {
	Member  string          `json:"member"`
	Session string          `json:"session"`
	Gone    bool            `json:"gone,omitempty"`
	Version uint64          `json:"version,omitempty"`
	By      string          `json:"by,omitempty"`
	Data    json.RawMessage `json:"data,omitempty"`
	State   json.RawMessage `json:"state,omitempty"`
}

func (s said) key() sessionKey { return sessionKey{s.Member, s.Session} }

const (
	// tellInterval is the least time between two entries of a node about a room.
	tellInterval = 50 * time.Millisecond
	// tellers is how many rooms tell something at once.
	tellers = 32
	// entryBytes is about how large one entry becomes. A session has at most some kilobytes.
	entryBytes = 256 << 10
	// listAgain is how old a full list may become. It is far below the age of roomRetention.
	listAgain = 8 * time.Hour
)

var roomRetention = stream.Retention{Count: 1024, Age: 24 * time.Hour}

func roomName(channel string) string { return "room/" + channel }

func newBetween() *between {
	return &between{
		opened: make(chan struct{}), all: true,
		nodes: map[string]*claims{}, mine: map[string]memberData{}, dirty: map[sessionKey]bool{},
	}
}

// open reads what the other nodes have told, and goes on with what they tell. It returns when that
// was tried once, by whoever came first.
func (r *room) open() {
	if r.between.opening.CompareAndSwap(false, true) {
		defer close(r.between.opened)
		r.follow()
		return
	}
	<-r.between.opened
}

// follow is open for the first. If the store is away, it is tried again with what this node has to
// tell.
func (r *room) follow() {
	ctx, cancel := context.WithTimeout(context.Background(), r.channels.CommandTimeout)
	defer cancel()
	follows := r.catchUp(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.between.begun = true
	if !follows {
		r.tellLocked()
	}
}

// catchUp reads the log up to its end, and reports whether it got there. One goroutine does it at a
// time.
func (r *room) catchUp(ctx context.Context) bool {
	b := r.between
	if b.stop == nil {
		stop, err := r.channels.Shared.Watch(roomName(r.channel), r.heard)
		if err != nil {
			return false
		}
		b.stop = stop
	}
	for {
		r.mu.Lock()
		at := b.at
		b.late = false
		r.mu.Unlock()
		page, err := r.channels.Shared.Read(ctx, roomName(r.channel), at, MaxHistoryPage)
		if errors.Is(err, stream.ErrGap) { // the full lists of all nodes stand in the rest
			r.mu.Lock()
			b.all = b.all || at.Epoch != "" && at.Epoch != page.Head.Epoch
			b.at = stream.Position{Offset: page.Head.First - 1, Epoch: page.Head.Epoch}
			r.doubtLocked()
			r.mu.Unlock()
			continue
		}
		if err != nil {
			return false
		}
		if r.foldPage(page, at) {
			return true
		}
	}
}

// foldPage takes a page of the log, and reports whether that was all.
func (r *room) foldPage(page stream.Page, at stream.Position) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.between
	for _, e := range page.Entries {
		r.foldLocked(page.Head.Epoch, e)
	}
	b.at.Epoch = page.Head.Epoch
	b.follows = page.Ends(at.Offset) && !b.late
	if b.follows && r.timer != nil { // who opens the room sees all of it at once
		r.timer.Stop()
		r.timer = nil
		r.flushLocked()
	}
	return b.follows
}

// heard takes an entry that was appended.
func (r *room) heard(epoch string, e stream.Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.between.follows {
		r.between.late = true
		if r.between.begun { // the store was away
			r.tellLocked()
		}
		return
	}
	r.foldLocked(epoch, e)
}

func (r *room) foldLocked(epoch string, e stream.Entry) {
	b := r.between
	switch {
	case b.at.Epoch == "": // the first
	case b.at.Epoch != epoch: // the log was lost, with what this node has told
		b.all = true
		r.doubtLocked()
	case e.Offset > b.at.Offset+1: // the log no longer has what comes before
		r.doubtLocked()
	}
	b.at = stream.Position{Offset: e.Offset, Epoch: epoch}
	var entry roomEntry
	if err := json.Unmarshal(e.Data, &entry); err != nil {
		r.channels.Logger.Error("invalid presence update from another node", "channel", r.channel, "error", err)
		return
	}
	if entry.Node == r.channels.Nodes.Name() {
		if entry.Begin {
			b.full, b.fullAt = e.Offset, time.Now()
		}
	} else {
		r.applyLocked(entry)
	}
	if b.spoken && e.Offset > b.full+uint64(roomRetention.Count/2) {
		b.all = true
	}
	if b.all {
		r.tellLocked()
	}
}

// doubtLocked is called when entries were missed for good: some may have said that sessions are
// gone, and their nodes need not say so again. Sessions that nobody says again within the grace
// leave.
func (r *room) doubtLocked() {
	if len(r.between.nodes) == 0 {
		return
	}
	r.between.gaps++
	rs := &r.channels.rooms
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r.refs > 0 && !rs.stopped {
		r.refs++
		rs.beginLocked()
		rs.graces = append(rs.graces, grace{deadline: time.Now().Add(r.channels.PresenceGrace), room: r, gaps: r.between.gaps})
	}
}

// forgetLocked takes out the sessions that no other node has said since a gap.
func (r *room) forgetLocked(gaps int) {
	changed := false
	for node, c := range r.between.nodes {
		for k, s := range c.sessions {
			if s.gaps < gaps {
				changed = r.withdrawLocked(node, c, k) || changed
			}
		}
	}
	if changed {
		r.changedLocked()
	}
}

// applyLocked takes what another node has told.
func (r *room) applyLocked(entry roomEntry) {
	c := r.between.nodes[entry.Node]
	if c == nil {
		c = &claims{sessions: map[sessionKey]*claim{}, members: map[string]*claimedMember{}}
		r.between.nodes[entry.Node] = c
	}
	if entry.Begin {
		c.round++
	}
	changed := false
	for _, s := range entry.Sessions {
		if s.Gone {
			changed = r.withdrawLocked(entry.Node, c, s.key()) || changed
			continue
		}
		c.take(s, r.between.gaps)
		if c.shown {
			changed = r.showLocked(entry.Node, s.key(), s.State) || changed
			changed = r.arrivedLocked(s.key(), entry.Node) || changed
		}
	}
	if entry.End {
		for k, s := range c.sessions {
			if s.round != c.round {
				changed = r.withdrawLocked(entry.Node, c, k) || changed
			}
		}
	}
	if r.reviewLocked(entry.Node, c) || changed {
		r.changedLocked()
	}
}

// reviewLocked shows the sessions of a node that is there, and forgets those of one that has gone.
func (r *room) reviewLocked(node string, c *claims) (changed bool) {
	alive := r.channels.Nodes.Alive(node)
	if alive && !c.shown {
		c.shown = true
		for k, s := range c.sessions {
			changed = r.showLocked(node, k, s.state) || changed
			changed = r.arrivedLocked(k, node) || changed
		}
	}
	switch {
	case alive && r.channels.Nodes.Parting(node):
		for k := range c.sessions {
			if r.hasLocked(k, node) {
				changed = r.withdrawLocked(node, c, k) || changed
			}
		}
	case !alive && c.shown:
		delete(r.between.nodes, node)
		for k := range c.sessions {
			changed = r.withdrawLocked(node, c, k) || changed
		}
	}
	return changed
}

func (r *room) withdrawLocked(node string, c *claims, k sessionKey) (changed bool) {
	c.drop(k)
	if !c.shown {
		return false
	}
	changed = r.roster.Leave(k.member, k.id, presence.Elsewhere(node))
	return r.roster.SetData(k.member, r.newestLocked(k.member).data) || changed
}

// arrivedLocked is called when a session is on a node: it is no longer on its way there from one
// that has stopped.
func (r *room) arrivedLocked(k sessionKey, at string) (changed bool) {
	for node, c := range r.between.nodes {
		if node != at && c.sessions[k] != nil && r.channels.Nodes.Parting(node) {
			changed = r.withdrawLocked(node, c, k) || changed
		}
	}
	return changed
}

// hasLocked reports whether any other node has a session.
func (r *room) hasLocked(k sessionKey, but string) bool {
	_, has := r.roster.Here(k.member, k.id)
	for node, c := range r.between.nodes {
		has = has || node != but && c.shown && c.sessions[k] != nil
	}
	return has
}

// newestLocked is the newest of what the nodes that are there say of a member.
func (r *room) newestLocked(member string) memberData {
	newest := r.between.mine[member]
	for _, c := range r.between.nodes {
		if m := c.members[member]; c.shown && m != nil && newest.before(m.memberData) {
			newest = m.memberData
		}
	}
	return newest
}

func (r *room) showLocked(node string, k sessionKey, state json.RawMessage) (changed bool) {
	owner := presence.Elsewhere(node)
	changed = r.roster.Join(k.member, k.id, owner, nil)
	changed = r.roster.SetData(k.member, r.newestLocked(k.member).data) || changed
	if _, here := r.roster.Here(k.member, k.id); here || bytes.Equal(r.roster.State(k.member, k.id), state) {
		return changed // this node knows its state better
	}
	if _, known := r.roster.SetState(k.member, k.id, owner, state); known {
		r.sendStateLocked(wire.State{Channel: r.channel, Member: k.member, Session: k.id, Data: state})
	}
	return changed
}

// changeLocked changes a session of this node, and has the other nodes told. f reports whether the
// roster has changed; data are those that the member gets, if any.
func (r *room) changeLocked(member, id string, data json.RawMessage, f func() bool) bool {
	b := r.between
	if b == nil {
		return f()
	}
	_, was := r.roster.Here(member, id)
	changed := f()
	_, is := r.roster.Here(member, id)
	mine, said := b.mine[member]
	newest := r.newestLocked(member)
	news := is && data != nil && !(said && bytes.Equal(mine.data, data) && bytes.Equal(newest.data, data))
	if news {
		b.mine[member] = memberData{newest.version + 1, r.channels.Nodes.Name(), data}
	}
	if _, here := r.roster.AnyHere(member); said && !here {
		delete(b.mine, member)
		changed = r.roster.SetData(member, r.newestLocked(member).data) || changed
	}
	k := sessionKey{member, id}
	if is && !was {
		r.arrivedLocked(k, r.channels.Nodes.Name())
	}
	if changed || news || was != is {
		b.dirty[k] = b.dirty[k] || news || !was
		r.tellLocked()
	}
	return changed
}

// tellLocked puts the room on the list of those that have something to tell. It holds the room
// until that is done.
func (r *room) tellLocked() {
	if r.between.queued {
		return
	}
	rs := &r.channels.rooms
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r.refs == 0 { // it has ended, and there may be another one for the channel
		return
	}
	r.between.queued = true
	r.refs++
	rs.untold = append(rs.untold, r)
	select {
	case rs.telling <- struct{}{}:
	default:
	}
}

// tell tells the other nodes what has changed, until ctx ends.
func (rs *rooms) tell(ctx context.Context) {
	again := time.NewTicker(time.Minute)
	defer again.Stop()
	for {
		select {
		case <-rs.telling:
		case <-again.C:
			rs.listAgain()
			continue
		case <-ctx.Done():
			return
		}
		rs.mu.Lock()
		untold := rs.untold
		rs.untold = nil
		rs.mu.Unlock()
		places := make(chan struct{}, tellers)
		var all sync.WaitGroup
		var failed atomic.Bool
		for _, r := range untold {
			places <- struct{}{}
			all.Go(func() {
				defer func() { <-places }()
				if !r.tell(ctx) {
					failed.Store(true)
				}
				rs.drop(r)
			})
		}
		all.Wait()
		wait := tellInterval
		if failed.Load() {
			wait = time.Second
		}
		backoff.Sleep(ctx, wait)
	}
}

// listAgain has rooms tell everything whose last list is old.
func (rs *rooms) listAgain() {
	for _, r := range rs.all() {
		r.mu.Lock()
		b := r.between
		if b.spoken && time.Since(b.fullAt) > listAgain {
			b.all = true
			r.tellLocked()
		}
		r.mu.Unlock()
	}
}

// NodesChanged is called when nodes have come or gone, or when this one has another name.
func (cs *Channels) NodesChanged() {
	for _, r := range cs.rooms.all() {
		r.mu.Lock()
		changed := false
		for node, c := range r.between.nodes {
			changed = r.reviewLocked(node, c) || changed
		}
		if changed {
			r.changedLocked()
		}
		r.mu.Unlock()
	}
}

// TellAgain has all rooms tell everything: the others have forgotten this node.
func (cs *Channels) TellAgain() {
	for _, r := range cs.rooms.all() {
		r.mu.Lock()
		r.between.all = true
		r.tellLocked()
		r.mu.Unlock()
	}
}

// tell appends what is to be told about a room, and reports whether that worked.
func (r *room) tell(ctx context.Context) bool {
	b := r.between
	r.open()
	ctx, cancel := context.WithTimeout(ctx, r.channels.CommandTimeout)
	defer cancel()
	r.mu.Lock()
	follows := b.follows
	b.queued = false
	r.mu.Unlock()
	if !follows && !r.catchUp(ctx) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.tellLocked()
		return false
	}
	r.mu.Lock()
	entries := r.entriesLocked()
	r.mu.Unlock()
	for _, e := range entries {
		data, err := json.Marshal(e)
		if err == nil {
			_, err = r.channels.Shared.Append(ctx, roomName(r.channel), data, stream.AppendOptions{Retain: roomRetention})
		}
		if err != nil {
			r.mu.Lock()
			b.all = true
			r.tellLocked()
			r.mu.Unlock()
			return false
		}
	}
	return true
}

// entriesLocked makes the entries for what is to be told.
func (r *room) entriesLocked() []roomEntry {
	b, me := r.between, r.channels.Nodes.Name()
	dirty, all := b.dirty, b.all
	b.dirty, b.all = map[sessionKey]bool{}, false
	var list []said
	if all {
		for _, s := range r.roster.AllHere() {
			list = append(list, r.sayLocked(s, true))
		}
		if len(list) == 0 && !b.spoken {
			return nil
		}
	} else {
		for k, data := range dirty {
			if s, here := r.roster.Here(k.member, k.id); here {
				list = append(list, r.sayLocked(s, data))
			} else {
				list = append(list, said{Member: k.member, Session: k.id, Gone: true})
				if s, here := r.roster.AnyHere(k.member); here && data { // which the session has left behind
					list = append(list, r.sayLocked(s, true))
				}
			}
		}
	}
	b.spoken = true
	out := []roomEntry{{Node: me, Begin: all}}
	size := 0
	for _, s := range list {
		if size += len(s.Data) + len(s.State) + len(s.Member) + 200; size > entryBytes {
			out, size = append(out, roomEntry{Node: me}), 0
		}
		last := &out[len(out)-1]
		last.Sessions = append(last.Sessions, s)
	}
	out[len(out)-1].End = all
	return out
}

func (r *room) sayLocked(s presence.Session, data bool) said {
	out := said{Member: s.Member, Session: s.ID, State: s.State}
	if data {
		d := r.between.mine[s.Member]
		out.Version, out.By, out.Data = d.version, d.by, d.data
	}
	return out
}
