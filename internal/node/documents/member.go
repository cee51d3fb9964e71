package documents

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/wire"
)

// member is one socket's use of one document.
type member struct {
	// Set by open, then read-only.
	socket        *socket
	address, name string
	actor         string
	doc           *document
	sharers       []*declaration // the other patterns over its table
	aliases       []alias        // begins with its own name
	read, write   holds          // write is empty unless all aliases have a write condition

	decl        atomic.Pointer[declaration]
	guardWrites atomic.Bool // the ordinary guard allows edits, and the declaration does
	gone        atomic.Bool // it has left, and gets nothing more
	credential  credential
	reviewing   sync.Mutex // orders the announcements of the scope; taken before the document's mu
	unsent      heldBack[[]byte]
	unstored    heldBack[*batch]

	// Guarded by the document's mu.
	scope      scope  // as last announced
	pending    *batch // in the queue of the committer
	batches    int    // pending or being committed
	lastRow    string // the data of its last commit, if that was short
	rejected   bool   // an edit was not stored, and later ones may depend on it
	overflow   int    // the bytes of the edits that did not fit into the document
	withdrew   bool   // it has deleted a part of those edits, so the rest may fit
	introduced int    // cursors
}

// scope is what Hocuspocus calls the rights of a member.
type scope string

const (
	readOnly  scope = "readonly"
	readWrite scope = "read-write"
)

// batch is the edits of a member that are committed together.
type batch struct {
	member    *member
	update    yupdate.Update
	messages  int // to acknowledge
	growth    int // see [document.unsettled]
	footprint int

	// answer is that of the row guard after the batch's barrier. It is set before prepare.
	answer error

	// Set by prepare.
	layout *layout
	data   []byte
}

var errReadOnly = wire.Errorf(wire.CodeTopicForbidden, "the document is read-only")

// answerVector sends what the client lacks, and asks for what the table lacks.
func (m *member) answerVector(data []byte) error {
	if !m.socket.pace() {
		return nil
	}
	d := m.doc
	d.mu.Lock()
	if d.state == nil {
		d.mu.Unlock()
		return nil
	}
	vector, err := yupdate.ParseVector(data, d.state.Has)
	if err != nil {
		d.mu.Unlock()
		return err
	}
	difference, ours := d.state.EncodeSince(vector), d.state.EncodeVector()
	d.mu.Unlock()
	d.broadcast([]*member{m}, syncMessage(syncDifference, difference), syncMessage(syncVector, ours))
	return nil
}

const (
	// footprintPerByte bounds the memory of an update in relation to max_bytes. A document of
	// single characters, each typed in another place, takes about ten times its size.
	footprintPerByte = 16
	// largeEdit is the size from which the limit is checked against all earlier commits.
	largeEdit = 16 << 10
)

// edit queues the new part of an update for the next commit. It returns an error if the update is
// invalid.
func (m *member) edit(data []byte) error {
	k, d := m.socket, m.doc
	update, err := yupdate.ParseWithin(data, footprintPerByte*max(m.decl.Load().MaxBytes, strangerBytes))
	if errors.Is(err, yupdate.ErrTooLarge) {
		k.service.stats.rejected.Add(1)
		k.close(closeTooLarge, "the update has more parts than a document may have (max_bytes)")
		return nil
	}
	if err != nil {
		return err
	}
	if len(data) >= largeEdit {
		_ = m.read.sync(k.service.ctx) // the answer is read below, and the commit fails without a database
	}
	writes := m.mayWrite()
	d.mu.Lock()
	verdict := m.admitLocked(update, writes)
	d.mu.Unlock()
	switch verdict {
	case editKnown:
		m.acknowledge(true, 1)
	case editRejected:
		if !writes {
			m.reportRejection(errReadOnly)
		}
		m.reject(1)
	case editUnplaced:
		k.close(closeTryAgain, errMemory.Error())
	}
	return nil
}

type verdict int

const (
	editQueued   verdict = iota // it is acknowledged with its batch
	editKnown                   // the table has all of it
	editRejected                // the member may not write, or the document is full
	editUnplaced                // the node has no memory for it
)

