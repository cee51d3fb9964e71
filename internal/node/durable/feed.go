package durable

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/stream"
)

// A feed follows one stream for all its subscribers on this node. The store hands it each entry,
// and one goroutine publishes the entries of all feeds, behind one barrier of the row guards.
//
// That is only the fast path. Whenever an entry cannot be published, because it is large, too many
// wait, or a row guard has not decided, the feed rewinds the hub's channel. Each subscriber then
// reads what it lacks from the store, and waits for its own guard.

// barrierPatience is how long all feeds wait for the barrier before the guarded ones rewind.
const barrierPatience = 250 * time.Millisecond

// feeds are the feeds of a node.
type feeds struct {
	wake chan struct{} // has an element if ready may have grown; never closed

	mu     sync.Mutex // guards below, and the users of each feed; taken after the mu of a feed
	byName map[string]*feed
	ready  []*feed // those with news
}

type feed struct {
	streams *Streams
	name    string
	channel string
	users   int

	// watch is called by each user. The first call begins to watch the log.
	watch func() (stop func(), err error)

	mu sync.Mutex // guards below
	// guarded has the subscribers with a row guard. It is replaced, never changed.
	guarded []guardedReader
	pending []handedEntry
	missed  bool // an entry is not among the pending ones
	ready   bool
	seen    stream.Position // of the newest entry that the subscribers were sent to
	lookAt  time.Time       // when to ask the store about a silent stream; zero for never
}

type guardedReader struct {
	sub        *subscription
	hold       *rowguard.Hold
	hasBarrier bool
}

// acquire returns the feed of a stream, which the caller must release.
func (fs *feeds) acquire(t target) (*feed, error) {
	name := t.subject.Name
	fs.mu.Lock()
	f := fs.byName[name]
	if f == nil {
		f = &feed{streams: t.streams, name: name, channel: channelOf(name)}
		f.watch = sync.OnceValues(func() (func(), error) { return t.streams.Store.Watch(t.logName(), f.take) })
		fs.byName[name] = f
	}
	f.users++
	fs.mu.Unlock()
	if _, err := f.watch(); err != nil {
		fs.release(f)
		return nil, t.readFailed(err)
	}
	return f, nil
}

func (fs *feeds) release(f *feed) {
	fs.mu.Lock()
	f.users--
	unused := f.users == 0
	if unused {
		delete(fs.byName, f.name)
	}
	fs.mu.Unlock()
	if stop, err := f.watch(); unused && err == nil {
		stop()
	}
}

func (f *feed) addGuarded(r guardedReader) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.guarded = append(slices.Clip(f.guarded), r)
}

func (f *feed) removeGuarded(sub *subscription) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.guarded = slices.DeleteFunc(slices.Clone(f.guarded), func(r guardedReader) bool { return r.sub == sub })
}

// take is called by the store, and does not block.
func (f *feed) take(epoch string, e stream.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pending) < handedEntries && len(e.Data) <= partBytes {
		f.pending = append(f.pending, handedEntry{epoch, e})
	} else {
		f.missed = true
	}
	if !f.ready {
		f.ready = true
		f.streams.feeds.enqueue(f)
	}
}

func (fs *feeds) enqueue(f *feed) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.ready = append(fs.ready, f)
	select {
	case fs.wake <- struct{}{}:
	default:
	}
}

// news is what a feed has been handed, and who must be confirmed before it is sent. A reader that
// comes later passes a barrier of its own.
type news struct {
	feed    *feed
	entries []handedEntry
	guarded []guardedReader
	// unpublishable means that the subscribers have to read the store instead.
	unpublishable bool
}

func (fs *feeds) takeNews() []news {
	fs.mu.Lock()
	ready := fs.ready
	fs.ready = nil
	fs.mu.Unlock()
	all := make([]news, len(ready))
	for i, f := range ready {
		f.mu.Lock()
		all[i] = news{feed: f, entries: f.pending, guarded: f.guarded, unpublishable: f.missed}
		f.pending = nil
		f.missed = false
		f.ready = false
		f.mu.Unlock()
	}
	return all
}

