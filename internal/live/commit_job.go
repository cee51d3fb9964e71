package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/choice"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/ties"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// job is what one transaction means for an entry.
type job struct {
	tx     *feed.Tx // nil if the job comes from a read
	hit    hit      // the first; more has the rest, if any
	more   []hit
	group  *group // nil if there is none, or the entry has left it
	merged bool   // it also has the hits of later transactions
}

func (j *job) weight() int { return 1 + len(j.more)>>4 }

// coveredBy reports whether a read has included the job already.
func (j *job) coveredBy(fence feed.Fence) bool { return j.tx != nil && fence.Includes(j.tx) }

// hit is what one change means for an entry.
type hit struct {
	kind     hitKind
	unmoved  bool // the change cannot bring the row into the window
	inserted bool // the change is an insert
	search   searchVerdict
	img      *window.Image // for hitGone, the key with the new row, which is nil after a delete
	includes *nest.Update  // of hitIncludes
	*rareHit               // nil unless the kind has one of its fields
}

// rareHit has the parts of a hit that few kinds need. Each entry has room for two hits.
type rareHit struct {
	refill *refill        // of hitRefill and hitCut
	tied   *ties.Values   // of hitTied and hitRelated
	answer *choice.Answer // of hitCounted
}

func (h hit) mayAdd() bool { return h.kind == hitPut || h.kind == hitPartial }

type hitKind uint8

const (
	hitPut      hitKind = iota // the row matches
	hitGone                    // the row does not match, or is deleted
	hitPartial                 // the row may match: img has unknown cells
	hitClear                   // the table was emptied
	hitReread                  // the result has to be read; it is the only hit of its job
	hitIncludes                // groups of includes have changed, or are needed by a row of the job
	hitRefill                  // the window ends behind the rows that follow in the job
	hitNone                    // an earlier job has taken the hits
	hitAdded                   // a row has entered the source of an aggregate
	hitRemoved                 // a row has left it; an update is both
	hitRelated                 // the table of an include has changed, which a delegated result compares with its own
	hitTied                    // a table of the policies has changed, which concerns only some rows of a delegated result
	hitCut                     // rows behind the refill's after may have entered, which no job has
	hitUnrouted                // the chooser has yet to pass on rows of this commit or earlier ones
	hitRouted                  // it has passed them on
	hitCounted                 // the counter of some totals has an answer, or will have; all hits of its job are such
)

// touches appends what a transaction does to the rows of a window, once for each key. missing
// says why rows were left out.
func (en *Entry) touches(out []window.Touch, w *entryWindow, j job, bound *query.Bound) (_ []window.Touch, missing gaps) {
	var places map[row.Value]int // the place in out by key, once out is long
	at := func(key row.Value) int {
		if len(out) < 8 {
			return slices.IndexFunc(out, func(t window.Touch) bool { return t.Key == key })
		}
		if places == nil {
			places = make(map[row.Value]int, len(j.more))
			for i := range out {
				places[out[i].Key] = i
			}
		}
		if i, ok := places[key]; ok {
			return i
		}
		return -1
	}
	set := func(key row.Value, img *window.Image) {
		if i := at(key); i >= 0 {
			out[i].Image = img
			return
		}
		if places != nil {
			places[key] = len(out)
		}
		out = append(out, window.Touch{Key: key, Image: img})
	}
	take := func(h hit) {
		if h.unmoved && w.Get(h.img.Key) == nil && at(h.img.Key) < 0 {
			return
		}
		if h.search == searchFails {
			set(h.img.Key, nil)
			return
		}
		switch h.kind {
		case hitIncludes, hitNone, hitAdded, hitRemoved, hitRelated, hitTied, hitCut, hitUnrouted, hitRouted, hitCounted:
			return
		case hitRefill:
			en.extend(w, h.refill)
			return
		case hitClear:
			for i := range out {
				out[i].Image = nil
			}
			for i := range w.Slots {
				set(w.Slots[i].Image.Key, nil)
			}
			return
		case hitGone:
			set(h.img.Key, nil)
			return
		case hitPartial:
			key, held := h.img.Key, w.Get(h.img.Key)
			if i := at(key); i >= 0 {
				held = out[i].Image
			}
			if w.Behind(h.img.Row) {
				set(key, nil)
				return
			}
			h.img = fill(w.Query, en.ident.t.reads(w.Query), h.img, held)
			if h.img == nil {
				missing |= gapCells
				return
			}
			if bound.Match(h.img.Row) != query.True {
				set(key, nil)
				return
			}
		}
		if w.sets != nil && w.denies(h.img) {
			set(h.img.Key, nil)
			return
		}
		switch visible, err := en.allows(w.Query.Table, h.img.Row); {
		case err != nil:
			missing |= gapPolicy // the row stays as it was
		case visible:
			set(h.img.Key, h.img)
		default:
			set(h.img.Key, nil)
		}
	}
	take(j.hit)
	for _, h := range j.more {
		take(h)
	}
	return out, missing
}

// fill completes a row with the cells of the row that the entry holds. It returns nil if cells are
// still missing. An absent TOAST value is unchanged, but an absent generated column is unknown.
func fill(q *query.Query, reads row.Mask, img, held *window.Image) *window.Image {
	if held == nil {
		return nil
	}
	r := append(row.Row(nil), img.Row...)
	for i := range r {
		if r[i].Kind() == row.Absent && !q.Table.Columns[i].Computed {
			r[i] = held.Row[i]
		}
	}
	if !r.Complete(reads) {
		return nil
	}
	return window.ImageOf(r, img.Key, img.Projection)
}
