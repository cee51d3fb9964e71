package documents

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// checkProvisional reports false if the member has been refused, or has to try again.
func (m *member) checkProvisional(parts copyParts, writes bool) bool {
	found := m.withoutKnown(parts.tagsInForce(m.doc.ownTags))
	areOwn, err := m.areOfThisRow(found, parts)
	switch {
	case areOwn:
		m.supplyCopy(found)
	case !writes: // A reader keeps its tags, and is checked again when it may write.
		m.supplyCopy(nil)
	case err != nil:
		m.retryLater(err)
	default:
		m.refuseCopy()
	}
	return areOwn || !writes
}

// withoutKnown also removes the tags that a backend or an earlier release has stored in the
// document, which every copy of it has.
func (m *member) withoutKnown(tags []tag) []tag {
	d := m.doc
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(tags, func(t tag) bool {
		return m.tags.supply.passed[t.client] || d.state != nil && d.state.Covers(t.client, uint32(t.length))
	})
}

func (d *document) hasAnyOf(clients []uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state != nil && slices.ContainsFunc(clients, d.state.Has)
}

// areOfThisRow reports whether the row's record or the parts of a copy account for some tags, of
// which the oldest comes first.
func (m *member) areOfThisRow(tags []tag, parts copyParts) (bool, error) {
	if parts.mayBeIncomplete() { // The tag of another row may be among the rest.
		return m.isAdopted()
	}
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
		if !t.madeAt.Before(since) || parts.hasProof(t, identity) {
			continue
		}
		// Each of these shows that the row has lasted, and so covers the later tags too.
		if m.doc.hasAnyOf(parts.valuesOf(t, authorLabel)) {
			return true, nil
		}
		then := parts.momentOf(t, identity.Moment)
		if then == (rowscan.Moment{}) {
			return false, nil
		}
		return m.hasRowLastedSince(ctx, then)
	}
	return true, nil
}

func (m *member) isAdopted() (bool, error) {
	since, err := m.loadRecordedSince()
	return err == nil && since.IsZero(), err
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
