package channels

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/hub/presence"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/wire"
)

const (
	// rosterInterval is the least time between two differences of a roster. It grows up to
	// maxRosterInterval while rosters take more than one delivery in each rosterDelivery, so that
	// many members that join at once share differences.
	rosterInterval    = 100 * time.Millisecond
	maxRosterInterval = time.Second
	rosterDelivery    = 200 * time.Microsecond
	// sweepInterval is how often the ends of grace and late snapshots are looked for.
	sweepInterval = 250 * time.Millisecond
	// snapshotInterval is the least time between two snapshots of a roster for one connection: they
	// are large, and cheap to ask for.
	snapshotInterval = time.Second
)

// room is the roster of a channel and its observers. Its changes are published under its lock, so
// that they leave in the order of their versions; publishing only queues.
type room struct {
	channels *Channels
	channel  string
	refs     int // guarded by rooms.mu: subscriptions that get the roster, and members in grace
	// gives back the channel, which the room holds: a roster in grace counts in the limit of
	// channels
	release func()

	mu      sync.Mutex // guards below
	roster  *presence.Roster
	between *between               // nil if this node is alone; set by acquire, then read-only
	members map[*subscription]bool // those that have joined the roster
	next    time.Time              // when the next difference may be published
	timer   *time.Timer            // set while a difference waits for its time
}

// rooms are the rooms of a node.
type rooms struct {
	channels *Channels
	started  time.Time

	mu      sync.Mutex // guards below
	m       map[string]*room
	graces  []grace // by deadline; at most one for each connection and channel that was lost within the grace
	late    []*subscription
	stopped bool
	paid    time.Time // until when the differences so far use up the deliveries: see rosterDelivery

	telling chan struct{} // tells tell that there is something in untold
	untold  []*room       // guarded by mu

	begun chan struct{} // tells run that there is a grace or a late snapshot, after a time without
}

// grace keeps a lost session in the roster until its deadline, or what other nodes said before a
// gap (see room.doubtLocked).
type grace struct {
	deadline   time.Time
	room       *room
	member, id string
	owner      any
	over       func() // called when it has ended, if not nil
	gaps       int    // for a gap, instead of a session
}

func (rs *rooms) init(cs *Channels) {
	rs.channels, rs.started, rs.m = cs, time.Now(), map[string]*room{}
	rs.begun = make(chan struct{}, 1)
	rs.telling = make(chan struct{}, 1)
}

// now is the clock of beats.
func (rs *rooms) now() int64 { return int64(time.Since(rs.started)) }

func (rs *rooms) count() int {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return len(rs.m)
}

func (rs *rooms) acquire(channel string) *room {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.m[channel]
	if r == nil {
		r = &room{
			channels: rs.channels, channel: channel, release: func() {},
			roster: presence.New(channel, rs.channels.QueueBytes/2), members: map[*subscription]bool{},
		}
		if rs.channels.Shared != nil {
			r.between = newBetween()
		}
		if release, err := rs.channels.Hub.Hold(channel); err == nil { // the caller is a member, so it exists
			r.release = release
		}
		rs.m[channel] = r
	}
	r.refs++
	return r
}

func (rs *rooms) drop(r *room) {
	rs.mu.Lock()
	r.refs--
	last := r.refs == 0
	if last {
		delete(rs.m, r.channel)
	}
	rs.mu.Unlock()
	if last {
		r.stop() // takes room.mu, which comes before rooms.mu
		if r.between != nil && r.between.stop != nil {
			r.between.stop()
		}
		r.release()
	}
}

func (r *room) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
}

// changedLocked publishes the difference now, or when the interval has passed.
func (r *room) changedLocked() {
	if r.timer != nil {
		return
	}
	wait := time.Until(r.next)
	if wait <= 0 {
		r.flushLocked()
		return
	}
	r.timer = time.AfterFunc(wait, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.timer != nil {
			r.timer = nil
			r.flushLocked()
		}
	})
}

func (r *room) flushLocked() {
	diff, states, ok := r.roster.Publish()
	if !ok {
		return
	}
	r.next = r.channels.rooms.pace(r)
	r.channels.stats.rosterFrames.Add(1)
	r.sendLocked(diff, hub.Message{Policy: hub.DropNewest})
	for _, state := range states {
		r.sendStateLocked(state)
	}
}

