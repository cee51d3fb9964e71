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
	runs    []run
	deleted []span
}

// The bytes of memory that the parts of an update take, beside their content.
const (
	historyFootprint = 96
	runFootprint     = 96
	spanFootprint    = 8
)

func (r *run) footprint() int { return runFootprint + len(r.parent) + len(r.content) }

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
// update is encoded and parsed again.
func (u *Update) Footprint() int { return u.footprint }

// IsEmpty reports whether the update has neither items nor deletions.
func (u *Update) IsEmpty() bool { return len(u.clients) == 0 }

// Inserts reports whether the update has items.
func (u *Update) Inserts() bool {
	for _, h := range u.clients {
		if len(h.runs) > 0 {
			return true
		}
	}
	return false
}

// DeletesUnknown reports whether the update deletes an item that neither it nor known has.
func (u *Update) DeletesUnknown(known *Update) bool {
	for client, h := range u.clients {
		var others []run
		if other := known.clients[client]; other != nil {
			others = other.runs
		}
		for _, deleted := range h.deleted {
			for _, gap := range gaps(deleted, h.runs) {
				if len(gaps(gap, others)) > 0 {
					return true
				}
			}
		}
	}
	return false
}

// maxHeader is the most that a struct takes beside its parent and content: the first byte, two ids
// and a length.
const maxHeader = 1 + 2*(8+5) + 5

// Growth bounds the bytes that adding this update adds to the encoding of another. A run may need a
// skip before it, and a deletion may cut a run in three.
func (u *Update) Growth() (n int) {
	for _, h := range u.clients {
		n += maxHeader + 3*maxHeader*len(h.deleted)
		for i := range h.runs {
			n += 2*maxHeader + len(h.runs[i].parent) + len(h.runs[i].content)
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
		var runs []run
		for _, r := range h.runs {
			runs = appendUncovered(runs, client, r, other.runs)
		}
		var deleted []span
		for _, s := range h.deleted {
			deleted = append(deleted, gaps(s, other.deleted)...)
		}
		if len(runs)+len(deleted) == 0 {
			continue
		}
		*rest.historyOf(client) = history{runs, deleted}
		rest.footprint += spanFootprint * len(deleted)
		for i := range runs {
			rest.footprint += runs[i].footprint()
		}
	}
	return rest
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

func appendUncovered(dst []run, client uint64, r run, covered []run) []run {
	for _, gap := range gaps(r.span, covered) {
		if gap.start > r.start {
			_, r = r.cut(client, gap.start)
		}
		part := r
		if gap.end < r.end {
			part, r = r.cut(client, gap.end)
		}
		part.content = slices.Clip(part.content)
		dst = append(dst, part)
	}
	return dst
}

// Add merges another update into u, and returns the part of it that was new. Where both have an
// item for the same id, that of u stays. u keeps no reference to the other's memory.
func (u *Update) Add(other *Update) (added *Update) {
	added = other.Without(u)
	for client, from := range added.clients {
		h := u.historyOf(client)
		u.footprint -= runFootprint*len(h.runs) + spanFootprint*len(h.deleted)
		h.addRuns(client, from.runs)
		h.addDeleted(from.deleted)
		u.footprint += runFootprint*len(h.runs) + spanFootprint*len(h.deleted)
		for i := range from.runs {
			u.footprint += from.runs[i].footprint() - runFootprint
		}
	}
	return added
}

// addRuns inserts sorted runs that overlap none of the present ones. They usually belong at the
// end, and nothing is moved then.
func (h *history) addRuns(client uint64, runs []run) {
	if len(runs) == 0 {
		return
	}
	at := sort.Search(len(h.runs), func(i int) bool { return h.runs[i].start > runs[0].start })
	later := slices.Clone(h.runs[at:])
	h.runs = h.runs[:at]
	for _, r := range runs {
		for len(later) > 0 && later[0].start < r.start {
			h.runs = join(h.runs, client, later[0])
			later = later[1:]
		}
		r.content = bytes.Clone(r.content)
		h.runs = join(h.runs, client, r)
	}
	for _, r := range later {
		h.runs = join(h.runs, client, r)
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
