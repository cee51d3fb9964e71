package live

import (
	"bytes"
	"hash/maphash"
	"maps"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
)

// holders indexes a table's entries by the keys of their rows. It routes changes whose old row has
// only its key, and lets entries share the rows that they read.
//
// The feed runs ahead of the workers, so an entry holds a key once for its window and once for each
// queued change that may add the row. An entry that is being read may turn out to hold any key.
//
// Keys are filed by their hash, which takes a quarter of their size. A collision only adds an entry
// that may hold a key, and images are shared only if their rows are equal.
type holders struct {
	mu      sync.Mutex // guards below; no other lock is taken under it
	rows    map[keyHash]*heldRow
	reading map[*Entry]struct{}
}

type keyHash uint64

var keySeed = maphash.MakeSeed()

func hashOfKey(key row.Value) keyHash { return keyHash(maphash.Comparable(keySeed, key)) }

// heldRow is the multiset of the entries that hold one key.
type heldRow struct {
	few    []*Entry
	many   map[*Entry]int32 // those beyond fewHolders
	images []*window.Image  // of the version seen last: one for each projection, and one with includes
}

const fewHolders = 32

func (h *holders) addLocked(en *Entry, key row.Value) *heldRow {
	hash := hashOfKey(key)
	r := h.rows[hash]
	if r == nil {
		if h.rows == nil {
			h.rows = map[keyHash]*heldRow{}
		}
		r = &heldRow{}
		h.rows[hash] = r
	}
	switch {
	case len(r.few) < fewHolders:
		r.few = append(r.few, en)
	case r.many == nil:
		r.many = map[*Entry]int32{en: 1}
	default:
		r.many[en]++
	}
	return r
}

// add makes en a holder of a row, and returns the shared image that equals img.
func (h *holders) add(en *Entry, img *window.Image) *window.Image {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.addLocked(en, img.Key)
	if slices.Contains(r.images, img) {
		return img
	}
	r.images = slices.DeleteFunc(r.images, func(other *window.Image) bool { return contradicts(other.Row, img.Row) })
	for i, other := range r.images {
		if other.Projection != img.Projection {
			continue
		}
		otherIncludes := img.Projection == nil && !bytes.Equal(other.Object(), img.Object()) // They depend on the actor.
		if otherIncludes || !slices.Equal(other.Row, img.Row) {
			r.images[i] = img
		}
		return r.images[i]
	}
	r.images = append(r.images, img)
	return img
}

// contradicts reports whether two rows are certain to be different versions. A NULL proves nothing,
// because it also stands for a column that a query does not read.
func contradicts(a, b row.Row) bool {
	return !slices.EqualFunc(a, b, func(x, y row.Value) bool { return x == y || x.IsNull() || y.IsNull() })
}

// image returns the shared image of a row, or else a new one. Sharing while rows arrive keeps a
// batch of reads from having all of its copies in memory at once.
func (h *holders) image(r row.Row, key row.Value, p *row.Projection) *window.Image {
	h.mu.Lock()
	defer h.mu.Unlock()
	if held := h.rows[hashOfKey(key)]; held != nil {
		for _, img := range held.images {
			if !slices.Equal(img.Row, r) {
				continue
			}
			r = img.Row
			key = img.Key
			if img.Projection == p {
				return img
			}
		}
	}
	return window.ImageOf(r, key, p)
}

// remove undoes one add.
func (h *holders) remove(en *Entry, key row.Value) {
	h.mu.Lock()
	defer h.mu.Unlock()
	hash := hashOfKey(key)
	r := h.rows[hash]
	switch r.many[en] {
	case 0:
		i := slices.Index(r.few, en)
		r.few = slices.Delete(r.few, i, i+1)
	case 1:
		delete(r.many, en)
	default:
		r.many[en]--
	}
	if len(r.few)+len(r.many) == 0 {
		delete(h.rows, hash)
	}
}

// setReading is called with true before an entry's snapshot is taken, and with false once the entry
// holds the rows of the result, or the read has failed.
func (h *holders) setReading(en *Entry, reading bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !reading:
		if delete(h.reading, en); len(h.reading) == 0 {
			h.reading = nil // iterating over a map costs as much as at its largest
		}
	case h.reading == nil:
		h.reading = map[*Entry]struct{}{en: {}}
	default:
		h.reading[en] = struct{}{}
	}
}

// appendOf appends the entries that may hold a key, some of them more than once.
func (h *holders) appendOf(out []*Entry, key row.Value) []*Entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r := h.rows[hashOfKey(key)]; r != nil {
		out = append(out, r.few...)
		for en := range r.many {
			out = append(out, en)
		}
	}
	for en := range h.reading {
		out = append(out, en)
	}
	return out
}

// has reports whether an entry holds a key, apart from those that are being read.
func (h *holders) has(key row.Value) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.rows[hashOfKey(key)] != nil
}

// readers returns the entries that are being read.
func (h *holders) readers() []*Entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.reading))
}

// releaseJobs releases the keys of jobs that were applied or dropped.
func (en *Entry) releaseJobs(jobs ...job) {
	release := func(h hit) {
		if h.mayAdd() {
			en.holders.remove(en, h.img.Key)
		}
	}
	for i := range jobs {
		release(jobs[i].hit)
		for _, h := range jobs[i].more {
			release(h)
		}
	}
}

// keyHolder is an entry as the [window.Holder] of its window.
type keyHolder Entry

func (h *keyHolder) Hold(img *window.Image) *window.Image { return h.holders.add((*Entry)(h), img) }

func (h *keyHolder) Release(key row.Value) { h.holders.remove((*Entry)(h), key) }
