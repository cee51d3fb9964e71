package window

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Touch is what became of one row in a transaction. A nil image means that the row is not in the
// result.
type Touch struct {
	Key   row.Value
	Image *Image
}

// change is a transaction on its way into a window, with the patch that it makes. Its methods
// return the next state of it, so that the slices can stay on the caller's stack.
type change struct {
	w          *Window
	dels, puts []Op
	stale      []Op              // rows that clients have at another place
	fresh      []*Image          // rows that got a new place
	moved      map[*Image]*Image // by fresh row: the row that clients have in its stead
}

// Apply applies one transaction, which has each key at most once. It returns the patch, in room if
// that is large enough. If only the database knows the order, no row may move or enter.
func (w *Window) Apply(touches []Touch, room []Op) []Op {
	half := len(room) / 2
	c := change{w: w, dels: room[:0:half], puts: room[half:half]}
	for _, t := range touches {
		c = c.take(t)
	}
	n := w.Shown()
	c = c.moveEnd(n).showFresh(n)
	// A row may have changed in its place and then been pushed out.
	puts := slices.DeleteFunc(c.puts, func(o Op) bool {
		_, i := w.find(o.Image.Key)
		return !w.Slots[i].shown
	})
	for k := range puts {
		_, puts[k].at = w.find(puts[k].Image.Key)
	}
	w.trim()
	return steps(c.dels, c.stale, puts)
}

// take puts one row into its new place, or takes it out.
func (c change) take(t Touch) change {
	w, img := c.w, t.Image
	old, i := w.find(t.Key)
	if img != nil && !w.Knows(img.Row) {
		img = nil
	}
	if old == nil && img == nil {
		return c
	}
	wasShown := false
	if old != nil {
		wasShown = w.Slots[i].shown
		w.Bytes -= old.Size
		if wasShown {
			w.hide(old)
		}
		order := w.Query.Order
		stays := img != nil && (order == nil || order.Compare(old.Row, img.Row) == 0)
		if stays && sameKey(w.Query.Table, old.Row, img.Row) {
			return c.replace(i, img)
		}
		w.Slots = slices.Delete(w.Slots, i, i+1)
		delete(w.byKey, t.Key)
		w.release(t.Key)
	}
	if img == nil {
		if wasShown {
			c.dels = append(c.dels, Op{Key: old.Row})
		}
		return c
	}
	i, _ = w.Search(img.Row)
	img = w.hold(img)
	w.Slots = slices.Insert(w.Slots, i, Slot{Image: img, hash: hashKey(img.Key), fresh: true})
	w.note(img)
	w.Bytes += img.Size
	c.fresh = append(c.fresh, img)
	if wasShown {
		if c.moved == nil {
			c.moved = map[*Image]*Image{}
		}
		c.moved[img] = old
	}
	return c
}

// replace gives a slot the new state of its row.
func (c change) replace(i int, img *Image) change {
	w, s := c.w, &c.w.Slots[i]
	old := s.Image
	s.Image = img
	w.note(img)
	w.Bytes += img.Size
	if s.shown {
		w.show(img)
		if !bytes.Equal(old.Object(), img.Object()) {
			c.puts = append(c.puts, Op{Image: img, Old: old})
		}
	}
	return c
}

// moveEnd shows the first n rows and hides the others, except for those that are fresh. The rows
// that the transaction did not touch are still in order, those shown before those not shown. So
// only a few next to the end can change.
func (c change) moveEnd(n int) change {
	w := c.w
	for i := n; i < len(w.Slots); i++ {
		if s := &w.Slots[i]; s.shown {
			s.shown = false
			w.hide(s.Image)
			c.dels = append(c.dels, Op{Key: s.Image.Row})
		} else if !s.fresh {
			break
		}
	}
	for i := n - 1; i >= 0; i-- {
		if s := &w.Slots[i]; !s.fresh {
			if s.shown {
				break
			}
			s.shown = true
			w.show(s.Image)
			c.puts = append(c.puts, Op{Image: s.Image})
		}
	}
	return c
}

