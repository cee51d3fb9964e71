package documents

import (
	"time"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// provisionalSupply keeps a copy covered until its document has a stored tag. The copy gets a
// provisional tag ahead of its first content, or in answer to its first edit. An empty copy gets
// none, because applications test whether a document is empty.
//
// It is guarded by the document's mu once its member has joined.
type provisionalSupply struct {
	mayLoseRecord bool
	// identity is that of the row when the member opened an untagged document.
	identity rowguard.Identity
	// passed has the ids of the tags that are known to be of this row.
	passed map[uint64]bool
	// inForce are those of passed that are not retired.
	inForce []tag
	// issued is a tag that has yet to get author, which is nil until a cursor names it.
	issued *tag
	author *uint64
}

func (p *provisionalSupply) pass(t tag) {
	if len(p.passed) < provisionalPerCopy && !p.passed[t.client] {
		p.passed[t.client] = true
		p.inForce = append(p.inForce, t)
	}
}

// issue returns a new tag with its parts, or nil if the copy needs none.
func (p *provisionalSupply) issue(own tagRange) *yupdate.Update {
	if !p.mayLoseRecord || len(p.passed) > 0 {
		return nil
	}
	t := own.provisional().tagAt(time.Now())
	p.pass(t)
	p.issued = &t
	parts := t.withParts(p.identity)
	if author := p.takeAuthorPart(); author != nil {
		parts.Add(author)
	}
	return parts
}

// takeAuthorPart attaches the page's client id to its tag, once both are known. An edit under that
// id shows the row to be the same, which that of a template would not.
func (p *provisionalSupply) takeAuthorPart() *yupdate.Update {
	if p.issued == nil || p.author == nil || *p.author == 0 { // Zero would give the id of the tag.
		return nil
	}
	part := p.issued.valuePart(authorLabel, *p.author)
	p.issued = nil
	return part
}

// retire adds the ends of the tags in force to their successor. It returns nil if there are none.
func (p *provisionalSupply) retire(successor *yupdate.Update) *yupdate.Update {
	if len(p.inForce) == 0 {
		return nil
	}
	for _, t := range p.inForce {
		successor.Add(yupdate.Collected(t.endID(), endLength))
	}
	p.inForce = nil
	p.issued = nil
	return successor
}

// sendPartsLocked takes nil for nothing. It does not wait for the row guards, since parts have no
// content, and the lock keeps them ahead of the content that they cover.
func (m *member) sendPartsLocked(parts *yupdate.Update) {
	if parts != nil {
		m.deliver(syncMessage(syncUpdate, parts.Encode()))
	}
}

// supplyCopy is called for a copy whose provisional tags have passed.
func (m *member) supplyCopy(passed []tag) {
	p, d := &m.tags.supply, m.doc
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range passed {
		p.pass(t)
	}
	if !p.mayLoseRecord {
		m.sendPartsLocked(p.retire(&yupdate.Update{}))
		return
	}
	stored, isTagged := d.ownTags.first(d.state)
	d.awaitsTag = !isTagged
	if isTagged {
		m.sendPartsLocked(p.retire(stored.update()))
	} else if d.state != nil && !d.state.IsEmpty() {
		m.sendPartsLocked(p.issue(d.ownTags))
	}
}

// supplyAuthorLocked is called when an edit of a member is queued.
func (m *member) supplyAuthorLocked() {
	if m.tags != nil && m.doc.awaitsTag {
		m.sendPartsLocked(m.tags.supply.issue(m.doc.ownTags))
	}
}

// supplyMembersLocked is called before the members get some news of the table.
func (d *document) supplyMembersLocked(news *yupdate.Update) {
	if !d.awaitsTag || news.IsEmpty() {
		return
	}
	stored, isTagged := d.ownTags.first(news)
	d.awaitsTag = !isTagged
	for _, m := range d.members {
		switch {
		case m.tags == nil:
		case isTagged:
			m.sendPartsLocked(m.tags.supply.retire(stored.update()))
		default:
			m.sendPartsLocked(m.tags.supply.issue(d.ownTags))
		}
	}
}

// nameAuthor takes only the first id, as [member.nameClient] does.
func (m *member) nameAuthor(client uint64) {
	m.doc.mu.Lock()
	defer m.doc.mu.Unlock()
	if p := &m.tags.supply; p.author == nil {
		p.author = &client
		m.sendPartsLocked(p.takeAuthorPart())
	}
}
