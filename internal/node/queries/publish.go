package queries

import (
	"strconv"
	"sync"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
)

// The masks of an entry's subscribers. A patch with edits is published once for each.
const (
	maskPlain hub.Mask = 1 << iota
	maskEdits
	maskTogether // also accepts edits
)

func (s *subscription) mask() hub.Mask {
	if s.together {
		return maskTogether
	}
	if s.edits {
		return maskEdits
	}
	return maskPlain
}

// plainReaders counts the subscribers of each entry that do not accept edits, so that whole rows
// are encoded only if somebody reads them. A subscriber is counted before it joins the hub.
type plainReaders struct {
	mu     sync.Mutex // guards below; taken after the lock of any lists
	counts map[*live.Entry]int
}

func (p *plainReaders) add(e *live.Entry, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts == nil {
		p.counts = map[*live.Entry]int{}
	}
	p.counts[e] += n
	if p.counts[e] == 0 {
		delete(p.counts, e)
	}
}

func (p *plainReaders) has(e *live.Entry) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts[e] > 0
}

// publish gives a frame to the subscribers of an entry. The engine calls it in the order of the
// versions.
func (qs *Queries) publish(e *live.Entry, f live.Frame) { qs.publishFor(hub.Everyone, e, f) }

// publishFor gives a frame to the subscribers with a mask, each in the form that it accepts.
func (qs *Queries) publishFor(mask hub.Mask, e *live.Entry, f live.Frame) {
	if !f.HasEdits() {
		qs.publishTo(mask, e, markDenial(e, f))
		return
	}
	qs.publishTo(mask&^maskPlain, e, f)
	if mask&maskPlain != 0 && qs.plainReaders.has(e) {
		plain, _ := f.Plain() // a published frame has its whole rows
		qs.publishTo(maskPlain, e, plain)
	}
}

// publishTo publishes a frame to the subscribers with a mask. If it is too large for a message,
// they catch up instead: with the patch in parts, or with a snapshot.
func (qs *Queries) publishTo(mask hub.Mask, e *live.Entry, f live.Frame) {
	channel := Prefix + e.ID()
	err := qs.Dialects.Publish(qs.Hub, channel, ofCommit(f), hub.Message{Policy: hub.CatchUp, Offset: f.Version, Mask: mask})
	if err == nil {
		return
	}
	qs.Hub.Positions(channel, func(c *hub.Conn, at hub.Position) {
		cl, ok := c.Handler().(source.Client)
		if !ok || f.Snapshot || at.Offset != f.Version-1 {
			return
		}
		for _, s := range qs.listsOf(cl).all() {
			if s.mask()&mask != 0 {
				s.offerPatch(e, f)
			}
		}
	})
	qs.Hub.Rewind(channel)
}

// ofCommit is a frame as it is published: with the number of the commit, if that changed other live
// queries too. What is replayed has none, as nothing settles it.
func ofCommit(f live.Frame) dialect.Raw {
	if f.Commit == 0 {
		return dialect.Raw(f.Payload)
	}
	b := append(make([]byte, 0, len(f.Payload)+32), f.Payload[:len(f.Payload)-1]...)
	b = append(b, `,"commit":`...)
	return append(strconv.AppendUint(b, f.Commit, 10), '}')
}
