package documents

import (
	"context"
	"iter"
	"time"

	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/live/row"
)

// tagCheck refuses a member's copy if it has a tag that the document lacks, unless the row's record
// shows that the key has had no other audience since the time of that tag. It is owned by the
// goroutine that reads the socket's messages.
type tagCheck struct {
	// recordedSince is nil until a tag has needed it.
	recordedSince *time.Time
	// identity is zero until it has been read.
	identity rowguard.Identity
	searches int // see [searchesPerMember]

	supply provisionalSupply // guarded by the document's mu
}

// beginTagCheck also covers a role that may create tables by now, whose older copies have tags.
func (m *member) beginTagCheck(ctx context.Context) {
	k, d := m.socket, m.doc
	if k.checksLineage || len(m.write) == 0 || m.decl.Load().rule.NeverReused || k.service.cfg.Database.Engine() == row.SQLite {
		return
	}
	mayLoseRecord := k.service.Rows.Guards.MayLoseRecords()
	m.tags = &tagCheck{supply: provisionalSupply{mayLoseRecord: mayLoseRecord, passed: map[uint64]bool{}}}
	if !mayLoseRecord {
		return
	}
	if isTagged := d.wantTag(); !isTagged {
		limited, cancel := context.WithTimeout(ctx, k.service.cfg.Timeout)
		defer cancel()
		m.tags.supply.identity, _ = m.loadIdentity(limited) // Without it, a tag only proves less.
	}
}

// checkTagsOfVector reports false if the member has been refused. That has to happen here, because
// a provider sends its queued edits, which have no tag, before its difference.
func (m *member) checkTagsOfVector(vector []byte) bool {
	writes := m.mayWrite()
	if writes && !m.checkTags(m.doc.ownTags.inVector(vector)) {
		return false
	}
	return m.checkProvisional(partsOfVector(vector), writes)
}

// checkTagsOfOffer finds a copy that is loaded after the provider has connected.
func (m *member) checkTagsOfOffer(o offer) bool {
	if o.writes && !m.checkTags(m.doc.ownTags.in(o.update)) {
		return false
	}
	parts := partsOfUpdate(o.update)
	return len(parts) == 0 || m.checkProvisional(parts, o.writes)
}

// checkTags reports false if the member has been refused, or has to try again.
func (m *member) checkTags(tags iter.Seq[tag]) bool {
	oldest, lacksAny := m.doc.oldestMissing(tags)
	if !lacksAny {
		return true
	}
	since, err := m.loadRecordedSince()
	switch {
	case err != nil:
		m.retryLater(err)
		return false
	case oldest.Before(since):
		m.refuseCopy()
		return false
	}
	return true
}

func (m *member) retryLater(cause error) {
	m.leave()
	m.socket.refuse(m.address, cause)
}

func (m *member) loadRecordedSince() (time.Time, error) {
	if known := m.tags.recordedSince; known != nil {
		return *known, nil
	}
	s := m.socket.service
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
	defer cancel()
	since, err := m.read[0].RecordedSince(ctx)
	if err == nil {
		m.tags.recordedSince = &since
	}
	return since, err
}

// oldestMissing returns the time of the oldest of some tags that the document lacks.
func (d *document) oldestMissing(tags iter.Seq[tag]) (oldest time.Time, lacksAny bool) {
	for t := range tags {
		d.mu.Lock()
		isMissing := d.state != nil && !d.state.Has(t.client)
		d.mu.Unlock()
		if isMissing && (!lacksAny || t.madeAt.Before(oldest)) {
			oldest = t.madeAt
			lacksAny = true
		}
	}
	return oldest, lacksAny
}
