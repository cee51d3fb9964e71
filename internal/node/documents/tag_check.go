package documents

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/live/row"
)

// tagCheck refuses a member's copy if it has a tag that the document lacks, unless the row's record
// shows that the key has had no other audience since the time of that tag. It is owned by the
// goroutine that reads the socket's messages.
type tagCheck struct {
	// recordedSince is nil until a tag has needed it.
	recordedSince *time.Time
}

// beginTagCheck also covers a role that may create tables by now, whose older copies have tags.
func (m *member) beginTagCheck() {
	k, d := m.socket, m.doc
	if k.checksLineage || len(m.write) == 0 || m.decl.Load().rule.NeverReused || k.service.cfg.Database.Engine() == row.SQLite {
		return
	}
	m.tags = &tagCheck{}
	if k.service.Rows.Guards.MayLoseRecords() {
		d.wantTag()
	}
}

// predatesRecord tells the client to try again if it returns an error.
func (m *member) predatesRecord(tagged time.Time) (bool, error) {
	if m.tags.recordedSince == nil {
		s := m.socket.service
		ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
		defer cancel()
		since, err := m.read[0].RecordedSince(ctx)
		if err != nil {
			m.leave() // Edits of the copy may be queued already.
			m.socket.refuse(m.address, err)
			return false, err
		}
		m.tags.recordedSince = &since
	}
	return tagged.Before(*m.tags.recordedSince), nil
}

// compareTags returns the time of a vector's oldest tag that the document lacks, or zero. isAhead
// means that the document also lacks some of its content.
func (d *document) compareTags(vector []byte) (oldest time.Time, isAhead bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := yupdate.NewReader(vector)
	for n := r.Count(); n > 0 && d.state != nil; n-- {
		client, clock := r.Number(), r.Number()
		switch {
		case clock == 0, isStamp(clock), d.state.Covers(client, uint32(clock)):
		case !d.ownTags.has(clock):
			isAhead = true
		default:
			oldest = earliest(oldest, d.ownTags.timeOf(client, clock))
		}
	}
	return oldest, isAhead
}

// checkTagsOfVector reports false if the member has been refused.
func (m *member) checkTagsOfVector(vector []byte) bool {
	oldest, isAhead := m.doc.compareTags(vector)
	if oldest.IsZero() || !isAhead || !m.mayWrite() {
		return true
	}
	isOld, err := m.predatesRecord(oldest)
	if isOld {
		m.refuseCopy()
	}
	return !isOld && err == nil
}

// checkTagsOfOffer returns what to store of an offer, or nil if the member has been refused or is
// closing. An old tag is never stored, because it would let in all other copies that have it.
func (m *member) checkTagsOfOffer(o offer) *yupdate.Update {
	d := m.doc
	if offered, _ := d.ownTags.in(o.update); offered.IsEmpty() {
		return o.update
	}
	news := d.unknownPartOf(o.update)
	if news == nil {
		return nil
	}
	tags, oldest := d.ownTags.in(news)
	content := news.Without(tags)
	if tags.IsEmpty() || !o.writes {
		return content
	}
	switch isOld, err := m.predatesRecord(oldest); {
	case err != nil:
		return nil
	case !isOld:
		return news
	case !withoutStamps(content).IsEmpty():
		m.refuseCopy()
		return nil
	}
	return content
}

// unknownPartOf returns nil if the document has been discarded.
func (d *document) unknownPartOf(update *yupdate.Update) *yupdate.Update {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.state == nil {
		return nil
	}
	return update.Without(d.state)
}
