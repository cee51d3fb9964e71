package yupdate

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
)

// Update is a set of items and deletions: one edit, or a whole document. The zero value is empty.
// It may be read from several goroutines while none changes it.
type Update struct {
	clients   map[uint64]*history
	footprint int
}

// history is what an update has of one client. Both lists are sorted and free of overlaps.
type history struct {
	blocks  []block
	deleted []span
}

// The bytes of memory that the parts of an update take, beside their content.
const (
	historyFootprint = 96
	blockFootprint   = 64
	spanFootprint    = 8
)

func (h *history) footprint() int {
	bytes := historyFootprint + spanFootprint*len(h.deleted)
	for i := range h.blocks {
		bytes += blockFootprint + len(h.blocks[i].data)
	}
	return bytes
}

func (u *Update) historyOf(client uint64) *history {
	h := u.clients[client]
	if h == nil {
		if u.clients == nil {
			u.clients = map[uint64]*history{}
		}
		h = &history{}
		u.clients[client] = h
		u.footprint += historyFootprint
	}
	return h
}

// Footprint estimates the bytes of memory that the update takes. Deleted content counts until the
// update is packed.
func (u *Update) Footprint() int { return u.footprint }

// IsEmpty reports whether the update has neither items nor deletions.
func (u *Update) IsEmpty() bool { return len(u.clients) == 0 }

// Inserts reports whether the update has items.
func (u *Update) Inserts() bool {
	for _, h := range u.clients {
		if len(h.blocks) > 0 {
			return true
		}
	}
	return false
}

// DeletesUnknown reports whether the update deletes an item that neither it nor known has.
func (u *Update) DeletesUnknown(known *Update) bool {
	for client, h := range u.clients {
		var others []block
		if other := known.clients[client]; other != nil {
			others = other.blocks
		}
		for _, deleted := range h.deleted {
			for _, gap := range gaps(deleted, h.blocks) {
				if len(gaps(gap, others)) > 0 {
					return true
				}
			}
		}
	}
	return false
}

func (u *Update) isDeleted(at id) bool {
	h := u.clients[at.client]
	if h == nil {
		return false
	}
	i := sort.Search(len(h.deleted), func(i int) bool { return h.deleted[i].end > at.clock })
	return i < len(h.deleted) && h.deleted[i].start <= at.clock
}

// maxHeader is the most that a struct takes beside its parent and content: the first byte, two ids
// and a length.
const maxHeader = 1 + 2*(8+5) + 5

// Growth bounds the bytes that adding this update adds to the encoding of another. A block may need
// a skip on each side, and a deletion may cut a run in three.
func (u *Update) Growth() (n int) {
	for _, h := range u.clients {
		n += maxHeader + 3*maxHeader*len(h.deleted)
		for i := range h.blocks {
			n += 2*maxHeader + len(h.blocks[i].data)
		}
	}
	return n
}

// Without returns the part of the update that known lacks. It shares content with u. Its cost
// depends on the size of u, and only by a binary search on that of known.
func (u *Update) Without(known *Update) *Update {
	rest := &Update{}
	for client, h := range u.clients {
		other := known.clients[client]
		if other == nil {
			other = &history{}
		}
		var part history
		for _, b := range h.blocks {
			part.blocks = appendUncovered(part.blocks, client, b, other.blocks)
		}
		for _, s := range h.deleted {
			part.deleted = append(part.deleted, gaps(s, other.deleted)...)
		}
		if len(part.blocks)+len(part.deleted) > 0 {
			rest.put(client, part)
		}
	}
	return rest
}

// put sets the history of a client that the update does not have.
func (u *Update) put(client uint64, h history) {
	*u.historyOf(client) = h
	u.footprint += h.footprint() - historyFootprint
}

// Union returns the merge of two updates, and changes neither. It shares content with u.
func (u *Update) Union(other *Update) *Update {
	both := u.Without(&Update{})
	both.Add(other)
	return both
}

func (s span) bounds() span { return s }

// gaps returns the parts of s that no element of a sorted list covers.
func gaps[T interface{ bounds() span }](s span, covered []T) (open []span) {
	i := sort.Search(len(covered), func(i int) bool { return covered[i].bounds().end > s.start })
	for ; i < len(covered) && covered[i].bounds().start < s.end; i++ {
		c := covered[i].bounds()
		if c.start > s.start {
			open = append(open, span{s.start, c.start})
		}
		s.start = c.end
	}
	if s.start < s.end {
		open = append(open, s)
	}
	return open
}

// Add merges another update into u, and returns the part of it that was new. Where both have an
// item for the same id, that of u stays. u keeps no reference to the other's memory.
func (u *Update) Add(other *Update) (added *Update) {
	added = other.Without(u)
	for client, from := range added.clients {
		h := u.historyOf(client)
		u.footprint -= blockFootprint*len(h.blocks) + spanFootprint*len(h.deleted)
		h.addBlocks(from.blocks)
		h.addDeleted(from.deleted)
		u.footprint += blockFootprint*len(h.blocks) + spanFootprint*len(h.deleted)
		for i := range from.blocks {
			u.footprint += len(from.blocks[i].data)
		}
	}
	return added
}

// addBlocks inserts copies of sorted blocks that overlap none of the present ones. They usually
// belong at the end, and nothing is moved then.
func (h *history) addBlocks(blocks []block) {
	if len(blocks) == 0 {
		return
	}
	at := sort.Search(len(h.blocks), func(i int) bool { return h.blocks[i].start > blocks[0].start })
	later := slices.Clone(h.blocks[at:])
	h.blocks = h.blocks[:at]
	for _, b := range blocks {
		for len(later) > 0 && later[0].start < b.start {
			h.blocks = appendBlock(h.blocks, later[0])
			later = later[1:]
		}
		b.data = bytes.Clone(b.data)
		h.blocks = appendBlock(h.blocks, b)
	}
	for _, b := range later {
		h.blocks = appendBlock(h.blocks, b)
	}
}

// fewSpans is the number of deletions up to which inserting each is cheaper than sorting all.
const fewSpans = 32

func (h *history) addDeleted(spans []span) {
	if len(spans) > fewSpans {
		h.deleted = normalize(append(h.deleted, spans...))
		return
	}
	for _, s := range spans {
		from := sort.Search(len(h.deleted), func(i int) bool { return h.deleted[i].end >= s.start })
		to := from
		for ; to < len(h.deleted) && h.deleted[to].start <= s.end; to++ {
			s = span{min(s.start, h.deleted[to].start), max(s.end, h.deleted[to].end)}
		}
		h.deleted = slices.Replace(h.deleted, from, to, s)
	}
}

// normalize sorts spans in place, and joins those that touch.
func normalize(spans []span) []span {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	joined := spans[:0]
	for _, s := range spans {
		if n := len(joined); n > 0 && s.start <= joined[n-1].end {
			joined[n-1].end = max(joined[n-1].end, s.end)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}