// pace counts a difference that is published now, and returns when the next one of the room may be.
func (rs *rooms) pace(r *room) time.Time {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	now := time.Now()
	if rs.paid.Before(now) {
		rs.paid = now
	}
	rs.paid = rs.paid.Add(time.Duration(r.refs) * rosterDelivery)
	if last := now.Add(maxRosterInterval); rs.paid.After(last) {
		rs.paid = last
	}
	if soon := now.Add(rosterInterval); rs.paid.Before(soon) {
		return soon
	}
	return rs.paid
}

func (r *room) sendStateLocked(state wire.State) {
	r.sendLocked(state, hub.Message{Policy: hub.Latest, Key: "state " + state.Session})
}

func (r *room) sendLocked(said dialect.Said, how hub.Message) {
	how.Mask, how.Untold = getsRoster, true // a client that missed some gets the roster again with its next beat
	if err := r.channels.Dialects.Publish(r.channels.Hub, r.channel, said, how); err != nil {
		r.channels.Logger.Error("presence update lost; subscribers will request a snapshot", "channel", r.channel, "error", err)
	}
}

// joinRoom gives a subscription the roster, and makes its session a member, or, if it only
// observes, none.
func (s *subscription) joinRoom(wish *wire.PresenceWish) {
	first := s.room == nil
	if first {
		s.room = s.channels.rooms.acquire(s.name)
	}
	r := s.room
	if r.between != nil {
		r.open()
		if !s.client.Conn().Open() { // the client may be back, and its new connection speaks for the session
			return
		}
	}
	id, member := s.client.Identity()
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case wish.Observe && s.joined:
		s.leaveLocked(member, id)
	case !wish.Observe:
		data := s.presenceData(wish.Data)
		if s.joined {
			data = nil // a beat changes nothing: another session of the member may have updated it
		}
		if r.changeLocked(member, id, data, func() bool { return r.roster.Join(member, id, s.client, data) }) {
			r.changedLocked()
		}
		s.joined = true
		r.members[s] = true
	}
	if first || wish.Resync {
		s.sendSnapshotLocked()
	}
}

// leaveLocked takes the session out of the roster. The subscription still gets it. s.room.mu is
// held.
func (s *subscription) leaveLocked(member, id string) {
	s.joined = false
	if len(s.tabs) == 0 {
		delete(s.room.members, s)
	}
	s.room.endLocked(member, id, s.client)
}

// endLocked ends a session of this node if owner speaks for it.
func (r *room) endLocked(member, id string, owner presence.Owner) {
	if r.changeLocked(member, id, nil, func() bool { return r.roster.Leave(member, id, owner) }) {
		r.changedLocked()
	}
}

// sendSnapshotLocked queues the roster, and from there on the differences. s.room.mu is held.
func (s *subscription) sendSnapshotLocked() {
	if s.owed {
		return
	}
	tooSoon := s.snapAt != 0 && s.channels.rooms.now()-s.snapAt < int64(snapshotInterval)
	if tooSoon || !s.pass.isFlowing() {
		s.channels.rooms.oweSnapshot(s)
		return
	}
	snap := s.client.Encode(dialect.Raw(s.room.roster.Snapshot()))
	if _, waiting := s.client.Conn().Kept(); waiting > 0 && waiting+len(snap) > s.channels.QueueBytes/8*7 {
		// Many rosters at once would overflow the queue of a connection that does nothing wrong.
		// Replays take at most half of it.
		s.channels.rooms.oweSnapshot(s)
		return
	}
	s.snapAt = s.channels.rooms.now()
	s.skipAt = s.client.Conn().Skipped(s.name)
	// it fits, as the roster is cut to half of a queue
	_ = s.whileAdmitted(func() error { return s.client.Conn().Join(s.name, getsMessages|getsRoster, snap) })
}

func (rs *rooms) oweSnapshot(s *subscription) {
	s.owed = true
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.beginLocked()
	rs.late = append(rs.late, s)
}

// beginLocked is called before a grace or a late snapshot is added.
func (rs *rooms) beginLocked() {
	if len(rs.graces)+len(rs.late) == 0 {
		select {
		case rs.begun <- struct{}{}:
		default: // run has not yet heard of the one before
		}
	}
}

