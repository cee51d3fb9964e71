// Package window keeps the rows of one result in their order, and encodes what clients are sent.
//
// A [Window] has the rows that clients see. With a limit, it also has some rows behind them, the
// slack, so that a row which leaves can be replaced without a read. [Window.Apply] takes what a
// transaction has made of some rows, and returns the patch for clients. With a limit of 2:
//
//	before: a b | c d
//	delete a
//	after:  b c | d      patch: del a, put c at 1
//
// After a read, [Window.Succeed] finds the patch between the old window and the new one.
// [AppendPatch] and [AppendSnapshot] write the frames of the protocol, which live.Frame describes.
//
// # Concurrency
//
// A window that is being changed is not safe for concurrent use. An [Image] is, and many windows
// share one.
package window

import (
	"hash/maphash"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Slot is a place in a window.
type Slot struct {
	Image *Image
	hash  uint32 // of the key
	shown bool   // clients have the row
	fresh bool   // the transaction that is being applied put the row here
}

// Holder is told which keys a window has, so that changes of those rows can find it.
type Holder interface {
	// Hold registers a row that enters the window, and returns the equal image to keep.
	Hold(*Image) *Image
	// Release undoes one Hold.
	Release(key row.Value)
}

// Window is the rows of a result in order: those that clients see and, if there is a limit, up to
// Slack rows behind them. Other packages only read its fields, except that they may move the end of
// what is known, by Complete and Boundary.
type Window struct {
	Query *query.Query
	Limit int // zero means none
	Slack int
	Slots []Slot
	// Complete means that the result has no other rows. Otherwise the window has all rows up to
	// Boundary, and the rows behind it are unknown.
	Complete  bool
	Boundary  row.Row
	Sum       uint64 // of the rows shown
	JSONBytes int    // likewise
	Bytes     int    // about how much memory all rows take

	holder Holder               // nil for a copy
	byKey  map[row.Value]*Image // nil while there are few rows
}

// show counts a row among those that clients see, and hide undoes that.
func (w *Window) show(img *Image) {
	w.Sum += img.Checksum()
	w.JSONBytes += len(img.json)
}

func (w *Window) hide(img *Image) {
	w.Sum -= img.Checksum()
	w.JSONBytes -= len(img.json)
}

// SlackOf returns the number of rows that a window keeps behind a limit.
func SlackOf(limit int) int { return max(16, limit/2) }

// Of makes a window of rows in their order. complete and boundary are those of [Window]. The holder
// may be nil.
func Of(q *query.Query, images []*Image, complete bool, boundary row.Row, holder Holder) Window {
	limit := q.Definition.Limit
	w := Window{Query: q, Limit: limit, Slack: SlackOf(limit), holder: holder}
	w.Complete, w.Boundary = complete, boundary
	w.Slots = make([]Slot, 0, len(images))
	for _, img := range images {
		if w.Get(img.Key) != nil {
			continue
		}
		img = w.hold(img)
		w.Slots = append(w.Slots, Slot{Image: img, hash: hashKey(img.Key)})
		w.note(img)
		w.Bytes += img.Size
	}
	for i := range w.Shown() {
		w.Slots[i].shown = true
		w.show(w.Slots[i].Image)
	}
	return w
}

func (w *Window) hold(img *Image) *Image {
	if w.holder == nil {
		return img
	}
	return w.holder.Hold(img)
}

func (w *Window) release(key row.Value) {
	if w.holder != nil {
		w.holder.Release(key)
	}
}

// Disown releases the keys of a window that is no longer maintained.
func (w *Window) Disown() {
	if w.holder == nil {
		return
	}
	for _, s := range w.Slots {
		w.holder.Release(s.Image.Key)
	}
	w.holder = nil
}

// Clone returns a copy without a holder.
func (w *Window) Clone() Window {
	c := *w
	c.holder = nil
	c.Slots, c.byKey = slices.Clone(w.Slots), maps.Clone(w.byKey)
	return c
}

// ShownAs returns a copy of the rows that clients see, as a window of another query.
func (w *Window) ShownAs(q *query.Query) Window {
	return Window{
		Query: q, Limit: w.Limit, Slots: slices.Clone(w.Slots[:w.Shown()]),
		Complete: w.Limit == 0 || len(w.Slots) < w.Limit, Sum: w.Sum, JSONBytes: w.JSONBytes,
	}
}

// Substitute shows another image of the row in a slot. The window is a result of [Window.ShownAs],
// or a clone of one.
func (w *Window) Substitute(slot int, img *Image) {
	w.hide(w.Slots[slot].Image)
	w.show(img)
	w.Slots[slot].Image = img
}

// Shown returns the number of rows that clients see.
func (w *Window) Shown() int {
	if w.Limit == 0 {
		return len(w.Slots)
	}
	return min(w.Limit, len(w.Slots))
}

// Short reports whether clients may see too few rows.
func (w *Window) Short() bool {
	return w.Limit > 0 && !w.Complete && len(w.Slots) < w.Limit
}

// Low reports whether the slack should be filled by a read.
func (w *Window) Low() bool {
	return w.Limit > 0 && !w.Complete && len(w.Slots)-w.Limit < w.Slack/4
}

// fewRows is the number of rows up to which find searches the slots. A map would take more memory
// than most windows do.
const fewRows = 160

var keySeed = maphash.MakeSeed()

func hashKey(key row.Value) uint32 { return uint32(maphash.Comparable(keySeed, key)) }

// Get returns the row with a key, or nil.
func (w *Window) Get(key row.Value) *Image {
	if w.byKey != nil {
		return w.byKey[key]
	}
	img, _ := w.find(key)
	return img
}

// find returns the row with a key and its slot. img is nil if there is none.
func (w *Window) find(key row.Value) (img *Image, at int) {
	if w.byKey != nil {
		img = w.byKey[key]
		if img == nil {
			return nil, 0
		}
		if w.Query.Order != nil {
			at, _ = w.Search(img.Row)
			return img, at
		}
	}
	hash := hashKey(key)
	for i := range w.Slots {
		if s := &w.Slots[i]; s.hash == hash && s.Image.Key == key {
			return s.Image, i
		}
	}
	return nil, 0
}

// note makes a row findable by its key. The row has its slot already.
func (w *Window) note(img *Image) {
	switch {
	case w.byKey != nil:
		w.byKey[img.Key] = img
	case len(w.Slots) > fewRows:
		w.byKey = make(map[row.Value]*Image, 2*fewRows)
		for i := range w.Slots {
			w.byKey[w.Slots[i].Image.Key] = w.Slots[i].Image
		}
	}
}

// Search returns the slot that a row has or would get, and whether one with its place is there. The
// query must have an order.
func (w *Window) Search(r row.Row) (int, bool) {
	return slices.BinarySearchFunc(w.Slots, r, func(s Slot, r row.Row) int {
		return w.Query.Order.Compare(s.Image.Row, r)
	})
}

// Knows reports whether the row's place is before the unknown part of the result. If only the
// database knows the order, it may be.
func (w *Window) Knows(r row.Row) bool {
	return w.Complete || w.Query.Order == nil || w.Query.Order.Compare(r, w.Boundary) <= 0
}

// Behind reports whether a row with absent cells is certain to be in the unknown part.
func (w *Window) Behind(r row.Row) bool {
	absent := func(k row.OrderKey) bool { return r[k.Column].Kind() == row.Absent }
	return w.Query.Order != nil && !slices.ContainsFunc(w.Query.Order.Keys(), absent) && !w.Knows(r)
}
