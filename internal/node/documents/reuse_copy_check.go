package documents

import (
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/wire"
)

var errOldCopy = wire.Errorf(wire.CodeTopicForbidden, "this copy may be of a deleted row with the same key; open the document without it")

// authorsPerCopy bounds the client ids that a [copyCheck] keeps in each of its sets.
const authorsPerCopy = 1024

// copyCheck keeps a member's copy of a deleted document out of the row that has its key now. Only
// [newAuthors] may add items. A page names its client id in its first cursor, and gets a stamp for
// it if its first vector shows that it has written nothing yet.
//
// It is guarded by the document's mu.
type copyCheck struct {
	stamps stamps
	// ahead has the clients of which the first vector had more than the document. It is nil until
	// that vector arrives.
	ahead map[uint64]bool
	// stamped has the clients whose stamps may not have come through the feed yet.
	stamped       map[uint64]bool
	own           *uint64 // the page's client id, or nil until it is named
	hasDifference bool
}

// admitsVector reports false for a copy that has unknown history and has never met the present row.
// It must not get the document, whose deletions in a shared template would erase its text.
func (c *copyCheck) admitsVector(data []byte, state *yupdate.Update) bool {
	if c.ahead != nil {
		return true
	}
	c.ahead = map[uint64]bool{}
	hasStamp := false
	r := yupdate.NewReader(data)
	for n := r.Count(); n > 0 && len(c.ahead) < authorsPerCopy; n-- {
		client, clock := r.Number(), r.Number()
		hasStamp = hasStamp || clock == uint64(c.stamps.length())
		if clock > 0 && !isStamp(clock) && !isPart(clock) && !state.Covers(client, uint32(clock)) {
			c.ahead[client] = true
		}
	}
	return len(c.ahead) == 0 || hasStamp && len(c.ahead) < authorsPerCopy
}

func (c *copyCheck) isOwn(client uint64) bool { return c.own != nil && *c.own == client }

// isLive reports whether all that the document lacks of a client was written on this connection.
func (c *copyCheck) isLive(client uint64) bool {
	isVectorKnown := c.ahead != nil && len(c.ahead) < authorsPerCopy
	return isVectorKnown && c.isOwn(client) && !c.ahead[client]
}

// screen returns what to store of an offer, with the stamps of its authors. It returns nil if the
// offer may have text of a deleted row.
func (c *copyCheck) screen(o offer, state *yupdate.Update) *yupdate.Update {
	// The stamps of pages that have written nothing stay out of the table.
	news := withoutRanges(o.update, isStamp).Without(state)
	c.hasDifference = c.hasDifference || o.isDifference
	if !o.writes {
		return news
	}
	if len(c.ahead) > 0 && !c.hasDifference {
		return &yupdate.Update{} // The difference repeats this queued edit, and has its stamp.
	}
	proven := newAuthors(news, func(client uint64) bool {
		stamp := c.stamps.id(client)
		return c.stamped[client] || state.Has(stamp) || o.update.Has(stamp) || c.isLive(client) && !state.Has(client)
	})
	for author := range news.Authors() {
		if !proven[author.Client] && !c.isLive(author.Client) && author.Collected == 0 {
			return nil
		}
		// A page that has deleted all that it wrote offline has nothing old left to send.
		if author.Collected > 0 && c.isOwn(author.Client) && !state.Has(author.Client) {
			proven[author.Client] = true
		}
	}
	for client := range proven {
		news.Add(c.stamps.of(client))
		if len(c.stamped) < authorsPerCopy {
			c.stamped[client] = true
		}
	}
	return news
}

// checkVector reports false if the member has been refused.
func (m *member) checkVector(data []byte) bool {
	d := m.doc
	d.mu.Lock()
	admitted := d.state == nil || m.copy.admitsVector(data, d.state)
	d.mu.Unlock()
	if !admitted && m.mayWrite() {
		m.refuseCopy()
		return false
	}
	m.sendStamp()
	return true
}

// checkOffer is [copyCheck.screen]. It returns nil if the member has been refused or is closing.
func (m *member) checkOffer(o offer) *yupdate.Update {
	d := m.doc
	d.mu.Lock()
	if d.state == nil {
		d.mu.Unlock()
		return nil
	}
	news := m.copy.screen(o, d.state)
	d.mu.Unlock()
	if news == nil {
		m.refuseCopy()
	}
	return news
}

// nameClient takes only the first id, because tabs relay each other's cursors afterwards.
func (m *member) nameClient(client uint64) {
	m.doc.mu.Lock()
	isFirst := m.copy.own == nil
	if isFirst {
		m.copy.own = &client
	}
	m.doc.mu.Unlock()
	if isFirst {
		m.sendStamp()
	}
}

// sendStamp lets a page prove the edits that it makes offline later. The user's other tabs get the
// stamp too, because with y-websocket they may be the first to send those edits.
func (m *member) sendStamp() {
	c, d := m.copy, m.doc
	d.mu.Lock()
	own, members := c.own, d.members
	isDue := own != nil && c.isLive(*own) && d.state != nil && !d.state.Has(*own)
	d.mu.Unlock()
	if !isDue || !m.mayWrite() {
		return
	}
	message := syncMessage(syncUpdate, c.stamps.of(*own).Encode())
	for _, tab := range members {
		if tab == m || tab.copy != nil && tab.actor == m.actor && !tab.socket.isHocuspocus() {
			tab.deliver(message)
		}
	}
}

// refuseCopy uses the code of an unreadable document, after which every client keeps its edits.
func (m *member) refuseCopy() {
	k := m.socket
	m.leave()
	m.reportRejection(errOldCopy)
	k.service.log.Warn("refusing a copy that may be of a deleted row with the same key; adopt the document if its row is the same, or else clear the copy on the device", m.name)
	if k.isHocuspocus() {
		k.deny(m.address, closeUnreadable, errOldCopy.Message)
		return
	}
	k.service.stats.denied.Add(1)
	k.closeRefused(m.name, closeUnreadable, errOldCopy.Message)
}