// leaveRoom takes a subscription out of its room: at once if later is nil, otherwise after the
// grace, when it calls later.
func (s *subscription) leaveRoom(later func()) {
	r, rs := s.room, &s.channels.rooms
	s.room = nil
	if r == nil || !s.present() {
		if r != nil {
			rs.drop(r)
		}
		if later != nil {
			later()
		}
		return
	}
	r.mu.Lock()
	delete(r.members, s)
	r.mu.Unlock()
	id, member := s.client.Identity()
	sessions := s.tabs
	if s.joined {
		sessions = append(sessions, id)
	}
	kept := later != nil && s.channels.PresenceGrace > 0
	for i, id := range sessions {
		g := grace{deadline: time.Now().Add(s.channels.PresenceGrace), room: r, member: member, id: id, owner: s.client}
		if i == len(sessions)-1 {
			g.over = later
		} else {
			rs.acquire(s.name) // each grace holds the room
		}
		if !kept || !rs.keep(g) {
			rs.end([]grace{g})
		}
	}
}

// present reports whether a session of the subscription is in the roster.
func (s *subscription) present() bool { return s.joined || len(s.tabs) > 0 }

// keep begins a grace. It reports false when the node is stopping.
func (rs *rooms) keep(g grace) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.stopped {
		return false
	}
	rs.beginLocked()
	rs.graces = append(rs.graces, g)
	return true
}

// Forget ends the graces of a member, whose sessions are not to come back.
func (cs *Channels) Forget(member string) {
	rs := &cs.rooms
	rs.mu.Lock()
	var over []grace
	rs.graces = slices.DeleteFunc(rs.graces, func(g grace) bool {
		if g.member == member {
			over = append(over, g)
		}
		return g.member == member
	})
	rs.mu.Unlock()
	rs.end(over)
}

func (rs *rooms) end(over []grace) {
	for _, g := range over {
		r := g.room
		r.mu.Lock()
		if g.gaps > 0 {
			r.forgetLocked(g.gaps)
		} else {
			r.endLocked(g.member, g.id, g.owner)
		}
		r.mu.Unlock()
		rs.drop(r)
		if g.over != nil {
			g.over()
		}
	}
}

func (s *subscription) updatePresence(c wire.Command) error {
	c.Data = s.presenceData(c.Data)
	if c.Tab != "" {
		return s.updateTab(c)
	}
	return s.inRoom("", func(r *room, member, id string) bool {
		there := false
		if r.changeLocked(member, id, c.Data, func() (changed bool) {
			there, changed = r.roster.Update(member, id, s.client, c.Data)
			return changed
		}) {
			r.changedLocked()
		}
		return there
	})
}

// updateTab makes one of several pages that share the connection a session of its own in the
// roster, changes its data, or takes it out.
func (s *subscription) updateTab(c wire.Command) error {
	if s == nil || s.room == nil {
		return errNotJoined
	}
	id, member := s.client.Identity()
	id += "." + c.Tab
	defer s.trackWebhooks()
	r := s.room
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(s.tabs, id)
	switch {
	case c.Gone && i < 0:
	case c.Gone:
		s.tabs = slices.Delete(s.tabs, i, i+1)
		r.endLocked(member, id, s.client)
	case i < 0 && len(s.tabs) == wire.SessionsListed:
		return wire.Errorf(wire.CodeSubscriptionLimit, "a connection has at most %d tabs in a channel's presence", wire.SessionsListed)
	default:
		if i < 0 {
			s.tabs = append(s.tabs, id)
			r.members[s] = true
		}
		if r.changeLocked(member, id, c.Data, func() bool { return r.roster.Join(member, id, s.client, c.Data) }) {
			r.changedLocked()
		}
	}
	return nil
}

func (s *subscription) setState(c wire.Command) error {
	return s.inRoom(c.Tab, func(r *room, member, id string) bool {
		data := c.Data
		if string(data) == "null" {
			data = nil
		}
		var there, known bool
		r.changeLocked(member, id, nil, func() bool {
			there, known = r.roster.SetState(member, id, s.client, data)
			return there
		})
		if known {
			r.sendStateLocked(wire.State{Channel: c.Channel, Member: member, Session: id, Data: data})
		}
		return there
	})
}

var errNotJoined = wire.Errorf(wire.CodePresenceNotJoined, "this session has not joined the channel's presence")