func (m *member) admitLocked(update *yupdate.Update, writes bool) verdict {
	d := m.doc
	s := d.service
	if d.state == nil || m.gone.Load() {
		return editQueued // the socket or the document is closing, and nothing is acknowledged
	}
	news := update.Without(d.state)
	if m.overflow > 0 && news.DeletesUnknown(d.state) {
		m.withdrew = true
	}
	switch {
	case news.IsEmpty() && m.batches == 0:
		return editKnown
	case news.IsEmpty():
	case !writes:
		return editRejected
	case !s.hasRoom(news.Footprint()):
		return editUnplaced
	case !m.fitsLocked(news):
		m.overflow += len(news.Encode())
		return editRejected
	}
	b := m.pending
	if b == nil {
		b = &batch{member: m}
		m.pending = b
		m.batches++
		s.commits.add(m)
	}
	growth := b.update.Add(news).Growth()
	b.messages++
	b.growth += growth
	d.unsettled += growth
	d.upkeep.edited = d.upkeep.edited || growth > 0
	s.memory.Add(int64(b.update.Footprint() - b.footprint))
	b.footprint = b.update.Footprint()
	return editQueued
}

// fitsLocked reports whether the document stays within its limit with an update. It measures only
// when the cheap bound says no. Deletions may pass the limit a little, since they cut runs in two.
func (m *member) fitsLocked(news *yupdate.Update) bool {
	d := m.doc
	limit := m.decl.Load().MaxBytes
	if !news.Inserts() {
		limit = max(limit+limit/4, d.packed)
	} else if m.overflow > 0 {
		return false // it depends on an edit that was rejected
	}
	d.inbox.mu.Lock()
	coming := d.unsettled + d.inbox.bytes
	d.inbox.mu.Unlock()
	room := limit - coming - news.Growth()
	if d.size > room {
		d.repackLocked()
	}
	if d.size <= room {
		return true
	}
	var merged yupdate.Update
	merged.Add(d.state)
	merged.Add(news)
	size := len(merged.Encode())
	return size+coming <= limit || size < d.packed
}

func (m *member) takeBatch() *batch {
	m.doc.mu.Lock()
	defer m.doc.mu.Unlock()
	b := m.pending
	m.pending = nil
	return b
}

func (m *member) finishBatch(b *batch) {
	d := m.doc
	d.service.memory.Add(-int64(b.footprint))
	d.mu.Lock()
	d.unsettled -= b.growth
	m.batches--
	done := m.batches == 0 && m.gone.Load()
	d.mu.Unlock()
	if done {
		m.release()
	}
}

// acknowledge sends one status for each message, because the provider counts them.
func (m *member) acknowledge(stored bool, messages int) {
	if !m.socket.isHocuspocus() || m.gone.Load() {
		return
	}
	status := []byte{typeStatus, 0}
	if stored {
		status[1] = 1
	}
	for range messages {
		m.socket.send(m.address, status)
	}
}

func (m *member) reject(messages int) {
	m.doc.service.stats.rejected.Add(uint64(messages))
	m.doc.mu.Lock()
	m.rejected = true
	m.doc.mu.Unlock()
	m.review()
	m.acknowledge(false, messages)
}

// join reports false if the document has been discarded.
func (m *member) join() bool {
	d, k := m.doc, m.socket
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.state == nil {
		return false
	}
	d.members = append(slices.Clone(d.members), m)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.members[m.address] = m
	k.opened.Store(true)
	return true
}

// leave ends the membership. The holds and the document stay until its last batch is settled.
func (m *member) leave() {
	d, k := m.doc, m.socket
	d.mu.Lock()
	if m.gone.Swap(true) {
		d.mu.Unlock()
		return
	}
	d.members = slices.DeleteFunc(slices.Clone(d.members), func(other *member) bool { return other == m })
	moved := d.cursors.removeAllOf(m)
	done := m.batches == 0
	k.mu.Lock()
	delete(k.members, m.address)
	k.mu.Unlock()
	d.mu.Unlock()
	if moved {
		d.cursorsMoved()
		d.announce()
	}
	if done {
		m.release()
	}
}

func (m *member) release() {
	m.read.release()
	m.write.release()
	if m.doc != nil {
		m.doc.release()
	}
}
