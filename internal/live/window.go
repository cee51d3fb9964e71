package live

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
)

// image is one state of a row as clients see it, encoded at most once. Entries that show the same
// columns share the images that came with a transaction. The image of a deleted row has its key
// alone.
type image struct {
	row  row.Row
	key  row.Value
	size int // about how much memory the row takes

	projection *row.Projection
	once       sync.Once
	isRepeat   bool // an earlier row of its result is equal: see [reading.numberEqualRows]
	json       []byte
	sum        uint64

	edit atomic.Pointer[rowEdit] // see [image.editFrom]
}

func newImage(q *query.Query, r row.Row) *image { return imageOf(r, q.Table.KeyOf(r), q.Projection) }

func imageOf(r row.Row, key row.Value, p *row.Projection) *image {
	i := &image{row: r, key: key, size: imageSize + cellSize*len(r), projection: p}
	for k := range r {
		i.size += len(r[k].Text())
	}
	return i
}

// withIncludes returns the same row as it was rendered with its includes.
func (i *image) withIncludes(rendered nest.Rendered) *image {
	img := imageOf(i.row, i.key, nil)
	img.json = rendered.JSON
	img.sum = rendered.Checksum
	img.size += len(img.json)
	return img
}

// object returns the row as JSON.
func (i *image) object() []byte {
	if i.projection == nil { // a row with includes, which is rendered when it is made
		return i.json
	}
	i.once.Do(func() {
		i.json = i.projection.AppendJSON(nil, i.row)
		i.sum = i.projection.Checksum(i.json)
	})
	return i.json
}

func (i *image) checksum() uint64 {
	i.object()
	return i.sum
}

const cellSize, imageSize = 32, 160

// slot is a place in a window.
type slot struct {
	img   *image
	hash  uint32 // of the key
	shown bool   // clients have the row
	fresh bool   // the transaction that is being applied put the row here
}

// window is the rows of an entry in order: those that clients see and, if there is a limit, up to
// slack rows behind them.
type window struct {
	sets *query.Sets // the inner rows of a dependent entry; used by its worker alone
	tree *nest.Tree  // its includes, likewise

	totals *groupTotals // of an aggregated entry; nil once it needs a read

	q *query.Query
	// borrowed means that the window is immutable, and that the viewers of a shared entry show it.
	borrowed bool
	owner    *Entry // holds the keys of the rows; nil for a copy
	limit    int    // zero means none
	slack    int
	slots    []slot
	byKey    map[row.Value]*image // nil while there are few rows
	// complete means that the result has no other rows. Otherwise the window has all rows up to
	// boundary, and the rows behind it are unknown.
	complete  bool
	boundary  row.Row
	sum       uint64 // of the rows shown
	jsonBytes int    // likewise
	bytes     int
}

// show counts a row among those that clients see, and hide undoes that.
func (w *window) show(img *image) {
	w.sum += img.checksum()
	w.jsonBytes += len(img.json)
}

func (w *window) hide(img *image) {
	w.sum -= img.checksum()
	w.jsonBytes -= len(img.json)
}

func slackOf(limit int) int { return max(16, limit/2) }

// newWindow makes a window of rows in their order. complete and boundary are those of [window].
func newWindow(q *query.Query, images []*image, complete bool, boundary row.Row) *window {
	return newOwnedWindow(nil, q, images, complete, boundary)
}

func newOwnedWindow(owner *Entry, q *query.Query, images []*image, complete bool, boundary row.Row) *window {
	limit := q.Definition.Limit
	w := &window{q: q, owner: owner, limit: limit, slack: slackOf(limit), complete: complete, boundary: boundary}
	w.slots = make([]slot, 0, len(images))
	for _, img := range images {
		if w.get(img.key) != nil {
			continue
		}
		img = w.hold(img)
		w.slots = append(w.slots, slot{img: img, hash: hashKey(img.key)})
		w.note(img)
		w.bytes += img.size
	}
	for i := range w.shown() {
		w.slots[i].shown = true
		w.show(w.slots[i].img)
	}
	return w
}

// shown returns the number of rows that clients see.
func (w *window) shown() int {
	if w.limit == 0 {
		return len(w.slots)
	}
	return min(w.limit, len(w.slots))
}

// short reports whether clients may see too few rows.
func (w *window) short() bool {
	return w.limit > 0 && !w.complete && len(w.slots) < w.limit
}

// low reports whether the slack should be filled by a read.
func (w *window) low() bool {
	return w.limit > 0 && !w.complete && !w.borrowed && len(w.slots)-w.limit < w.slack/4
}

// fewRows is the number of rows up to which find searches the slots. A map would take more memory
// than most windows do.
const fewRows = 160

var keySeed = maphash.MakeSeed()

func hashKey(key row.Value) uint32 { return uint32(maphash.Comparable(keySeed, key)) }

// get returns the row with a key, or nil.
func (w *window) get(key row.Value) *image {
	if w.byKey != nil {
		return w.byKey[key]
	}
	img, _ := w.find(key)
	return img
}