// showFresh shows the fresh rows that are among the first n.
func (c change) showFresh(n int) change {
	w := c.w
	for _, img := range c.fresh {
		i, _ := w.Search(img.Row)
		s := &w.Slots[i]
		s.fresh = false
		s.shown = i < n
		old := c.moved[img]
		if s.shown {
			w.show(img)
			c.puts = append(c.puts, w.put(img, old, 0))
		}
		switch {
		case old == nil:
		case s.shown && sameKey(w.Query.Table, old.Row, img.Row):
			c.stale = append(c.stale, Op{Key: old.Row})
		default: // no put takes the old row out
			c.dels = append(c.dels, Op{Key: old.Row})
		}
	}
	return c
}

// trim drops the rows behind the slack.
func (w *Window) trim() {
	n := w.Limit + w.Slack
	if w.Limit == 0 || len(w.Slots) <= n {
		return
	}
	for _, s := range w.Slots[n:] {
		delete(w.byKey, s.Image.Key)
		w.release(s.Image.Key)
		w.Bytes -= s.Image.Size
	}
	w.Slots = slices.Delete(w.Slots, n, len(w.Slots))
	if cap(w.Slots) > 4*n {
		w.Slots = slices.Clone(w.Slots)
	}
	if n <= fewRows {
		w.byKey = nil
	}
	w.Complete, w.Boundary = false, w.Slots[n-1].Image.Row
}

// steps puts a patch in order. After the dels, the list holds only rows that stay where they are,
// in the right order, so puts by rising index find their places. stale are rows that puts move. A
// put removes its own row, so a single put needs no del before it.
func steps(dels, stale, puts []Op) []Op {
	if len(puts) > 1 {
		dels = append(dels, stale...)
	}
	slices.SortFunc(puts, func(a, b Op) int { return cmp.Compare(a.at, b.at) })
	if len(dels) == 0 {
		return puts
	}
	return append(dels, puts...)
}

// put returns the op that puts a row in the place of old, which may be nil. Clients find old by the
// text of its key, and keys that are equal to the database can differ in that.
func (w *Window) put(img, old *Image, at int) Op {
	if old != nil && !sameKey(w.Query.Table, old.Row, img.Row) {
		old = nil
	}
	return Op{Image: img, Old: old, at: at}
}

func sameKey(t *row.Table, a, b row.Row) bool {
	for _, c := range t.Key {
		if a[c] != b[c] {
			return false
		}
	}
	return true
}

// ShowsSame reports whether clients cannot tell two windows apart.
func (w *Window) ShowsSame(other *Window) bool {
	same := func(a, b Slot) bool { return bytes.Equal(a.Image.Object(), b.Image.Object()) }
	mine, theirs := w.Slots[:w.Shown()], other.Slots[:other.Shown()]
	return w.Query == other.Query && slices.EqualFunc(mine, theirs, same)
}

// Succeed returns the patch that leads from the rows that w shows to those that next shows.
func (w *Window) Succeed(next *Window) []Op {
	before, after := w.Slots[:w.Shown()], next.Slots[:next.Shown()]
	was := make(map[row.Value]int, len(before))
	for i, s := range before {
		was[s.Image.Key] = i
	}
	var dels, stale, puts []Op
	places := make([]int, 0, len(after)) // the old places of rows that remain, in their new order
	for _, s := range after {
		if i, ok := was[s.Image.Key]; ok {
			places = append(places, i)
		}
	}
	stays := longestRising(places)
	kept := make(map[row.Value]bool, len(places))
	for i, s := range after {
		from, ok := was[s.Image.Key]
		if !ok {
			puts = append(puts, Op{Image: s.Image, at: i})
			continue
		}
		old := before[from].Image
		kept[s.Image.Key] = true
		stay := len(stays) > 0 && stays[0] == from
		if stay {
			stays = stays[1:]
		}
		switch {
		case !sameKey(w.Query.Table, old.Row, s.Image.Row):
			dels = append(dels, Op{Key: old.Row})
		case !stay:
			stale = append(stale, Op{Key: old.Row})
		case bytes.Equal(old.Object(), s.Image.Object()):
			continue
		}
		puts = append(puts, w.put(s.Image, old, i))
	}
	for _, s := range before {
		if !kept[s.Image.Key] {
			dels = append(dels, Op{Key: s.Image.Row, Old: s.Image})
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
