package documents

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// This file checks the provisional tags of a member's copy, and keeps the copy supplied with one
// until the document has a stored tag.

// identityPatience is how long the opening of a document waits for the proofs of a provisional tag.
const identityPatience = 2 * time.Second

// checkProvisional reports false if the member has been refused, or has to try again.
func (m *member) checkProvisional(parts copyParts, writes bool) bool {
	c := m.tags
	found := slices.DeleteFunc(parts.tagsInForce(m.doc.ownTags), func(t tag) bool { return c.passed[t.client] })
	areOwn, err := m.areOfThisRow(found, parts)
	mayBeOld := !areOwn && parts.hasContent
	switch {
	case mayBeOld && !writes: // A reader keeps its tags, and is checked again when it may write.
		return true
	case mayBeOld && err != nil:
		m.retryLater(err)
		return false
	case mayBeOld:
		m.refuseCopy()
		return false
	}
	m.doc.mu.Lock()
	for _, t := range found {
		c.passLocked(t)
	}
	message := m.nextTagLocked(areOwn)
	m.doc.mu.Unlock()
	if message != nil {
		m.deliver(message)
	}
	m.sendAuthor()
	return true
}

// sendAuthor attaches the page's client id to its tag, as soon as both are known. An edit under
// that id then shows the row to be the same, which a template's would not.
func (m *member) sendAuthor() {
	c := m.tags
	if c.issued != nil && c.author != nil && *c.author != 0 { // Zero would give the id of the tag.
		m.deliver(syncMessage(syncUpdate, c.issued.valuePart(authorLabel, *c.author).Encode()))
		c.issued = nil
	}
}

// nameAuthor takes only the first id, as [member.nameClient] does.
func (m *member) nameAuthor(client uint64) {
	if m.tags.author == nil {
		m.tags.author = &client
		m.sendAuthor()
	}
}

func (d *document) hasAnyOf(clients []uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state != nil && slices.ContainsFunc(clients, d.state.Has)
}

// areOfThisRow reports whether the row's record or the parts of a copy account for some tags, of
// which the oldest comes first.
func (m *member) areOfThisRow(tags []tag, parts copyParts) (bool, error) {
	if len(tags) == 0 {
		return true, nil
	}
	since, err := m.loadRecordedSince()
	if err != nil || !tags[0].madeAt.Before(since) {
		return err == nil, err
	}
	s := m.socket.service
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
	defer cancel()
	identity, err := m.loadIdentity(ctx)
	if err != nil {
		return false, err
	}
	for _, t := range tags {
		if !t.madeAt.Before(since) || identity.IsOlderThan(t.madeAt) || parts.hasProof(t, identity) {
			continue
		}
		// Each of these shows that the row has lasted, and so covers the later tags too.
		if m.doc.hasAnyOf(parts.valuesOf(t, authorLabel)) {
			return true, nil
		}
		then := parts.momentOf(t, identity.Moment)
		if then == (rowscan.Moment{}) || !parts.hasContent {
			return false, nil
		}
		return m.hasRowLastedSince(ctx, then)
	}
	return true, nil
}

// searchesPerMember bounds the work that a member's tags can cause in the database.
const searchesPerMember = 4

func (m *member) hasRowLastedSince(ctx context.Context, then rowscan.Moment) (bool, error) {
	m.tags.searches++
	if m.tags.searches > searchesPerMember {
		return false, nil
	}
	return m.read[0].HasLastedSince(ctx, then)
}

func (m *member) loadIdentity(ctx context.Context) (rowguard.Identity, error) {
	c := m.tags
	if c.identity.Moment != (rowscan.Moment{}) {
		return c.identity, nil
	}
	var err error
	c.identity, err = m.read[0].ReadIdentity(ctx)
	return c.identity, err
}

// passLocked notes a provisional tag that needs no further check, and is to be retired.
func (c *tagCheck) passLocked(t tag) {
	if len(c.passed) <= provisionalPerCopy {
		c.passed[t.client] = true
		c.inForce = append(c.inForce, t)
	}
}

// nextTagLocked returns the message with the tag that a copy needs now, or nil. areOwn is false if
// the copy has no content, and tags that may be from another row.
func (m *member) nextTagLocked(areOwn bool) []byte {
	c, d := m.tags, m.doc
	stored, isTagged := d.ownTags.first(d.state)
	switch {
	case isTagged && len(c.inForce) > 0:
		return c.retireLocked(stored.update())
	case !c.mayLoseRecord && len(c.inForce) > 0:
		return c.retireLocked(&yupdate.Update{})
	case isTagged, !c.mayLoseRecord:
		return nil
	}
	d.hasProvisional = true
	if areOwn && len(c.inForce) > 0 {
		return nil
	}
	t := d.ownTags.provisional().tagAt(time.Now())
	for c.passed[t.client] { // The tag would be retired by the end of its predecessor.
		t = d.ownTags.provisional().tagAt(t.madeAt)
	}
	message := c.retireLocked(t.withParts(c.identity))
	c.passLocked(t)
	c.issued = &t
	return message
}

// retireLocked returns the message that replaces the provisional tags of a copy.
func (c *tagCheck) retireLocked(successor *yupdate.Update) []byte {
	for _, t := range c.inForce {
		successor.Add(yupdate.Collected(t.endID(), endLength))
	}
	c.inForce = nil
	return syncMessage(syncUpdate, successor.Encode())
}

// retireProvisionalLocked returns the messages for the members, if some news have a stored tag.
func (d *document) retireProvisionalLocked(news *yupdate.Update) map[*member][]byte {
	if !d.hasProvisional {
		return nil
	}
	stored, isTagged := d.ownTags.first(news)
	if !isTagged {
		return nil
	}
	d.hasProvisional = false
	messages := map[*member][]byte{}
	for _, m := range d.members {
		if m.tags != nil && len(m.tags.inForce) > 0 {
			messages[m] = m.tags.retireLocked(stored.update())
		}
	}
	return messages
}

// deliverEach does not wait for the row guards, because the messages have no content.
func deliverEach(messages map[*member][]byte) {
	for m, message := range messages {
		m.deliver(message)
	}
}