// inRoom does something for a session that is in the roster: that of the connection, or of a tab. s
// is nil if the client has not subscribed.
func (s *subscription) inRoom(tab string, do func(r *room, member, id string) bool) error {
	if s == nil || s.room == nil || !s.present() {
		return errNotJoined
	}
	id, member := s.client.Identity()
	if tab != "" {
		id += "." + tab
	}
	s.room.mu.Lock()
	defer s.room.mu.Unlock()
	if !do(s.room, member, id) {
		return errNotJoined
	}
	return nil
}

// Roster returns the members of a channel: the listed part and the total.
func (cs *Channels) Roster(channel string) wire.Roster {
	if o, _, ok := cs.rules.Match(channel); ok && o.Presence && cs.Shared != nil { // it may be full elsewhere
		r := cs.rooms.acquire(channel)
		defer cs.rooms.drop(r)
		r.open()
	}
	cs.rooms.mu.Lock()
	r := cs.rooms.m[channel]
	cs.rooms.mu.Unlock()
	if r == nil {
		return wire.Roster{Type: wire.TypePresence, Channel: channel, Snapshot: &[]wire.Member{}}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.roster.View()
}

// run ends graces, sends late snapshots and takes out members that do not beat. It sleeps while
// there is nothing of it to do.
func (rs *rooms) run(ctx context.Context) {
	silent := time.NewTicker(min(rs.channels.PresenceTTL/4, 10*time.Second))
	defer silent.Stop()
	var tick <-chan time.Time // nil while there is neither a grace nor a late snapshot
	for {
		select {
		case <-ctx.Done():
			return
		case <-silent.C:
			rs.sweepSilent()
		case <-rs.begun:
			if tick == nil {
				tick = time.After(sweepInterval)
			}
		case now := <-tick:
			tick = nil
			if rs.sweep(now) {
				tick = time.After(sweepInterval)
			}
		}
	}
}

// sweep reports whether there are graces left.
func (rs *rooms) sweep(now time.Time) (more bool) {
	rs.mu.Lock()
	due := 0
	for due < len(rs.graces) && !rs.graces[due].deadline.After(now) {
		due++
	}
	over := rs.graces[:due:due]
	rs.graces = rs.graces[due:]
	late := rs.late
	rs.late = nil
	more = len(rs.graces) > 0
	rs.mu.Unlock()
	rs.end(over)
	for _, s := range late {
		s.client.Later(s, s.paySnapshot) // of which one is owed at a time
	}
	return more
}

// paySnapshot sends the roster that is owed.
func (s *subscription) paySnapshot() {
	s.owed = false
	if r := s.room; r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		s.sendSnapshotLocked()
	}
}

// sweepSilent takes sessions out of rosters that have not repeated their subscription for
// PresenceTTL. They still get the roster.
func (rs *rooms) sweepSilent() {
	for _, r := range rs.all() {
		r.mu.Lock()
		var silent []*subscription
		for s := range r.members {
			if s.silent() {
				silent = append(silent, s)
			}
		}
		r.mu.Unlock()
		for _, s := range silent {
			s.client.Later(s, s.leaveSilent)
		}
	}
}

func (s *subscription) silent() bool {
	return s.channels.rooms.now()-s.beat.Load() > int64(s.channels.PresenceTTL)
}

func (s *subscription) leaveSilent() {
	if s.room == nil || !s.present() || !s.silent() { // a beat may have waited before this in the lane
		return
	}
	defer s.trackWebhooks()
	id, member := s.client.Identity()
	s.room.mu.Lock()
	defer s.room.mu.Unlock()
	for _, tab := range s.tabs {
		s.room.endLocked(member, tab, s.client)
	}
	s.tabs = nil
	s.leaveLocked(member, id)
}

func (rs *rooms) all() []*room {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	all := make([]*room, 0, len(rs.m))
	for _, r := range rs.m {
		all = append(all, r)
	}
	return all
}

// stop ends all graces, so that nobody is left in a roster, and every timer.
func (rs *rooms) stop() {
	rs.mu.Lock()
	rs.stopped = true
	over := rs.graces
	rs.graces, rs.late = nil, nil
	rs.mu.Unlock()
	rs.end(over)
	for _, r := range rs.all() {
		r.stop()
	}
}