// dispatch publishes the news of all feeds until ctx ends.
func (s *Streams) dispatch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.feeds.wake:
		}
		all := s.feeds.takeNews()
		guarded := all[:0]
		for _, n := range all {
			if slices.ContainsFunc(n.guarded, func(r guardedReader) bool { return r.hasBarrier }) {
				guarded = append(guarded, n)
			} else {
				n.publish()
			}
		}
		if len(guarded) > 0 {
			s.publishGuarded(ctx, guarded)
		}
	}
}

// publishGuarded waits until the row guards know all that was committed before the entries were.
func (s *Streams) publishGuarded(ctx context.Context, all []news) {
	guards := s.Rows.Guards
	ctx, cancel := context.WithTimeout(ctx, barrierPatience)
	defer cancel()
	late := guards.Wait(ctx, guards.Ticket()) != nil
	for _, n := range all {
		n.unpublishable = n.unpublishable || late
		n.publish()
	}
}

func (r guardedReader) answer() error {
	if r.hasBarrier {
		return r.hold.Ask().Peek()
	}
	return r.hold.Answer()
}

// confirm takes out the readers that have lost access, and reports whether all guards have decided.
func (n *news) confirm() bool {
	for _, r := range n.guarded {
		answer := r.answer()
		if rowguard.Undecided(answer) {
			return false
		}
		if answer != nil {
			r.sub.revoke(r.hold, answer)
		}
	}
	return true
}

func (n *news) publish() {
	f := n.feed
	n.unpublishable = n.unpublishable || !n.confirm()
	for _, e := range n.entries {
		n.unpublishable = n.unpublishable || !f.publish(e)
	}
	if n.unpublishable {
		f.streams.Hub.Rewind(f.channel)
		f.lookSoon()
	}
}

// publish reports false for an entry that the subscribers must find in the store.
func (f *feed) publish(e handedEntry) bool {
	s, data, err := decode(e.entry.Data)
	if err != nil || s.phase == deleted {
		return false
	}
	m := message{channel: f.channel, offset: e.entry.Offset, state: s, data: data}
	// Only sessions of the native protocol subscribe, whatever their framing.
	_, err = f.streams.Hub.Publish(f.channel, hub.Message{
		Encode: func(hub.Form) []byte { return m.encode(0) }, Policy: hub.CatchUp, Offset: m.offset, Tag: e.epoch,
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seen = stream.Position{Offset: m.offset, Epoch: e.epoch}
	return err == nil
}

// lookSoon has the next patrol look at the stream, whose state the feed no longer knows.
func (f *feed) lookSoon() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lookAt = time.Now()
}

// schedule sets the time of the next look, given a tail that has just been read.
func (f *feed) schedule(t target, s state) {
	at := earlier(t.dueAt(s), time.Now().Add(f.streams.Heartbeat))
	if s.sliding > 0 { // The readers keep the stream alive.
		at = earlier(at, time.Now().Add(s.sliding/2))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.phase == open && (f.lookAt.IsZero() || at.Before(f.lookAt)) {
		f.lookAt = at
	}
}

// due returns the feeds that need a look.
func (fs *feeds) due(now time.Time) []*feed {
	fs.mu.Lock()
	all := make([]*feed, 0, len(fs.byName))
	for _, f := range fs.byName {
		all = append(all, f)
	}
	fs.mu.Unlock()
	return slices.DeleteFunc(all, func(f *feed) bool { return !f.takeLook(now) })
}

func (f *feed) takeLook(now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lookAt.IsZero() || now.Before(f.lookAt) {
		return false
	}
	f.lookAt = time.Time{}
	return true
}

// look asks the store about the stream. That closes an abandoned stream, notices an expired one,
// and finds the entries whose notifications were lost.
func (f *feed) look(ctx context.Context) {
	t := f.streams.find(f.name)
	if t.declared == nil { // The subscriptions are being ended.
		return
	}
	end, err := t.currentForReader(ctx)
	if err != nil && !isUnknown(err) {
		f.lookSoon()
		return
	}
	f.mu.Lock()
	missed := f.seen.Epoch != end.at.Epoch || f.seen.Offset < end.at.Offset
	f.seen = end.at
	f.mu.Unlock()
	if missed || err != nil {
		f.streams.Hub.Rewind(f.channel)
	}
	f.schedule(t, end.state)
}
