package documents

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// A provisional tag covers a copy until its document has a stored tag, which takes a commit and can
// wait behind a lock. The server does not store it, so its absence from a document says nothing.
// Instead it carries what the row was like, in further collected ranges:
//
//	part      client                           length
//	the tag   as in a stored tag               as in a stored tag, plus provisionalOffset
//	proof     see [rowguard.Identity.Proofs]   proofLength
//	horizon   the horizon XOR the tag's id     shortestValue + a hash of that id and the layout
//	author    the page's id XOR the tag's id   shortestValue + a hash of that id and authorLabel
//	end       a hash of the tag's id           endLength
//
// Yjs cannot remove a range, so a tag is retired by its end. That comes in one message with the tag
// that takes its place. Parts are stored on devices, so this encoding must never change.
const (
	provisionalOffset = 1 << 28
	shortestPart      = shortestTag + provisionalOffset
	proofLength       = shortestPart + provisionalOffset
	endLength         = proofLength + 1
	shortestValue     = endLength + 1
	valueLengths      = 1 << 24
	authorLabel       = "author"
)

// provisionalPerCopy bounds the provisional tags that are followed for one member. A copy has one
// for each tab that got content while the document had no tag.
const provisionalPerCopy = 64

func isPart(length uint64) bool {
	return length >= shortestPart && length < shortestValue+valueLengths
}

func (r tagRange) provisional() tagRange { return r + provisionalOffset }

func (t tag) hashWith(text string) uint32 {
	return crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %s", t.client, text))
}

func (t tag) endID() uint64 { return uint64(t.hashWith("end")) }

func (t tag) valueLength(label string) uint32 { return shortestValue + t.hashWith(label)%valueLengths }

// valuePart returns the part that attaches a number to a tag.
func (t tag) valuePart(label string, value uint64) *yupdate.Update {
	return yupdate.Collected(value^t.client, t.valueLength(label))
}

// withParts returns a provisional tag with its proofs and its horizon.
func (t tag) withParts(identity rowguard.Identity) *yupdate.Update {
	update := t.update()
	for _, proof := range identity.Proofs(t.client) {
		update.Add(yupdate.Collected(uint64(proof), proofLength))
	}
	if horizon, ok := identity.Moment.Horizon(); ok {
		update.Add(t.valuePart(identity.Moment.Layout, uint64(horizon)))
	}
	return update
}

// partsPerCopy is enough for some thousands of provisional tags.
const partsPerCopy = 1 << 14

// copyParts has the length of each part that a vector or an update shows of a copy, by client. It
// has at most partsPerCopy, and is nil if there are none.
type copyParts map[uint64]uint64

func (p copyParts) mayBeIncomplete() bool { return len(p) == partsPerCopy }

func (p *copyParts) add(client, length uint64) {
	if !isPart(length) || p.mayBeIncomplete() {
		return
	}
	if *p == nil {
		*p = copyParts{}
	}
	(*p)[client] = length
}

func partsOfVector(vector []byte) (p copyParts) {
	for client, clock := range clocksOf(vector) {
		p.add(client, clock)
	}
	return p
}

func partsOfUpdate(update *yupdate.Update) (p copyParts) {
	for author := range update.Authors() {
		p.add(author.Client, author.Collected)
	}
	return p
}

// tagsInForce returns the oldest provisional tags of a document that are not retired.
func (p copyParts) tagsInForce(own tagRange) (tags []tag) {
	for client, length := range p {
		if !own.provisional().has(length) {
			continue
		}
		if t := own.provisional().decode(client, length); p[t.endID()] != endLength {
			tags = append(tags, t)
		}
	}
	slices.SortFunc(tags, func(a, b tag) int { return a.madeAt.Compare(b.madeAt) })
	return tags[:min(len(tags), provisionalPerCopy)]
}

// hasProof reports whether a tag was made for a row, or for one with the same audience.
func (p copyParts) hasProof(t tag, identity rowguard.Identity) bool {
	return slices.ContainsFunc(identity.AcceptedProofs(t.client), func(proof uint32) bool { return p[uint64(proof)] == proofLength })
}

// valuesOf returns the numbers that are attached to a tag. Tabs that open a document at the same
// time can have the same tag, so there may be several.
func (p copyParts) valuesOf(t tag, label string) (values []uint64) {
	wanted := uint64(t.valueLength(label))
	for client, length := range p {
		if length == wanted {
			values = append(values, client^t.client)
		}
	}
	return values
}

// momentOf returns when a tag was made. It is zero if the table had another layout then.
func (p copyParts) momentOf(t tag, now rowscan.Moment) rowscan.Moment {
	horizons := p.valuesOf(t, now.Layout)
	if len(horizons) == 0 {
		return rowscan.Moment{}
	}
	return now.Rewind(uint32(horizons[0]))
}
