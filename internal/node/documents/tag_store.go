package documents

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/live/write"
)

// A document gets its tag with its first content, because an empty one must stay without rows for
// its seed. Members get the tag at once and the table in the background, so that neither a lock
// delays an opening, nor any copy has content without a tag.

// maxTagWrites bounds the tags that wait for their tables after their documents have closed.
const maxTagWrites = 10_000

var tagDelays = backoff.Backoff{Initial: time.Second, Max: time.Minute}

type tagState uint8

const (
	tagUnwanted tagState = iota // no member has needed one
	tagWanted                   // the document may lack one
	tagPresent                  // the document has one, or has [tagging.fresh]
)

// tagging is guarded by the document's mu, except for own, which never changes.
type tagging struct {
	own   tagRange
	state tagState
	// fresh is the tag that this node has made, until it has come back from the table.
	fresh *yupdate.Update
}

// forget is called when the table has lost edits. The key may have another row then.
func (t *tagging) forget() {
	t.state = min(t.state, tagWanted)
	t.fresh = nil
}

// sendTag is called before members get content.
func (d *document) sendTag(members []*member) {
	d.mu.Lock()
	tag := d.freshTagLocked()
	d.mu.Unlock()
	if tag == nil {
		return
	}
	checked := slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return m.tags == nil })
	d.broadcast(checked, syncMessage(syncUpdate, tag.Encode()))
}

// freshTagLocked makes a tag if one is due.
func (d *document) freshTagLocked() *yupdate.Update {
	t := &d.tagging
	if d.state == nil || d.state.IsEmpty() {
		return nil
	}
	if t.state == tagWanted {
		t.state = tagPresent
		if present, _ := t.own.in(d.state); present.IsEmpty() {
			tag := t.own.newTag(time.Now())
			t.fresh = tag
			d.service.spawn(func() { d.keepStoringTag(tag) })
		}
	}
	if t.fresh != nil && t.fresh.Without(d.state).IsEmpty() {
		t.fresh = nil
	}
	return t.fresh
}

// keepStoringTag makes a last attempt when the document has closed. After that, only a writer's
// copy can bring the tag to the table.
func (d *document) keepStoringTag(tag *yupdate.Update) {
	s := d.service
	s.tagWrites.Add(1)
	defer s.tagWrites.Add(-1)
	for failures := 0; ; failures++ {
		err := d.storeTag(tag)
		if err == nil {
			return
		}
		s.log.Warn("the tag of a document could not be stored", d.name+": "+err.Error())
		if d.isClosed() || !backoff.Sleep(s.ctx, tagDelays.Delay(failures)) {
			return
		}
	}
}

// storeTag takes turns with all others, because every open document may need a tag after an
// upgrade.
func (d *document) storeTag(tag *yupdate.Update) error {
	s := d.service
	s.tagTurn.Lock()
	defer s.tagTurn.Unlock()
	d.mu.Lock()
	isObsolete := d.tagging.fresh != tag || d.closed && s.tagWrites.Load() > maxTagWrites
	d.mu.Unlock()
	if isObsolete {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, groupPatience)
	defer cancel()
	l, err := s.layoutOf(ctx, d.decl.Load())
	if err != nil {
		return err
	}
	return s.transact(ctx, func(tx write.Tx) error {
		if edits, err := tx.Select(ctx, l.selectAny(l.Updates.Name, l.identity, d.key)); len(edits) == 0 {
			return err
		}
		return l.insert(ctx, tx, newRow{key: d.key, data: tag.Encode(), notified: true})
	})
}
