package queries

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/internal/node/spare"
	"github.com/tidewire/tidewire/wire"
)

// subscription is one client's subscription to a live query. But for what the lock of its lists
// guards, its fields are owned by its lane.
type subscription struct {
	queries  *Queries
	client   source.Client
	lists    *lists
	sid      string
	name     string
	input    json.RawMessage
	parts    bool // see [wire.Command]; fixed by the first subscribe
	edits    bool // likewise
	orderSum bool // likewise
	together bool // likewise
	spare    atomic.Bool
	giveWay  atomic.Pointer[spare.End] // ends it, if it is still spare

	actor json.RawMessage // the attributes under which the entry was read
	since *wire.Since     // what the client has, until the first answer
	have  []uint32        // the rows that it has from another result, likewise
	shape bool            // the client wants to know the shape
	rules *rules          // whose guard has allowed it
	copy  int             // of the result that it reads: see [subscription.claim]
	ended bool
	stale bool // the client was last told that the entry is stale
	said  bool // the client was told that it has subscribed
	// readAsSpare means that it was spare when its entry was asked for.
	readAsSpare bool
	stopRead    context.CancelFunc // ends the wait for an entry; nil before the first

	// Guarded by lists.mu.
	entry *live.Entry
	told  bool        // the client was told of the entry
	delta *live.Frame // leads from what the client had to the entry's version, and is sent first

	// Guarded by lists.mu.
	baseline      baseline
	transfer      *transfer // the frame that is being sent in parts, or nil
	transferCount uint64
	abandoned     abandoned

	formerIDs []string // of the entries that it has left, oldest first; guarded by lists.mu
}

// lists are the subscriptions of one client. Two of them may meet on one entry for a moment, when
// one sid takes the place of another, and the hub knows the client once.
type lists struct {
	aligning sync.Mutex // serializes enterAligned; taken before mu
	claiming sync.Mutex // serializes claim; taken before mu
	settling settling   // its lock is taken before mu

	mu      sync.Mutex // guards below, and what the subscriptions hold
	subs    []*subscription
	changed chan struct{} // closed when a subscription gets an entry or ends; nil if nobody waits for it
	reaches []string      // what the client has asked with reach, and is not answered

	transferBytes int // of the subscriptions' transfers
}

func (l *lists) all() []*subscription {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.subs)
}

func (l *lists) size() int {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.subs)
}

func (qs *Queries) listsOf(cl source.Client) *lists {
	qs.mu.RLock()
	defer qs.mu.RUnlock()
	return qs.lists[cl]
}

// Key implements [source.Source]. A reach is about all live queries of the client, and has a key
// that is no query's.
func (qs *Queries) Key(c wire.Command) (string, bool) {
	return c.Query + "\x00" + string(c.Input), c.Query != "" || c.Type == wire.TypeReach
}

// Limit implements [source.Source].
func (qs *Queries) Limit() int { return qs.PerConnection }

// Do implements [source.Source].
func (qs *Queries) Do(cl source.Client, _ source.Subscription, c wire.Command) error {
	if c.Type == wire.TypeReach {
		return qs.reach(cl, c.ID)
	}
	return wire.Errorf(wire.CodeProtocolVersion, "unknown message type")
}

// Subscribe implements [source.Source].
func (qs *Queries) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	s := &subscription{queries: qs, client: cl, sid: c.SID, name: c.Query, input: c.Input, since: c.Since, shape: c.Shape}
	s.parts = c.Parts
	s.edits = c.Edits
	s.orderSum = c.OrderSum
	s.together = c.Together && c.Edits
	if s.together {
		qs.commits.together.Add(1)
	}
	s.have = s.offered(c)
	qs.mu.Lock()
	defer qs.mu.Unlock()
	l := qs.lists[cl]
	if l == nil {
		l = &lists{}
		qs.lists[cl] = l
	}
	s.lists = l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.subs = append(l.subs, s); len(l.subs) == 2 {
		qs.several++
	}
	return s, nil
}