// find returns the row with a key and its slot. img is nil if there is none.
func (w *window) find(key row.Value) (img *image, at int) {
	if w.byKey != nil {
		if img = w.byKey[key]; img == nil {
			return nil, 0
		}
		if w.q.Order != nil {
			at, _ = w.search(img.row)
			return img, at
		}
	}
	hash := hashKey(key)
	for i := range w.slots {
		if s := &w.slots[i]; s.hash == hash && s.img.key == key {
			return s.img, i
		}
	}
	return nil, 0
}

// note makes a row findable by its key. The row has its slot already.
func (w *window) note(img *image) {
	switch {
	case w.byKey != nil:
		w.byKey[img.key] = img
	case len(w.slots) > fewRows:
		w.byKey = make(map[row.Value]*image, 2*fewRows)
		for i := range w.slots {
			w.byKey[w.slots[i].img.key] = w.slots[i].img
		}
	}
}

func (w *window) search(r row.Row) (int, bool) {
	return slices.BinarySearchFunc(w.slots, r, func(s slot, r row.Row) int { return w.q.Order.Compare(s.img.row, r) })
}

// knows reports whether the row's place is before the unknown part of the result. If only the
// database knows the order, it may be.
func (w *window) knows(r row.Row) bool {
	return w.complete || w.q.Order == nil || w.q.Order.Compare(r, w.boundary) <= 0
}

// behind reports whether a row with absent cells is certain to be in the unknown part.
func (w *window) behind(r row.Row) bool {
	absent := func(k row.OrderKey) bool { return r[k.Column].Kind() == row.Absent }
	return w.q.Order != nil && !slices.ContainsFunc(w.q.Order.Keys(), absent) && !w.knows(r)
}

// touch is what became of one row in a transaction. A nil image means that the row is not in the
// result.
type touch struct {
	key row.Value
	img *image
}

// change is a transaction on its way into a window, with the patch that it makes. Its methods
// return the next state of it, so that the slices can stay on the caller's stack.
type change struct {
	w          *window
	dels, puts []op
	stale      []op              // rows that clients have at another place
	fresh      []*image          // rows that got a new place
	moved      map[*image]*image // by fresh row: the row that clients have in its stead
}

// apply applies one transaction, which has each key at most once. It returns the patch, in room if
// that is large enough. For a re-run query, [window.decides] must be true.
func (w *window) apply(touches []touch, room []op) []op {
	half := len(room) / 2
	c := change{w: w, dels: room[:0:half], puts: room[half:half]}
	for _, t := range touches {
		c = c.take(t)
	}
	n := w.shown()
	c = c.moveEnd(n).showFresh(n)
	// A row may have changed in its place and then been pushed out.
	puts := slices.DeleteFunc(c.puts, func(o op) bool {
		_, i := w.find(o.img.key)
		return !w.slots[i].shown
	})
	for k := range puts {
		_, puts[k].at = w.find(puts[k].img.key)
	}
	w.trim()
	return steps(c.dels, c.stale, puts)
}

// take puts one row into its new place, or takes it out.
func (c change) take(t touch) change {
	w, img := c.w, t.img
	old, i := w.find(t.key)
	if img != nil && !w.knows(img.row) {
		img = nil
	}
	if old == nil && img == nil {
		return c
	}
	wasShown := false
	if old != nil {
		wasShown = w.slots[i].shown
		w.bytes -= old.size
		if wasShown {
			w.hide(old)
		}
		if img != nil && (w.q.Order == nil || w.q.Order.Compare(old.row, img.row) == 0) && sameKey(w.q.Table, old.row, img.row) {
			return c.replace(i, img)
		}
		w.slots = slices.Delete(w.slots, i, i+1)
		delete(w.byKey, t.key)
		w.release(t.key)
	}
	if img == nil {
		if wasShown {
			c.dels = append(c.dels, op{key: old.row})
		}
		return c
	}
	i, _ = w.search(img.row)
	img = w.hold(img)
	w.slots = slices.Insert(w.slots, i, slot{img: img, hash: hashKey(img.key), fresh: true})
	w.note(img)
	w.bytes += img.size
	c.fresh = append(c.fresh, img)
	if wasShown {
		if c.moved == nil {
			c.moved = map[*image]*image{}
		}
		c.moved[img] = old
	}
	return c
}

// replace gives a slot the new state of its row.
func (c change) replace(i int, img *image) change {
	w, s := c.w, &c.w.slots[i]
	old := s.img
	s.img = img
	w.note(img)
	w.bytes += img.size
	if s.shown {
		w.show(img)
		if !bytes.Equal(old.object(), img.object()) {
			c.puts = append(c.puts, op{img: img, old: old})
		}
	}
	return c
}

// moveEnd shows the first n rows and hides the others, except for those that are fresh. The rows
// that the transaction did not touch are still in order, those shown before those not shown. So
// only a few next to the end can change.
func (c change) moveEnd(n int) change {
	w := c.w
	for i := n; i < len(w.slots); i++ {
		if s := &w.slots[i]; s.shown {
			s.shown = false
			w.hide(s.img)
			c.dels = append(c.dels, op{key: s.img.row})
		} else if !s.fresh {
			break
		}
	}
	for i := n - 1; i >= 0; i-- {
		if s := &w.slots[i]; !s.fresh {
			if s.shown {
				break
			}
			s.shown = true
			w.show(s.img)
			c.puts = append(c.puts, op{img: s.img})
		}
	}
	return c
}

