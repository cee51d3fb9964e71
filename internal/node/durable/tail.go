package durable

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// tail is the end of a stream's log.
type tail struct {
	at stream.Position
	// state is that of the last entry. It is deleted if there is none, or if the stream has
	// expired.
	state state
}

func (t tail) exists() bool { return t.state.phase != deleted }

func errUnknown() error {
	return wire.Errorf(wire.CodeStreamUnknown, "the stream does not exist, or has expired")
}

// maxCachedTails bounds the memory of a [tailCache] to some megabytes.
const maxCachedTails = 16_384

// tailCache saves the writer of an open stream a read before each append. An entry may be stale,
// which the conditional append detects.
type tailCache struct {
	mu     sync.Mutex
	byName map[string]tail
}

func (c *tailCache) get(name string) (tail, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.byName[name]
	return t, ok
}

func (c *tailCache) put(name string, t tail) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byName, name)
	if t.state.phase != open {
		return
	}
	if c.byName == nil || len(c.byName) >= maxCachedTails { // Most of them then have no writer.
		c.byName = map[string]tail{}
	}
	c.byName[name] = t
}

// load reads the tail from the store.
func (t target) load(ctx context.Context) (tail, error) {
	page, err := stream.Last(ctx, t.streams.Store, t.logName(), 1)
	if err != nil {
		return tail{}, t.readFailed(err)
	}
	t.streams.stats.reads.Succeed(t.declared.pattern, "")
	end := tail{at: page.Head.Position, state: state{phase: deleted}}
	if len(page.Entries) == 0 {
		return end, nil
	}
	last := page.Entries[0]
	s, _, err := decode(last.Data)
	if err != nil {
		return tail{}, t.readFailed(err)
	}
	end.at.Offset = last.Offset
	expired, err := t.isExpired(ctx, s)
	if !expired {
		end.state = s
	}
	return end, err
}

// A stream with Stream-TTL lives on while it is written or read. A read must not change its log, so
// it leaves its time in a second one, which keeps only the newest entry.
func (t target) readLogName() string { return "durable-read/" + t.subject.Name }

func (t target) isExpired(ctx context.Context, s state) (bool, error) {
	if !s.mayHaveExpired() {
		return false, nil
	}
	if !time.Now().Before(s.deadline) {
		return true, nil
	}
	page, err := stream.Last(ctx, t.streams.Store, t.readLogName(), 1)
	if err != nil {
		return false, t.readFailed(err)
	}
	return len(page.Entries) == 0 || time.Since(page.Entries[0].Time) >= s.sliding, nil
}

// mayHaveExpired is false if the state alone shows that the stream is alive.
func (s *state) mayHaveExpired() bool {
	return !time.Now().Before(s.deadline) || s.sliding > 0 && time.Since(s.written) >= s.sliding
}

func (t target) noteRead(ctx context.Context, s state) error {
	if s.sliding == 0 {
		return nil
	}
	retain := stream.Retention{Count: 1, Age: s.sliding}
	if _, err := t.streams.Store.Append(ctx, t.readLogName(), []byte{formatVersion}, stream.AppendOptions{Retain: retain}); err != nil {
		return t.writeFailed(err)
	}
	return nil
}

// step is an entry to append.
type step struct {
	state state
	data  []byte
}

// decision returns the next step of a stream. Without a step and an error, nothing is to be done.
type decision func(end tail) (*step, error)

// change appends what a decision makes of the tail, and decides again if another writer was first.
// It returns the tail afterwards, also beside an error of the decision. key lets the store
// recognize its own retry of an append that no producer identifies. It may be empty.
func (t target) change(ctx context.Context, key string, decide decision) (end tail, appended bool, err error) {
	s := t.streams
	ctx, cancel := context.WithTimeout(ctx, s.StoreTimeout)
	defer cancel()
	end, cached := s.tails.get(t.subject.Name)
	for stale := !cached || end.state.mayHaveExpired(); ; stale = true {
		if stale {
			end, err = t.load(ctx)
			if err != nil {
				return end, false, err
			}
		}
		next, err := decide(end)
		if next == nil && stale {
			return end, false, err
		}
		if next == nil { // Only an append would show whether the cache is right.
			continue
		}
		next.state.written = time.Now()
		opts := stream.AppendOptions{Key: key, Expect: &end.at, Retain: next.state.retention(), Lasting: true}
		done, err := s.Store.Append(ctx, t.logName(), next.state.encode(next.data), opts)
		if errors.Is(err, stream.ErrMoved) {
			continue
		}
		if err != nil {
			return end, false, t.writeFailed(err)
		}
		s.stats.writes.Succeed(t.declared.pattern, "")
		end = tail{at: done.Position, state: next.state}
		s.tails.put(t.subject.Name, end)
		return end, true, nil
	}
}

// retentionMargin keeps entries a little longer than their stream, since the clocks of a node and
// of its store differ.
const retentionMargin = time.Minute

// retention returns what the log keeps from this state on. A deletion removes all earlier entries.
// Otherwise even the first entry must last until the deadline.
func (s *state) retention() stream.Retention {
	if s.phase == deleted {
		return stream.Retention{Count: 1, Age: retentionMargin}
	}
	return stream.Retention{Age: s.deadline.Sub(s.created) + retentionMargin}
}