func (qs *Queries) forget(s *subscription) {
	if s.together {
		qs.commits.together.Add(-1)
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	l := s.lists
	l.mu.Lock()
	defer l.mu.Unlock()
	l.subs = slices.DeleteFunc(l.subs, func(o *subscription) bool { return o == s })
	l.changeLocked()
	if len(l.subs) == 1 {
		qs.several--
	}
	qs.dropLocked(s.client, l)
}

// dropLocked forgets the lists of a client that has none, and waits for nothing. If the client has
// new lists meanwhile, those stay. The caller holds both locks.
func (qs *Queries) dropLocked(cl source.Client, l *lists) {
	if len(l.subs)+len(l.reaches) == 0 && qs.lists[cl] == l {
		delete(qs.lists, cl)
	}
}

// Lane implements [source.Subscription]. It is no channel's.
func (s *subscription) Lane() string { return Prefix + Prefix + s.sid }

// Channel implements [source.Subscription].
func (s *subscription) Channel() string {
	if e := s.held(); e != nil {
		return Prefix + e.ID()
	}
	return ""
}

func (s *subscription) held() *live.Entry {
	s.lists.mu.Lock()
	defer s.lists.mu.Unlock()
	return s.entry
}

// Begin implements [source.Subscription]. It does not wait for the rows.
func (s *subscription) Begin(wire.Command) error {
	s.rules = s.queries.rulesOf(s.name)
	err := s.queries.allow(context.Background(), s.client.Actor(), s.name, s.input)
	switch {
	case err == nil:
		s.read()
	case s.resumesWithRows():
		s.fail(err)
	default:
		return err
	}
	return nil
}

// read gets the entry in its turn and on a goroutine of its own, so that it holds up nothing else,
// and goes on in the lane.
func (s *subscription) read() {
	actor := attributes(s.client.Actor())
	s.actor = actor
	ctx, stop := context.WithCancel(live.WithCopy(s.queries.ctx, s.copy))
	s.stopRead = stop
	s.readAsSpare = s.spare.Load()
	if s.readAsSpare && !s.said {
		ctx = live.WithSpare(ctx)
	} else if s.said || s.queries.returning.has(s.returnKey()) {
		ctx = budget.WithAdmission(ctx)
	}
	start := func(done func()) {
		s.queries.work.Go(func() {
			defer stop()
			s.acquire(ctx, actor, done)
		})
	}
	if s.said { // The client's rows may be more than it may now see, so they wait for nobody.
		start(func() {})
		return
	}
	s.queries.openings.add(ctx, s.name, start)
}

// acquire waits for the entry, calls done, and then has the lane enter it.
func (s *subscription) acquire(ctx context.Context, actor json.RawMessage, done func()) {
	e, err := s.queries.engine.AcquireFor(ctx, s.client.Share(), s.name, s.input, actor)
	done()
	if err == nil && len(e.Query().InnerTables()) > 0 {
		s.enterAligned(e)
	} else if !s.client.Later(s, func() { s.enter(e, err) }) && err == nil { // the connection is closing
		e.Release()
	}
}

// enter makes the subscription live with an entry that was read.
func (s *subscription) enter(e *live.Entry, err error) {
	if err == nil {
		s.displaceSpareOf(e)
	}
	switch {
	case err != nil && s.ended:
		return
	case err != nil && s.readAsSpare && !s.spare.Load(): // It may displace others now.
		s.read()
		return
	case (errors.Is(err, live.ErrBudget) || errors.Is(err, live.ErrEntries)) && s.readAsSpare: // That is no reason to warn the operator.
		s.fail(s.queries.toldOf(err))
		return
	case err != nil:
		s.fail(s.queries.explain(s.name, err))
		return
	case s.ended:
		e.Release()
		return
	case s.rules == nil, s.redeclared():
		e.Release()
		s.restart()
		return
	case s.outdated(e): // it was read under the rights of before
		e.Release()
		s.read()
		return
	}
	if !s.claim(e) {
		e.Release()
		s.copy++
		s.read()
		return
	}
	if !s.edits {
		s.queries.plainReaders.add(e, 1)
	}
	s.stale = e.Stale()
	if err := s.place(s.since, s.have); err != nil {
		s.fail(err)
		return
	}
	s.lists.mu.Lock()
	s.told = true
	s.lists.changeLocked()
	s.lists.mu.Unlock()
	s.since = nil
	s.have = nil
	s.said = true
	s.tellStatus()                  // a change before the join reached only earlier subscribers
	if err := e.Err(); err != nil { // those that had joined when the entry ended were told then
		s.over(e, s.queries.toldOf(err))
	}
}

// fail ends a subscription for which there is no list. One that had a list before is no command
// that is refused.
func (s *subscription) fail(err error) {
	if s.takesRows(err) {
		s.withdraw()
	}
	if s.said {
		s.client.End(s, err)
	} else {
		s.client.Refuse(s, err)
	}
}

// claim makes an entry that of the subscription, unless the client gets it under another sid
// already. A subscription that the client has left does not count.
//
// Two inputs, such as 10.5 and 10.50, can select one result, and a client cannot tell. Clients find
// a frame's subscription by the entry's id, and each subscription has its own version and offer. So
// the second subscription reads a copy of the result, whose id differs.
func (s *subscription) claim(e *live.Entry) bool {
	s.lists.claiming.Lock()
	defer s.lists.claiming.Unlock()
	for _, other := range s.lists.all() {
		if other != s && other.held() == e && s.client.Holds(other) {
			return false
		}
	}
	s.lists.mu.Lock()
	defer s.lists.mu.Unlock()
	s.entry = e
	return true
}

// fresh is the position of a subscriber that has nothing.
const fresh = math.MaxUint64

// place puts the connection at its version of the entry's log, and tells the client.
func (s *subscription) place(since *wire.Since, have []uint32) error {
	e := s.held()
	o := hub.LogOptions{Offset: fresh}
	r := wire.Reply{Type: wire.TypeSubscribed, SID: s.sid, QID: e.ID()}
	r.Shape, r.Fingerprint = s.shapeOf(e)
	if s.shape && r.Shape == nil {
		r.Origin = s.queries.encodeOrigin(e)
	}
	if s.stale {
		r.Stale = new(true)
	}
	var delta *live.Frame
	if since != nil {
		epoch := e.Epoch()
		_, ok := s.framesSince(e, since.Offset, 1)
		// Only a snapshot tells a client of a denial.
		ok = ok && since.Epoch == epoch && e.DeniedAt() == 0 && epoch == e.Epoch()
		if ok {
			o.Offset = since.Offset
		} else if f, usable := s.deltaFrom(e, *since, epoch); usable {
			ok, o.Offset, delta = true, f.Version-1, &f
		}
		if r.Recovered = &ok; ok {
			r = r.At(o.Offset, epoch)
		}
	}
	if since != nil && s.together {
		epoch, from, to := e.HarmlessVersions()
		r.Harmless = &wire.Versions{Epoch: epoch, From: from, To: to}
	}
	if o.Offset == fresh {
		if err := s.checkSize(e.SnapshotSize()); err != nil {
			return err
		}
		// A snapshot of unchanged rows only refers to them. The client verifies their order by
		// orderSum, and takes the key and a denial from the snapshot. The rows of a repeated
		// request may be replaced before its answer arrives.
		if since != nil && !s.said && len(have) == 0 && s.edits && s.orderSum {
			have = e.UnchangedRows(since.Sum)
		}
	}
	s.lists.mu.Lock()
	s.delta = delta
	s.baseline = baseline{fresh, have}
	s.endTransferLocked()
	s.lists.mu.Unlock()
	return source.JoinError(s.client.Conn().JoinLog(Prefix+e.ID(), s.mask(), s.client.Encode(r), o))
}

// deltaFrom returns one patch that leads from the client's rows to the entry's version in epoch.
//
// The patch is numbered as if the client were one version behind. A client accepts that numbering
// only together with a new epoch. Within its own epoch it would see a gap and repeat its request,
// so there the patch is usable only if the client really is one version behind.
func (s *subscription) deltaFrom(e *live.Entry, since wire.Since, epoch string) (live.Frame, bool) {
	follows := func(version uint64) bool { return since.Epoch != epoch || version == since.Offset+1 }
	if since.Epoch == withdrawnEpoch || !follows(e.Version()) || ordersDiffer(since.Epoch, epoch) {
		return live.Frame{}, false
	}
	f, made := e.Delta(since.Sum)
	// The entry may have changed while the patch was computed.
	usable := made && epoch == e.Epoch() && follows(f.Version)
	return f, usable && len(f.Payload) <= s.queries.MaxMessage
}

// ordersDiffer reports whether two epochs are of queries with different orders. The epochs of
// earlier versions do not tell.
func ordersDiffer(earlier, now string) bool {
	_, was, tells := strings.Cut(earlier, "-")
	_, is, _ := strings.Cut(now, "-")
	return tells && was != is
}

// shapeOf returns the shape of an entry for a client that wants to know it.
func (s *subscription) shapeOf(e *live.Entry) (_ json.RawMessage, fingerprint string) {
	if !s.shape {
		return nil, ""
	}
	raw, fingerprint, err := e.EncodedShape()
	if err != nil {
		s.queries.Logger.Error("the shape of a live query cannot be encoded", "query", s.name, "error", err)
	}
	return raw, fingerprint
}

// Repeat implements [source.Subscription].
func (s *subscription) Repeat(c wire.Command) error {
	s.shape = s.shape || c.Shape
	if s.held() == nil { // the answer is on its way
		s.dropReplacedOffer(c)
		return nil
	}
	// A snapshot that is still on its way to the client would end a new offer before its answer.
	return s.place(c.Since, nil)
}

// Recheck implements [source.Subscription]. It reads anew what depends on the actor's attributes.
func (s *subscription) Recheck() error {
	now := s.queries.rulesOf(s.name)
	err := s.queries.allow(access.Again(context.Background()), s.client.Actor(), s.name, s.input)
	if access.Denied(err) {
		s.withdraw()
		return err
	}
	if s.held() != nil && now != s.rules {
		if err != nil { // a new guard has to allow it
			s.fail(err)
			return nil
		}
		s.rules = cmp.Or(now, s.rules)
	}
	if e := s.held(); e != nil && s.outdated(e) {
		s.leave() // nothing more comes under the old attributes
		s.read()
	}
	return err
}

// leave ends the delivery.
func (s *subscription) leave() {
	l := s.lists
	l.mu.Lock()
	e := s.entry
	if e != nil && s.told {
		s.rememberLocked(e.ID())
	}
	s.entry, s.delta, s.told = nil, nil, false
	s.baseline = baseline{}
	s.abandoned = abandoned{}
	s.endTransferLocked()
	if e != nil && !s.edits {
		s.queries.plainReaders.add(e, -1)
	}
	if e != nil && !slices.ContainsFunc(l.subs, func(o *subscription) bool { return o.entry == e }) {
		s.client.Conn().Leave(Prefix + e.ID())
	}
	l.mu.Unlock()
	if e != nil {
		e.Release()
	}
}

// over ends the subscription if the entry that is over is still its own.
func (s *subscription) over(e *live.Entry, why error) {
	switch {
	case s.held() != e:
	case errors.Is(e.Err(), live.ErrRedeclared):
		s.restart()
	case errors.Is(e.Err(), live.ErrMemory) && !s.spare.Load() && s.queries.spares.mayMakeRoom():
		s.restart() // The result has grown, and spare ones give way to an opening.
	case mayHaveLostAccess(e):
		s.withdraw()
		s.client.End(s, why)
	default:
		s.client.End(s, why)
	}
}

// End implements [source.Subscription].
func (s *subscription) End(later func()) {
	s.ended = true
	if s.stopRead != nil {
		s.stopRead()
	}
	if s.said && !s.client.Conn().Open() {
		s.queries.returning.add(s.returnKey())
	}
	s.leave()
	s.queries.forget(s)
	if later != nil {
		later()
	}
}
