package documents

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/live/write"
)

// A document gets its tag in the background once it has content, because an empty one must stay
// without rows for its seed. Members get the tag from the table, as they get any edit. If they got
// it earlier, a failed write would make their copies look like those of a deleted row.

var tagDelays = backoff.Backoff{Initial: 100 * time.Millisecond, Max: time.Minute}

// errNoEdits can also mean that the feed has delivered the first edit just before snapshots see it.
var errNoEdits = errors.New("the table has no edits of the document")

// tagState goes tagUnwanted → tagWanted → tagWriting → tagPresent, and back to tagWanted when the
// table loses edits.
type tagState uint8

const (
	tagUnwanted tagState = iota
	tagWanted
	tagWriting
	tagPresent
)

// wantTag reports whether the node's copy has a tag already.
func (d *document) wantTag() (isTagged bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tagState = max(d.tagState, tagWanted)
	d.tagIfDueLocked()
	_, isTagged = d.ownTags.first(d.state)
	d.awaitsTag = !isTagged
	return isTagged
}

func (d *document) tagIfDueLocked() {
	if d.tagState != tagWanted {
		return
	}
	d.tagState = d.nextTagStateLocked()
	if d.tagState == tagWriting {
		d.service.spawn(d.keepStoringTag)
	}
}

// nextTagStateLocked returns the state that the content calls for.
func (d *document) nextTagStateLocked() tagState {
	if d.state == nil || d.state.IsEmpty() {
		return tagWanted
	}
	if _, isTagged := d.ownTags.first(d.state); isTagged {
		return tagPresent
	}
	return tagWriting
}

// keepStoringTag gives up when the document closes.
func (d *document) keepStoringTag() {
	s := d.service
	for failures := 1; ; failures++ {
		err := d.storeTag()
		if err == nil {
			return
		}
		if !errors.Is(err, errNoEdits) && s.ctx.Err() == nil {
			s.log.Warn("the tag of a document could not be stored", d.name+": "+err.Error())
		}
		if !backoff.Sleep(s.ctx, tagDelays.Delay(failures)) {
			return
		}
	}
}

// refreshTagState reports whether the tag still has to be written.
func (d *document) refreshTagState() (isDue bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tagState = d.nextTagStateLocked()
	return d.tagState == tagWriting
}

// tagRecheck is how often a document that waits for its turn looks whether it has been closed.
const tagRecheck = 5 * time.Second

// awaitTagTurn reports false if the document has closed, so only open documents wait for long.
func (d *document) awaitTagTurn() bool {
	for !d.isClosed() {
		select {
		case d.service.tagTurn <- struct{}{}:
			return true
		case <-d.service.ctx.Done():
			return false
		case <-time.After(tagRecheck):
		}
	}
	return false
}

// storeTag takes turns with all others, because every open document may need a tag after an
// upgrade.
func (d *document) storeTag() error {
	if hasTurn := d.awaitTagTurn(); !hasTurn {
		return nil
	}
	defer func() { <-d.service.tagTurn }()
	if isDue := d.refreshTagState(); !isDue {
		return nil
	}
	if err := d.insertTag(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tagState = tagPresent
	return nil
}

func (d *document) insertTag() error {
	s := d.service
	ctx, cancel := context.WithTimeout(s.ctx, groupPatience)
	defer cancel()
	l, err := s.layoutOf(ctx, d.decl.Load())
	if err != nil {
		return err
	}
	return s.transact(ctx, func(tx write.Tx) error {
		if edits, err := tx.Select(ctx, l.selectAny(l.Updates.Name, l.compared, d.key)); len(edits) == 0 {
			return cmp.Or(err, errNoEdits)
		}
		return l.insert(ctx, tx, newRow{key: d.key, data: d.ownTags.newTag(time.Now()).Encode(), notified: true})
	})
}