// showFresh shows the fresh rows that are among the first n.
func (c change) showFresh(n int) change {
	w := c.w
	for _, img := range c.fresh {
		i, _ := w.search(img.row)
		s := &w.slots[i]
		s.fresh = false
		s.shown = i < n
		old := c.moved[img]
		if s.shown {
			w.show(img)
			c.puts = append(c.puts, w.put(img, old, 0))
		}
		switch {
		case old == nil:
		case s.shown && sameKey(w.q.Table, old.row, img.row):
			c.stale = append(c.stale, op{key: old.row})
		default: // no put takes the old row out
			c.dels = append(c.dels, op{key: old.row})
		}
	}
	return c
}

// trim drops the rows behind the slack.
func (w *window) trim() {
	n := w.limit + w.slack
	if w.limit == 0 || len(w.slots) <= n {
		return
	}
	for _, s := range w.slots[n:] {
		delete(w.byKey, s.img.key)
		w.release(s.img.key)
		w.bytes -= s.img.size
	}
	w.slots = slices.Delete(w.slots, n, len(w.slots))
	if cap(w.slots) > 4*n {
		w.slots = slices.Clone(w.slots)
	}
	if n <= fewRows {
		w.byKey = nil
	}
	w.complete, w.boundary = false, w.slots[n-1].img.row
}

// steps puts a patch in order. After the dels, the list holds only rows that stay where they are,
// in the right order, so puts by rising index find their places. stale are rows that puts move. A
// put removes its own row, so a single put needs no del before it.
func steps(dels, stale, puts []op) []op {
	if len(puts) > 1 {
		dels = append(dels, stale...)
	}
	slices.SortFunc(puts, func(a, b op) int { return cmp.Compare(a.at, b.at) })
	if len(dels) == 0 {
		return puts
	}
	return append(dels, puts...)
}

// put returns the op that puts a row in the place of old, which may be nil. Clients find old by the
// text of its key, and keys that are equal to the database can differ in that.
func (w *window) put(img, old *image, at int) op {
	if old != nil && !sameKey(w.q.Table, old.row, img.row) {
		old = nil
	}
	return op{img: img, old: old, at: at}
}

func sameKey(t *row.Table, a, b row.Row) bool {
	for _, c := range t.Key {
		if a[c] != b[c] {
			return false
		}
	}
	return true
}

// showsSame reports whether clients cannot tell two windows apart.
func (w *window) showsSame(other *window) bool {
	return w.q == other.q && slices.EqualFunc(w.slots[:w.shown()], other.slots[:other.shown()], func(a, b slot) bool {
		return bytes.Equal(a.img.object(), b.img.object())
	})
}

// succeed returns the patch that leads from the rows that w shows to those that next shows.
func (w *window) succeed(next *window) []op {
	before, after := w.slots[:w.shown()], next.slots[:next.shown()]
	was := make(map[row.Value]int, len(before))
	for i, s := range before {
		was[s.img.key] = i
	}
	var dels, stale, puts []op
	places := make([]int, 0, len(after)) // the old places of rows that remain, in their new order
	for _, s := range after {
		if i, ok := was[s.img.key]; ok {
			places = append(places, i)
		}
	}
	stays := longestRising(places)
	kept := make(map[row.Value]bool, len(places))
	for i, s := range after {
		from, ok := was[s.img.key]
		if !ok {
			puts = append(puts, op{img: s.img, at: i})
			continue
		}
		old := before[from].img
		kept[s.img.key] = true
		stay := len(stays) > 0 && stays[0] == from
		if stay {
			stays = stays[1:]
		}
		switch {
		case !sameKey(w.q.Table, old.row, s.img.row):
			dels = append(dels, op{key: old.row})
		case !stay:
			stale = append(stale, op{key: old.row})
		case bytes.Equal(old.object(), s.img.object()):
			continue
		}
		puts = append(puts, w.put(s.img, old, i))
	}
	for _, s := range before {
		if !kept[s.img.key] {
			dels = append(dels, op{key: s.img.row, old: s.img})
		}
	}
	return steps(dels, stale, puts)
}

// longestRising returns a longest rising subsequence.
func longestRising(a []int) []int {
	var ends []int // ends[k] is the index where the best subsequence of length k+1 ends
	prev := make([]int, len(a))
	for i, v := range a {
		k, _ := slices.BinarySearchFunc(ends, v, func(j, v int) int { return cmp.Compare(a[j], v) })
		prev[i] = -1
		if k > 0 {
			prev[i] = ends[k-1]
		}
		if k == len(ends) {
			ends = append(ends, i)
		} else {
			ends[k] = i
		}
	}
	out := make([]int, len(ends))
	for k, i := len(ends)-1, -1; k >= 0; k-- {
		if i < 0 {
			i = ends[k]
		} else {
			i = prev[i]
		}
		out[k] = a[i]
	}
	return out
}
